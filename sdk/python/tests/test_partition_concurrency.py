"""Several keys of one partition at work, in virtual time and on the real broker."""

import random

import pytest
from conftest import on, until
from sqlalchemy import create_engine
from test_backlog import World

from postrider import Consumer, Handlers, PermanentError
from postrider._base.errors import UnreachableError
from postrider._kafka.reports import waits

PLACE = ("notes", 0)


def begin_all(w):
    return {event_id: attempt for attempt, event_id in iter(w.begin, None)}


def test_keys_run_side_by_side_up_to_the_limit_and_the_offset_waits_for_the_oldest():
    w = World(workers=8, keys_at_once=3)
    w.add(0, "a1", "a2", "b1", "c1", "d1")
    running = begin_all(w)
    assert list(running) == ["a1", "b1", "c1"]
    w.now = 11
    assert [wait.event_id for wait in waits(w.backlog.blockers())] == ["a1", "b1", "c1"]
    w.end(running["c1"])
    assert (list(begin_all(w)), w.stored(), w.backlog.has_waiting_keys()) == (["d1"], {0: 0}, True)
    w.end(running["a1"])
    assert (list(begin_all(w)), w.stored()) == (["a2"], {0: 1})


def test_records_without_a_key_still_run_one_at_a_time():
    w = World(keys_at_once=2)
    w.add(0, "1", "2")
    assert list(begin_all(w)) == ["1"]


def test_an_outage_is_tried_with_one_record():
    w = World(workers=3, keys_at_once=3)
    w.add(0, "a1", "b1", "c1", "d1")
    for attempt in begin_all(w).values():
        w.end(attempt, UnreachableError())
    w.now = 10
    assert w.backlog.tick()[1] <= 0
    [(event_id, attempt)] = begin_all(w).items()
    w.now = 11
    assert (event_id, w.backlog.tick()[1] > 0, begin_all(w)) == ("c1", True, {})
    w.end(attempt)
    w.now = 20
    assert len(begin_all(w)) == 3


def test_a_partition_that_returns_waits_for_all_of_its_earlier_attempts():
    w = World(workers=4, keys_at_once=4)
    w.add(0, "a1", "b1")
    first, second = begin_all(w).values()
    w.backlog.halt(PLACE)
    assert first[1].is_halted and second[1].is_halted
    w.backlog.revoke([PLACE])
    w.offsets.clear()
    w.add(0, "a1", "b1")
    w.end(first)
    assert begin_all(w) == {}
    w.end(second)
    assert list(begin_all(w)) == ["a1", "b1"]


def test_one_partition_can_leave_no_worker_free():
    w = World(workers=2, keys_at_once=2)
    w.add(0, "a1")
    w.begin()
    w.now = 500
    assert w.backlog.stuck_for() == 0
    w.add(0, "b1")
    w.begin()
    w.now = 600
    assert w.backlog.stuck_for() == 100


def test_slow_retries_leave_new_events_their_share():
    w, running, new = World(workers=8, keys_at_once=8), {}, 0
    w.add(0, *(f"bad{n}-1" for n in range(50)))
    w.run(lambda _: TimeoutError())
    w.add(0, *(f"good{n}-1" for n in range(2000)))
    while w.now < 200:
        w.now += 1
        for event_id in [name for name, (_, end) in running.items() if end <= w.now]:
            w.end(running.pop(event_id)[0], TimeoutError() if "bad" in event_id else None)
            new += "good" in event_id
        w.backlog.tick()
        running |= {name: (at, w.now + (10 if "bad" in name else 1)) for name, at in begin_all(w).items()}
    assert 0.4 < new / (8 * 200) < 0.9


@pytest.mark.parametrize("seed", range(20))
def test_any_interleaving_keeps_each_keys_order_and_passes_no_unfinished_record(seed):
    draw, w = random.Random(seed), World(workers=4, keys_at_once=4)
    ids = [f"{draw.choice('abcdef')}{chr(0x100 + n)}" for n in range(150)]
    unsent, running, finished = list(ids), {}, []
    while len(finished) < len(ids):
        w.now += draw.random()
        assert w.now < 1e5
        if unsent and draw.random() < 0.5:
            w.add(0, unsent.pop(0))
        for given_up in w.backlog.tick()[0]:
            w.backlog.copied(given_up)
        for attempt, event_id in iter(w.begin, None):
            assert event_id == next(name for name in ids if name[0] == event_id[0] and name not in finished)
            assert event_id not in running and len(running) < 4
            running[event_id] = attempt
        if running and draw.random() < 0.6:
            event_id = draw.choice(list(running))
            error = draw.choice([None] * 9 + [TimeoutError(), PermanentError(), UnreachableError()])
            w.end(running.pop(event_id), error)
            finished += [] if error else [event_id]
        assert set(ids[: w.stored().get(0, 0)]) <= set(finished)
    assert (w.stored(), w.backlog.size(), w.backlog.has_waiting_keys()) == ({0: 150}, 0, False)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"partition_concurrency": 0}, "at least 1"),
        ({"partition_concurrency": 2}, "but concurrency only 1"),
        ({"partition_concurrency": 2, "concurrency": 2, "batch": 2}, "or batch, but not both"),
        ({"partition_concurrency": 2, "concurrency": 2, "on_failure": "hold"}, "order of a whole partition"),
    ],
)
def test_options_that_contradict_it_are_refused(options, message):
    with pytest.raises(ValueError, match=message):
        Consumer(create_engine("sqlite:///unused"), Handlers(), kafka={}, group="g", topics=["t"], **options)


@on("postgres", every=False)
def test_a_hung_handler_holds_only_its_key(shop):
    shop.send(0, "hang", "behind", key="one")
    shop.send(0, "other", key="two")
    with shop.consuming(partition_concurrency=2):
        shop.await_effects("other")
        assert (set(shop.entered), shop.offsets()) == ({"hang", "other"}, {})
        shop.release.set()
        until(lambda: shop.offsets() == {0: 3})
    assert shop.entered[2:] == ["behind"]
