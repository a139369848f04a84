"""Event classes as services write them. Each comes back equal, or is refused before it is applied."""

import json
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import IntEnum, StrEnum
from typing import Annotated, Generic, Literal, TypeVar
from uuid import UUID, uuid4

import pydantic
import pytest
from conftest import TIER, on
from pydantic import AwareDatetime, BaseModel, BeforeValidator, Field, PlainSerializer, RootModel, field_serializer
from pydantic.alias_generators import to_camel
from shop import KEY
from sqlalchemy.orm import Session
from test_decoding import model, receive, refusal
from typing_extensions import TypedDict

from postrider import Handlers, NewEvent, write_event, write_events
from postrider._outbox.payload import _as_json
from postrider.testing import deliver, written_events

T = TypeVar("T")
NOON = datetime(2026, 1, 1, 12, tzinfo=UTC)


@dataclass(frozen=True)
class DomainEvent:
    id: UUID = field(init=False, default_factory=uuid4)
    at: datetime = field(init=False, default_factory=lambda: datetime.now(UTC))


@dataclass(frozen=True)
class Money:
    amount: Decimal
    currency: str = "EUR"


@dataclass(frozen=True)
class Placed(DomainEvent):
    no: str
    total: Money


@dataclass(slots=True)
class Line:
    sku: str
    price: Decimal
    id: UUID = field(init=False)
    doubled: Decimal = field(init=False)

    def __post_init__(self):
        self.id, self.doubled = uuid4(), self.price * 2


@dataclass
class Derived:
    count: int
    doubled: int = field(init=False)

    def __post_init__(self):
        self.doubled = self.count * 2


@dataclass
class Sorted:
    lines: list[Line]

    def __post_init__(self):
        self.lines.sort(key=lambda line: line.sku)


@dataclass
class Counted:
    version: int = field(init=False, default=0)
    cause: Placed | None = field(init=False, default=None)


@dataclass
class Envelope(Generic[T]):
    data: T
    id: UUID = field(init=False, default_factory=uuid4)


@pydantic.dataclasses.dataclass
class Validated:
    no: str
    id: UUID = field(init=False, default_factory=uuid4)


class Base(BaseModel, frozen=True, alias_generator=to_camel, populate_by_name=True):
    event_id: UUID = Field(default_factory=uuid4)
    occurred_at: AwareDatetime = Field(default_factory=lambda: datetime.now(UTC))


class Card(BaseModel):
    kind: Literal["card"] = "card"
    last4: str


class Cash(BaseModel):
    kind: Literal["cash"] = "cash"


class Paid(Base):
    is_gift: bool = False
    method: Annotated[Card | Cash, Field(discriminator="kind")]


class Page(BaseModel, Generic[T]):
    items: list[T]


class Lines(TypedDict):
    first: Line


class Timed(BaseModel):
    took: timedelta
    born: datetime

    @field_serializer("took")
    def seconds(self, took):
        return took.total_seconds()


def counted():
    made = Counted()
    made.version, made.cause = 4711, placed()
    return made


def placed():
    return Placed("1", Money(Decimal("19.90")))


def line(sku="TEA"):
    return Line(sku, Decimal("0.10"))


def holding(kind, value, **config):
    return (made := model(config=config, data=kind)), made(data=value)


Status = IntEnum("Status", "new paid")
Sku = StrEnum("Sku", "tea")
CLASSES = {
    "a base with generated fields": (Placed, placed()),
    "fields that __post_init__ sets": (Line, line()),
    "items that __post_init__ sorts": (Sorted, Sorted([line("b"), line("a")])),
    "fields that were set later": (Counted, counted()),
    "a generic dataclass": (Envelope[Placed], Envelope(placed())),
    "a pydantic dataclass": (Validated, Validated("1")),
    "a union of dataclasses": (Line | Placed | None, placed()),
    "a list": (list[Placed], [placed(), placed()]),
    "a TypedDict": (Lines, {"first": line()}),
    "dataclasses in a model": holding(dict[int, tuple[Placed, ...]], {1: (placed(), placed()), 2: ()}),
    "a derived field in a model": holding(list[Derived], [Derived(2)]),
    "a root model": (RootModel[list[Placed]], RootModel[list[Placed]]([placed()])),
    "a base model and a sealed type": (Paid, Paid(is_gift=True, method=Cash())),
    "a generic model": (Page[Placed], Page[Placed](items=[placed()])),
    "enums": holding(tuple[Status, Sku], (Status.paid, Sku.tea)),
    "times": holding(tuple[date, time, timedelta], (date(1965, 1, 2), time(9, 30), timedelta(seconds=5))),
    "a duration in seconds": holding(timedelta, timedelta(seconds=5), ser_json_timedelta="float"),
    "a serializer for seconds": (Timed, Timed(took=timedelta(seconds=5), born=NOON)),
    "an annotation for seconds": holding(
        Annotated[datetime, PlainSerializer(lambda at: at.timestamp())] | None, datetime(1972, 1, 1, tzinfo=UTC)
    ),
    "a large integer in a dict": (dict, {"id": 1876543210987654321}),
}


