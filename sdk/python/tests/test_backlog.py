"""Scheduling and the failure policy, in virtual time."""

import json
import sys
import weakref
from datetime import timedelta

import pytest
from shop import record

from postrider import PermanentError, RetryAfter
from postrider._backlog.backlog import Backlog
from postrider._backlog.delivery import Step
from postrider._backlog.policy import Policy
from postrider._base.errors import DisconnectedError, UnavailableError, UnknownTypeError, UnreachableError
from postrider._kafka.dead_letter_headers import dead_letter_headers
from postrider._kafka.replays import Progress, ReplayWatch
from postrider._kafka.reports import metadata, waits


class World:
    """An event's key is its id without the last character."""

    def __init__(self, workers=2, on_failure="dead-letter", retry_for=900, keys_at_once=1):
        self.now, self.queue, self.offsets = 0.0, [], {}
        self.backlog = Backlog(
            Policy(on_failure, retry_for, 900, keys_at_once), workers, self.queue.append, lambda: self.now
        )

    def add(self, partition, *ids, kind="Noted"):
        for event_id in ids:
            self.offsets[partition] = self.offsets.get(partition, -1) + 1
            self.backlog.add(record(event_id, kind, partition, self.offsets[partition], key=event_id[:-1].encode()))

    def begin(self):
        """Returns the next attempt and its event's id, or None."""
        while self.queue:
            partition = self.queue.pop(0)
            if begun := self.backlog.begin(partition):
                return (partition, begun[0]), begun[0].id
        return None

    def end(self, attempt, error=None):
        self.backlog.end(*attempt, error)

    def run(self, fails):
        """Makes every attempt that is due, and returns the ids of those that succeed."""
        done = []
        while begun := self.begin():
            self.end(begun[0], error := fails(begun[1]))
            done += [] if error else [begun[1]]
        return done

    def fail_until_given_up(self, error, limit=2000):
        """Returns the seconds that it took, or None."""
        began = self.now
        while self.now - began < limit:
            if attempt := self.begin():
                self.end(attempt[0], error)
            for given_up in self.backlog.tick()[0]:
                self.backlog.copied(given_up)
                self.end(self.begin()[0])
                return self.now - began
            self.now += 0.1
        return None

    def stored(self):
        return {snapshot.place[1]: snapshot.offset for snapshot in self.backlog.snapshots()}


def test_partitions_run_side_by_side_with_one_record_each():
    w = World()
    w.add(0, "a1", "a2")
    w.add(1, "b1", "b2")
    (a, first), (b, second) = w.begin(), w.begin()
    assert (first, second, w.begin(), w.stored()) == ("a1", "b1", None, {0: 0, 1: 0})
    w.end(b, None)
    assert (w.begin()[1], w.stored()) == ("b2", {0: 0, 1: 1})
    w.now = 11
    assert ("a1", "its handler has run for 11 s") in [
        (wait.event_id, wait.reason) for wait in waits(w.backlog.blockers())
    ]
    w.end(a, None)
    assert w.begin()[1] == "a2"


def test_a_wait_for_a_retry_holds_no_worker_and_keeps_the_order():
    w = World(workers=1)
    w.add(0, "a1", "a2")
    w.add(1, "b1")
    w.end(w.begin()[0], TimeoutError())
    partition, event_id = w.begin()
    w.end(partition, None)
    assert (event_id, w.backlog.tick()[0], w.begin()) == ("b1", [], None)
    w.now = 1
    w.backlog.tick()
    assert w.begin()[1] == "a1"


@pytest.mark.parametrize(
    ("error", "holds", "least", "most"),
    [
        (PermanentError(), False, 0, 0),
        (TimeoutError(), False, 900, 906),
        (DisconnectedError(), False, 900, 906),
        (UnknownTypeError(), False, 900, 906),
        (RetryAfter(timedelta(seconds=1)), False, None, None),
        (ExceptionGroup("", [TimeoutError(), PermanentError()]), False, 0, 0),
        (UnavailableError(), False, None, None),
        (PermanentError(), True, None, None),
    ],
)
def test_each_failure_is_retried_for_its_own_time(error, holds, least, most):
    w = World(on_failure="hold" if holds else "dead-letter")
    w.add(0, "a")
    took = w.fail_until_given_up(error)
    assert took is None if least is None else least <= took <= most


def test_an_outage_does_not_use_up_the_retries():
    w = World()
    w.add(0, "a")
    w.fail_until_given_up(UnavailableError(), limit=100)
    assert w.fail_until_given_up(TimeoutError()) >= 900


def test_an_unknown_type_waits_only_once():
    w = World()
    w.add(0, "a1", "a2", kind="New")
    w.add(0, "a3", kind="Newer")
    assert [w.fail_until_given_up(UnknownTypeError()) >= 900 for _ in range(3)] == [True, False, True]


