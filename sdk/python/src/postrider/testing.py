"""Lets a test see the events that its code wrote, and deliver them to its handlers, without Kafka or a relay."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from sqlalchemy import Connection, TextClause, text
from sqlalchemy.exc import InvalidRequestError
from sqlalchemy.orm import Session, scoped_session

from ._arguments import async_session, sync_session
from ._database import database_of
from ._errors import RejectedError
from ._handlers import Handlers
from ._inbox import APPLIED, Inbox
from ._record import Record
from ._sessions import Sessions

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncSession, async_scoped_session

__all__ = ["WrittenEvent", "deliver", "deliver_async", "written_events", "written_events_async"]

_EVENTS = """SELECT event_id, event_type, aggregate_type, aggregate_id, topic, message_key, headers, payload,
    {} AS json_text FROM outbox_events WHERE {} ORDER BY id"""
# PostgreSQL's drivers parse a JSON column, which would round its numbers.
_JSON_TEXT = "CASE WHEN CAST(pg_typeof(payload) AS text) IN ('json', 'jsonb') THEN CAST(payload AS text) END"
_NOW = {"postgres": "clock_timestamp()", "sqlite": "strftime('%Y-%m-%dT%H:%M:%fZ', 'now')"}
_UNAPPLIED = """NOT EXISTS (SELECT 1 FROM inbox_events
    WHERE consumer_group = :group AND inbox_events.event_id = outbox_events.event_id)"""
_MAX_ROUNDS = 100


@dataclass(frozen=True)
class WrittenEvent:
    """A row of outbox_events."""

    id: str
    type: str
    key: str  # This is message_key, or else aggregate_id.
    headers: Mapping[str, str]  # These are the row's own, without those that the relay adds.
    payload: bytes | None


def written_events(session: Session | scoped_session[Any]) -> list[WrittenEvent]:
    """Returns the events that the session can see, oldest first, whether or not they are due or sent."""
    session = sync_session(session, "written_events")
    session.flush()  # A hook may write more.
    return [_written(row) for row in session.execute(_select(session.connection(), "1 = 1"))]


async def written_events_async(session: AsyncSession | async_scoped_session[Any]) -> list[WrittenEvent]:
    """This is written_events for an AsyncSession."""
    return await async_session(session, "written_events").run_sync(written_events)


def deliver(session: Session | scoped_session[Any], handlers: Handlers, *, group: str = "test") -> int:
    """Passes the written events through the inbox to their handlers, and returns how many it has applied.

    It also delivers the events that those handlers write, and skips any that have no handler, are not due, or have been
    applied for the group. Each event gets a savepoint in the session's transaction, which is never committed.
    A handler's exception undoes its event, and is raised.
    """
    session = sync_session(session, "deliver")
    handlers._require_kind(is_async=False, has_decode=True)
    return _deliver(session, handlers, group, Sessions(session.connection().engine, type(session), _options(session)))


async def deliver_async(
    session: AsyncSession | async_scoped_session[Any], handlers: Handlers, *, group: str = "test"
) -> int:
    """This is deliver for an AsyncSession and async handlers."""
    session = async_session(session, "deliver")
    handlers._require_kind(is_async=True, has_decode=True)
    engine, inner = (await session.connection()).engine, session.sync_session
    sessions = Sessions(engine.sync_engine, type(inner), _options(inner), engine, type(session))
    return await session.run_sync(_deliver, handlers, group, sessions)


def _select(connection: Connection, condition: str) -> TextClause:
    return text(_EVENTS.format(_JSON_TEXT if database_of(connection.dialect) == "postgres" else "NULL", condition))


def _options(session: Session) -> dict[str, Any]:
    return {"autoflush": session.autoflush, "expire_on_commit": session.expire_on_commit, "info": session.info}


def _deliver(session: Session, handlers: Handlers, group: str, sessions: Sessions) -> int:
    session.flush()
    connection, inbox = session.connection(), Inbox(sessions, handlers, group)
    now = _NOW.get(database_of(connection.dialect), "UTC_TIMESTAMP(6)")
    due = _select(connection, f"(status <> 'NEW' OR next_retry_at IS NULL OR next_retry_at <= {now}) AND {_UNAPPLIED}")
    applied = 0
    for _ in range(_MAX_ROUNDS):
        before = applied
        for row in connection.execute(due, {"group": group}).all():
            if handlers._handles(row.event_type):
                try:
                    with connection.begin_nested() as savepoint:
                        applied += inbox.apply_in(savepoint, _record(row, group), lambda: None) == APPLIED
                except RejectedError as error:  # Unlike a log, a test's output may quote the payload.
                    error.add_note(error.detail)
                    raise
        if applied == before:
            _refresh(session)
            return applied
    raise RuntimeError(f"the handlers still write events for each other after {_MAX_ROUNDS} rounds; end that cycle")


def _refresh(session: Session) -> None:
    """Shows the test what the handlers changed. Only expiring its objects would make async code fail to read them."""
    for loaded in list(session):
        try:
            session.refresh(loaded)
        except InvalidRequestError:  # A handler has deleted it.
            if loaded in session:
                session.expunge(loaded)


def _written(row: Any) -> WrittenEvent:  # noqa: ANN401 - It is a row of _EVENTS.
    headers = json.loads(row.headers) if isinstance(row.headers, str | bytes) else row.headers
    texts = {name: value if isinstance(value, str) else json.dumps(value) for name, value in (headers or {}).items()}
    payload = row.json_text or row.payload
    payload = payload.encode() if isinstance(payload, str) else None if payload is None else bytes(payload)
    key = row.aggregate_id if row.message_key is None else row.message_key
    return WrittenEvent(row.event_id, row.event_type, key, texts, payload)


def _record(row: Any, group: str) -> Record:  # noqa: ANN401 - It is a row of _EVENTS.
    """Returns what a relay with the default settings would publish."""
    event = _written(row)
    names = ("event_id", "event_type", "aggregate_type", "aggregate_id")
    headers = {"content-type": "application/json", **event.headers, **{name: getattr(row, name) for name in names}}
    encoded = [(name, value.encode()) for name, value in headers.items()]
    return Record(group, row.topic or f"{row.aggregate_type}-events", 0, 0, event.key.encode(), event.payload, encoded)
