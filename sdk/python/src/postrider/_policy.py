"""Decides what follows a failed attempt. It does no I/O, and takes the time as an argument."""

from dataclasses import dataclass, field
from typing import Literal

from ._errors import UnavailableError, UnknownTypeError, error_class
from ._record import Record

OnFailure = Literal["dead-letter", "hold"]


@dataclass
class Policy:
    holds: bool
    retry_for: float
    unknown_type_for: float
    _unknown_since: dict[str, float] = field(default_factory=dict)

    def gives_up(self, record: Record, error: BaseException, now: float) -> bool:
        if self.holds or isinstance(error, UnavailableError):
            return False
        if isinstance(error, UnknownTypeError):
            # The time counts once for each type, or every record of it would stop its partition again.
            return now - self._unknown_since.setdefault(record.type, now) >= self.unknown_type_for
        return error_class(error) != "retriable" or record.failing_for >= self.retry_for

    def schedule_retry(self, record: Record, error: BaseException, began: float, now: float) -> None:
        last_due = record.retry_at or began
        record.retry_at = now + min(0.1 * 2 ** min(record.attempts, 6), 5)
        if not isinstance(error, UnavailableError):
            record.failing_for += record.retry_at - last_due
