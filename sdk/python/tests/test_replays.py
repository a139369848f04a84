"""No replay overtakes an earlier event of its key, and none costs more than another."""

import json
import time

import pytest
from conftest import on, once_on, until, wide
from shop import Base, Note, effects, record
from sqlalchemy import event as hooks
from test_batch import Worker, add
from test_inbox import note
from test_parking import event, inbox_of, outcome, replay
from test_positions import CASES

from postrider import Handlers
from postrider._base.errors import EarlyReplayError
from postrider._inbox import parked_table
from postrider._inbox.inbox import Inbox
from postrider._position.position import NONE
from postrider._sqlalchemy.sessions import Sessions

OLD_COPY = ("postrider_replay_origin_time", b"2019-01-01T00:00:00Z")
PRUNE = "INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('{}', '2020-01-01 00:00:00')"


@pytest.fixture(autouse=True)
def tables(db):
    db.create(Base.metadata)


def with_positions(engine):
    handlers = Handlers()
    handlers.on("Noted", Note)(note)
    return Inbox(Sessions(engine), handlers, "g", ["notes"], keeps_positions=True)


def waits(inbox, given, log_end):
    for _ in range(2):
        try:
            inbox.apply(given)
            return False
        except EarlyReplayError:
            inbox.originals.update(lambda _: ("aa", log_end))
    return True


def set_position(db, position):
    db.execute("DELETE FROM inbox_watermarks")
    if position is not None:
        columns = "consumer_group, stream, record_key, version"
        db.execute(f"INSERT INTO inbox_watermarks ({columns}) VALUES ('g', 'position notes', 'aa:0', {position})")


@once_on()
def test_a_replay_waits_for_its_original_as_in_the_other_libraries(db):
    for n, case in enumerate(CASES["replays"]):
        inbox = with_positions(db.observer)
        original = record(f"e{n}", offset=case["offset"], key=b"k" if case["has_key"] else None)
        flags = ["discard"] * case["discard"] + ["backfill"] * case.get("backfilled", False)
        given = replay(original, *flags, skipped=case["skipped"])
        if case["has_row"]:
            inbox.park(original)
        set_position(db, case["position"])
        assert waits(inbox, given, NONE if case["log_end"] is None else case["log_end"]) == case["waits"], case


@once_on("sqlite")
def test_a_replay_does_not_wait_if_it_is_applied_or_there_are_no_positions(db):
    assert not waits(inbox_of(db.observer), replay(event(5)), 9)
    assert not waits(with_positions(db.observer), replay(event(5)), 9)


@once_on("sqlite")
def test_an_end_of_the_log_from_before_the_replay_is_not_believed(db):
    inbox = with_positions(db.observer)
    assert waits(inbox, replay(event(1)), 3)
    assert waits(inbox, replay(event(5)), 9)


@once_on("sqlite")
def test_a_replay_that_waits_holds_only_its_key_and_uses_no_attempt(db):
    worker = Worker(db.observer, add)
    worker.inbox.originals, worker.inbox.topics = with_positions(db.observer).originals, ["notes"]
    early, keyless = replay(event(1)), replay(event(2, key=None))
    keyless.offset = 1
    for given in (early, keyless):
        worker.backlog.add(given)
    assert (worker.run().calls, early.attempts, early.failing_for, early.step.name) == (["e2"], 0, 0, "ATTEMPT")


@wide
@on("postgres", every=False)
def test_a_replay_during_a_catch_up_follows_its_keys_earlier_events(shop):
    shop.send(0, "hang", key="other")
    shop.send(0, "a1", "a2")
    origin = {"postrider_dead_topic": shop.name, "postrider_dead_partition": "0", "postrider_dead_offset": "2"}
    with shop.consuming() as consumer:
        until(lambda: shop.entered)
        headers = {"event_id": "a2", "event_type": "Noted"} | origin
        shop.producer.produce(f"{shop.name}.replay", "{}", "k0", headers=headers)
        until(lambda: effects(shop.db) or any("its original" in wait.reason for wait in consumer.status().waiting))
        shop.release.set()
        shop.await_effects("a1", "a2")
        until(lambda: not consumer.status().waiting)
        # This one's partition does not exist.
        headers |= {"event_id": "a3", "postrider_dead_partition": "7"}
        shop.producer.produce(f"{shop.name}.replay", "{}", "k0", headers=headers)
        shop.producer.flush()
        shop.await_effects("a3")
    assert effects(shop.db) == ["hang", "a1", "a2", "a3"]