def test_one_lost_connection_never_ends_the_retries():
    w = World(retry_for=0)
    w.add(0, "a")
    w.end(w.begin()[0], DisconnectedError())
    assert w.backlog.tick()[0] == []
    assert w.fail_until_given_up(DisconnectedError()) < 1


def test_a_dead_letter_that_kafka_refuses_holds_its_key_and_offset_without_another_attempt():
    w = World()
    w.add(0, "a1", "a2", "b1")
    w.end(w.begin()[0], PermanentError())
    [given_up], _ = w.backlog.tick()
    w.backlog.not_copied(given_up, maybe_written=False)
    w.now = 1
    assert (w.backlog.tick()[0], w.run(lambda _: None), w.stored()) == ([given_up], ["b1"], {0: 0})
    w.backlog.copied(given_up)
    assert (given_up.step, w.run(lambda _: None), w.stored()) == (Step.PARK, ["a1", "a2"], {0: 3})


def test_other_keys_step_around_any_number_of_waiting_ones():
    w, failing = World(), range(300)
    w.add(0, "good0", *(f"bad{n}-{event}" for event in "12" for n in failing), "good1")
    assert w.run(lambda event_id: ("bad" in event_id and TimeoutError()) or None) == ["good0", "good1"]
    assert w.stored() == {0: 1}
    w.now = 1
    w.backlog.tick()
    done = w.run(lambda _: None)
    assert all(done.index(f"bad{n}-1") < done.index(f"bad{n}-2") for n in failing)
    assert w.stored() == {0: 602}


@pytest.mark.parametrize(
    ("keys", "error", "turn"),
    [
        (99, TimeoutError(), "bgg"),
        (99, RetryAfter(timedelta(0)), "bgg"),
        (1500, TimeoutError(), "b" + "g" * 20),
        (1500, None, "bgg"),
    ],
)
def test_retries_and_new_events_share_a_partitions_time(keys, error, turn):
    w, begun = World(workers=4), []
    w.add(0, *(f"bad{n}-1" for n in range(keys)))
    w.run(lambda _: error or TimeoutError())
    w.now = 1
    w.add(0, *(f"good{n}-1" for n in range(200)))
    for _ in range(5 * len(turn)):
        attempt, event_id = w.begin()
        w.now += 1 / 32 if "bad" in event_id else 1 / 64
        w.end(attempt, error if "bad" in event_id else None)
        w.now += 1  # A worker can be slow to take its turn.
        w.backlog.tick()
        begun.append(event_id[0])
    assert "".join(begun) == turn * 5


def test_a_step_costs_the_same_beside_many_waiting_keys():
    def calls_beside(keys):
        w, calls = World(), []
        w.add(0, *(f"bad{n}-1" for n in range(keys)))
        w.run(lambda _: TimeoutError())
        w.backlog.snapshots()
        w.add(0, "good")
        sys.setprofile(lambda *_: calls.append(1))
        done = w.run(lambda _: None), w.backlog.tick()[0], w.backlog.is_busy(), w.stored()
        sys.setprofile(None)
        assert done == (["good"], [], False, {0: 0})
        return len(calls)

    assert calls_beside(5000) <= calls_beside(10)


def test_a_waiting_event_keeps_its_headers_but_nothing_of_its_attempt():
    class Decoded(Exception):  # noqa: N818 - Unlike a built-in error, it takes a weak reference.
        pass

    w, headers = World(), [("a", None), ("b", b"1"), ("b", b"2")]
    w.backlog.add(given := record(headers=headers))
    error = weakref.ref(failure := Decoded())
    w.end(w.begin()[0], failure)
    del failure
    assert (error(), list(given.raw_headers)[2:], given.header("b")) == (None, headers, "2")


@pytest.mark.parametrize(
    ("on_failure", "error", "ids", "passes"),
    [
        ("hold", TimeoutError(), ["a1", "b1"], False),
        ("dead-letter", UnreachableError(), ["a1", "b1"], False),
        ("dead-letter", UnavailableError(), ["a1", "b1"], True),
        ("dead-letter", TimeoutError(), ["1", "2"], False),
    ],
)
def test_a_held_partition_an_outage_and_records_without_keys_wait_as_one(on_failure, error, ids, passes):
    w = World(on_failure=on_failure)
    w.add(0, *ids)
    assert w.run(lambda event_id: error if event_id == ids[0] else None) == ids[1:] * passes
    w.now = 1
    w.backlog.tick()
    w.run(lambda _: None)
    assert w.stored() == {0: 2}


def test_a_report_names_each_kind_of_wait_within_the_brokers_limit():
    w = World()
    w.add(0, *(f"{'é' * 100}{n}-1" for n in range(30)), "last1")
    w.run(lambda event_id: UnknownTypeError() if event_id == "last1" else RetryAfter(timedelta(hours=1)))
    assert metadata({"position": 0}, w.backlog.snapshots()[0]) == 'postrider waiting={"position":0}'
    w.now = 11
    text = metadata({"position": 0}, w.backlog.snapshots()[0])
    [partition] = json.loads(text.removeprefix("postrider waiting="))["partitions"]
    assert (len(text) <= 1024, partition["keys"]) == (True, 31)
    assert {event["kind"] for event in partition["events"]} == {"retry-after", "no-handler"}


