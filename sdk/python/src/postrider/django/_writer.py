"""The functions that write and cancel events in an atomic block."""

import uuid
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime, tzinfo
from typing import TypeVar

from django.db import Error

from .._base.database import TableName
from .._outbox.cancel import cancel
from .._outbox.rows import NewEvent
from .._outbox.writer import listed, write
from ._connection import Adapter
from ._routing import locate
from ._settings import read_settings, table_named

_Result = TypeVar("_Result")


def write_event(
    event_type: str,
    payload: object,
    *,
    aggregate_type: str,
    aggregate_id: str | int | uuid.UUID,
    event_id: str | uuid.UUID | None = None,
    topic: str | None = None,
    message_key: str | int | uuid.UUID | None = None,
    headers: Mapping[str, str] | None = None,
    not_before: datetime | None = None,
    table: str | None = None,
    time_zone: tzinfo | None = None,
    using: str | None = None,
    **columns: object,
) -> str:
    """Adds an event to the current atomic block, and returns its id. The relay publishes it after the commit.

    Save, delete or lock the row first, because its lock keeps one key's events in commit order.
    After a TypeError or ValueError from the arguments, the transaction is still usable.

    Args:
        payload: A pydantic model, a dataclass, a dict or a list is written as JSON, and bytes as they are.
            None is a tombstone.
        aggregate_id: The record's key, unless you pass message_key.
        event_id: Defaults to a random UUID. In a handler, it is derived from the handled event.
        topic: Replaces the relay's choice.
        not_before: A time with a zone, before which the event is not published.
        table: Defaults to POSTRIDER["outbox"].
        time_zone: For not_before in a mapped table whose times have no zone. Defaults to the database session's.
        using: The alias of the outbox's database. It is needed if several are in atomic blocks or are written.
        columns: The table's other columns.
    """
    if not isinstance(time_zone, tzinfo | None):  # A table of the caller's own can have a column of this name.
        columns["time_zone"], time_zone = time_zone, None
    event = NewEvent(
        event_type,
        payload,
        aggregate_type=aggregate_type,
        aggregate_id=aggregate_id,
        event_id=event_id,
        topic=topic,
        message_key=message_key,
        headers=headers,
        not_before=not_before,
        columns=columns,
    )
    return _write("write_event", [event], table, time_zone, using)[0]


def write_events(
    events: Iterable[NewEvent], *, table: str | None = None, time_zone: tzinfo | None = None, using: str | None = None
) -> list[str]:
    """Adds events in their order, with few statements, and returns their ids.

    It makes the checks of write_event, and adds none if one is invalid.
    """
    return _write("write_events", listed(events), table, time_zone, using)


def cancel_event(
    event_id: str | uuid.UUID | None,
    *,
    table: str | None = None,
    time_zone: tzinfo | None = None,
    untried: str | None = None,
    using: str | None = None,
) -> bool:
    """Deletes a scheduled event. If this returns True and the transaction commits, the event is never published.

    It returns False if the transaction sees no such event, if the event is due within a second, or if a relay has
    tried to send it. It raises a RuntimeError in log-only mode, or if it cannot rule that out. The transaction stays
    usable in each case. It needs the privileges SELECT and DELETE.

    Args:
        untried: For a mapped table, an SQL condition for rows that no relay has tried to send. Never build it from
            input. The other arguments are those of write_event.
    """
    return _on_outbox("cancel_event", table, using, lambda c, t: cancel(c, t, event_id, _no_flush, time_zone, untried))


def _write(
    function: str, events: list[NewEvent], table: str | None, time_zone: tzinfo | None, using: str | None
) -> list[str]:
    return _on_outbox(function, table, using, lambda c, t: write(c, t, events, _no_flush, time_zone, function))


def _on_outbox(
    function: str, table: str | None, using: str | None, action: Callable[[Adapter, TableName], _Result]
) -> _Result:
    connection = locate(using, function)
    connection.wrapper.validate_no_broken_transaction()
    try:
        return action(connection, table_named(table) if table else read_settings().outbox)
    except Error:  # As after a failed save(), the block must not commit the change, even if the error is caught.
        connection.wrapper.set_rollback(True)
        raise


def _no_flush() -> None:
    """Django holds no statement back."""
