"""Single attempts at events of parked keys, on real databases."""

import asyncio
import uuid
from contextlib import nullcontext, suppress
from types import SimpleNamespace

import pytest
from conftest import ASYNC, on, once_on
from shop import Base, Note, effects, record
from sqlalchemy import NullPool, create_engine, text
from sqlalchemy.util import greenlet_spawn
from test_inbox import note

from postrider import Handlers, PermanentError
from postrider._base.errors import ConsumerError, DisconnectedError, RejectedError, reason
from postrider._inbox import parked_table
from postrider._inbox.inbox import Inbox
from postrider._kafka.dead_letter_headers import dead_letter_headers
from postrider._sqlalchemy.sessions import Sessions


@pytest.fixture(autouse=True)
def tables(db):
    db.create(Base.metadata)


def inbox_of(engine, handler=note, on_failure="dead-letter"):
    handlers = Handlers()
    handlers.on("Noted", Note)(handler)
    handlers.ignore("Ignored")
    return Inbox(Sessions(engine), handlers, "g", ["notes"], on_failure)


def outcome(inbox, given):
    try:
        return inbox.apply(given)
    except RejectedError as error:
        return error.error_class


def event(n, **more):
    return record(f"e{n}", offset=n, **more)


def replay(given, *flags, kind="Noted", skipped=False):
    copied = dead_letter_headers(given, PermanentError(), skipped=skipped)[2:]
    headers = [(name, value if isinstance(value, bytes) else value.encode()) for name, value in copied]
    headers += [(f"postrider_replay_{flag}", b"1") for flag in flags]
    return record(given.id, kind, headers=headers, key=given.key, topic="g.replay")


@on()
def test_a_keys_events_follow_its_dead_letter_until_each_is_replayed_in_order(db):
    def run(engine):
        inbox = inbox_of(engine)
        assert outcome(inbox, event(0)) == "applied"
        inbox.park(event(1))
        seen = [outcome(inbox, given) for given in (event(0), event(1), event(2), event(9, key=b"other"))]
        assert seen == ["skipping duplicate", "skipping parked", "behind", "applied"]
        inbox.park(event(2))
        seen = [
            outcome(inbox, given)
            for given in (replay(event(2)), replay(event(1)), event(3), replay(event(2)), event(3))
        ]
        assert seen == ["behind", "applied", "behind", "applied", "applied"]

    db.run(run)
    assert (effects(db), db.count("inbox_parked")) == (["e0", "e9", "e1", "e2", "e3"], 0)


@once_on()
@pytest.mark.parametrize("end", ["discard", "release", "ignored", "applied by an older member"])
def test_each_end_of_a_dead_letter_frees_its_key(db, end):
    inbox = inbox_of(db.observer)
    inbox.park(event(1))
    assert outcome(inbox, event(2)) == "behind"
    if end == "applied by an older member":
        db.execute("INSERT INTO inbox_events (consumer_group, event_id) VALUES ('g', 'e1')")
    else:
        ends = {"discard": replay(event(1), "discard"), "release": replay(event(2), "discard", "release")}
        inbox.apply(ends.get(end) or replay(event(1), kind="Ignored"))
    assert (outcome(inbox, event(2)), effects(db), db.count("inbox_parked")) == ("applied", ["e2"], 0)


@once_on("sqlite")
@pytest.mark.parametrize(("on_failure", "key"), [("skip", b"k"), ("dead-letter", None), ("dead-letter", b"")])
def test_a_skipped_or_keyless_dead_letter_blocks_nothing_but_its_own_redelivery(db, on_failure, key):
    inbox = inbox_of(db.observer, on_failure=on_failure)
    inbox.park(event(1, key=key))
    assert [outcome(inbox, event(n, key=key)) for n in (1, 2)] == ["skipping parked", "applied"]


@once_on("sqlite")
@pytest.mark.parametrize("when", ["assignment", "reload", "too many keys"])
def test_a_key_that_another_member_has_parked_is_found(db, monkeypatch, when):
    inbox, other = inbox_of(db.observer), inbox_of(db.observer)
    if when == "too many keys":
        monkeypatch.setattr(parked_table, "MAX_KEYS", 0)
        other.park(event(7, key=b"other"))
    assert outcome(inbox, event(0)) == "applied"
    other.park(event(1))
    if when == "assignment":
        inbox.parked.forget("notes")
    elif when == "reload":
        monkeypatch.setattr(parked_table, "RELOAD_AFTER", -1)
    assert outcome(inbox, event(2)) == "behind"


