"""Tells whether the group is working through a replay.

New events of a parked key then wait in place. As dead letters they would park a busy key again after every replay.
"""

import math
import threading
import time
from collections.abc import Callable
from typing import NamedTuple

from .._backlog.backlog import REPLAY_CHECK

# `deadletters replay` pauses before it looks for records that it has missed, and then replays those.
GRACE = 5
# New events stop waiting for a replay that has made no progress for this long.
TIMEOUT = 60


class Progress(NamedTuple):
    end: int  # These are sums over the replay topic's partitions.
    done: int
    awaits_original: bool = False  # After a restore, that original can be the very event that asks.


class ReplayWatch:
    def __init__(self, now: Callable[[], float] = time.monotonic) -> None:
        self.wanted = threading.Event()
        self._now = now
        self._checked = self._changed = -math.inf
        self._progress = Progress(0, 0)

    def is_under_way(self) -> bool | None:
        """Returns None, and asks for an update, if the last one is too old."""
        now = self._now()
        if now - self._checked > REPLAY_CHECK:
            self.wanted.set()
            return None
        end, done, awaits_original = self._progress
        return not awaits_original and now - self._changed < (TIMEOUT if done < end else GRACE)

    def update(self, found: Progress | None) -> None:
        """Takes None if Kafka has not answered."""
        now = self._now()
        if found and found != self._progress:
            self._progress = found
            if found.done < found.end or now - self._checked < GRACE:
                self._changed = now
        self._checked = now
        self.wanted.clear()
