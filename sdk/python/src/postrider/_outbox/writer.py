"""Writes events in the caller's transaction."""

from collections.abc import Callable, Iterable
from datetime import tzinfo

from .._base.database import TableName
from .._base.port import Connection
from .._base.tracing import current_trace
from .cause import cause_of
from .follow_ups import FollowUps
from .rows import NewEvent, Row, insert, row_of
from .table import describe, require_columns


def listed(events: Iterable[NewEvent]) -> list[NewEvent]:
    """Checks the argument of write_events."""
    found = list(events)
    for event in found:
        if not isinstance(event, NewEvent):
            raise TypeError(f"write_events got a {type(event).__name__}; pass each event as a NewEvent")
    return found


def write(
    connection: Connection,
    outbox: TableName,
    events: list[NewEvent],
    flush: Callable[[], None],
    time_zone: tzinfo | None,
    function: str,
) -> list[str]:
    """Returns the ids. flush sends the changes that the ORM still holds, and function is what the service called."""
    connection.require_transaction()
    # Otherwise the flush comes first, because MySQL's catalog starts the snapshot.
    if columns := {column for event in events for column in event.columns}:
        require_columns(connection, outbox, columns)
    flush()

    target, trace, rows = describe(connection, outbox), current_trace(), list[Row]()
    try:
        for event in events:
            rows.append(row_of(event, target, time_zone, trace))
    except (TypeError, ValueError) as error:
        if function == "write_events":
            error.add_note(f"This is about events[{len(rows)}].")
        raise
    if cause := cause_of(connection):
        for event, row in zip(events, rows, strict=True):
            if not event.event_id:
                row["event_id"] = cause.next_id(event.event_type, event.aggregate_type, str(event.aggregate_id))
        FollowUps(connection, outbox, target).insert(rows, [not event.event_id for event in events])
    else:
        insert(connection, outbox, target, rows)
    return [str(row["event_id"]) for row in rows]
