"""The events that a handler writes get the same ids whenever their cause is handled."""

import json
import uuid
from pathlib import Path

import pytest
from conftest import on, once_on, wide
from shop import KEY, Base, Note, record
from sqlalchemy import NullPool, create_engine, event, exc
from sqlalchemy.orm import Session, sessionmaker
from test_batch import Worker
from test_habits import handlers_of
from test_inbox import attempt, inbox_of

from postrider import NewEvent, write_event, write_events
from postrider._decode.reader import Reader
from postrider._outbox.cause import Cause
from postrider._outbox.follow_ups import is_same_payload
from postrider._sqlalchemy.sessions import Sessions
from postrider.testing import deliver

CASES = json.loads((Path(__file__).parents[2] / "follow-up-cases.json").read_text())
SERIAL = {"postgres": "serial", "sqlite": "integer"}


def derived(cause="e1", count=1, group="g", kind="Paid"):
    given = record(cause)
    given.group = group
    ids = Cause(given)
    return [ids.next_id(kind, "Order", "1") for _ in range(count)]


def ids(db, table="outbox_events"):
    return [str(each) for each in db.column(f"SELECT event_id FROM {table} ORDER BY id")]


def handle_again(db, write):
    """Returns what the writer has returned, or the error."""
    db.execute("DELETE FROM inbox_events")
    returned = []
    outcome = attempt(db, lambda session, _: returned.append(write(session)))
    return returned[0] if outcome == "applied" else outcome


def pay(session, amount=1, **more):
    return write_event(session, "Paid", {"b": [amount, 9007199254740993], "a": "é"}, **KEY, **more)


def pay_all(*amounts, **more):
    return lambda session: write_events(session, [NewEvent("Paid", {"n": n}, **KEY) for n in amounts], **more)


def test_the_rules_are_those_of_the_other_libraries():
    for case in CASES["ids"]:
        given = record(case["cause"])
        given.group = case["group"]
        cause = Cause(given)
        for each in case["events"]:
            assert cause.next_id(each["type"], each["aggregate_type"], each["aggregate_id"]) == each["id"], case
    for case in CASES["payloads"]:
        assert is_same_payload(case["written"], case["stored"]) == case["same"], case


@on()
def test_a_cause_that_is_handled_again_writes_only_what_differs(db):
    db.create()
    assert [handle_again(db, pay) for _ in range(2)] == derived() * 2
    other = handle_again(db, lambda session: pay(session, 2))
    assert (ids(db), uuid.UUID(other).version) == ([*derived(), other], 4)


@on()
def test_several_events_are_compared_one_by_one_and_keep_their_order(db):
    db.create()
    expected = derived(count=4)
    assert handle_again(db, pay_all(1, 2, 3)) == expected[:3]
    db.execute(f"DELETE FROM outbox_events WHERE event_id = '{expected[0]}'")
    again = handle_again(db, pay_all(1, 7, 3, 4))
    assert [one == other for one, other in zip(again, expected, strict=True)] == [True, False, True, True]
    assert ids(db) == [*expected[1:3], expected[0], again[1], expected[3]]


@wide
@on(every=False)
def test_an_id_that_the_handler_chose_is_not_counted_and_stays_an_error(db):
    def write(session):
        return write_events(session, [NewEvent("Paid", {}, **KEY, event_id=own) for own in (None, "own", None)])

    first, second = derived(count=2)
    assert handle_again(db.create(), write) == [first, "own", second]
    assert isinstance(handle_again(db, write), exc.IntegrityError)


@wide
@on(every=False)
def test_a_mapped_table_keeps_its_other_constraints(db):
    kinds = ("uuid", "jsonb") if db.server == "postgres" else ("varchar(36)", "json")
    db.create().execute(
        f"CREATE TABLE mapped (id {SERIAL.get(db.server, 'int AUTO_INCREMENT')} PRIMARY KEY, invoice int UNIQUE,"
        f" event_id {kinds[0]} UNIQUE, aggregate_type text, aggregate_id text, event_type text, payload {kinds[1]})"
    )
    for _ in range(2):
        assert handle_again(db, lambda session: [pay(session, table="mapped", invoice=1)]) == derived()
    failure = handle_again(db, lambda session: [pay(session, table="mapped", invoice=1) for _ in range(2)])
    assert (type(failure), ids(db, "mapped")) == (exc.IntegrityError, derived())