@once_on("sqlite")
@pytest.mark.parametrize(("age", "loads"), [(3.9, 0), (4.5, 1), (5.1, 2)])
def test_one_worker_reloads_the_keys_while_the_others_can_still_use_them(db, monkeypatch, age, loads):
    inbox, asked, now = inbox_of(db.observer), [], 100.0
    monkeypatch.setattr(parked_table, "time", SimpleNamespace(monotonic=lambda: now))
    assert outcome(inbox, event(0)) == "applied"
    now += age

    def overlap(connection, statement, row):
        asked.append(statement)
        if len(asked) == 1:
            inbox.parked.may_have(SimpleNamespace(), event(2))  # This is another worker.
        return SimpleNamespace(scalars=list)

    monkeypatch.setattr(parked_table, "run", overlap)
    monkeypatch.setattr(parked_table, "on_primary", nullcontext)
    assert not inbox.parked.may_have(SimpleNamespace(), event(1))
    assert len(asked) == loads


@once_on("sqlite")
@pytest.mark.parametrize(("was_new", "result"), [(True, "applied"), (False, "permanent")])
def test_a_prune_stops_no_replay_of_an_event_that_was_new_when_it_was_parked(db, was_new, result):
    inbox, old = inbox_of(db.observer), event(1)
    old.timestamp, old.unapplied = 1e9, was_new
    inbox.park(old)
    db.execute("INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('g', '2020-01-01T00:00:00.000Z')")
    assert outcome(inbox, replay(old)) == result


@on("mysql", "mariadb", every=False)
def test_an_implicit_commit_is_found_by_a_member_that_never_saw_the_attempt(db):
    def die(session, _):
        session.execute(text("TRUNCATE TABLE effects"))
        session.execute(text("KILL connection_id()"))

    with pytest.raises(DisconnectedError):
        db.run(lambda engine: inbox_of(engine, die).apply(event(1)))
    inbox = inbox_of(db.observer)
    with pytest.raises(RejectedError, match="partly applied"):
        inbox.apply(event(1))
    inbox.apply(replay(event(1), "discard"))
    assert (outcome(inbox, event(1)), db.count("inbox_parked")) == ("skipping duplicate", 0)


@on("postgres", drivers=[ASYNC])
def test_a_handlers_own_time_limit_counts_against_the_event(db):
    async def slow(session, _):
        async with asyncio.timeout(0.05):
            await session.execute(text("SELECT pg_sleep(5)"))

    async def run(engine):
        handlers = Handlers()
        handlers.on("Noted", Note)(slow)
        await greenlet_spawn(Inbox(Sessions.of_async(engine), handlers, "g").apply, event(1))

    with pytest.raises((DisconnectedError, TimeoutError)):
        db.run_async(run)


@once_on("postgres", "mysql", "mariadb")
def test_the_printed_grants_are_all_that_a_consumer_needs(db):
    name = f"u{uuid.uuid4().hex[:12]}"
    password = "PASSWORD" if db.server == "postgres" else "IDENTIFIED BY"
    db.execute(f"CREATE USER {name} {password} '{name}'", f"GRANT SELECT, INSERT ON effects TO {name}")
    if db.server == "postgres":
        db.execute(f"GRANT USAGE ON effects_seq_seq TO {name}")
    inbox = inbox_of(create_engine(db.url.set(username=name, password=name), poolclass=NullPool))
    inbox.keeps_positions = True
    try:
        for _ in range(4):
            with pytest.raises(ConsumerError, match="run GRANT") as failure:
                inbox.check_tables()
            db.execute(reason(failure.value).partition("run ")[2])
        inbox.check_tables()
        for rise in ((-1, 1), (1, 2)):
            assert inbox.positions.save({("position t", "0"): rise}, {}, {}).rows == {("position t", "0"): rise[1]}
        inbox.park(event(1))
        assert [outcome(inbox, given) for given in (event(2), replay(event(1)), event(2))] == [
            "behind",
            "applied",
            "applied",
        ]
        db.execute("DROP TABLE inbox_parked")
        with pytest.raises(ConsumerError, match="schema apply"):
            inbox.check_tables()
    finally:
        with suppress(Exception):
            db.execute(*[f"DROP OWNED BY {name}"] * (db.server == "postgres"), f"DROP USER {name}")
