"""Writes events in the caller's transaction."""

from __future__ import annotations

import uuid
from collections.abc import Iterable, Mapping
from datetime import datetime, tzinfo
from typing import TYPE_CHECKING, Any

import sqlalchemy
from sqlalchemy.orm import Session, scoped_session

from .._base.database import require_transaction
from .._base.tracing import current_trace
from .._sqlalchemy.arguments import async_session, is_after_flush, sync_session
from .._sqlalchemy.routing import locate
from .cause import cause_of
from .follow_ups import FollowUps
from .rows import NewEvent, Row, insert, row_of
from .table import describe, require_columns

if TYPE_CHECKING:  # It needs greenlet, which a synchronous service may lack.
    from sqlalchemy.ext.asyncio import AsyncEngine, AsyncSession, async_scoped_session


def write_event(
    session: Session | scoped_session[Any],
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
    bind: sqlalchemy.Engine | None = None,
    **columns: object,
) -> str:
    """Adds an event to the session's transaction, and returns its id. The relay publishes it after the commit.

    It flushes the session first, because the row locks of your changes keep one key's events in commit order.
    After a TypeError or ValueError from the arguments, the transaction is still usable.

    Args:
        payload: A pydantic model, a dataclass, a dict or a list is written as JSON, and bytes as they are.
            None is a tombstone.
        aggregate_id: The record's key, unless you pass message_key.
        event_id: Defaults to a random UUID. In a handler's transaction, it is derived from the handled event.
        topic: Replaces the relay's choice.
        not_before: A time with a zone, before which the event is not published.
        table: Defaults to the outbox that add_tables has named.
        time_zone: For not_before in a mapped table whose times have no zone. Defaults to the database session's.
        bind: The outbox's engine, for a session with several databases. Defaults to that of the session's changes.
        columns: The table's other columns.
    """
    session = sync_session(session, "write_event")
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
    return _write(session, "write_event", [event], table, time_zone, bind)[0]


def write_events(
    session: Session | scoped_session[Any],
    events: Iterable[NewEvent],
    *,
    table: str | None = None,
    time_zone: tzinfo | None = None,
    bind: sqlalchemy.Engine | None = None,
) -> list[str]:
    """Adds events in their order, with one flush and few statements, and returns their ids.

    It makes the checks of write_event, and adds none if one is invalid.
    """
    session, listed = sync_session(session, "write_events"), list(events)
    for event in listed:
        if not isinstance(event, NewEvent):
            raise TypeError(f"write_events got a {type(event).__name__}; pass each event as a NewEvent")
    return _write(session, "write_events", listed, table, time_zone, bind)


def _write(
    session: Session,
    function: str,
    events: list[NewEvent],
    table: str | None,
    time_zone: tzinfo | None,
    bind: sqlalchemy.Engine | None,
) -> list[str]:
    in_flush = is_after_flush(session, function)
    connection, outbox = locate(session, table, bind)
    require_transaction(connection)
    # Otherwise the flush comes first, because MySQL's catalog starts the snapshot.
    if columns := {column for event in events for column in event.columns}:
        require_columns(connection, outbox, columns)
    if not in_flush:
        session.flush()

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


async def write_event_async(
    session: AsyncSession | async_scoped_session[Any],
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
    bind: AsyncEngine | None = None,
    **columns: object,
) -> str:
    """This is write_event for an AsyncSession."""
    return await async_session(session, "write_event").run_sync(
        lambda inner: write_event(
            inner,
            event_type,
            payload,
            aggregate_type=aggregate_type,
            aggregate_id=aggregate_id,
            event_id=event_id,
            topic=topic,
            message_key=message_key,
            headers=headers,
            not_before=not_before,
            table=table,
            time_zone=time_zone,
            bind=bind.sync_engine if bind else None,
            **columns,
        )
    )


async def write_events_async(
    session: AsyncSession | async_scoped_session[Any],
    events: Iterable[NewEvent],
    *,
    table: str | None = None,
    time_zone: tzinfo | None = None,
    bind: AsyncEngine | None = None,
) -> list[str]:
    """This is write_events for an AsyncSession."""
    return await async_session(session, "write_events").run_sync(
        write_events, events, table=table, time_zone=time_zone, bind=bind.sync_engine if bind else None
    )
