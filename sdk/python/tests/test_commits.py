"""A handler's commit() and rollback() mean what they do elsewhere, but its work still commits once, at its end."""

from contextlib import nullcontext, suppress
from functools import partial

import pytest
from conftest import ASYNC, on, once_on, wide
from shop import KEY, Base, Effect, Note, effects, record
from sqlalchemy import event, select, text
from sqlalchemy.exc import DBAPIError, IntegrityError
from sqlalchemy.ext.asyncio import async_sessionmaker
from sqlalchemy.orm import Session, sessionmaker
from sqlalchemy.util import greenlet_spawn
from test_batch import Worker
from test_habits import handlers_of
from test_inbox import ANOTHER_MEMBER, attempt, inbox_of
from test_parking import replay

from postrider import write_event
from postrider._base.errors import ConsumerError, UnavailableError
from postrider._sqlalchemy.sessions import Sessions
from postrider.testing import deliver


@pytest.fixture(autouse=True)
def tables(db):
    db.create(Base.metadata).execute("INSERT INTO effects VALUES (100, 'taken')")


def added(db):
    return sorted(set(effects(db)) - {"taken"})


def add_twice(session):
    session.add(Effect(name="undone"))
    session.flush()
    session.add(Effect(seq=100, name="twice"))
    try:
        session.commit()
    except IntegrityError:
        session.rollback()


def go_on(session, given):
    add_twice(session)
    add_twice(session)
    session.add(kept := Effect(name="draft"))
    session.commit()
    add_twice(session)
    kept.name = f"{given.id} kept"
    session.commit()
    session.execute(text("INSERT INTO effects (name) VALUES ('undone')"))
    session.rollback()
    session.add(Effect(name=f"{given.id} last"))


@on()
def test_a_rollback_undoes_only_the_work_since_the_last_commit(db):
    def fail(session, given):
        go_on(session, given)
        raise TimeoutError

    assert (type(attempt(db, fail)), added(db), db.count("inbox_events")) == (TimeoutError, [], 0)
    assert [attempt(db, go_on) for _ in range(2)] == ["applied", "skipping duplicate"]
    assert (added(db), db.count("inbox_parked")) == (["e1 kept", "e1 last"], 0)


@once_on()
def test_it_does_so_in_a_batch_a_replay_and_a_test(db):
    def commit_first(session, given):
        session.commit()
        go_on(session, given)

    assert Worker(db.observer, commit_first).apply("a1", "b1").calls == ["a1", "b1"]
    Worker(db.observer, lambda *given: (commit_first if given[1].id == "c1" else go_on)(*given)).apply("c1", "d1")
    inbox = inbox_of(db.observer, go_on)
    inbox.park(record("e1", topic="g.replay"))
    assert (inbox.apply(replay(record("e1", topic="g.replay"))), db.count("inbox_parked")) == ("applied", 0)
    with Session(db.observer) as session:
        write_event(session, "Noted", Note(), **KEY, event_id="f1")
        assert deliver(session, handlers_of(go_on)) == 1
        session.commit()
    assert added(db) == [f"{name}1 {part}" for name in "abcdef" for part in ("kept", "last")]


@on("postgres", drivers=[ASYNC], every=False)
def test_an_async_handler_goes_on_after_a_block_that_fails(db):
    async def handle(session, given):
        session.add(Effect(name="before"))
        async with session.begin():
            session.add(Effect(name="block"))
        with suppress(IntegrityError):
            async with session.begin():
                session.add_all([Effect(name="undone"), Effect(seq=100, name="twice")])
        session.add(Effect(name="undone"))
        await session.rollback()
        session.add(Effect(name="last"))

    db.run_async(lambda e: greenlet_spawn(inbox_of(Sessions.of_async(async_sessionmaker(e)), handle).apply, record()))
    assert added(db) == ["before", "block", "last"]


