"""Saves the positions once a second, beside the polling thread, which takes each result before it begins the next."""

import logging
import math
import time
from collections.abc import Mapping
from concurrent.futures import Future
from functools import partial

from .._base.errors import reason
from .._inbox.workers import Workers
from .._position.position import PartitionOffsets, Row
from .._position.position_table import Rises
from .._position.round import Round

log = logging.getLogger("postrider")

_REPORT_AFTER = 5


class Checkpoint:
    def __init__(self, workers: Workers, group: str) -> None:
        self._workers, self._group = workers, group
        self._succeeded = time.monotonic()
        self.running: Future[Round] | None = None
        self.began = -math.inf
        self.error: str | None = None

    def begin(self, rises: Rises, starts: Mapping[Row, PartitionOffsets], assigned: Mapping[Row, int]) -> None:
        self.began = time.monotonic()
        save, key_waits = self._workers.steps.inbox.positions.save, self._workers.backlog.has_waiting_keys()
        self.running = self._workers.start(partial(save, rises, starts, assigned, key_waits=key_waits))

    def take(self) -> Round | None:
        """Returns the result of the round that has ended, or None if it has failed."""
        ended, self.running = self.running, None
        try:
            result = ended.result() if ended else None
        except Exception as failure:
            error = f"cannot save its positions, so it commits no further offsets: {reason(failure)}"
            if time.monotonic() - self._succeeded >= _REPORT_AFTER:
                if not self.error:
                    log.warning("consumer %s %s", self._group, error)
                self.error = error
            return None
        self.error, self._succeeded = None, time.monotonic()
        return result
