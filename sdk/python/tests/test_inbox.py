"""Single attempts on real databases. The handlers are synchronous, and on an async driver run in its greenlet."""

from contextlib import suppress
from datetime import timedelta

import pytest
from conftest import SYNC, on, once_on
from shop import KEY, Base, Effect, Note, effects, record
from sqlalchemy import event, exc, text
from sqlalchemy.orm import Session, sessionmaker

from postrider import Handlers, PermanentError, write_event
from postrider._base.errors import ConsumerError, UnavailableError, error_class, reason
from postrider._inbox.inbox import Inbox
from postrider._sqlalchemy.sessions import Sessions

ANOTHER_MEMBER = "INSERT INTO inbox_events (consumer_group, event_id) VALUES ('g', 'e1')"


def note(session, given):
    session.add(Effect(name=given.payload.name))


def inbox_of(sessions, handler=note):
    handlers = Handlers()
    handlers.on("Noted", Note)(handler)
    return Inbox(sessions if isinstance(sessions, Sessions) else Sessions(sessions), handlers, "g")


def attempt(db, handler, given=None):
    """Returns the outcome or the exception."""

    def run(engine):
        try:
            return inbox_of(engine, handler).apply(given or record())
        except Exception as error:
            return error

    return db.run(run)


@pytest.fixture(autouse=True)
def tables(db):
    db.create(Base.metadata)


@on()
def test_an_event_is_applied_once(db):
    assert [attempt(db, note), attempt(db, note)] == ["applied", "skipping duplicate"]
    assert effects(db) == ["e1"]


@on(every=False)
@pytest.mark.parametrize("end", ["commit", "begin", "savepoint"])
def test_a_handlers_own_commit_saves_nothing_if_it_then_fails(db, end):
    def handle(session, given):
        if end == "commit":
            note(session, given)
            session.commit()
        else:
            with session.begin(nested=end == "savepoint"):
                note(session, given)
        if not effects_seen:
            effects_seen.append(session.scalar(text("SELECT count(*) FROM effects")))
            raise TimeoutError

    effects_seen = []
    assert isinstance(attempt(db, handle), TimeoutError)
    assert (effects_seen, effects(db), db.count("inbox_events")) == ([1], [], 0)
    assert attempt(db, handle) == "applied"
    assert effects(db) == ["e1"]


@on()
@pytest.mark.parametrize("rollback", [Session.rollback, lambda session: session.execute(text("ROLLBACK"))])
def test_another_members_row_does_not_pass_for_one_that_was_rolled_back(db, rollback):
    def handle(session, given):
        session.execute(text("SELECT count(*) FROM effects"))
        rollback(session)
        db.execute(ANOTHER_MEMBER)
        db.execute("UPDATE inbox_events SET processed_at = '2030-01-01 00:00:00'")  # SQLite has only milliseconds.
        note(session, given)

    failure = attempt(db, handle)
    assert isinstance(failure, Exception)
    assert error_class(failure) == "retriable"
    assert effects(db) == []
    assert attempt(db, handle) == "skipping duplicate"


@once_on("postgres")
def test_an_error_that_a_hook_swallows_is_noticed(db):
    sessions = sessionmaker(db.observer)

    @event.listens_for(sessions, "before_commit")
    def swallow(session):
        with suppress(exc.DBAPIError):
            session.execute(text("SELECT 1 / 0"))

    with pytest.raises(exc.DBAPIError):
        inbox_of(Sessions.of_sync(sessions), lambda *_: None).apply(record())
    assert db.count("inbox_events") == 0


@on("mysql", "mariadb")
@pytest.mark.parametrize("failure", [TimeoutError, PermanentError])
def test_a_failure_after_an_implicit_commit_is_never_a_duplicate(db, failure):
    def handle(session, given):
        session.execute(text("TRUNCATE TABLE effects"))
        note(session, given)
        raise failure

    given = record()
    for _ in range(2):  # A consumer that holds the event tries again.
        error = attempt(db, handle, given)
        assert error_class(error) == "permanent"
        assert "partly applied" in reason(error)
        assert "delete its row" in reason(error)
    db.execute("DELETE FROM inbox_events")
    assert attempt(db, note, given) == "applied"


@on("mysql", "mariadb", every=False)
def test_a_handler_that_truncates_and_succeeds_is_applied(db):
    def handle(session, given):
        session.execute(text("TRUNCATE TABLE effects"))
        note(session, given)

    assert attempt(db, handle) == "applied"
    assert effects(db) == ["e1"]


@on(every=False)
def test_an_event_that_another_member_applies_between_two_attempts_is_a_duplicate(db):
    given = record()
    assert isinstance(attempt(db, lambda *_: 1 / 0, given), ZeroDivisionError)
    db.execute("DELETE FROM effects", ANOTHER_MEMBER)
    assert attempt(db, note, given) == "skipping duplicate"


