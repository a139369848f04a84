"""What handlers commonly do with their session must commit once, with the inbox row, or be refused."""

import asyncio
import functools
from contextlib import suppress
from typing import Annotated

import pytest
import tenacity
from conftest import ASYNC, SYNC, TIER, on, once_on, wide
from shop import KEY, Base, Effect, Note, effects, record
from sqlalchemy import event, select, text
from sqlalchemy.ext.asyncio import AsyncEngine, async_scoped_session, async_sessionmaker
from sqlalchemy.orm import Session, scoped_session, sessionmaker
from sqlalchemy.util import greenlet_spawn
from test_inbox import attempt, inbox_of, note

from postrider import Consumer, Handlers, write_event
from postrider._base.errors import ConsumerError
from postrider._sqlalchemy.sessions import Sessions
from postrider.testing import deliver


@pytest.fixture(autouse=True)
def tables(db):
    db.create(Base.metadata)


def handlers_of(handler):
    handlers = Handlers()
    handlers.on("Noted", Note)(handler)
    return handlers


def passing_on(function):
    return functools.wraps(function)(lambda *arguments: function(*arguments))


@on(every=False)
@pytest.mark.parametrize("close", ["close", "reset"])
def test_closing_the_session_loses_nothing(db, close):
    def handle(session, given):
        with session:
            note(session, given)
            session.flush()
            session.add(Effect(name="second"))
        getattr(session, close)()
        session.add(Effect(name="third"))

    assert attempt(db, handle) == "applied"
    assert effects(db) == ["e1", "second", "third"]


@wide
@on("postgres", every=False)
@pytest.mark.parametrize("work", ["pending", "flushed", "statement", "event", "committed", "read"])
def test_changes_that_an_exception_has_cut_short_are_not_saved_by_catching_it(db, work):
    def fail(session):
        if work == "statement":
            session.execute(text("INSERT INTO effects (name) VALUES ('a')"))
        elif work == "event":
            write_event(session, "T", {}, **KEY)
        elif work != "read":
            session.add(Effect(name="a"))
        if work != "pending":
            session.scalar(select(Effect))
        if work == "committed":
            session.commit()
        raise TimeoutError

    def handle(session, given):
        with suppress(TimeoutError), session:
            fail(session)

    async def handle_async(session, given):
        with suppress(TimeoutError):
            async with session:
                await session.run_sync(fail)

    def run(engine):
        sessions = Sessions.of_async(AsyncEngine(engine)) if db.is_async else engine
        return inbox_of(sessions, handle_async if db.is_async else handle).apply(record())

    if work in ("committed", "read"):
        assert db.run(run) == "applied"
    else:
        with pytest.raises(ConsumerError, match="closed by an exception"):
            db.run(run)
    assert effects(db) == (["a"] if work == "committed" else [])


@once_on("postgres")
def test_a_handler_does_not_read_from_a_replica(db, new_database):
    replica = new_database("sqlite", "sqlite+pysqlite").create(Base.metadata).observer

    class Routing(Session):
        def get_bind(self, mapper=None, clause=None):
            return db.observer if self._flushing else replica

    def handle(session, given):
        session.add(Effect(name=str(len(session.scalars(select(Effect)).all()))))

    inbox = inbox_of(Sessions.of_sync(sessionmaker(db.observer, class_=Routing)), handle)
    assert [inbox.apply(record(name)) for name in "ab"] == ["applied"] * 2
    assert effects(db) == ["0", "1"]


def generate(session, given):
    yield note(session, given)


async def generate_async(session, given):
    yield note(session, given)


@once_on("sqlite")
@pytest.mark.parametrize(
    ("handler", "message"),
    [
        (generate, "is a generator"),
        (generate_async, "is a generator"),
        (functools.partial(generate), "is a generator"),
        (tenacity.retry(note), "tenacity would repeat"),
        (passing_on(tenacity.retry(stop=tenacity.stop_after_attempt(3))(note)), "tenacity would repeat"),
    ],
)
def test_a_handler_that_would_not_run_once_is_refused_at_the_start(db, handler, message):
    with pytest.raises(TypeError, match=message):
        Consumer(db.observer, handlers_of(handler), kafka={}, group="g", topics=["t"])


@once_on("sqlite")
def test_a_decorator_may_consume_a_generator_but_not_hide_it(db):
    consuming = functools.wraps(generate)(lambda *arguments: list(generate(*arguments)))
    Consumer(db.observer, handlers_of(consuming), kafka={}, group="g", topics=["t"])
    assert "is a generator" in str(attempt(db, passing_on(generate)))
    assert attempt(db, consuming) == "applied"


