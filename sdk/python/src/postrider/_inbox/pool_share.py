"""Keeps the consumers that use one pool from taking all of its connections together."""

import math
import threading
from collections import deque
from concurrent.futures import Future
from weakref import WeakKeyDictionary

_lock = threading.Lock()


class PoolShare:
    """Serves threads and tasks in order. With a semaphore, a busy worker would take its place again at once."""

    def __init__(self, connections: int | None) -> None:
        self._free = max(1, connections - 1) if connections else math.inf
        self._waiting: deque[Future[None]] = deque()

    def enter(self) -> Future[None] | None:
        """Returns what the caller must wait for, if anything. It must then pass that to leave, whatever happens."""
        with _lock:
            if self._free:
                self._free -= 1
                return None
            self._waiting.append(turn := Future[None]())
            turn.set_running_or_notify_cancel()  # Only leave may withdraw it.
            return turn

    def leave(self, turn: Future[None] | None) -> None:
        with _lock:
            if turn and not turn.done():
                self._waiting.remove(turn)
            elif self._waiting:
                self._waiting.popleft().set_result(None)
            else:
                self._free += 1


_shares: WeakKeyDictionary[object, PoolShare] = WeakKeyDictionary()


def share_of(pool: object, connections: int | None) -> PoolShare:
    with _lock:
        return _shares.setdefault(pool, PoolShare(connections))
