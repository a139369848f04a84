"""The unfinished records of one assignment of a partition. They run in order, but step around the keys that wait."""

from collections import OrderedDict, deque
from collections.abc import Callable, Hashable, Iterator
from dataclasses import dataclass
from itertools import islice, takewhile

from ._record import Record

Place = tuple[str, int]

MAX_WAITING_KEYS = 100


@dataclass(frozen=True)
class Blocker:
    """A record that has failed or is running, and so holds up its key."""

    record: Record
    waited: float
    running_for: float | None
    due_in: float
    behind: int


@dataclass(frozen=True)
class Snapshot:
    place: Place
    offset: int  # Everything before it is finished.
    leader_epoch: int
    idle: bool
    still_for: float  # This is how long the offset has stood at an unfinished record.
    blockers: list[Blocker]


class Partition:
    def __init__(self, place: Place, *, as_one_key: bool) -> None:
        self.place, self._as_one_key = place, as_one_key
        self._fresh: deque[Record] = deque()
        self._waiting: dict[Hashable, deque[Record]] = {}
        self._unfinished: OrderedDict[int, Record] = OrderedDict()
        self._end = (0, -1)
        self._moved = 0.0
        self.size = self.fresh_size = 0
        self.queued = self.closing = False
        self.running: Record | None = None
        self.began = 0.0
        self.pace = 1  # So many events would have fitted the time of a batch in the last step.
        self.outage: Record | None = None  # Only this record is tried, until it reaches the database.

    def add(self, record: Record, now: float) -> None:
        if not self._unfinished:
            self._moved = now
        self._fresh.append(record)
        self._unfinished[record.offset] = record
        self._end = record.offset + 1, record.leader_epoch
        self.size += record.size
        self.fresh_size += record.size

    def heads(self) -> Iterator[Record]:
        """Yields the first record of each waiting key."""
        return (records[0] for records in self._waiting.values())

    def next(self, is_ready: Callable[[Record], bool]) -> Record | None:
        """Returns the oldest record that can run."""
        if self.outage:
            return self.outage if is_ready(self.outage) else None
        while self._fresh and (queue := self._waiting.get(self._key(self._fresh[0]))):
            queue.append(self._take_fresh())
        if ready := min(filter(is_ready, self.heads()), key=lambda record: record.offset, default=None):
            return ready
        if self._fresh and len(self._waiting) < MAX_WAITING_KEYS and is_ready(self._fresh[0]):
            return self._fresh[0]
        return None

    def begin(self, first: Record, limit: int, now: float) -> list[Record]:
        """Returns the record, and those that can follow it in its transaction."""
        limit, records = limit if first.can_share else 1, [first]
        self.running, self.began = first, now
        if first.began is None:
            first.began = now
        if queue := self._waiting.get(self._key(first)):
            return records + list(takewhile(lambda record: record.can_share, islice(queue, 1, limit)))
        self._take_fresh()
        while len(records) < limit and self._fresh and self._fresh[0].can_share:
            record = self._take_fresh()
            self._waiting.get(self._key(record), records).append(record)
        return records

    def put_back(self, records: list[Record]) -> None:
        """Undoes begin for the end of a batch. Those of a waiting key have stayed in its queue."""
        for record in reversed(records):
            record.began = None
            if self._key(record) not in self._waiting:
                self._fresh.appendleft(record)
                self.fresh_size += record.size

    def wait(self, record: Record) -> None:
        self._waiting.setdefault(self._key(record), deque([record]))

    def finish(self, record: Record, now: float) -> None:
        if queue := self._waiting.get(key := self._key(record)):
            queue.popleft()
            if not queue:
                del self._waiting[key]
        if next(iter(self._unfinished)) == record.offset:
            self._moved = now
        del self._unfinished[record.offset]
        self.size -= record.size

    def oldest(self, otherwise: int) -> int:
        return next(iter(self._unfinished), otherwise)

    def snapshot(self, now: float) -> Snapshot:
        oldest = next(iter(self._unfinished.values()), None)
        offset, epoch = (oldest.offset, oldest.leader_epoch) if oldest else self._end
        behind = {records[0]: len(records) - 1 for records in self._waiting.values()}
        if self.running:
            behind.setdefault(self.running, 0)
        blockers = [
            Blocker(r, now - r.began, now - self.began if r is self.running else None, r.retry_at - now, behind[r])
            for r in sorted(behind, key=lambda record: record.offset)
            if r.began is not None
        ]
        return Snapshot(self.place, offset, epoch, not oldest, now - self._moved if oldest else 0, blockers)

    def _key(self, record: Record) -> Hashable:
        return None if self._as_one_key else (record.origin_topic, record.key or None)

    def _take_fresh(self) -> Record:
        record = self._fresh.popleft()
        self.fresh_size -= record.size
        return record
