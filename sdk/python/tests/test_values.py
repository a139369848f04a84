"""The writer keeps every value of a payload, or refuses it."""

import dataclasses
import functools
import json
import math
import random
import re
import warnings
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Annotated, Any

import pydantic
import pytest
from conftest import TIER, once_on
from pydantic import Base64Bytes, BaseModel, Field, PlainSerializer, RootModel, SerializeAsAny, model_serializer
from shop import KEY
from sqlalchemy.orm import Session
from test_decoding import model, receive

from postrider import Handlers, write_event
from postrider._outbox.payload import _as_json
from postrider.testing import deliver, written_events


class Empty(BaseModel):
    pass


class Paid(Empty):
    amount: int = 1


class WithPassword(Paid):
    password: str = "hush"


class Hiding(Empty):
    password: str = Field("hush", exclude=True)
    _cache: int = 1


class Silent(Paid):
    @model_serializer
    def nothing(self):
        return {}


@dataclasses.dataclass
class Marker:
    pass


@dataclasses.dataclass
class Marked(Marker):
    amount: int = 1


class Undeclared(Marker):
    def __init__(self):
        self.amount = 1


class Extended(Marked):
    def __init__(self):
        self.no = "hush"


class PlainBase:
    def __init__(self):
        self.id, self._pending = "hush", []

    @functools.cached_property
    def label(self):
        return "cached"


@dataclasses.dataclass
class WithPlainBase(PlainBase):
    amount: int = 1

    def __post_init__(self):
        super().__init__()


@dataclasses.dataclass
class WithCache(PlainBase):
    amount: int = 1

    def __post_init__(self):
        self._length = len(self.label)


def holding(kind, value, **config):
    return model(config=config, data=kind)(data=value)


@pytest.mark.parametrize(
    ("payload", "message"),
    [
        (holding(Empty, Paid()), r"payload\.data is a Paid, which would be written as \{\}.*SerializeAsAny"),
        (holding(BaseModel, Paid()), r"payload\.data is a Paid"),
        ({"a": [holding(dict[str, list[Empty]], {"b": [Paid()]})]}, r"payload\.a\[\]\.data\.b\[\] is a Paid"),
        (RootModel[list[Empty]]([Paid()]), r"payload\[\] is a Paid"),
        (holding(Marker, Marked()), r"payload\.data is a Marked"),
        (Undeclared(), r"payload\.amount is no field of Undeclared"),
        (holding(Any, Extended()), r"payload\.data\.no is no field of Extended"),
        (WithPlainBase(), r"payload\.id is no field of WithPlainBase"),
        (model(a=int, b=int).model_construct(a=1), r"payload\.b is not loaded or not set"),
        (holding(float, math.nan), r"payload\.data is not a finite number"),
        (holding(list[float | None], [math.inf]), r"payload\.data\[\] is not a finite number"),
        (holding(bytes, b"hush\xff"), r"payload\.data is a bytes .*Base64Bytes"),
        ({"a": random.Random()}, r"payload\.a is a Random"),
    ],
)
def test_a_value_that_would_be_lost_is_refused_by_name(payload, message):
    with pytest.raises((TypeError, ValueError), match=message) as raised:
        _as_json(payload)
    assert "hush" not in str(raised.value)
    with pytest.raises(raised.type, match=re.escape(str(raised.value).replace("payload", "payload[]", 1))):
        _as_json([payload, payload])  # A list of like objects takes a quicker path.


@pytest.mark.parametrize(
    ("payload", "written"),
    [
        (holding(Empty, Empty()), {}),
        (holding(Marker, Marker()), {}),
        (holding(Empty, Hiding()), {}),
        (holding(Silent, Silent()), {}),
        ({"data": WithCache()}, {"amount": 1}),
        (holding(Paid, WithPassword()), {"amount": 1}),
        (holding(SerializeAsAny[Empty], Paid()), {"amount": 1}),
        (holding(Annotated[Paid, PlainSerializer(lambda _: {})], Paid()), {}),
        (holding(Annotated[float, PlainSerializer(lambda it: str(it), when_used="json")], math.inf), "inf"),
        (holding(float, math.nan, ser_json_inf_nan="null"), None),
        ({"data": holding(float, math.nan, ser_json_inf_nan="null")}, {"data": None}),
        ({"data": Paid().model_dump(exclude_unset=True)}, {}),
        ({"data": (n for n in range(2))}, [0, 1]),
    ],
)
def test_what_is_empty_or_hidden_on_purpose_is_written(payload, written):
    assert json.loads(_as_json(payload)) == {"data": written}