@once_on()
@pytest.mark.parametrize("place", [{"partition": 1, "offset": 9}, {"offset": 0}], ids=["grown", "recreated"])
def test_a_keys_letters_are_replayed_in_the_order_in_which_they_were_parked(db, place):
    def run(engine):
        inbox, first, second = inbox_of(engine), event(5), record("later", **place)
        inbox.park(first)
        time.sleep(0.002)  # SQLite has only milliseconds.
        inbox.park(second)
        return [outcome(inbox, replay(given)) for given in (second, first, second)]

    assert db.run(run) == ["behind", "applied", "applied"]


@wide
@once_on("postgres")
def test_a_keys_rows_are_read_once_for_many_replays(db, monkeypatch):
    monkeypatch.setattr("postrider._inbox.key_queues._MANY", 20)
    monkeypatch.setattr("postrider._inbox.key_queues._HOLDS_FOR", 600)

    def run(engine):
        inbox, statements = inbox_of(engine), []
        for n in range(50):
            inbox.park(event(n))
        db.execute("INSERT INTO inbox_events (consumer_group, event_id) VALUES ('g', 'e0'), ('g', 'e20')")
        hooks.listen(engine, "before_cursor_execute", lambda _, __, statement, *___: statements.append(statement))
        assert {outcome(inbox, replay(event(n))) for n in range(50) if n not in (0, 20)} == {"applied"}
        return sum("record_key =" in statement for statement in statements)

    assert (db.run(run), db.count("inbox_parked")) == (3, 0)


@once_on("sqlite")
@pytest.mark.parametrize(("headers", "then"), [([OLD_COPY], "applied"), ([], "behind")])
def test_only_an_old_copy_from_the_outbox_parks_nothing(db, headers, then):
    db.execute(PRUNE.format("g"))
    inbox, old = inbox_of(db.observer), event(1, headers=headers)
    old.timestamp = 1e9
    for n, given in enumerate((old, replay(old)), start=2):
        assert outcome(inbox, given) == "permanent"
        inbox.park(given)
        assert outcome(inbox, event(n)) == then


@wide
@once_on("postgres")
def test_the_letter_of_an_old_copy_says_that_its_key_has_gone_on(shop):
    shop.db.execute(PRUNE.format(shop.name))
    headers = [("event_id", "old"), ("event_type", "Noted"), OLD_COPY]
    shop.producer.produce(shop.name, json.dumps({}), "k0", partition=0, headers=headers)
    shop.send(0, "live")
    with shop.consuming():
        until(lambda: shop.offsets() == {0: 2})
    assert (effects(shop.db), shop.db.count("inbox_parked")) == (["live"], 0)
    assert shop.dead_letter()[1]["postrider_origin_skipped"] == "1"


@wide
@on(every=False)
def test_batches_go_on_with_more_parked_keys_than_a_member_remembers(db, monkeypatch):
    def handle(session, given):
        add(session, given)
        committed.append(db.count("effects"))

    def run(engine):
        worker = Worker(engine, handle)
        for given in (record("p1", key=b"p"), record("q1", key=b"q"), record("1", key=None)):
            worker.inbox.park(given)
        return worker.apply("a1", "b1", "c1", "1", "p2", "2")

    committed = []
    monkeypatch.setattr(parked_table, "MAX_KEYS", 1)
    worker = db.run(run)
    assert (worker.calls, committed[:3], worker.records["p2"].is_behind) == (["a1", "b1", "c1", "2"], [0, 0, 0], True)
