"""Runs the manual's short blocks, and compares its reference page with the code."""

import inspect
import json
import re
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from conftest import needed, once_on, until, wide
from pydantic import BaseModel
from sqlalchemy import Engine, String, create_engine
from sqlalchemy.exc import IntegrityError
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

from postrider import (
    AsyncConsumer,
    Consumer,
    ConsumerRecord,
    Event,
    Handlers,
    NewEvent,
    PermanentError,
    RetryAfter,
    add_tables,
    cancel_event,
    run,
    write_event,
    write_events,
)
from postrider.testing import deliver, written_events

REFERENCE = (Path(__file__).parents[3] / "docs/reference/python.md").read_text()


class Base(DeclarativeBase):
    pass


class Order(Base):
    __tablename__ = "orders"
    no: Mapped[str] = mapped_column(String(64), primary_key=True)
    sku: Mapped[str] = mapped_column(String(64))
    paid: Mapped[bool] = mapped_column(default=False)
    reminder_id: Mapped[str | None] = mapped_column(String(64))


class Stock(Base):
    __tablename__ = "stock"
    sku: Mapped[str] = mapped_column(String(64), primary_key=True)
    reserved: Mapped[int] = mapped_column(default=0)


class OrderPlaced(BaseModel):
    no: str
    sku: str


class OrderShipped(BaseModel):
    courier: str | None = None  # This is the old name.
    carrier: str | None = None

    @property
    def shipped_by(self) -> str | None:
        return self.carrier or self.courier


def place_order(session: Session, placed: OrderPlaced) -> None:
    session.add(Order(no=placed.no, sku=placed.sku))
    write_event(session, "OrderPlaced", placed, aggregate_type="Order", aggregate_id=placed.no)


handlers = Handlers()


@handlers.on("OrderPlaced", OrderPlaced)
def reserve(session: Session, event: Event[OrderPlaced]) -> None:
    session.get_one(Stock, event.payload.sku, with_for_update=True).reserved += 1


@handlers.on("PaymentReminder", dict)
def answer(_, event):
    status = event.payload.get("status")
    if status == 429:
        raise RetryAfter(timedelta(minutes=1))
    if status == 410:
        raise PermanentError("the account is closed")


def consume(engine: Engine, brokers: str) -> None:
    run(Consumer(engine, handlers, kafka={"bootstrap.servers": brokers}, group="inventory", topics=["Order-events"]))


def remind(session: Session, order: Order) -> None:
    due = datetime.now(UTC) + timedelta(days=1)
    order.reminder_id = write_event(
        session, "PaymentReminder", {"no": order.no}, aggregate_type="Order", aggregate_id=order.no, not_before=due
    )


def pay(session: Session, order: Order) -> bool:
    order.paid = True
    return cancel_event(session, order.reminder_id)


def identify(record: ConsumerRecord) -> tuple[str, bytes] | None:
    if "message-id" not in record.headers:
        return None
    return f"{record.topic} {record.headers['message-id'].decode()}", record.headers["message-type"]


@pytest.fixture
def session():
    add_tables(Base.metadata)
    engine = create_engine("sqlite://")
    Base.metadata.create_all(engine)
    with Session(engine) as made:
        made.add_all([Stock(sku="TEA"), Order(no="7", sku="TEA")])
        yield made
    engine.dispose()


def test_an_order_reserves_its_stock(session):
    place_order(session, OrderPlaced(no="42", sku="TEA"))
    assert [event.type for event in written_events(session)] == ["OrderPlaced"]
    assert deliver(session, handlers) == 1
    assert session.get_one(Stock, "TEA").reserved == 1


def test_changes_and_many_events_are_written_in_order(session):
    no, sku, expired = "7", "POT", ["8", "9"]
    order = session.get_one(Order, no, with_for_update=True, populate_existing=True)
    order.sku = sku
    changed = {"sku": order.sku, "paid": order.paid}
    write_event(session, "OrderChanged", changed, aggregate_type="Order", aggregate_id=no)
    events = [NewEvent("OrderExpired", {"no": no}, aggregate_type="Order", aggregate_id=no) for no in expired]
    write_events(session, events)
    assert [(event.key, event.payload) for event in written_events(session)] == [
        ("7", b'{"sku":"POT","paid":false}'),
        ("8", b'{"no":"8"}'),
        ("9", b'{"no":"9"}'),
    ]