def test_a_value_of_the_wrong_type_is_not_quoted_in_a_warning():
    with warnings.catch_warnings(action="error"):
        assert _as_json([Paid.model_construct(amount="hush")]) == b'[{"amount":"hush"}]'
        assert _as_json(Paid.model_construct(amount="hush")) == b'{"amount":"hush"}'


@pytest.mark.skipif(TIER == "oldest", reason="SQLModel needs a newer pydantic")
@once_on("sqlite")
def test_a_sqlmodel_row_is_loaded_or_refused_and_is_no_handlers_type(db):
    import sqlmodel

    class Item(sqlmodel.SQLModel, table=True):
        id: int | None = sqlmodel.Field(default=None, primary_key=True)
        title: str

    db.create(sqlmodel.SQLModel.metadata)
    with Session(db.observer) as session:
        session.add(item := Item(title="tea"))
        session.commit()
        write_event(session, "T", {"item": item}, **KEY)
        session.expire(item, ["title"])
        write_event(session, "T", item, **KEY)
        row = {"id": 1, "title": "tea"}
        assert [json.loads(event.payload) for event in written_events(session)] == [{"item": row}, row]
        session.commit()
    with Session(db.observer) as session, pytest.raises(TypeError, match=r"payload\.id is not loaded.*refresh"):
        write_event(session, "T", item, **KEY)
    for kind in (Item, list[Item]):
        with pytest.raises(TypeError, match="Item is a table"):
            Handlers().on("T", kind)


@once_on("postgres")
def test_deliver_keeps_the_digits_of_a_json_column(db):
    db.create().execute("ALTER TABLE outbox_events ALTER payload TYPE json USING NULL")
    handlers, got = Handlers(), []
    handlers.on("T", list[Decimal])(lambda _, event: got.extend(map(str, event.payload)))
    with Session(db.observer) as session:
        write_event(session, "T", b"[0.12345678901234567890123, 1.10]", **KEY)
        deliver(session, handlers)
    assert got == ["0.12345678901234567890123", "1.10"]


def generated(chance, depth):
    """Returns a type and a value of it."""
    if depth == 0:
        zone = timezone(timedelta(minutes=chance.randrange(-700, 700)))
        data = pydantic.TypeAdapter(Base64Bytes).dump_python(chance.randbytes(4))
        return chance.choice(
            [
                (Decimal, Decimal(chance.getrandbits(90)).scaleb(-chance.randrange(20))),
                (int, chance.getrandbits(80)),
                (float, chance.choice([chance.random(), 1e300, math.nan])),
                (datetime, datetime.fromtimestamp(chance.random() * 2e9, zone)),
                (bytes, chance.randbytes(1)),
                (Base64Bytes, data),
                (str, '茶😀"\0' + chr(chance.randrange(0xD800))),
                (int | None, None),
                (Empty, chance.choice([Empty(), Paid()])),
            ]
        )
    kind, value = generated(chance, depth - 1)
    if chance.random() < 0.5:
        return chance.choice([(list[kind], [value]), (dict[str, kind], {"é": value})])
    outer = model(inner=(kind, Field(alias="In")), note=(str, "n"))
    return outer, outer(In=value)


def test_a_generated_value_is_refused_or_comes_back_equal():
    chance, refused = random.Random(1), 0
    for _ in range(200):
        payload = holding(*generated(chance, chance.randrange(4)))
        try:
            written = _as_json(payload)
        except (TypeError, ValueError):
            refused += 1
        else:
            assert receive(type(payload), written).payload == payload
    assert 10 < refused < 60
