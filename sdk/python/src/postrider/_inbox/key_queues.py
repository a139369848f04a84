"""Remembers the order in which a key's events were parked, so that a replay need not sort them for each event."""

import threading
import time
from collections import OrderedDict, deque
from collections.abc import Callable, Hashable, Iterable

_HOLDS_FOR = 5
_MAX_IDS = 100_000
_MANY, _FEW = 1000, 16


class KeyQueues:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        # Each has the time at which it was read. The least recently used comes first.
        self._queues: OrderedDict[Hashable, tuple[float, deque[str]]] = OrderedDict()
        self._size = 0

    def first(self, key: Hashable, read: Callable[[int], Iterable[str]], is_open: Callable[[str], bool]) -> str | None:
        """Returns the key's first open id. is_open must see to it that a closed one is not read again."""
        read_at, ids = self._take(key)
        while True:
            if not ids:
                read_at, ids = time.monotonic(), deque(read(_FEW if self._size >= _MAX_IDS else _MANY))
            if not ids:
                return None
            if is_open(head := ids[0]):
                self._keep(key, read_at, ids)
                return head
            ids.popleft()

    def clear(self) -> None:
        with self._lock:
            self._queues.clear()
            self._size = 0

    def _take(self, key: Hashable) -> tuple[float, deque[str]]:
        """Keeps the lock out of the statements, during which an event loop runs other attempts."""
        expired = time.monotonic() - _HOLDS_FOR
        with self._lock:
            while self._queues and next(iter(self._queues.values()))[0] < expired:
                self._size -= len(self._queues.popitem(last=False)[1][1])
            read_at, ids = self._queues.pop(key, (expired, deque()))
            self._size -= len(ids)
        return read_at, ids if read_at > expired else deque()

    def _keep(self, key: Hashable, read_at: float, ids: deque[str]) -> None:
        with self._lock:
            if key not in self._queues:
                self._queues[key] = read_at, ids
                self._size += len(ids)
