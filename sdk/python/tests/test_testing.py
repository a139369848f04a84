from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import pytest
from conftest import ASYNC, SYNC, on, once_on
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from pydantic import AliasChoices, BaseModel, Field
from shop import KEY, Base, Effect, Note, effects
from sqlalchemy import StaticPool, create_engine, event, select
from sqlalchemy.ext.asyncio import async_scoped_session, async_sessionmaker
from sqlalchemy.orm import Session, scoped_session, sessionmaker

from postrider import Handlers, cancel_event, write_event, write_event_async
from postrider.testing import deliver, deliver_async, written_events, written_events_async

handlers = Handlers()
handlers.ignore("Ignored")


@handlers.on("Noted", Note)
def note(session, given):
    session.add(Effect(name=given.payload.name))
    session.commit()
    if given.payload.name == "bad":
        raise TimeoutError("hush")
    if given.payload.name == "first":
        write_event(session, "Noted", Note(name="follow-up"), **KEY)


def names(session):
    return session.scalars(select(Effect.name).order_by(Effect.seq)).all()


@on(drivers=[SYNC])
def test_deliver_applies_each_due_event_once_and_commits_nothing(db):
    def run(engine):
        with Session(engine) as session:
            write_event(session, "Noted", Note(name="first"), **KEY)
            write_event(session, "Noted", Note(name="later"), **KEY, not_before=datetime.now(UTC) + timedelta(hours=1))
            for kind in ("Ignored", "Unknown"):
                write_event(session, kind, {}, **KEY)
            session.commit()
            assert [deliver(session, handlers), deliver(session, handlers)] == [2, 0]
            assert names(session) == ["first", "follow-up"]
            assert deliver(session, handlers, group="another") == 3

    db.create(Base.metadata).run(run)
    assert (effects(db), db.count("inbox_events"), db.count("outbox_events")) == ([], 0, 4)


@on(drivers=[SYNC], every=False)
def test_a_handlers_exception_reaches_the_test_and_undoes_only_its_event(db):
    with Session(db.create(Base.metadata).observer) as session:
        for name in ("good", "bad"):
            write_event(session, "Noted", Note(name=name), **KEY)
        for _ in range(2):
            with pytest.raises(TimeoutError):
                deliver(session, handlers)
        assert names(session) == ["good"]


@on(drivers=[ASYNC])
def test_async_handlers_get_the_services_session_and_the_test_sees_their_changes(db):
    hooked, async_handlers, commits = sessionmaker(), Handlers(), []
    event.listen(hooked, "before_commit", lambda _: commits.append(1))

    @async_handlers.on("Noted", Note)
    async def rename(session, given):
        async with session.begin():
            (await session.get_one(Effect, 1)).name = f"{given.payload.name} {given.key.decode()}"
            await session.delete(await session.get_one(Effect, 2))
        await session.commit()

    async def run(engine):
        async with async_sessionmaker(engine, sync_session_class=hooked)() as session:
            renamed, deleted = Effect(seq=1, name="old"), Effect(seq=2, name="old")
            session.add_all([renamed, deleted])
            written = await write_event_async(session, "Noted", Note(name="new"), **KEY)
            [listed] = await written_events_async(session)
            assert (listed.id, listed.type, listed.key, listed.payload) == (written, "Noted", "1", b'{"name":"new"}')
            assert await deliver_async(session, async_handlers) == 1
            assert (renamed.name, await session.get(Effect, 2), commits) == ("new 1", None, [1])
            with pytest.raises(TypeError, match="make it async"):
                await deliver_async(session, handlers)

    db.create(Base.metadata).run_async(run)
    assert effects(db) == []


@once_on("postgres")
def test_deliver_works_in_a_fixture_that_rolls_back(db):
    with db.create(Base.metadata).observer.connect() as connection, connection.begin() as outer:
        with Session(connection, join_transaction_mode="create_savepoint") as session:
            write_event(session, "Noted", Note(), **KEY)
            session.commit()
            assert deliver(session, handlers) == 1
            session.commit()
        outer.rollback()
    assert effects(db) == []


@pytest.fixture
def session():
    engine = create_engine("sqlite://", poolclass=StaticPool)
    Base.metadata.create_all(engine)
    with Session(engine) as session:
        yield session
    engine.dispose()


def test_a_payload_that_does_not_fit_the_model_fails_the_test(session):
    write_event(session, "Noted", {"name": 1}, **KEY)
    with pytest.raises(Exception, match="not a valid Note\nname: Input should be a valid string"):
        deliver(session, handlers)


class Renamed(BaseModel):
    order_id: int = Field(0, serialization_alias="orderId")


class Misread(BaseModel):
    order_id: int = Field(0, validation_alias="id")


class Nested(BaseModel):
    lines: dict[str, list[Renamed | None]]