@on()
def test_a_violated_constraint_is_retried_and_described_without_its_values(db):
    db.execute(
        "CREATE TABLE parents (id int PRIMARY KEY, name varchar(9) NOT NULL UNIQUE, CHECK (id > 0))",
        "CREATE TABLE children (parent int, FOREIGN KEY (parent) REFERENCES parents (id))",
        "INSERT INTO parents VALUES (1, 'hush')",
    )

    def classes(engine):
        if db.server == "sqlite":
            event.listen(engine, "connect", lambda driver, _: driver.cursor().execute("PRAGMA foreign_keys = ON"))
        for values in ("parents VALUES (1, 'b')", "parents VALUES (2, 'hush')", "children VALUES (7)", *bad):
            with pytest.raises(exc.DBAPIError) as failure:
                inbox_of(engine, lambda session, _: session.execute(text(f"INSERT INTO {values}"))).apply(record())  # noqa: B023
            wrapped = ValueError(f"cannot add: {failure.value} ({failure.value.orig!r})")
            wrapped.__context__ = failure.value
            assert "hush" not in reason(failure.value) + reason(wrapped) + reason(ExceptionGroup("", [wrapped]))
            assert reason(wrapped).startswith("ValueError: cannot add: ")
            yield error_class(failure.value), "constraint" in reason(failure.value)

    bad = ["parents VALUES (2, NULL)", "parents VALUES (-1, 'hushed')"]
    bad += [] if db.server == "sqlite" else ["parents VALUES (2, 'far too long')"]
    found = db.run(lambda engine: list(classes(engine)))
    assert ({kind for kind, _ in found}, found[1][1]) == ({"retriable"}, True)


@on()
def test_an_event_from_before_the_horizon_is_rejected(db):
    old, new = record("old"), record("new")
    now = old.origin_time()
    old.timestamp, new.timestamp = (
        (now - timedelta(days=30, hours=1)).timestamp(),
        (now - timedelta(days=29)).timestamp(),
    )
    layout = {"sqlite": "%Y-%m-%dT%H:%M:%S.000Z", "postgres": "%Y-%m-%d %H:%M:%S+00"}.get(
        db.server, "%Y-%m-%d %H:%M:%S"
    )
    db.execute(
        f"INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('g', '{now - timedelta(days=30):{layout}}')"
    )
    assert "older than the inbox's horizon" in str(attempt(db, note, old))
    assert attempt(db, note, new) == "applied"


@on(every=False)
def test_a_missing_inbox_is_no_fault_of_the_event(db):
    db.execute("DROP TABLE inbox_events")
    assert isinstance(attempt(db, note), UnavailableError)


@on(drivers=[SYNC], every=False)
def test_the_services_hooks_run_once_on_either_side_of_the_real_commit(db):
    class Audited(Session):
        pass

    sessions, seen = sessionmaker(db.observer, class_=Audited, info={"tenant": "eu"}), []
    event.listen(sessions, "before_commit", lambda session: write_event(session, "Changed", {}, **KEY))
    event.listen(sessions, "after_commit", lambda _: seen.append((effects(db), db.count("outbox_events"))))

    def handle(session, given):
        assert isinstance(session, Audited)
        assert session.info["tenant"] == "eu"
        note(session, given)
        session.commit()
        with session.begin():
            pass

    assert inbox_of(Sessions.of_sync(sessions), handle).apply(record()) == "applied"
    assert seen == [(["e1"], 1)]


@once_on("mysql")
def test_an_after_commit_hook_that_fails_leaves_the_event_applied(db, caplog):
    sessions = sessionmaker(db.observer)
    event.listen(sessions, "after_commit", lambda _: 1 / 0)
    assert inbox_of(Sessions.of_sync(sessions)).apply(record()) == "applied"
    assert effects(db) == ["e1"]
    assert "after_commit hook failed: ZeroDivisionError" in caplog.text


def note_and_fail(session, given):
    note(session, given)
    session.commit()
    raise TimeoutError


@once_on("postgres")
@pytest.mark.parametrize("kind", ["binds", "only binds", "get_bind", "no autobegin"])
def test_every_bind_for_the_engine_joins_the_inboxs_transaction(db, kind):
    class Routing(Session):
        def get_bind(self, *_, **__):
            return db.observer

    options = {
        "binds": {"bind": db.observer, "binds": {Base: db.observer}},
        "only binds": {"binds": {Effect: db.observer}},
        "get_bind": {"bind": db.observer, "class_": Routing},
        "no autobegin": {"bind": db.observer, "autobegin": False},
    }[kind]
    sessions = Sessions.of_sync(sessionmaker(**options))
    with pytest.raises(TimeoutError):
        inbox_of(sessions, note_and_fail).apply(record())
    assert effects(db) == []
    assert inbox_of(sessions).apply(record()) == "applied"
    assert effects(db) == ["e1"]


@once_on("postgres")
def test_a_second_engine_for_the_same_database_is_refused(db):
    second = db.observer.execution_options(logging_token="second")

    class Routing(Session):
        def get_bind(self, *_, **__):
            return second

    with pytest.raises(ValueError, match="second engine"):
        Sessions.of_sync(sessionmaker(db.observer, binds={Base: second}))
    with pytest.raises(ConsumerError, match="another engine"):
        inbox_of(Sessions.of_sync(sessionmaker(db.observer, class_=Routing))).apply(record())
    assert effects(db) == []


@once_on("postgres")
def test_a_bind_for_another_database_is_left_alone(db, new_database):
    other = new_database("sqlite", "sqlite+pysqlite").create(Base.metadata)
    assert inbox_of(Sessions.of_sync(sessionmaker(db.observer, binds={Effect: other.observer}))).apply(record())
    assert effects(other) == ["e1"]


@once_on("sqlite")
def test_a_handler_that_hides_that_it_is_async_is_not_taken_for_applied(db):
    async def hidden(*_):
        pass

    coroutine = hidden()
    assert "is async" in str(attempt(db, lambda *_: coroutine))
    assert db.count("inbox_events") == 0
    coroutine.close()