def raised(fail):
    with pytest.raises(BaseException) as caught:
        fail()
    return caught.value


def parse_secret():
    json.loads("secret")


@pytest.mark.parametrize(
    ("error", "name", "is_placed"),
    [
        (raised(parse_secret), "JSONDecodeError", True),
        (ExceptionGroup("secret", [raised(parse_secret)]), "JSONDecodeError", True),
        (type("secret 7", (Exception,), {})(), None, False),
        (UnknownTypeError("secret"), None, False),
    ],
)
def test_a_report_has_an_errors_class_and_its_place_in_the_service_but_no_text(error, name, is_placed):
    w = World()
    w.add(0, "a1")
    w.run(lambda _: error)
    w.now = 11
    text = metadata({}, w.backlog.snapshots()[0])
    [event] = json.loads(text.removeprefix("postrider waiting="))["partitions"][0]["events"]
    place = f"test_backlog.py:{parse_secret.__code__.co_firstlineno + 1}" if is_placed else None
    assert (event.get("class"), event.get("place"), "secret" in text) == (name, place, False)


def test_a_replay_is_under_way_while_it_advances_and_shortly_after():
    now = 0
    watch = ReplayWatch(lambda: now)
    assert (watch.is_under_way(), watch.wanted.is_set()) == (None, True)
    seen = []
    for now, offsets in [(0, (7, 7)), (1, (9, 7)), (60, None), (62, (9, 7)), (63, (9, 9)), (69, (9, 9))]:  # noqa: B007
        watch.update(offsets and Progress(*offsets))
        seen.append(watch.is_under_way())
    assert seen == [False, True, True, False, True, False]
    for awaits_original in (True, False):
        watch.update(Progress(12, 9, awaits_original))
        assert watch.is_under_way() is not awaits_original


def test_slow_retries_leave_half_of_the_time_to_the_other_partitions():
    w, healthy = World(workers=1, on_failure="hold"), 0
    for partition in range(3):
        w.add(partition, "slow")
    w.add(3, *["quick"] * 5000)
    while w.now < 330:
        w.backlog.tick()
        partition, event_id = w.begin()
        w.now += 10 if event_id == "slow" else 0.1
        healthy += event_id == "quick"
        w.end(partition, TimeoutError() if event_id == "slow" else None)
    assert healthy >= 1400


def test_a_partition_that_returns_waits_for_its_earlier_attempt():
    w = World()
    w.add(0, "a1", "a2")
    old, _ = w.begin()
    w.backlog.revoke([("notes", 0)])
    w.offsets.clear()
    w.add(0, "a1", "a2")
    assert w.begin() is None
    w.end(old, PermanentError())
    assert (w.backlog.tick()[0], w.begin()[1], w.stored()) == ([], "a1", {0: 0})


def test_a_partition_that_is_handed_over_finishes_only_its_running_record():
    w = World()
    w.add(0, "a1", "a2")
    w.add(1, "b1")
    running, _ = w.begin()
    w.backlog.hold([("notes", 0), ("notes", 1)])
    w.end(running, None)
    assert (w.begin(), w.stored()) == (None, {0: 1, 1: 0})


def test_the_member_is_stuck_only_while_no_worker_is_free():
    w = World()
    w.add(0, "a")
    w.begin()
    w.now = 500
    assert w.backlog.stuck_for() == 0
    w.add(1, "b")
    w.begin()
    w.now = 600
    assert w.backlog.stuck_for() == 100


def test_a_replay_that_fails_again_keeps_its_origin_and_drops_its_earlier_headers():
    earlier = {"topic": "orders", "partition": "3", "offset": "71", "first": "2026-01-01T00:00:00Z", "class": "panic"}
    headers = [(f"postrider_dead_{name}", value.encode()) for name, value in earlier.items()]
    headers += [("postrider_origin_unapplied", b"1"), ("postrider_origin_skipped", b"1"), ("tenant", b"eu")]
    replay = record(headers=[*headers, ("postrider_origin_time", b"2026-01-01T00:00:00.250Z")], topic="g.replay")
    copied = dead_letter_headers(replay, PermanentError("no"), skipped=False)
    assert len(copied) == len(dict(copied))
    assert dict(copied).items() >= {
        ("tenant", b"eu"),
        ("postrider_dead_topic", "orders"),
        ("postrider_dead_offset", "71"),
        ("postrider_dead_class", "permanent"),
        ("postrider_origin_time", "2026-01-01T00:00:00.250Z"),
    }
    assert not {"postrider_origin_unapplied", "postrider_origin_skipped"} & dict(copied).keys()
