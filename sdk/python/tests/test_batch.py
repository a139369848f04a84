"""Several events in one transaction, through the backlog as a worker runs them. Only the last test needs Kafka."""

import asyncio
from contextlib import suppress
from contextvars import ContextVar

import pytest
from conftest import ASYNC, SYNC, on, once_on, until, wide
from shop import KEY, Base, Effect, Note, effects, record
from sqlalchemy import event, exc, text
from sqlalchemy.ext.asyncio import async_sessionmaker
from sqlalchemy.orm import Session, sessionmaker
from sqlalchemy.util import greenlet_spawn

from postrider import Consumer, Handlers, PermanentError, write_event
from postrider._backlog.backlog import Backlog
from postrider._backlog.policy import Policy
from postrider._base.errors import reason
from postrider._inbox import batch
from postrider._inbox.inbox import Inbox
from postrider._inbox.steps import Steps
from postrider._inbox.workers import Workers
from postrider._sqlalchemy.sessions import Sessions

ADD = text("INSERT INTO effects (name) VALUES (:name)")


class Worker(Workers):
    """An event's key is its id without the last character. Time stands still, so nothing is retried."""

    def __init__(self, sessions, handler, on_failure="dead-letter"):
        self.handlers, self.queue, self.calls, self.offset, self.records = Handlers(), [], [], 0, {}
        self.handlers.on("Noted", Note)(lambda *given: self.calls.append(given[1].id) or handler(*given))
        self.handlers.ignore("Ignored")
        sessions = sessions if isinstance(sessions, Sessions) else Sessions(sessions)
        self.inbox = Inbox(sessions, self.handlers, "g", on_failure=on_failure)
        self.steps = Steps(self.inbox, 100, on_failure, None, "g")
        self.backlog = Backlog(Policy(on_failure, 900, 900), 1, self.queue.append, lambda: 0, batch=100)
        self.add("first", kind="Ignored")  # A partition's first step shows its pace.
        self.run()

    start = None

    def add(self, *ids, kind="Noted"):
        for name in ids:
            self.records[name] = record(name, kind, offset=self.offset, key=name[:-1].encode())
            self.offset += 1
            self.backlog.add(self.records[name])

    def run(self):
        while self.queue:
            self._attempt(self.queue.pop(0))
        return self

    def apply(self, *ids):
        self.add(*ids)
        return self.run()


def add(session, given):
    session.execute(ADD, {"name": given.id})


def after(name, action):
    """Returns a handler that adds its effect, and for one event also does something else."""
    return lambda session, given: (add(session, given), given.id == name and action(session))[0]


def fail(_):
    raise PermanentError("no")


@pytest.fixture(autouse=True)
def tables(db):
    db.create(Base.metadata)


@on()
def test_events_share_a_transaction_in_their_order(db):
    def run(engine):
        worker = Worker(engine, lambda *given: add(*given) or visible.append(effects(db)))
        worker.add("a1", "b1")
        worker.add("c1", kind="Ignored")
        assert worker.apply("a2").backlog.snapshots()[0].idle

    visible = []
    db.run(run)
    assert (effects(db), visible, db.count("inbox_events")) == (["a1", "b1", "a2"], [[], [], []], 3)
    assert db.count("inbox_parked") == 0


@on(every=False)
def test_a_failure_holds_only_its_key_uses_no_attempt_and_repeats_a_handler_once(db):
    worker = db.run(lambda engine: Worker(engine, after("b1", fail)).apply("a1", "b1", "a2", "b2", "c1"))
    assert (effects(db), worker.calls) == (["a1", "a2", "c1"], ["a1", "b1", "a1", "b1", "a2", "c1"])
    assert [worker.records[name].attempts for name in ("a1", "b1", "b2")] == [1, 1, 0]
    assert worker.backlog.snapshots()[0].offset == worker.records["b1"].offset


@on(every=False)
def test_duplicates_parked_keys_and_unknown_types_reach_no_handler(db):
    def run(engine):
        worker = Worker(engine, add).apply("a1").apply("b1", "a1", "b2").apply("c1", "c1")
        worker.inbox.park(record("p1", key=b"p"))
        worker.add("d1", "p2", "d2")
        worker.add("u1", kind="Unknown")
        return worker.apply("d3")

    worker = db.run(run)
    assert effects(db) == list(dict.fromkeys(worker.calls)) == ["a1", "b1", "b2", "c1", "d1", "d2", "d3"]
    assert worker.calls.count("a1") == 1
    assert worker.records["p2"].is_behind