def test_a_repeated_id_is_an_integrity_error(session):
    write_event(session, "T", {}, aggregate_type="Order", aggregate_id=7, event_id="e")
    with pytest.raises(IntegrityError):
        write_event(session, "T", {}, aggregate_type="Order", aggregate_id=7, event_id="e")


def test_only_the_reminder_that_is_not_canceled_arrives(session):
    order = session.get_one(Order, "7")
    remind(session, order)
    assert pay(session, order)
    remind(session, order)
    assert deliver(session, handlers) == 0
    assert deliver(session, handlers, until=datetime.now(UTC) + timedelta(days=2)) == 1


@pytest.mark.parametrize(("status", "error"), [(429, RetryAfter), (410, PermanentError)])
def test_a_handler_chooses_its_failure(session, status, error):
    write_event(session, "PaymentReminder", {"status": status}, aggregate_type="Order", aggregate_id=7)
    with pytest.raises(error):
        deliver(session, handlers)


def test_a_renamed_field_is_read_by_either_name():
    assert [OrderShipped(**{name: "DHL"}).shipped_by for name in ("courier", "carrier")] == ["DHL", "DHL"]


def test_ids_and_types_come_from_other_headers():
    headers = {"message-id": b"17", "message-type": b"Paid"}
    fields = dict.fromkeys(inspect.signature(ConsumerRecord).parameters) | {"topic": "billing"}
    assert identify(ConsumerRecord(**fields | {"headers": headers})) == ("billing 17", b"Paid")
    assert identify(ConsumerRecord(**fields | {"headers": {}})) is None


@pytest.fixture
def dev(db, tmp_path, monkeypatch):
    """Runs postrider dev with the sku of each OrderPlaced encrypted, and returns its broker's address."""
    add_tables(Base.metadata)
    Base.metadata.create_all(db.observer)
    db.execute("INSERT INTO stock VALUES ('TEA', 0)")
    monkeypatch.chdir(tmp_path)
    db.postrider("keys", "create", "keys.json")
    rules = "protect: {encryption_key_file: keys.json, rules: [{event_type: OrderPlaced, encrypt: [sku]}]}"
    Path("postrider.yaml").write_text(rules)
    command = [needed("POSTRIDER_TEST_BINARY"), "dev", "-c", "postrider.yaml", "-o", "json", "--database-url"]
    command += [f"sqlite:{db.url.database}", "--kafka-listen", "127.0.0.1:0", "--listen", "127.0.0.1:0"]
    with subprocess.Popen(command, env={}, stdout=subprocess.PIPE) as process:
        try:
            yield json.loads(process.stdout.readline())["bootstrap_servers"]
        finally:
            process.terminate()


@wide
@once_on("sqlite")
def test_an_encrypted_field_reaches_only_the_consumer_with_the_keys(db, dev):
    def interrupt():
        try:
            until(lambda: db.count("inbox_parked"))
        finally:
            signal.raise_signal(signal.SIGINT)

    engine, kafka = db.observer, {"bootstrap.servers": dev}
    with Session(engine) as session, session.begin():
        place_order(session, OrderPlaced(no="42", sku="TEA"))
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(interrupt)
        consume(engine, dev)
        waiting.result()
    db.postrider("deadletters", "replay", "--group", "inventory", "--all", "--yes", "--bootstrap-servers", dev)
    consumer = Consumer(engine, handlers, kafka=kafka, group="inventory", topics=["Order-events"], key_file="keys.json")
    with consumer:
        until(lambda: db.column("SELECT reserved FROM stock") == [1])


def documented(heading):
    """Returns each name of the section's table with its defaults. A required one has none."""
    section = re.search(f"## {heading}\n(.*?)\n#", REFERENCE, re.DOTALL)[1]
    return {
        name: [eval(code, {"timedelta": timedelta}) for code in re.findall("`(.+?)`", default.split(" in ")[0])]
        for names, default in re.findall(r"(?m)^\| (`.+?) \| (.+?) \|", section)
        for name in re.findall("`(.+?)`", names)
    }


@pytest.mark.parametrize(
    ("heading", "function", "nth"),
    [("Writing", write_event, 0), ("Consumer options", Consumer, 0), ("Consumer options", AsyncConsumer, -1)],
)
def test_the_reference_has_each_option_with_its_default(heading, function, nth):
    options = [each for each in inspect.signature(function).parameters.values() if each.kind is each.KEYWORD_ONLY]
    shown = {name: values[nth] if values else inspect.Parameter.empty for name, values in documented(heading).items()}
    assert shown == {each.name: each.default for each in options}
