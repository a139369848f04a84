"""A handler gets what was written, or the event fails."""

import dataclasses
import json
import logging
import random
import re
from collections.abc import Sequence
from datetime import datetime
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any, Literal, NamedTuple

import pydantic
import pytest
from pydantic import AliasChoices, AliasPath, BaseModel, BeforeValidator, Field, Json, computed_field, model_validator
from pydantic_core import to_json, to_jsonable_python
from shop import Base
from sqlalchemy import create_engine
from typing_extensions import TypedDict

from postrider import Handlers, PermanentError
from postrider._backlog.delivery import Delivery
from postrider._base.errors import RejectedError, UnknownTypeError, reason
from postrider._decode.reader import Reader
from postrider._inbox.inbox import Inbox
from postrider._inbox.steps import Steps
from postrider._kafka.dead_letter_headers import dead_letter_headers
from postrider._sqlalchemy.sessions import Sessions

SDK = Path(__file__).parents[2]
KEYS = SDK.parent / "payload/protect/testdata/keys.json"
CASES = {case["name"]: case for case in json.loads((SDK / "payload-cases.json").read_text())["cases"]}
OWN = {"event_id": "e1", "event_type": "T"}


def model(model_name="M", /, config=None, **fields):
    made = {name: kind if isinstance(kind, tuple) else (kind, ...) for name, kind in fields.items()}
    return pydantic.create_model(model_name, __config__=config, **made)


TEXT = (str | None, None)
Order = model("Order", sku=str, note=TEXT)
TYPES = {
    "order": Order,
    "orders": list[Order],
    "maybe": Order | None,
    "item": model(id=str),
    "patch": model(lastName=TEXT, age=(int | None, None)),
    "renamed": model(lastName=TEXT, last_name=TEXT),
    "customer": model(name=str, address=model(street=str, zipCode=TEXT)),
    "envelope": model(eventId=str, payload=Order),
    "account": model(id=int, tenant=TEXT),
    "payment": model(no=str, amount=int, gift=(bool, False), total=model(cents=int)),
    "timed": model(at=datetime),
    "empty": model(),
    "map": dict,
}


def receive(kind, value, headers=OWN, **options):
    handlers, reader = Handlers(), Reader(**options)
    handlers.on("T", kind)(print)
    value = value.encode() if isinstance(value, str) else value
    record = Delivery("g", "t", 0, 0, b"k", value, [(name, text.encode()) for name, text in headers.items()])
    reader.identify(record)
    return handlers._decode(record, reader)[1]


def refusal(*arguments, **options):
    with pytest.raises(RejectedError) as raised:
        receive(*arguments, **options)
    assert raised.value.error_class == "undecodable"
    assert "hush" not in reason(raised.value)
    return reason(raised.value)


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_the_shared_cases(case):
    given = TYPES[case["into"]], case["value"], case.get("headers", OWN)
    options = {"key_file": KEYS if "keys" in case else None, "payload_columns": case.get("columns")}
    if "fails" in case:
        assert case["fails"] in refusal(*given, **options)
    else:
        event = receive(*given, **options)
        assert (event.id, to_jsonable_python(event.payload, exclude_none=True)) == (case.get("id", "e1"), case["gets"])


def test_a_mangled_value_is_handled_or_undecodable():
    chance, handled = random.Random(1), 0
    for case in CASES.values():
        for _ in range(10 if case["value"] else 0):
            value = bytearray(case["value"].encode())
            value[chance.randrange(len(value))] = chance.choice(b'\0"\\{}[],: n1\xff')
            try:
                handled += bool(receive(TYPES[case["into"]], bytes(value), case.get("headers", OWN), key_file=KEYS))
            except RejectedError as error:
                assert error.error_class == "undecodable"
            except UnknownTypeError:  # The type was in the value.
                continue
    assert handled > 10
    for deep in ("[" * 100_000, '{"payload":' * 100_000, '{"$encrypted":"' + "\\" * 100_001):
        refusal(Order, deep, key_file=KEYS)


class Pair(NamedTuple):
    name: str
    amount: Decimal


class Line(TypedDict):
    amount: Decimal


@dataclasses.dataclass
class Plain:
    amount: Decimal


class Extras(BaseModel, extra="allow"):
    __pydantic_extra__: dict[str, Decimal]


