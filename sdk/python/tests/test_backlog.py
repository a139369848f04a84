"""Scheduling and the failure policy, in virtual time."""

import pytest
from shop import record

from postrider import PermanentError
from postrider._backlog import Backlog
from postrider._dead_letters import dead_letter_headers
from postrider._errors import UnavailableError, UnknownTypeError
from postrider._policy import Policy


class World:
    def __init__(self, workers=2, holds=False):
        self.now, self.queue, self.offsets = 0.0, [], {}
        self.backlog = Backlog(Policy(holds, 20, 900), workers, self.queue.append, lambda: self.now)

    def add(self, partition, *ids, kind="Noted"):
        for event_id in ids:
            self.offsets[partition] = self.offsets.get(partition, -1) + 1
            self.backlog.add(record(event_id, kind, partition, self.offsets[partition]))

    def begin(self):
        """Returns the partition and the id of the next attempt, or None."""
        while self.queue:
            partition = self.queue.pop(0)
            if begun := self.backlog.begin(partition):
                return partition, begun.id
        return None

    def fail_until_given_up(self, error, limit=2000):
        """Returns the seconds that it took, or None."""
        began = self.now
        while self.now - began < limit:
            if attempt := self.begin():
                self.backlog.end(attempt[0], error)
            for partition, _ in self.backlog.tick():
                self.backlog.copied(partition, None)
                return self.now - began
            self.now += 0.1
        return None

    def stored(self):
        return {place[1]: offset for place, (offset, _) in self.backlog.take_offsets().items()}


def test_partitions_run_side_by_side_with_one_record_each():
    w = World()
    w.add(0, "a1", "a2")
    w.add(1, "b1", "b2")
    (a, first), (b, second) = w.begin(), w.begin()
    assert (first, second, w.begin(), w.stored()) == ("a1", "b1", None, {0: 0, 1: 0})
    w.backlog.end(b, None)
    assert (w.begin()[1], w.stored()) == ("b2", {1: 1})
    w.now = 11
    assert ("a1", "its handler has run for 11 s") in [(wait.event_id, wait.reason) for wait in w.backlog.waits()]
    w.backlog.end(a, None)
    assert w.begin()[1] == "a2"


def test_a_wait_for_a_retry_holds_no_worker_and_keeps_the_order():
    w = World(workers=1)
    w.add(0, "a1", "a2")
    w.add(1, "b1")
    w.backlog.end(w.begin()[0], TimeoutError())
    partition, event_id = w.begin()
    w.backlog.end(partition, None)
    assert (event_id, w.backlog.tick(), w.begin()) == ("b1", [], None)
    w.now = 1
    w.backlog.tick()
    assert w.begin()[1] == "a1"


@pytest.mark.parametrize(
    ("error", "holds", "least", "most"),
    [
        (PermanentError(), False, 0, 0),
        (TimeoutError(), False, 20, 26),
        (UnknownTypeError(), False, 900, 906),
        (UnavailableError(), False, None, None),
        (PermanentError(), True, None, None),
    ],
)
def test_each_failure_is_retried_for_its_own_time(error, holds, least, most):
    w = World(holds=holds)
    w.add(0, "a")
    took = w.fail_until_given_up(error)
    assert took is None if least is None else least <= took <= most


def test_an_outage_does_not_use_up_the_retries():
    w = World()
    w.add(0, "a")
    w.fail_until_given_up(UnavailableError(), limit=100)
    assert w.fail_until_given_up(TimeoutError()) >= 20


def test_an_unknown_type_waits_only_once():
    w = World()
    w.add(0, "a", "b", kind="New")
    w.add(0, "c", kind="Newer")
    assert [w.fail_until_given_up(UnknownTypeError()) >= 900 for _ in range(3)] == [True, False, True]


def test_a_dead_letter_that_kafka_refuses_keeps_its_offset():
    w = World()
    w.add(0, "a", "b")
    w.backlog.end(w.begin()[0], PermanentError())
    [(partition, error)] = w.backlog.tick()
    w.backlog.copied(partition, error)
    w.now = 1
    w.backlog.tick()
    assert (w.begin()[1], w.stored()) == ("a", {0: 0})


def test_slow_retries_leave_half_of_the_time_to_the_other_partitions():
    w, healthy = World(workers=1, holds=True), 0
    for partition in range(3):
        w.add(partition, "slow")
    w.add(3, *["quick"] * 5000)
    while w.now < 330:
        w.backlog.tick()
        partition, event_id = w.begin()
        w.now += 10 if event_id == "slow" else 0.1
        healthy += event_id == "quick"
        w.backlog.end(partition, TimeoutError() if event_id == "slow" else None)
    assert healthy >= 1400


def test_a_partition_that_returns_waits_for_its_earlier_attempt():
    w = World()
    w.add(0, "a1", "a2")
    old, _ = w.begin()
    w.backlog.revoke([("notes", 0)])
    w.offsets.clear()
    w.add(0, "a1", "a2")
    assert w.begin() is None
    w.backlog.end(old, PermanentError())
    assert (w.backlog.tick(), w.begin()[1], w.stored()) == ([], "a1", {0: 0})


def test_a_partition_that_is_handed_over_finishes_only_its_running_record():
    w = World()
    w.add(0, "a1", "a2")
    w.add(1, "b1")
    running, _ = w.begin()
    w.backlog.hold([("notes", 0), ("notes", 1)])
    w.backlog.end(running, None)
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


def test_a_replay_that_fails_again_keeps_its_origin_and_drops_the_go_consumers_headers():
    earlier = {"topic": "orders", "partition": "3", "offset": "71", "first": "2026-01-01T00:00:00Z", "class": "panic"}
    headers = [(f"postrider_dead_{name}", value.encode()) for name, value in earlier.items()]
    headers += [("postrider_origin_unapplied", b"1"), ("postrider_origin_skipped", b"1"), ("tenant", b"eu")]
    replay = record(headers=[*headers, ("postrider_origin_time", b"2026-01-01T00:00:00.250Z")])
    replay.is_replay = True
    copied = dead_letter_headers(replay, PermanentError("no"))
    assert len(copied) == len(dict(copied))
    assert dict(copied).items() >= {
        ("tenant", b"eu"),
        ("postrider_dead_topic", "orders"),
        ("postrider_dead_offset", "71"),
        ("postrider_dead_class", "permanent"),
        ("postrider_origin_time", "2026-01-01T00:00:00.250Z"),
    }
    assert not {"postrider_origin_unapplied", "postrider_origin_skipped", "postrider_dead_first"} & dict(copied).keys()
