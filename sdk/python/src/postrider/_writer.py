"""Writes an event in the caller's transaction."""

from __future__ import annotations

import uuid
from collections.abc import Mapping
from datetime import datetime, tzinfo
from typing import TYPE_CHECKING, Any

import sqlalchemy
from sqlalchemy.orm import Session, scoped_session

from ._arguments import async_session, is_after_flush, sync_session
from ._database import require_transaction, stored_time
from ._fields import check_aggregate_id, check_names, headers_value
from ._outbox_table import describe, require_columns
from ._payload import payload_value
from ._routing import locate
from ._schedule import due_value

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
        aggregate_id: The record's key, unless you pass message_key.
        event_id: Defaults to a random UUID.
        topic: Replaces the relay's choice.
        not_before: A time with a zone, before which the event is not published.
        table: Defaults to the outbox that add_tables has named.
        time_zone: For not_before in a mapped table whose times have no zone. Defaults to the database session's.
        bind: The outbox's engine, for a session with several databases. Defaults to that of the session's changes.
        columns: The table's other columns.
    """
    session = sync_session(session, "write_event")
    check_aggregate_id(aggregate_id)
    if not isinstance(time_zone, tzinfo | None):  # A table of the caller's own can have a column of this name.
        columns["time_zone"], time_zone = time_zone, None
    in_flush = is_after_flush(session, "write_event")

    connection, outbox = locate(session, table, bind)
    require_transaction(connection)
    if columns:  # Otherwise the flush comes first, because MySQL's catalog starts the snapshot.
        require_columns(connection, outbox, columns)
    if not in_flush:
        session.flush()

    target = describe(connection, outbox)
    event_id = str(event_id or uuid.uuid4())
    row: dict[str, object] = {
        "event_id": event_id,
        "aggregate_type": aggregate_type,
        "aggregate_id": str(aggregate_id),
        "event_type": event_type,
        "payload": payload_value(payload, target),
    }
    if encoded := headers_value(headers, target):
        row["headers"] = encoded
    named = {name: value for name, value in (("topic", topic), ("message_key", message_key)) if value is not None}
    for column, value in (named | columns).items():
        # The times of another table may be local ones, so they pass as they are.
        if target.is_own and isinstance(value, datetime) and value.utcoffset() is not None:
            value = stored_time(target.database, value)
        elif target.is_own and column == "message_key" and isinstance(value, int | uuid.UUID):
            value = str(value)
        row[column] = value
    if not_before is not None:
        if "next_retry_at" in columns:
            raise ValueError("not_before and next_retry_at fill the same column; pass only not_before")
        if (due := due_value(not_before, time_zone, target)) is not None:
            row["next_retry_at"] = due
    check_names(row, target)
    require_columns(connection, outbox, row)
    # aiomysql cannot send bytes beside PyMySQL 1.2, which it is installed with.
    if connection.dialect.driver == "aiomysql" and isinstance(body := row["payload"], bytes):
        row["payload"] = sqlalchemy.func.unhex(body.hex())

    for column in row:
        outbox.append_column(sqlalchemy.column(column))
    computed = {column: value for column, value in row.items() if isinstance(value, sqlalchemy.ColumnElement)}
    bound = {column: value for column, value in row.items() if column not in computed}
    connection.execute(outbox.insert().values(computed), bound)
    return event_id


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