class Node(BaseModel):
    amount: Decimal | None = None
    children: list["Node"] = []


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        (model(amount=(Decimal, Field(max_digits=16, alias="Net"))), '{"Net":N}'),
        (model(config={"strict": True}, amount=Decimal, ratio=float), '{"amount":N,"ratio":0.5}'),
        (model(amount=Annotated[Decimal, BeforeValidator(lambda it: it)]), '{"amount":N}'),
        (model(amount=dict[str, Sequence[Decimal]]), '{"amount":{"a":[N]}}'),
        (model(kind=Literal["a"]) | model(kind=Literal["b"], amount=Decimal), '{"kind":"b","amount":N}'),
        (Node, '{"children":[{"children":[{"amount":N}]}]}'),
        (model(amount=(Decimal, Field(0, validation_alias=AliasPath("a", "b", 0)))), '{"a":{"b":[N]}}'),
        (Extras, '{"amount":N}'),
        (Pair, '["a",N]'),
        (Line, '{"schema":null,"payload":"{\\"amount\\":N}"}'),
        (Plain, '{"amount":N}'),
    ],
)
def test_a_decimal_gets_every_digit(kind, value):
    assert "Decimal('99999999999999.99')" in repr(
        receive(kind, value.replace(":N", ":99999999999999.99").replace("N]", "99999999999999.99]")).payload
    )


@pytest.mark.parametrize("number", ["-1.10", "12345678901234567891e-3", "1.0E+30"])
def test_a_decimal_keeps_any_spelling_of_a_number(number):
    assert str(receive(list[Decimal], f"[\n {number}\r\n]").payload[0]) == str(Decimal(number))
    assert str(receive(Decimal, number).payload) == str(Decimal(number))


def test_only_a_decimal_gets_a_numbers_text():
    rounded = Annotated[Decimal, BeforeValidator(lambda it: round(it, 1))]
    kind = model(price=Decimal, anything=Any, either=str | float, rounded=rounded, large=int)
    value = '{"price":19.90,"anything":[1.50],"either":1.50,"rounded":1.10,"large":123456789012345678901}'
    got = receive(kind, value).payload
    assert repr(list(dict(got).values())) == "[Decimal('19.90'), [1.5], 1.5, Decimal('1.1'), 123456789012345678901]"


@pydantic.dataclasses.dataclass
class OneWay:
    order_id: int = Field(default=0, serialization_alias="ref")


class Validated(BaseModel):
    order_id: int = 0
    last_name: str = ""

    @model_validator(mode="before")
    @classmethod
    def rename(cls, data):
        return {**data, "order_id": data["orderId"]} if "orderId" in data else data


def test_a_field_that_is_written_under_another_name_fails():
    assert "OneWay.order_id is written under a name" in refusal(list[OneWay], '[{"ref":5}]')
    assert "Validated.last_name" in refusal(Validated, '{"orderId":5,"lastName":"hush"}')
    assert "spells it 'order_id'" in refusal(model(order_id=(int, Field(0, alias="orderId"))), '{"order_id":5}')


@pytest.mark.parametrize(
    "kind",
    [
        Validated,
        model(order_id=(int, Field(0, validation_alias=AliasChoices("order_id", "orderId")))),
        model(config={"populate_by_name": True}, orderId=(int, Field(0, alias="order_id"))),
        model(order_id=int) | model(orderId=int, note=TEXT),
    ],
)
def test_a_name_that_the_type_reads_in_its_own_way_passes(kind):
    assert 5 in dict(receive(kind, '{"orderId":5,"other":1}').payload).values()


class Total(BaseModel, extra="forbid"):
    net: int
    settings: Json[dict[str, int]]

    @computed_field(alias="Gross")
    def gross(self) -> int:
        return self.net * 2


def test_a_model_reads_what_it_has_computed_but_still_forbids_the_rest():
    total = Total(net=1, settings='{"a":1}')
    assert receive(list[Total], to_json([total], by_alias=True)).payload == [total]
    assert "Extra inputs" in refusal(Total, '{"net":1,"settings":"{}","other":1}')


def test_a_type_that_would_misread_every_event_is_refused():
    with pytest.raises(TypeError, match="set val_json_bytes too"):
        Handlers().on("T", model(config={"ser_json_bytes": "base64"}, data=bytes))
    handlers = Handlers()
    handlers.on("T", random.Random)(print)
    handlers._require_kind(is_async=False, has_decode=True)
    with pytest.raises(TypeError, match="pydantic cannot validate the model of T"):
        handlers._require_kind(is_async=False)


