"""The unfinished records of one assignment of a partition. They begin in order, but step around keys that wait."""

import heapq
import math
from collections import OrderedDict, deque
from collections.abc import Hashable, Iterator
from dataclasses import dataclass
from itertools import islice, takewhile

from .delivery import Delivery, Step
from .waits import Blocker, Waits, summarize

Place = tuple[str, int]

# A summary looks at every waiting key, so it is renewed only as often as this many keys a second allow.
_SUMMARY_RATE = 5000
_SUMMARY_AGE = 15


@dataclass(frozen=True)
class Snapshot:
    place: Place
    offset: int  # Everything before it is finished.
    leader_epoch: int
    idle: bool
    still_for: float  # This is how long the offset has stood at an unfinished record.
    waits: Waits


class Timers:
    """Records by the time at which they are due. An entry lapses when its record's turn changes."""

    def __init__(self) -> None:
        self._heap: list[tuple[float, int, int, Delivery]] = []

    def add(self, record: Delivery) -> None:
        heapq.heappush(self._heap, (record.retry_at, record.offset, record.turn, record))

    def soonest(self) -> float:
        heap = self._heap
        while heap and heap[0][2] != heap[0][3].turn:
            heapq.heappop(heap)
        return heap[0][0] if heap else math.inf

    def due(self, now: float) -> Delivery | None:
        return self._heap[0][3] if self._heap and self.soonest() <= now else None