@on(every=False)
def test_an_event_from_before_the_horizon_is_rejected_alone(db):
    db.execute("INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('g', '2020-01-01 00:00:00')")

    def run(engine):
        worker = Worker(engine, add)
        worker.add("a1", "b1", "c1")
        worker.records["b1"].timestamp = 1e9
        return worker.run()

    assert "horizon" in reason(db.run(run).records["b1"].error)
    assert effects(db) == ["a1", "c1"]


def swallow(session):
    with suppress(exc.DBAPIError):
        session.execute(text("SELECT * FROM no_such_table"))


def roll_back_and_go_on(session):
    session.connection().connection.rollback()
    session.execute(text("SELECT 1"))


@on()
@pytest.mark.parametrize("misstep", [Session.rollback, lambda s: s.execute(text("ROLLBACK")), roll_back_and_go_on])
def test_a_handlers_rollback_costs_the_others_nothing(db, misstep):
    worker = db.run(lambda engine: Worker(engine, after("b1", misstep)).apply("a1", "b1", "c1"))
    assert (effects(db), db.count("inbox_events")) == (["a1", "c1"], 2)
    assert worker.records["b1"].last_failure


@on("postgres")
@pytest.mark.parametrize("name", ["b1", "c1"])
def test_a_swallowed_error_is_noticed(db, name):
    db.run(lambda engine: Worker(engine, after(name, swallow)).apply("a1", "b1", "c1"))
    assert effects(db) == [each for each in ("a1", "b1", "c1") if each != name]


@on(every=False)
def test_a_handlers_commit_never_makes_a_later_event_a_duplicate(db):
    def handle(session, given):
        after("a1", lambda session: session.execute(text("COMMIT")))(session, given)
        if given.id == "b1":
            fail(session)

    worker = db.run(lambda engine: Worker(engine, handle).apply("a1", "b1", "c1"))
    if db.server in ("mysql", "mariadb"):  # Nothing can refuse the commit there, so all become dead letters.
        assert all("partly applied" in reason(worker.records[name].error) for name in ("a1", "b1", "c1"))
    else:
        assert effects(db) == ["a1", "c1"]


@on(drivers=[SYNC], every=False)
def test_each_event_has_its_own_session_and_hooks(db):
    sessions, told = sessionmaker(db.observer), []

    @event.listens_for(sessions, "before_commit")
    def announce(session):
        for effect in list(session.new):
            write_event(session, effect.name, {}, **KEY)

    @event.listens_for(sessions, "after_commit")
    def tell(session):
        told.append((session.info["id"], len(effects(db))))
        raise ZeroDivisionError

    def handle(session, given):
        assert not session.info
        session.info["id"] = given.id
        session.add(Effect(name=given.id))
        if given.id == "e1":
            fail(session)

    Worker(Sessions.of_sync(sessions), handle).apply("a1", "b1", "c1").apply("d1", "e1")
    assert told == [("a1", 3), ("b1", 3), ("c1", 3), ("d1", 4)]
    assert db.column("SELECT event_type FROM outbox_events ORDER BY id") == effects(db) == ["a1", "b1", "c1", "d1"]


@once_on("postgres")
def test_work_that_is_undone_gets_the_hooks_of_a_rollback(db):
    sessions, queued, sent = sessionmaker(db.observer), [], []
    event.listen(sessions, "after_commit", lambda _: (sent.extend(queued), queued.clear()))
    event.listen(sessions, "after_rollback", lambda _: queued.clear())
    handle = after("c1", fail)
    Worker(Sessions.of_sync(sessions), lambda *given: queued.append(given[1].id) or handle(*given)).apply(
        "a1", "b1", "c1", "d1"
    )
    assert sent == ["a1", "b1", "d1"]


TENANT = ContextVar("tenant", default=None)
TRACES = {
    "nothing": add,
    "info": lambda session, _: session.info.update(a=1),
    "attribute": lambda session, _: setattr(session, "tenant", "eu"),
    "object": lambda session, _: session.add(Effect(name="a")),
    "hook": lambda session, _: event.listen(session, "after_commit", lambda _: None),
    "option": lambda session, _: session.connection().execution_options(schema_translate_map={"a": "b"}) and None,
    "variable": lambda *_: TENANT.set("eu") and None,
}


