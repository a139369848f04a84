"""The fetched records, between the thread that polls Kafka and the workers that run handlers.

Each partition has at most one record at work. Workers call begin and end, and the polling thread calls the rest.
Nothing here waits or does I/O, so a wait for a retry holds no worker.
"""

import threading
import time
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from enum import Enum, auto

from ._policy import Policy
from ._record import Record
from ._status import Wait

Place = tuple[str, int]

_SLOW_HANDLER = 10
_LONGEST_REST = 30


class State(Enum):
    IDLE = auto()
    QUEUED = auto()  # A worker will take it.
    RUNNING = auto()
    RETRYING = auto()
    GIVEN_UP = auto()  # The polling thread will copy its first record to the dead-letter topic.
    COPYING = auto()


AT_WORK = frozenset({State.RUNNING, State.GIVEN_UP, State.COPYING})


@dataclass(eq=False)
class Partition:
    place: Place
    records: deque[Record] = field(default_factory=deque)
    size: int = 0
    state: State = State.IDLE
    began: float = 0
    error: BaseException | None = None
    unstored: tuple[int, int] | None = None  # This is the offset to commit and its leader epoch, if they have changed.


class Backlog:
    def __init__(
        self,
        policy: Policy,
        workers: int,
        submit: Callable[[Partition], None],
        now: Callable[[], float] = time.monotonic,
    ) -> None:
        """submit must not wait, and must have a worker call begin."""
        self._policy, self._workers, self._submit, self._now = policy, workers, submit, now
        self._lock = threading.Lock()
        self._assigned: dict[Place, Partition] = {}
        self._running: dict[Place, Partition] = {}  # These include revoked partitions.
        self._retries_resume = 0.0
        self._stopped = False

    def add(self, record: Record) -> int:
        """Returns the bytes that its partition now holds."""
        place = record.topic, record.partition
        with self._lock:
            if not (partition := self._assigned.get(place)):
                partition = self._assigned[place] = Partition(place)
                # The console finds a waiting event by the group's offset, and this partition may have none yet.
                partition.unstored = record.offset, record.leader_epoch
            partition.records.append(record)
            partition.size += record.size
            self._advance(partition)
            return partition.size

    def size(self, place: Place) -> int:
        return partition.size if (partition := self._assigned.get(place)) else 0

    def begin(self, partition: Partition) -> Record | None:
        """Returns the record to attempt, after which the worker must call end."""
        with self._lock:
            if self._stopped or not self._is_current(partition):
                return None
            record = partition.records[0]
            if record.attempts and self._now() < self._retries_resume:
                partition.state = State.RETRYING
                return None
            record.attempts += 1
            partition.state, partition.began = State.RUNNING, self._now()
            self._running[partition.place] = partition
            return record

    def end(self, partition: Partition, error: BaseException | None) -> None:
        with self._lock:
            del self._running[partition.place]
            record, now = partition.records[0], self._now()
            if record.attempts > 1:  # Slow retries get at most half of the time, so that they cannot starve the rest.
                self._retries_resume = now + min((now - partition.began) / self._workers, _LONGEST_REST)
            if not self._is_current(partition):
                if successor := self._assigned.get(partition.place):
                    self._advance(successor)
            elif error is None:
                self._finish(partition)
            elif self._policy.gives_up(record, error, now):
                partition.state, partition.error = State.GIVEN_UP, error
            else:
                self._retry(partition, error)

    def tick(self) -> list[tuple[Partition, BaseException]]:
        """Submits the retries that are due, and returns the records to copy, for which to call copied."""
        given_up = []
        with self._lock:
            now = self._now()
            for partition in self._assigned.values():
                if partition.state is State.GIVEN_UP and partition.error is not None:
                    partition.state = State.COPYING
                    given_up.append((partition, partition.error))
                elif partition.state is State.RETRYING and now >= max(
                    partition.records[0].retry_at, self._retries_resume
                ):
                    partition.state = State.IDLE
                    self._advance(partition)
        return given_up

    def copied(self, partition: Partition, failure: BaseException | None) -> None:
        """failure is that of the attempt if Kafka did not take the copy."""
        with self._lock:
            if failure is not None:
                self._retry(partition, failure)
            else:
                self._finish(partition)

    def take_offsets(self) -> dict[Place, tuple[int, int]]:
        with self._lock:
            offsets = {place: p.unstored for place, p in self._assigned.items() if p.unstored}
            for place in offsets:
                self._assigned[place].unstored = None
            return offsets

    def hold(self, places: Iterable[Place]) -> None:
        """Begins no further record of partitions that are about to be revoked."""
        with self._lock:
            for place in places:
                if partition := self._assigned.get(place):
                    while len(partition.records) > (partition.state in AT_WORK):
                        partition.records.pop()
                    if not partition.records:
                        partition.state = State.IDLE

    def revoke(self, places: Iterable[Place] | None = None) -> None:
        """Drops the records of these partitions or of all. Their next owner reads them again."""
        with self._lock:
            for place in list(self._assigned) if places is None else places:
                self._assigned.pop(place, None)

    def stop(self) -> None:
        with self._lock:
            self._stopped = True

    def states(self, places: Iterable[Place] | None = None) -> set[State]:
        with self._lock:
            chosen = self._assigned if places is None else places
            return {self._assigned[place].state for place in chosen if place in self._assigned}

    def stuck_for(self) -> float:
        """Returns how long no worker has been free."""
        with self._lock:
            if len(self._running) < self._workers:
                return 0
            return self._now() - max(partition.began for partition in self._running.values())

    def waits(self) -> tuple[Wait, ...]:
        found = []
        with self._lock:
            for place, partition in sorted((self._assigned | self._running).items()):
                if not partition.records:
                    continue
                record, took = partition.records[0], self._now() - partition.began
                slow = partition.state is State.RUNNING and took > _SLOW_HANDLER
                if cause := f"its handler has run for {took:.0f} s" if slow else record.last_failure:
                    found.append(Wait(*place, record.offset, record.id, record.attempts, cause))
        return tuple(found)

    def _is_current(self, partition: Partition) -> bool:
        return self._assigned.get(partition.place) is partition and bool(partition.records)

    def _advance(self, partition: Partition) -> None:
        if self._stopped:
            return
        # After a rebalance, an attempt from the partition's previous assignment may still be running.
        if partition.state is State.IDLE and partition.records and partition.place not in self._running:
            partition.state = State.QUEUED
            self._submit(partition)

    def _finish(self, partition: Partition) -> None:
        record = partition.records.popleft()
        partition.size -= record.size
        partition.state, partition.error, partition.unstored = (
            State.IDLE,
            None,
            (record.offset + 1, record.leader_epoch),
        )
        self._advance(partition)

    def _retry(self, partition: Partition, error: BaseException) -> None:
        self._policy.schedule_retry(partition.records[0], error, partition.began, self._now())
        partition.state, partition.error = State.RETRYING, None