class Partition:
    def __init__(self, place: Place, width: int, *, as_one_key: bool) -> None:
        self.place, self.width, self._as_one_key = place, width, as_one_key
        self._fresh: deque[Delivery] = deque()
        self._waiting: dict[Hashable, list[Delivery]] = {}
        self._unfinished: OrderedDict[int, Delivery] = OrderedDict()
        # The first record of a waiting key is in one of these, unless it is at work. A follower has not run yet.
        self._followers, self._retries, self._copies, self._parks = Timers(), Timers(), Timers(), Timers()
        self._letters: set[Delivery] = set()
        self._end = (0, -1)
        self._moved = 0.0
        self._summary = Waits(), -math.inf
        self.size = self.fresh_size = 0
        self.queued = self.closing = False
        self.running: dict[Delivery, float] = {}  # These have the time at which their step began.
        self.pace = 1  # So many events would have fitted the time of a batch in the last step.
        self.owed = 0.0  # New records go first for so many seconds of work, because a retry has had its turn.
        self.outage: Delivery | None = None  # Only this record is tried, until it reaches the database.

    def add(self, record: Delivery, now: float) -> None:
        if not self._unfinished:
            self._moved = now
        self._fresh.append(record)
        self._unfinished[record.offset] = record
        self._end = record.offset + 1, record.leader_epoch
        self.size += record.size
        self.fresh_size += record.size

    @property
    def waiting_keys(self) -> int:
        return len(self._waiting)

    def letters(self) -> Iterator[Delivery]:
        """Yields the records that have been given up, and are not yet copied and parked."""
        return iter(self._letters)

    def next(self, now: float, retries_resume: float, *, only_letters: bool) -> Delivery | None:
        """Returns the record that should run."""
        if record := self.outage:
            is_due = record.retry_at <= now and record not in self.running
            return record if is_due and (record.step is Step.PARK or not only_letters) else None
        if not self._waiting:
            return self._fresh[0] if self._fresh and not only_letters else None
        while self._fresh and (queue := self._waiting.get(self._key(self._fresh[0]))):
            queue.append(self._pack(self._take_fresh()))
        if (letter := self._parks.due(now)) or only_letters:
            return letter
        new = self._followers.due(now) or (self._fresh[0] if self._fresh else None)
        retry = self._retries.due(now) if retries_resume <= now else None
        return new if not retry or (new and self.owed > 0) else retry

    def take_copies(self, now: float) -> Iterator[Delivery]:
        while record := self._copies.due(now):
            record.step = Step.COPYING
            record.turn += 1
            yield record

    def soonest(self, now: float, retries_resume: float) -> float:
        """Returns when a record is due. Behind a handler that takes long, it is looked for less and less often."""
        due = min(self._parks.soonest(), max(self._retries.soonest(), retries_resume))
        due = self.outage.retry_at if self.outage else due
        if len(self.running) >= self.width or self.outage in self.running:
            due = max(due, 2 * now - max(self.running.values()))
        return min(self._copies.soonest(), due)

    def begin(self, first: Delivery, limit: int, now: float) -> list[Delivery]:
        """Returns the record, and those that can follow it in its transaction."""
        limit, records = limit if first.can_share else 1, [first]
        self.running[first] = now
        first.turn += 1
        first.unpack()
        if first.began is None:
            first.began = now
        if queue := self._waiting.get(self._key(first)):
            return records + list(takewhile(lambda record: record.can_share, islice(queue, 1, limit)))
        self._take_fresh()
        if self.width > 1:  # A running key counts as waiting, so its later records queue behind this one.
            self._waiting[self._key(first)] = [first]
        while len(records) < limit and self._fresh and self._fresh[0].can_share:
            record = self._take_fresh()
            if queue := self._waiting.get(self._key(record)):
                queue.append(self._pack(record))
            else:
                records.append(record)
        return records

    def put_back(self, records: list[Delivery]) -> None:
        """Undoes begin for the end of a batch. Those of a waiting key have stayed in its queue."""
        for record in reversed(records):
            record.began = None
            if not (queue := self._waiting.get(self._key(record))):
                self._fresh.appendleft(record)
                self.fresh_size += record.size
            elif queue[0] is record:
                self.schedule(record)

    def wait(self, record: Delivery) -> None:
        self._waiting.setdefault(self._key(record), [record])
        self.schedule(self._pack(record))

    def schedule(self, record: Delivery) -> None:
        """Follows each change of the step or the time of a key's first record."""
        if self._unfinished.get(record.offset) is not record:  # It is from an earlier assignment.
            return
        record.turn += 1
        if record.step is Step.ATTEMPT:
            self._letters.discard(record)
            (self._retries if record.kind else self._followers).add(record)
        else:
            self._letters.add(record)
            (self._parks if record.step is Step.PARK else self._copies).add(record)

    def finish(self, record: Delivery, now: float) -> None:
        if queue := self._waiting.get(key := self._key(record)):
            del queue[0]
            record.turn += 1
            self._letters.discard(record)
            if queue:
                self.schedule(queue[0])
            else:
                del self._waiting[key]
                if not self._waiting:  # Lapsed entries would keep their records.
                    self._followers, self._retries, self._copies, self._parks = Timers(), Timers(), Timers(), Timers()
        if next(iter(self._unfinished)) == record.offset:
            self._moved = now
        del self._unfinished[record.offset]
        self.size -= record.size

    def oldest(self, otherwise: int) -> int:
        return next(iter(self._unfinished), otherwise)

    def snapshot(self, now: float) -> Snapshot:
        oldest = next(iter(self._unfinished.values()), None)
        offset, epoch = (oldest.offset, oldest.leader_epoch) if oldest else self._end
        if now - self._summary[1] >= min(len(self._waiting) // _SUMMARY_RATE, _SUMMARY_AGE):
            self._summary = summarize(self.blockers(now)), now
        return Snapshot(self.place, offset, epoch, not oldest, now - self._moved if oldest else 0, self._summary[0])

    def blockers(self, now: float) -> Iterator[Blocker]:
        """Yields the running records first, and then the keys in the order in which they began to wait."""
        for running, began in self.running.items():
            if running.began is not None:
                behind = len(self._waiting.get(self._key(running), [running])) - 1
                yield Blocker(running, now - running.began, now - began, running.retry_at - now, behind)
        for queue in self._waiting.values():
            if (record := queue[0]).began is not None and record not in self.running:
                yield Blocker(record, now - record.began, None, record.retry_at - now, len(queue) - 1)

    def _key(self, record: Delivery) -> Hashable:
        return None if self._as_one_key else (record.origin_topic, record.key or None)

    def _take_fresh(self) -> Delivery:
        record = self._fresh.popleft()
        self.fresh_size -= record.size
        return record

    def _pack(self, record: Delivery) -> Delivery:
        self.size -= record.size
        record.pack()
        self.size += record.size
        return record