@wide
@on("postgres", "mysql", "mariadb", every=False)
@pytest.mark.parametrize("setting", ["SET LOCAL search_path TO {}", "SET search_path TO {}", "SET LOCAL ROLE {}"])
def test_the_inbox_does_not_depend_on_what_a_handler_sets(db, new_database, setting):
    tenant = new_database(db.server, db.observer.url.drivername).create(Base.metadata).url.database
    if db.server == "postgres":
        db.execute(f"CREATE SCHEMA {tenant}", f"CREATE ROLE {tenant}", f"GRANT ALL ON SCHEMA {tenant} TO {tenant}")
        db.execute(f"CREATE TABLE {tenant}.effects (name text)", f"GRANT ALL ON {tenant}.effects TO {tenant}")

    def handle(session, given):
        session.execute(text((setting if db.server == "postgres" else "USE {}").format(tenant)))
        session.execute(text("INSERT INTO effects (name) VALUES ('a')"))

    def run(engine):
        return [inbox_of(engine, handle).apply(record(name)) for name in ("e1", "e2", "e1")]

    try:
        assert db.run(run) == ["applied", "applied", "skipping duplicate"]
        assert (db.count(f"{tenant}.effects"), db.count("inbox_events")) == (2, 2)
        if db.server == "postgres":
            with Session(db.observer) as session:
                for _ in range(2):
                    write_event(session, "Noted", {}, **KEY)
                assert deliver(session, handlers_of(handle)) == 2
    finally:
        db.execute(*[f"DROP OWNED BY {tenant}", f"DROP ROLE {tenant}"] if db.server == "postgres" else [])


@on(drivers=[SYNC], every=False)
def test_a_scoped_session_is_the_handlers_only_while_that_runs(db):
    scoped, failures = scoped_session(sessionmaker(db.observer)), [TimeoutError]
    own = scoped()

    def handle(session, given):
        assert scoped() is session
        note(scoped, given)
        scoped.commit()
        scoped.remove()
        if failures:
            raise failures.pop()

    inbox = inbox_of(Sessions.of_sync(scoped), handle)
    with pytest.raises(TimeoutError):
        inbox.apply(record())
    assert (inbox.apply(record()), effects(db), scoped()) == ("applied", ["e1"], own)
    write_event(scoped, "Noted", {}, **KEY)
    assert (deliver(scoped, handlers_of(handle)), scoped()) == (1, own)
    scoped.remove()


@on("postgres", drivers=[ASYNC], every=False)
def test_an_async_scoped_session_is_too_and_a_task_that_outlives_the_handler_gets_its_own(db):
    async def run(engine):
        scoped, over, tasks = (
            async_scoped_session(async_sessionmaker(engine), asyncio.current_task),
            asyncio.Event(),
            [],
        )

        async def later(session):
            await over.wait()
            return scoped() is session

        async def handle(session, given):
            note(scoped, given)
            await scoped.remove()
            tasks.append(asyncio.create_task(later(session)))

        await greenlet_spawn(inbox_of(Sessions.of_async(scoped), handle).apply, record())
        over.set()
        return await tasks[0]

    assert (db.run_async(run), effects(db)) == (False, ["e1"])


@pytest.mark.skipif(TIER == "oldest", reason="SQLModel needs a later pydantic")
@on("postgres", every=False)
@pytest.mark.parametrize("with_maker", [False, True])
def test_a_handler_gets_the_session_class_that_it_names(db, with_maker):
    import sqlmodel
    from sqlmodel.ext.asyncio.session import AsyncSession

    def handle(session: Annotated[sqlmodel.Session, "a dependency"], given: "NotImported"):  # noqa: F821
        note(session, given)
        seen.extend(session.exec(sqlmodel.select(Effect.name)))

    async def handle_async(session: AsyncSession, given):
        note(session, given)
        seen.extend(await session.exec(sqlmodel.select(Effect.name)))

    async def run_async(engine):
        sessions = Sessions.of_async(async_sessionmaker(engine, sync_session_class=maker) if with_maker else engine)
        await greenlet_spawn(inbox_of(sessions, handle_async).apply, record())

    seen, maker = [], sessionmaker(None if db.is_async else db.observer)
    event.listen(maker, "after_commit", lambda _: seen.append("hook"))
    if db.is_async:
        db.run_async(run_async)
    else:
        inbox_of(Sessions.of_sync(maker if with_maker else db.observer), handle).apply(record())
    assert (seen, effects(db)) == (["e1", "hook"] if with_maker else ["e1"], ["e1"])


@once_on("sqlite")
def test_an_annotation_that_only_a_type_checker_knows_is_harmless(db):
    def handle(session: "NotImported", given):  # noqa: F821
        assert session.scalar(select(1))

    assert attempt(db, handle) == "applied"
