"""Converts the time at which a scheduled event is due, by the rules of the Go writer."""

from datetime import UTC, datetime, timedelta, tzinfo

from .._base.database import stored_time
from .._base.port import Expression
from .table import OutboxTable

# This leaves room for any zone, and for the time that marks a dead row.
_LAST = datetime(9999, 1, 1, tzinfo=UTC)
# After this, MySQL's CONVERT_TZ may silently stop converting.
_LAST_IN_SESSION_ZONE = datetime(2038, 1, 19, tzinfo=UTC)


def due_value(at: datetime, zone: tzinfo | None, table: OutboxTable) -> object:
    """Returns a value or an expression for next_retry_at, or None if the event is due."""
    if not isinstance(at, datetime) or at.utcoffset() is None:
        raise ValueError("not_before needs a time with a zone, such as datetime.now(UTC) + timedelta(hours=1)")
    if at > _LAST:
        raise ValueError(f"not_before is after {_LAST.date()}; use an earlier time")
    if at <= datetime.now(UTC):
        return None
    kind = table.types.get("next_retry_at", "")
    if table.types and not (kind.startswith(("timestamp", "datetime")) or (table.database, kind) == ("sqlite", "text")):
        raise ValueError("not_before needs a time column named next_retry_at that the user may write; add or grant it")

    # Rounding down would make the event early. Only Postrider's table is known to keep fractions of a second.
    step = 1_000_000 if not table.is_own else 1000 if table.database == "sqlite" else 1
    at = at.astimezone(UTC)
    at += timedelta(microseconds=-at.microsecond % step)
    if table.is_own or table.database == "sqlite" or kind.endswith("with time zone"):
        return stored_time(table.database, at)
    if zone:
        return _unambiguous(at, zone)
    if table.database == "postgres":  # The server converts it to the session's zone, as it does for now().
        return Expression("CAST(:value AS TIMESTAMP WITH TIME ZONE)", at)
    if at > _LAST_IN_SESSION_ZONE:
        raise ValueError(f"not_before is after {_LAST_IN_SESSION_ZONE.date()}; use an earlier time, or pass time_zone")
    in_session_zone = "CAST(convert_tz(:value, '+00:00', @@session.time_zone) AS CHAR)"
    return Expression(in_session_zone, at.replace(tzinfo=None))


def _unambiguous(at: datetime, zone: tzinfo) -> datetime:
    """Moves a time out of the hour that repeats when clocks go back, where it would be due in the first pass."""
    while (local := at.astimezone(zone)).fold:
        at = at.replace(second=0) + timedelta(minutes=1)
    return local.replace(tzinfo=None)