def test_a_handler_takes_bytes():
    event = CASES["an encrypted object"]
    assert receive(bytes, b"\0\0\0\0\7\xff").payload == b"\0\0\0\0\7\xff"
    assert receive(bytes, event["value"], event["headers"], key_file=KEYS).payload.startswith(b'{"name":"Ada"')
    assert receive(bytes | None, None).payload is None
    assert "tombstone" in refusal(bytes, None)


def test_decode_returns_a_payload_a_dict_or_json():
    encrypted = json.loads(CASES["an encrypted field where the schema wants a string"]["value"][5:])
    avro, tea = b"\0\0\0\0\7" + encrypted["sku"].encode(), Order(sku="TEA")
    for result in (tea, {"sku": "TEA"}, b'{"sku":"TEA"}', encrypted, to_json(encrypted)):
        assert receive(Order, avro, decode=lambda *_, it=result: it, key_file=KEYS).payload == tea
    assert receive(Order, None, decode=lambda record, cls: cls(sku=record.key)).payload.sku == "k"
    assert "is encrypted" in refusal(Order, avro, decode=lambda *_: encrypted)
    assert "an encrypted field" in refusal(Order, avro, decode=lambda _, cls: cls(**encrypted), key_file=KEYS)
    assert "JSONDecodeError" in refusal(Order, "x", decode=lambda record, _: json.loads(record.value))
    with pytest.raises(ZeroDivisionError):  # It is retried.
        receive(Order, avro, decode=lambda *_: 1 / 0)


def test_a_validators_message_reveals_nothing_that_was_decrypted():
    kind = model(age=Annotated[int, BeforeValidator(int)])
    value = CASES["a decrypted value of the wrong type"]["value"]
    assert refusal(kind, value, key_file=KEYS).endswith("age: value_error")
    refusal(kind, value, key_file=KEYS, decode=lambda record, cls: cls.model_validate_json(record.value))


@pytest.mark.parametrize("is_encrypted", [True, False])
@pytest.mark.parametrize("kind", [ValueError, PermanentError])
def test_a_handlers_message_stays_in_the_process_if_a_field_was_decrypted(tmp_path, caplog, is_encrypted, kind):
    def handle(_, given):
        raise kind(given.payload)

    case, handlers, engine = CASES["an encrypted object"], Handlers(), create_engine(f"sqlite:///{tmp_path}/a")
    Base.metadata.create_all(engine)
    value, headers = (case["value"].encode(), case["headers"]) if is_encrypted else (b'{"name":"Ada"}', OWN)
    handlers.on(headers["event_type"], bytes)(handle)
    record = Delivery("g", "t", 0, 0, b"k", value, [(name, text.encode()) for name, text in headers.items()])
    caplog.set_level(logging.DEBUG, "postrider")
    inbox = Inbox(Sessions(engine), handlers, "g", reader=Reader(KEYS))
    error = Steps(inbox, 1, "dead-letter", None, "g").run(record, lambda: None)
    engine.dispose()
    told = dict(dead_letter_headers(record, error, skipped=False))["postrider_dead_reason"]
    assert ("Ada" in str(error), "Ada" in told, "Ada" in caplog.text) == (True, not is_encrypted, not is_encrypted)
    assert (told == f"{kind.__name__} at {__file__}:{handle.__code__.co_firstlineno + 1}") == is_encrypted


def test_every_enabled_key_decrypts(tmp_path):
    keyset, case = json.loads(KEYS.read_text()), CASES["a field that was encrypted with another key"]
    keyset["key"].append(keyset["key"][0] | {"keyId": 2})
    (file := tmp_path / "keys.json").write_text(json.dumps(keyset))
    assert receive(Order, case["value"], key_file=file).payload.sku == "hush"


def test_a_key_file_is_read_as_it_was_saved_and_others_are_refused(tmp_path):
    file, case = tmp_path / "keys.json", CASES["an encrypted field in a text column"]
    for encoding in ("utf-8-sig", "utf-16"):
        file.write_text(KEYS.read_text(), encoding, newline="\r\n")
        assert receive(Order, case["value"], key_file=str(file)).payload.sku == case["gets"]["sku"]
    for text in (KEYS.with_name("hash.json").read_text(), "", "[]", KEYS.read_text().replace("ENABLED", "DISABLED")):
        file.write_text(text)
        with pytest.raises(ValueError, match=re.escape(f"key file {file}: ")):
            Reader(file)
