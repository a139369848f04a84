"""Decides what follows a failed attempt. It does no I/O, and takes the time as an argument."""

from dataclasses import dataclass, field
from typing import Literal

from .._base.errors import (
    DisconnectedError,
    EarlyReplayError,
    RetryAfter,
    UnavailableError,
    UnknownTypeError,
    error_class,
    find,
    stated,
)
from .delivery import Delivery

OnFailure = Literal["dead-letter", "skip", "hold"]

FIRST_PAUSE = 0.1
LONGEST_PAUSE = 30
_LONGEST_OUTAGE_PAUSE = 5


@dataclass
class Policy:
    on_failure: OnFailure
    retry_for: float
    unknown_type_for: float
    keys_at_once: int = 1  # So many keys of a partition may be at work.
    _unknown_since: dict[str, float] = field(default_factory=dict)

    def pause(self, record: Delivery, error: BaseException, took: float, now: float) -> float | None:
        """Returns the seconds until the next attempt, or None to give the event up."""
        record.kind = wait_kind(error)
        lost_before, record.disconnected = record.disconnected, isinstance(error, DisconnectedError)
        if record.kind == "retry-after" and (request := find(error, RetryAfter)):
            return max(request.delay.total_seconds(), 0.01)
        if isinstance(error, EarlyReplayError):
            return error.pause
        if isinstance(error, UnavailableError):
            return outage_pause(record)
        record.failures += 1
        pause = _doubled(record.failures, LONGEST_PAUSE)
        if self.on_failure == "hold":
            return pause
        if error_class(error) != "retriable":
            return None
        if isinstance(error, UnknownTypeError):
            # The time counts once for each type, or a steady flow of its events would fill the memory for waits.
            left = self.unknown_type_for - (now - self._unknown_since.setdefault(record.type, now))
        else:
            left = self.retry_for - record.failing_for
        # A database that has just gone down looks like an event that ends its connection.
        if left <= 0 and (lost_before or not record.disconnected):
            return None
        pause = min(pause, max(left, FIRST_PAUSE))
        record.failing_for += took + pause
        return pause


def outage_pause(record: Delivery) -> float:
    record.outages += 1
    return _doubled(record.outages, _LONGEST_OUTAGE_PAUSE)


def _doubled(n: int, limit: float) -> float:
    return min(FIRST_PAUSE * (1 << min(n - 1, 16)), limit)


def wait_kind(error: BaseException) -> str:
    """Returns the word under which operators see a failure."""
    if (kind := error_class(error)) != "retriable":
        return kind
    if isinstance(error, UnavailableError | DisconnectedError):
        return "database"
    if isinstance(error, EarlyReplayError):
        return "behind"
    if isinstance(error, UnknownTypeError):
        return "no-handler"
    if find(error, RetryAfter):
        return "retry-after"
    return "timeout" if (found := stated(error)) and found.cause == "timeout" else kind
