"""The fetched records, between the thread that polls Kafka and the workers that run handlers.

Each key has at most one record at work, and by default so has each partition. Workers call begin and end, and the
polling thread calls the rest. Nothing here waits or does I/O, so a wait for a retry holds no worker.
"""

import math
import threading
import time
from collections.abc import Callable, Iterable
from itertools import islice

from .._base.errors import UnreachableError, drop_tracebacks, error_class, error_code, source
from .delivery import Delivery, Step
from .partition import Partition, Place, Snapshot
from .policy import Policy, outage_pause, wait_kind
from .waits import Blocker

REPLAY_CHECK = 0.25
_LONGEST_REST = 30
_LISTED_KEYS = 1000
# A batch is sized to take at most about so many seconds, because it holds its locks until its end.
_BATCH_TIME = 0.5


class Backlog:
    def __init__(
        self,
        policy: Policy,
        workers: int,
        submit: Callable[[Partition], None],
        now: Callable[[], float] = time.monotonic,
        batch: int = 1,
    ) -> None:
        """submit must not wait, and must have a worker call begin."""
        self._policy, self._workers, self._submit, self._now = policy, workers, submit, now
        self._batch, self._lock = batch, threading.Lock()
        self._assigned: dict[Place, Partition] = {}
        self._running: dict[Place, Partition] = {}  # These include revoked partitions.
        self._retries_resume = 0.0
        self.is_stopped = False

    def add(self, record: Delivery) -> None:
        place = record.topic, record.partition
        with self._lock:
            if not (partition := self._assigned.get(place)):
                holds, width = self._policy.on_failure == "hold", self._policy.keys_at_once
                partition = self._assigned[place] = Partition(place, width, as_one_key=holds)
            partition.add(record, self._now())
            self._advance(partition)

    def sizes(self, place: Place) -> tuple[int, int]:
        """Returns the bytes of the records that nothing has looked at yet, and of all that are unfinished."""
        return (p.fresh_size, p.size) if (p := self._assigned.get(place)) else (0, 0)

    def size(self) -> int:
        with self._lock:
            return sum(partition.size for partition in self._assigned.values())

    def begin(self, partition: Partition) -> list[Delivery]:
        """Returns a record for whose step the worker must then call end, or several for end_batch, or none."""
        with self._lock:
            partition.queued = False
            if self._assigned.get(partition.place) is not partition or not (record := self._next(partition)):
                return []
            records = partition.begin(record, min(self._batch, partition.pace), self._now())
            record.attempts += record.step is Step.ATTEMPT and len(records) == 1
            self._running[partition.place] = partition
            self._advance(partition)
            return records

    def reach(self, partition: Partition, record: Delivery) -> None:
        """Names the event of a batch whose handler runs next. If the batch fails, it will not be in another."""
        with self._lock:
            partition.running = {record: partition.running.popitem()[1]}
            record.began, record.is_alone = self._now(), True

    def end_batch(self, partition: Partition, records: list[Delivery], finished: int | None) -> None:
        """Takes the number of finished records, or None after a failure, which uses no attempt."""
        with self._lock:
            now, begun = self._now(), sum(record.is_alone for record in records)
            took = now - partition.running.popitem()[1]
            for record in records[: finished or 0]:
                partition.finish(record, now)
            for record in records if finished is None and not begun else ():  # No handler can be at fault.
                record.is_alone = True
            partition.put_back(records[finished or 0 :])
            partition.owed -= took
            self._release(partition, finished or begun, took)

    def _release(self, partition: Partition, events: int, took: float) -> None:
        if not partition.running:
            del self._running[partition.place]
        partition.pace = max(1, int(events * _BATCH_TIME / max(took, 1e-6)))
        if current := self._assigned.get(partition.place):
            self._advance(current)

    def end(self, partition: Partition, record: Delivery, error: BaseException | None) -> None:
        with self._lock:
            now = self._now()
            took = now - partition.running.pop(record)
            if record.is_retried:  # Retries get at most half of the time, so that they cannot starve the rest.
                self._retries_resume = now + min(took / self._workers, _LONGEST_REST)
                # Where many keys keep failing, a new event is more likely to succeed, and gets up to ten times as much.
                weight = min(1 + partition.waiting_keys // 100, 10) if error else 1
                owed = min(max(took * weight, 1e-9), _LONGEST_REST)
                partition.owed = min(max(partition.owed, 0) + owed, owed * partition.width)
            else:
                partition.owed -= took
            partition.outage = record if isinstance(error, UnreachableError) else None
            if error is None:
                partition.finish(record, now)
            else:
                self._fail(record, error, took, now)
                partition.wait(record)
            self._release(partition, 1, took)

    def tick(self) -> tuple[list[Delivery], float]:
        """Submits the retries that are due. Returns the records to copy, and the seconds until the next tick."""
        to_copy, soonest = list[Delivery](), math.inf
        with self._lock:
            now = self._now()
            for partition in self._assigned.values():
                self._advance(partition)
                to_copy += partition.take_copies(now)
                soonest = min(soonest, partition.soonest(now, self._retries_resume) - now)
        return to_copy, soonest

    def copied(self, record: Delivery) -> None:
        self.resume(record, Step.PARK, 0)

    def not_copied(self, record: Delivery, *, maybe_written: bool) -> None:
        """Only the copy is repeated, unless the record merely followed its key, which may be free by then."""
        record.kind = "forward"
        if record.error:
            drop_tracebacks(record.error)
        self.resume(record, Step.ATTEMPT if record.is_behind and not maybe_written else Step.COPY, outage_pause(record))

    def resume(self, record: Delivery, step: Step, pause: float) -> None:
        with self._lock:
            record.step, record.retry_at = step, self._now() + pause
            if step is Step.ATTEMPT:
                record.error = None
            if partition := self._assigned.get((record.topic, record.partition)):
                partition.schedule(record)
                self._advance(partition)

    def snapshots(self) -> list[Snapshot]:
        with self._lock:
            return [partition.snapshot(self._now()) for _, partition in sorted(self._assigned.items())]

    def blockers(self) -> list[Blocker]:
        with self._lock:
            listed = (islice(partition.blockers(self._now()), _LISTED_KEYS) for partition in self._assigned.values())
            found = [blocker for blockers in listed for blocker in blockers]
        return sorted(found, key=lambda b: (b.record.topic, b.record.partition, b.record.offset))

    def hold(self, places: Iterable[Place]) -> None:
        """Begins no further attempt in partitions that are about to be revoked."""
        with self._lock:
            for place in places:
                if partition := self._assigned.get(place):
                    partition.closing = True

    def halt(self, place: Place) -> None:
        """Also stops an attempt that has not reached the database yet."""
        self.hold([place])
        with self._lock:
            for record in self._running[place].running if place in self._running else ():
                record.is_halted = True

    def oldest(self, place: Place, otherwise: int) -> int:
        """Returns the offset of the first unfinished record."""
        with self._lock:
            return partition.oldest(otherwise) if (partition := self._assigned.get(place)) else otherwise

    def has_waiting_keys(self) -> bool:
        with self._lock:
            return any(partition.waiting_keys for partition in self._assigned.values())

    def revoke(self, places: Iterable[Place]) -> None:
        """Drops the records of these partitions. Their next owner reads them again."""
        with self._lock:
            for place in places:
                self._assigned.pop(place, None)

    def stop(self) -> None:
        with self._lock:
            self.is_stopped = True

    def is_busy(self, places: Iterable[Place] | None = None) -> bool:
        """Reports whether a handler runs, or a dead letter is being written."""
        with self._lock:
            chosen = [p for place in (self._assigned if places is None else places) if (p := self._assigned.get(place))]
            return any(p.running or any(not r.outages for r in p.letters()) for p in chosen)

    def stuck_for(self) -> float:
        """Returns how long no worker has been free."""
        with self._lock:
            began = [at for partition in self._running.values() for at in partition.running.values()]
            return self._now() - max(began) if len(began) >= self._workers else 0

    def _fail(self, record: Delivery, error: BaseException, took: float, now: float) -> None:
        if record.step is Step.PARK:
            record.kind, record.retry_at = wait_kind(error), now + outage_pause(record)
            return
        record.error_code, record.is_behind = error_code(error), error_class(error) == "behind"
        record.error_source = source(error)
        record.attempts -= wait_kind(error) == "behind"
        if (pause := self._policy.pause(record, error, took, now)) is None:
            # Only a dead letter needs the error, whose traceback holds the handler's objects.
            record.step, record.retry_at, record.outages, record.error = Step.COPY, now, 0, error
        else:
            record.retry_at = now + pause

    def _next(self, partition: Partition) -> Delivery | None:
        # A dead letter is finished even at the end, or the next owner would write another.
        return partition.next(self._now(), self._retries_resume, only_letters=self.is_stopped or partition.closing)

    def _advance(self, partition: Partition) -> None:
        if partition.queued or len(partition.running) >= partition.width:
            return
        # After a rebalance, an attempt from the partition's previous assignment may still be running.
        if self._running.get(partition.place, partition) is partition and self._next(partition):
            partition.queued = True
            self._submit(partition)