@wide
@once_on()
def test_a_savepoint_of_the_handlers_own_still_works_but_hides_no_loss(db):
    def handle(session, given, then):
        with session.begin_nested():
            session.add(Effect(name="a"))
            session.commit()
        with suppress(IntegrityError), session.begin_nested():
            session.execute(text("INSERT INTO effects VALUES (100, 'twice')"))
        then(session)

    assert "begin_nested" in str(attempt(db, partial(handle, then=Session.rollback)))
    assert (attempt(db, partial(handle, then=lambda _: None)), added(db)) == ("applied", ["a"])


@wide
@once_on("postgres", "mysql")
def test_a_handler_cannot_go_on_if_another_member_takes_the_event_at_its_rollback(db):
    def handle(session, given):
        event.listen(session, "after_rollback", lambda _: db.execute(ANOTHER_MEMBER), once=True)
        session.rollback()
        session.add(Effect(name="twice"))
        session.commit()

    assert (type(attempt(db, handle)), added(db)) == (ConsumerError, [])


@wide
@on("postgres", every=False)
def test_a_handler_cannot_go_on_after_it_has_lost_its_connection(db):
    def handle(session, given):
        with suppress(DBAPIError):
            session.execute(text("SELECT pg_terminate_backend(pg_backend_pid())"))
        session.rollback()
        session.add(Effect(name="alone"))

    assert (isinstance(attempt(db, handle), ConsumerError), added(db), db.count("inbox_events")) == (True, [], 0)


@once_on("postgres")
def test_the_engine_still_stands_for_the_handlers_connection_after_a_commit(db):
    def handle(session, given):
        session.commit()
        session.connection({"bind": db.observer}).execute(text("INSERT INTO effects (name) VALUES ('a')"))
        session.commit()
        raise TimeoutError

    with pytest.raises(TimeoutError):
        inbox_of(db.observer, handle).apply(record())
    assert added(db) == []


@once_on("sqlite")
@pytest.mark.parametrize("end", ["commit", "block", "return"])
@pytest.mark.parametrize("ids", [["a1"], ["a1", "b1"]], ids=["alone", "batch"])
def test_hooks_that_index_the_changes_see_them_and_run_after_the_real_commit(db, end, ids):
    sessions, indexed = sessionmaker(db.observer), []
    event.listen(sessions, "before_commit", lambda session: session.info.update(new=[row.name for row in session.new]))
    event.listen(sessions, "after_commit", lambda session: indexed.append((session.info.get("new"), added(db))))
    event.listen(sessions, "after_transaction_end", lambda session, ended: ended.parent or session.info.clear())

    def handle(session, given):
        with session.begin() if end == "block" else nullcontext():
            session.add(Effect(name=given.id))
        if end == "commit":
            session.commit()
            session.scalar(select(Effect))

    Worker(Sessions.of_sync(sessions), handle).apply(*ids)
    assert indexed == [([name], ids) for name in ids]


@once_on("postgres")
def test_a_commit_at_the_handlers_end_sends_no_statement(db):
    statements = []
    event.listen(db.observer, "savepoint", lambda *_: statements.append("SAVEPOINT"))
    inbox_of(db.observer, lambda session, _: (session.add(Effect(name="a")), session.commit())[0]).apply(record())
    assert (statements, added(db)) == ([], ["a"])


@wide
@once_on("mysql", "mariadb")
def test_ddl_may_follow_a_commit(db):
    def handle(session, given):
        session.commit()
        session.execute(text("TRUNCATE TABLE effects"))

    assert attempt(db, handle) == "applied"


@wide
@once_on("mysql", "mariadb")
def test_a_deadlock_that_ends_the_savepoint_too_is_still_the_databases_fault(db):
    def handle(session, given):
        session.commit()
        try:
            session.execute(text("ROLLBACK"))  # The server does this to a deadlock's victim.
            session.execute(text("SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213"))
        except DBAPIError:
            session.rollback()
            raise

    assert isinstance(attempt(db, handle), UnavailableError)