@on("postgres", every=False)
@pytest.mark.parametrize("trace", TRACES)
def test_a_session_serves_the_next_event_only_if_it_is_untouched(db, trace):
    def handle(session, given):
        connection = getattr(session, "sync_session", session).get_bind()
        seen.append((session, TENANT.get() or connection.get_execution_options().get("schema_translate_map")))
        TRACES[trace](session, given)

    async def handle_async(session, given):
        await asyncio.sleep(0)
        if trace in ("nothing", "hook", "option"):
            await session.run_sync(handle, given)
        else:
            handle(session, given)

    def run_async(engine):
        return greenlet_spawn(lambda: Worker(Sessions.of_async(async_sessionmaker(engine)), handle_async).apply(*ids))

    seen, ids = [], ("a1", "b1")
    db.run_async(run_async) if db.is_async else Worker(db.observer, handle).apply(*ids)
    assert (seen[0][0] is seen[1][0], seen[1][1], len(seen)) == (trace == "nothing", None, 2)


@once_on("postgres")
def test_a_session_class_with_its_own_commit_is_not_batched(db):
    class Audited(Session):
        def commit(self):
            self.add(Effect(name="audit"))
            super().commit()

    Worker(Sessions.of_sync(sessionmaker(db.observer, class_=Audited)), add).apply("a1", "b1")
    assert effects(db) == ["a1", "audit", "b1", "audit"]


@once_on("sqlite")
def test_a_slow_batch_is_split_and_names_the_handler_that_runs(db, monkeypatch):
    def handle(session, given):
        running.append(worker.backlog.blockers()[0].record.id)
        now[0] += 0.9
        add(session, given)

    now, running = [0], []
    monkeypatch.setattr(batch, "time", type("Clock", (), {"monotonic": lambda: now[0]}))
    worker = Worker(db.observer, handle).apply()
    assert worker.apply("a1", "a2", "a3").calls == ["a1", "a2", "a3"]
    assert worker.apply("b1", "b2", "b3", "b4").calls[3:] == ["b1", "b2", "b3", "b1", "b2", "b3", "b4"]
    assert (running, len(effects(db))) == (worker.calls, 7)


@once_on("sqlite")
def test_the_size_follows_the_handlers_pace(db):
    now, queue, sizes = [0.0], [], []
    backlog = Backlog(Policy("hold", 900, 900), 1, queue.append, lambda: now[0], batch=100)
    for offset in range(200):
        backlog.add(record(str(offset), offset=offset))
    for seconds in (0.001, 1 / 16, 1 / 16, 1, 1):
        sizes.append(len(records := backlog.begin(partition := queue.pop())))
        now[0] += seconds * len(records)
        backlog.end_batch(partition, records, len(records))
    assert [round(size, -1) if size > 1 else size for size in sizes] == [1, 100, 10, 10, 1]


@once_on("sqlite")
def test_the_events_behind_a_retried_one_are_batched_too(db):
    worker = Worker(db.observer, after("a1", lambda session: len(worker.calls) < 3 and 1 / 0), "hold")
    worker.apply("a1", "b1", "c1", "d1").backlog.resume(worker.records["a1"], worker.records["a1"].step, 0)
    worker.run()
    assert (effects(db), worker.records["c1"].attempts) == (["a1", "b1", "c1", "d1"], 0)


@once_on("sqlite")
def test_the_events_after_a_crash_run_alone_for_the_length_of_a_batch(db):
    worker = Worker(db.observer, add)
    worker.inbox.suspects["notes", 0] = 10_000
    worker.apply(*(f"a{n}" for n in range(102)))
    assert [each.attempts for each in worker.records.values()][1:] == [1] * 100 + [0, 0]


@once_on("sqlite")
@pytest.mark.parametrize("size", [0, 1001, "100", None])
def test_a_size_out_of_range_is_refused(db, size):
    with pytest.raises(ValueError, match="from 1 to 1000"):
        Consumer(db.observer, Handlers(), kafka={}, group="g", topics=["t"], batch=size)


@wide
@on("postgres", "mysql", drivers=[SYNC, ASYNC], every=False)
def test_a_consumer_batches_a_backlog_and_parks_its_failure(shop):
    ids = [f"e{n}" for n in range(300)]
    shop.send(0, *ids[:150])
    shop.send(0, "bad", "behind", key="other")
    shop.send(0, *ids[150:])
    with shop.consuming(batch=100):
        until(lambda: shop.offsets() == {0: 302}, "the offsets")
    assert (effects(shop.db), shop.db.count("inbox_parked")) == (ids, 2)
    assert shop.dead_letter()[1]["postrider_dead_attempts"] == "1"