class Lenient(BaseModel):
    order_id: int = Field(0, serialization_alias="orderId", validation_alias=AliasChoices("order_id", "orderId"))


@dataclass
class Plain:
    order_id: int


def received(session, payload, model):
    typed, given = Handlers(), []
    typed.on("Noted", model)(lambda _, delivered: given.append(delivered.payload))
    write_event(session, "Noted", payload, **KEY)
    deliver(session, typed)
    return given


@pytest.mark.parametrize("payload", [Renamed(order_id=7), Misread(id=7), Nested(lines={"a": [Renamed(order_id=7)]})])
def test_a_field_that_its_model_cannot_read_back_fails_instead_of_getting_its_default(session, payload):
    with pytest.raises(Exception, match=r"\.order_id is written under a name that it does not read"):
        received(session, payload, type(payload))


@pytest.mark.parametrize(
    ("payload", "expected"),
    [
        (Lenient(order_id=7), Lenient(order_id=7)),
        ({"order_id": 7}, Renamed(order_id=7)),
        ({"id": 7}, Misread(id=7)),
        ({}, Renamed()),
        (Plain(7), Plain(7)),
        ({"a": [1]}, {"a": [1]}),
        ([1], [1]),
    ],
)
def test_a_handler_gets_any_type_that_reads_its_payload(session, payload, expected):
    assert received(session, payload, type(expected)) == [expected]


@on("sqlite")
def test_the_helpers_take_a_scoped_session(db):
    async def run_async(engine):
        scoped = async_scoped_session(async_sessionmaker(engine), lambda: 1)
        await write_event_async(scoped, "Unknown", {}, **KEY)
        counts = len(await written_events_async(scoped)), await deliver_async(scoped, Handlers())
        await scoped.remove()
        return counts

    def run(engine):
        scoped = scoped_session(sessionmaker(engine))
        write_event(scoped, "Unknown", {}, **KEY)
        counts = len(written_events(scoped)), deliver(scoped, Handlers())
        scoped.remove()
        return counts

    db.create()
    assert (db.run_async(run_async) if db.is_async else db.run(run)) == (1, 0)


def test_handlers_that_feed_each_other_for_ever_fail_the_test(session):
    cycle = Handlers()
    cycle.on("Noted", Note)(lambda inner, given: write_event(inner, "Noted", given.payload, **KEY))
    write_event(session, "Noted", Note(), **KEY)
    with pytest.raises(RuntimeError, match="cycle"):
        deliver(session, cycle)


def test_a_handler_continues_the_writers_trace_without_its_payload(session):
    exporter, provider = InMemorySpanExporter(), TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    trace.set_tracer_provider(provider)
    write_event(session, "Unknown", {}, **KEY)
    with provider.get_tracer("shop").start_as_current_span("request") as request:
        write_event(session, "Unknown", {}, **KEY, headers={"traceparent": "own"})
        write_event(session, "Noted", Note(name="bad"), **KEY, headers={"tracestate": "stale=1"})
        session.connection().exec_driver_sql(
            "CREATE TABLE box (event_id, aggregate_type, aggregate_id, event_type, payload)"
        )
        write_event(session, "Noted", {}, **KEY, table="box")
    with pytest.raises(TimeoutError):
        deliver(session, handlers)

    outside, own, traced = (written.headers for written in written_events(session))
    assert (outside, own, list(traced)) == ({}, {"traceparent": "own"}, ["traceparent"])
    _, handled = exporter.get_finished_spans()
    assert (handled.name, handled.parent.span_id) == ("process Order-events", request.get_span_context().span_id)
    assert handled.attributes["error.type"] == "TimeoutError"
    assert "hush" not in handled.to_json()


@on(drivers=[SYNC], every=False)
def test_scheduled_events_are_delivered_up_to_a_time_in_the_order_in_which_they_are_due(db):
    now, reminders, ids = datetime.now(UTC), Handlers(), {}

    def schedule(session, name, hours):
        ids[name] = write_event(session, "Noted", Note(name=name), **KEY, not_before=now + timedelta(hours=hours))

    @reminders.on("Noted", Note)
    def remind(session, given):
        session.add(Effect(name=given.payload.name))
        if given.payload.name == "recurring":
            schedule(session, "recurring", 1)
            cancel_event(session, ids["canceled"])

    with Session(db.create(Base.metadata).observer) as session:
        for name, hours in ("late", 4), ("last", 3), ("canceled", 2), ("recurring", 1), ("due", 0):
            schedule(session, name, hours)
        assert deliver(session, reminders, until=now + timedelta(hours=3)) == 3
        assert names(session) == ["due", "recurring", "last"]
        with pytest.raises(ValueError, match="zone"):
            deliver(session, reminders, until=datetime.now())