@wide
@once_on("postgres")
def test_a_constraint_that_was_added_to_the_outbox_is_not_swallowed(db):
    db.create().execute("CREATE UNIQUE INDEX ON outbox_events (aggregate_id)")
    assert isinstance(handle_again(db, lambda session: [pay(session), pay(session)]), exc.IntegrityError)


@wide
@once_on("postgres")
def test_a_partitioned_outbox_takes_follow_ups(db):
    db.create().execute(
        "CREATE TABLE days (LIKE outbox_events INCLUDING DEFAULTS INCLUDING IDENTITY, UNIQUE (event_id, created_at))"
        " PARTITION BY RANGE (created_at)",
        "CREATE TABLE any_day PARTITION OF days DEFAULT",
    )
    handle_again(db, lambda session: [pay(session, table="days"), pay_all(1, 2, table="days")(session)])
    assert ids(db, "days") == derived(count=3)


@wide
@once_on("postgres", "mysql", "mariadb")
def test_a_user_who_may_only_insert_writes_follow_ups(db):
    name, password = f"u{uuid.uuid4().hex[:12]}", "PASSWORD" if db.server == "postgres" else "IDENTIFIED BY"
    db.create().execute(f"CREATE USER {name} {password} '{name}'", f"GRANT INSERT ON outbox_events TO {name}")
    try:
        db.execute(*(f"GRANT ALL ON inbox_{table} TO {name}" for table in ("events", "parked", "horizon")))
        engine = create_engine(db.url.set(username=name, password=name), poolclass=NullPool)
        inbox_of(engine, lambda session, _: [pay(session), pay_all(1, 2)(session)]).apply(record())
    finally:
        db.execute(*[f"DROP OWNED BY {name}"] * (db.server == "postgres"), f"DROP USER {name}")
    assert ids(db) == derived(count=3)


@once_on("postgres")
def test_only_the_handlers_own_transaction_derives_ids_and_each_attempt_counts_anew(db):
    def handle(session, _):
        with Session(session.get_bind().engine) as other:
            written.append(pay(other))
        written.append(pay(session))
        if len(written) == 2:
            raise TimeoutError

    def run(engine):
        inbox = inbox_of(engine, handle)
        with pytest.raises(TimeoutError):
            inbox.apply(record())
        inbox.apply(record())
        with Session(engine) as one, Session(engine) as other:  # One of them has the handler's connection.
            written.extend((pay(one), pay(other)))

    written = []
    db.create().run(run)
    assert written[1:4:2] == derived() * 2
    assert [uuid.UUID(each).version for each in written] == [4, 8, 4, 8, 4, 4]


@once_on("sqlite")
@pytest.mark.parametrize(
    ("header", "own", "version"), [("e1", "invoice-7", 4), ("", "notes:0:0", 4), ("", "m1", 8), ("e1", "notes e1", 8)]
)
def test_a_position_or_a_business_key_derives_no_ids(db, header, own, version):
    inbox = inbox_of(db.create().observer, lambda session, _: pay(session))
    inbox.reader = Reader(identify=lambda _: (own, None))
    inbox.apply(record(header))
    assert uuid.UUID(ids(db)[0]).version == version


@once_on("postgres")
@pytest.mark.parametrize("in_hook", [False, True])
def test_each_event_of_a_batch_is_its_own_cause(db, in_hook):
    sessions = sessionmaker(db.create(Base.metadata).observer)
    if in_hook:
        event.listen(sessions, "before_commit", pay)
    worker = Worker(Sessions.of_sync(sessions), lambda session, _: None if in_hook else pay(session))
    assert worker.apply("a1", "b1").calls == ["a1", "b1"]
    assert ids(db) == derived("a1") + derived("b1")


@once_on("sqlite")
def test_deliver_derives_ids_too(db):
    with Session(db.create().observer) as session:
        write_event(session, "Noted", Note(), **KEY, event_id="e1")
        deliver(session, handlers_of(lambda inner, _: pay(inner)))
        pay(session)
        session.commit()
    assert (ids(db)[1:2], uuid.UUID(ids(db)[2]).version) == (derived(group="test"), 4)
