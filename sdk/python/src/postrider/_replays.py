"""Tells whether the group is working through a replay.

New events of a parked key then wait in place. As dead letters they would park a busy key again after every replay.
"""

import math
import threading
import time
from collections.abc import Callable

from ._backlog import REPLAY_CHECK

# `deadletters replay` pauses before it looks for records that it has missed, and then replays those.
GRACE = 5
# New events stop waiting for a replay that has made no progress for this long.
TIMEOUT = 60


class ReplayWatch:
    def __init__(self, now: Callable[[], float] = time.monotonic) -> None:
        self.wanted = threading.Event()
        self._now = now
        self._checked = self._changed = -math.inf
        self._end = self._done = 0

    def is_under_way(self) -> bool | None:
        """Returns None, and asks for an update, if the last one is too old."""
        now = self._now()
        if now - self._checked > REPLAY_CHECK:
            self.wanted.set()
            return None
        return now - self._changed < (TIMEOUT if self._done < self._end else GRACE)

    def update(self, offsets: tuple[int, int] | None) -> None:
        """Takes the sums of the replay topic's end offsets and committed ones, or None if Kafka has not answered."""
        now = self._now()
        if offsets and offsets != (self._end, self._done):
            self._end, self._done = offsets
            if self._done < self._end or now - self._checked < GRACE:
                self._changed = now
        self._checked = now
        self.wanted.clear()