@pytest.mark.parametrize(("kind", "written"), CLASSES.values(), ids=CLASSES)
def test_an_event_comes_back_equal(kind, written):
    assert receive(kind, _as_json(written)).payload == written


def test_a_generated_field_that_pydantic_would_leave_out_is_refused():
    with pytest.raises(TypeError, match=r"payload\.data\.id has init=False"):
        _as_json(holding(Line, line())[1])


def test_the_check_for_a_left_out_field_does_not_change_the_event():
    @dataclass
    class Charged:
        fees: list[int]
        is_charged: bool = field(init=False)

        def __post_init__(self):
            self.fees.append(5)
            self.is_charged = True

    charged = Charged([])
    assert json.loads(_as_json(holding(Charged, charged)[1]))["data"]["fees"] == charged.fees == [5]


def test_a_serializer_that_a_plain_dataclass_would_ignore_is_refused():
    @dataclass
    class Scanned:
        image: pydantic.Base64Bytes

    with pytest.raises(TypeError, match=r"payload\.image has a serializer.*pydantic\.dataclasses"):
        _as_json(Scanned(b"abcd"))
    advised = pydantic.dataclasses.dataclass(Scanned)
    for kind, written in (holding(Scanned, Scanned(b"abcd")), (advised, advised(b"YWJjZA=="))):
        assert receive(kind, _as_json(written)).payload == written


def test_a_field_with_init_false_keeps_its_default_only_if_it_is_absent():
    assert receive(Line, '{"sku":"TEA","price":1}').payload.doubled == 2
    assert str(receive(Line, '{"sku":"TEA","price":1,"doubled":99999999999999.99}').payload.doubled).endswith(".99")
    assert "integer" in refusal(Counted, '{"version":"hush"}')
    assert "encrypted" in refusal(Counted, '{"version":{"$encrypted":"AQ=="}}')
    assert receive(Counted, b"", decode=lambda *_: {"version": 7}).payload.version == 7


def test_an_item_that_has_moved_gets_no_other_items_values():
    lines = json.loads(_as_json([line("b"), line("a")]))
    assert "Line.id" in refusal(Sorted, json.dumps({"lines": lines}))
    unsorted = '{"lines":[{"sku":"b","price":1},{"sku":"a","price":2}]}'
    assert [each.doubled for each in receive(Sorted, unsorted).payload.lines] == [4, 2]


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        (datetime, "86400000"),
        (datetime, '"20270108"'),
        (AwareDatetime | None, "0"),
        (date, "0"),
        (time, "3600"),
        (timedelta, "5000000000"),
        (timedelta, "1767225600"),
        (list[datetime | str], "[1.5]"),
        (dict[str, list[datetime]], '{"a":["2026-01-01T12:00:00Z", 7]}'),
        (datetime, ' \n "7"'),
    ],
)
def test_a_number_is_not_guessed_to_be_a_time(kind, value):
    assert "payload.data is a number" in refusal(model(data=kind), f'{{"data":{value}}}')


@pytest.mark.parametrize(
    ("kind", "value", "gets"),
    [
        (datetime, "1767268800", NOON),
        (datetime, "1767268800000", NOON),
        (datetime, '"1767268800.0"', NOON),
        (datetime | int, "7", 7),
        (str | datetime, '"20270108"', "20270108"),
        (Annotated[timedelta, BeforeValidator(lambda n: n / 1e9)], "5000000000", timedelta(seconds=5)),
        (bool, "1", True),
    ],
)
def test_a_number_whose_meaning_is_known_is_read(kind, value, gets):
    assert receive(model(data=kind), f'{{"data":{value}}}').payload.data == gets


def test_a_guessed_time_is_found_under_any_spelling_of_its_name():
    assert "is a number" in refusal(model(at=datetime), '{"\\u0061t" : 7}')
    assert "is a number" in refusal(list[model(时间=datetime)], '[{"时间":7}]')
    assert "is a number" in refusal(list[datetime], "[7]")


@pytest.mark.skipif(TIER == "oldest", reason="the setting needs a newer pydantic")
def test_a_model_can_name_the_unit_of_its_times():
    kind = model(config={"val_temporal_unit": "milliseconds"}, at=datetime)
    assert receive(kind, '{"at":86400000}').payload.at == datetime(1970, 1, 2, tzinfo=UTC)
    kind = model(config={"val_temporal_unit": "seconds"}, took=timedelta)
    assert receive(kind, '{"took":5}').payload.took == timedelta(seconds=5)


@on()
def test_none_is_written_as_a_tombstone(db):
    db.create()
    handlers, got = Handlers(), []
    handlers.on("T", model(id=int) | None)(lambda _, event: got.append(event.payload and event.payload.id))
    with Session(db.observer) as session:
        write_event(session, "T", None, **KEY)
        write_events(session, [NewEvent("T", payload, **KEY) for payload in ({"payload": {}, "id": 7}, None, None)])
        assert [event.payload is None for event in written_events(session)] == [True, False, True, True]
        deliver(session, handlers)
    assert got == [None, 7, None, None]
