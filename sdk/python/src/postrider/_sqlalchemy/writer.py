"""The functions that write and cancel events in a session's transaction."""

from __future__ import annotations

import uuid
from collections.abc import Iterable, Mapping
from datetime import datetime, tzinfo
from typing import TYPE_CHECKING, Any

from sqlalchemy import Engine
from sqlalchemy.orm import Session, scoped_session

from .._outbox.cancel import cancel
from .._outbox.rows import NewEvent
from .._outbox.writer import listed, write
from .arguments import async_session, is_after_flush, sync_session
from .connection import Adapter
from .routing import locate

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
    bind: Engine | None = None,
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
    bind: Engine | None = None,
) -> list[str]:
    """Adds events in their order, with one flush and few statements, and returns their ids.

    It makes the checks of write_event, and adds none if one is invalid.
    """
    return _write(sync_session(session, "write_events"), "write_events", listed(events), table, time_zone, bind)


def _write(
    session: Session,
    function: str,
    events: list[NewEvent],
    table: str | None,
    time_zone: tzinfo | None,
    bind: Engine | None,
) -> list[str]:
    in_flush = is_after_flush(session, function)
    connection, outbox = locate(session, table, bind)
    return write(Adapter(connection), outbox, events, _no_flush if in_flush else session.flush, time_zone, function)


def _no_flush() -> None:
    """A flush cannot begin within another."""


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


def cancel_event(
    session: Session | scoped_session[Any],
    event_id: str | uuid.UUID | None,
    *,
    table: str | None = None,
    time_zone: tzinfo | None = None,
    untried: str | None = None,
    bind: Engine | None = None,
) -> bool:
    """Deletes a scheduled event. If this returns True and the transaction commits, the event is never published.

    It returns False if the transaction sees no such event, if the event is due within a second, or if a relay has
    tried to send it. It raises a RuntimeError in log-only mode, or if it cannot rule that out. The transaction stays
    usable in each case. It flushes the session first, and needs the privileges SELECT and DELETE.

    Args:
        untried: For a mapped table, an SQL condition for rows that no relay has tried to send. Never build it from
            input. The other arguments are those of write_event.
    """
    session = sync_session(session, "cancel_event")
    in_flush = is_after_flush(session, "cancel_event")
    connection, outbox = locate(session, table, bind)
    return cancel(Adapter(connection), outbox, event_id, _no_flush if in_flush else session.flush, time_zone, untried)


async def cancel_event_async(
    session: AsyncSession | async_scoped_session[Any],
    event_id: str | uuid.UUID | None,
    *,
    table: str | None = None,
    time_zone: tzinfo | None = None,
    untried: str | None = None,
    bind: AsyncEngine | None = None,
) -> bool:
    """This is cancel_event for an AsyncSession."""
    engine = bind.sync_engine if bind else None
    return await async_session(session, "cancel_event").run_sync(
        cancel_event, event_id, table=table, time_zone=time_zone, untried=untried, bind=engine
    )
