"""Lets a test see the events that its code wrote, and deliver them to its handlers, without Kafka or a relay."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any

from sqlalchemy import Connection, TableClause, text
from sqlalchemy.exc import InvalidRequestError
from sqlalchemy.orm import Session, scoped_session

from ._backlog.delivery import Delivery
from ._base.database import database_of, stored_time
from ._base.errors import RejectedError
from ._decode.reader import Reader
from ._inbox.attempt import APPLIED, Inbox
from ._inbox.handlers import Handlers
from ._sqlalchemy.arguments import async_session, sync_session
from ._sqlalchemy.names import for_text, quoted
from ._sqlalchemy.routing import locate_for_test
from ._sqlalchemy.scoped import current_flask, is_scoped_by_context
from ._sqlalchemy.sessions import Sessions

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncSession, async_scoped_session

__all__ = ["WrittenEvent", "deliver", "deliver_async", "written_events", "written_events_async"]

_EVENTS = """SELECT event_id, event_type, aggregate_type, aggregate_id, topic, message_key, headers, payload,
    {} AS json_text FROM {} o WHERE {} ORDER BY {}"""
# PostgreSQL's drivers parse a JSON column, which would round its numbers.
_JSON_TEXT = "CASE WHEN CAST(pg_typeof(payload) AS text) IN ('json', 'jsonb') THEN CAST(payload AS text) END"
_NOW = {"postgres": "clock_timestamp()", "sqlite": "strftime('%Y-%m-%dT%H:%M:%fZ', 'now')"}
_UNAPPLIED = "NOT EXISTS (SELECT 1 FROM inbox_events i WHERE i.consumer_group = :group AND i.event_id = o.event_id)"
_SETTINGS = text("SELECT current_setting('search_path') AS path, current_setting('role') AS role")
_RESTORE = text("SELECT set_config('search_path', :path, true), set_config('role', :role, true)")
_MAX_ROUNDS = 100


@dataclass(frozen=True)
class WrittenEvent:
    """A row of the outbox."""

    id: str
    type: str
    key: str  # This is message_key, or else aggregate_id.
    headers: Mapping[str, str]  # These are the row's own, without those that the relay adds.
    payload: bytes | None


def written_events(session: Session | scoped_session[Any]) -> list[WrittenEvent]:
    """Returns the events that the session can see, oldest first, whether or not they are due or sent."""
    session = sync_session(session, "written_events")
    session.flush()  # A hook may write more.
    return [_written(row) for row in _select(*locate_for_test(session), "1 = 1", {})]


async def written_events_async(session: AsyncSession | async_scoped_session[Any]) -> list[WrittenEvent]:
    """This is written_events for an AsyncSession."""
    return await async_session(session, "written_events").run_sync(written_events)


def deliver(
    session: Session | scoped_session[Any], handlers: Handlers, *, group: str = "test", until: datetime | None = None
) -> int:
    """Passes the written events through the inbox to their handlers, and returns how many it has applied.

    It also delivers the events that those handlers write, and skips any that have no handler, are not due, or have been
    applied for the group. Each event gets a savepoint in the session's transaction, which is never committed.
    A handler's exception undoes its event, and is raised.

    Args:
        until: Also delivers the events that are scheduled up to this time, in the order in which they are due. Those
            that their handlers schedule wait for the next call.
    """
    inner, (app, db) = sync_session(session, "deliver"), current_flask()
    handlers._require_kind(is_async=False, has_decode=True)
    scoped = session if session is not inner else None
    if db and isinstance(inner, db.session.session_factory.class_):
        scoped = db.session
    options = {**scoped.session_factory.kw, "binds": None} if isinstance(scoped, scoped_session) else {}
    connection, outbox = locate_for_test(inner)
    sessions = Sessions(connection.engine, type(inner), options | _options(inner), scoped=scoped)
    # A fixture's own scoped session would be closed at the end of each event's context.
    if db and scoped is db.session and is_scoped_by_context(db.session):
        sessions = replace(sessions, context=app.app_context)
    return _Delivery(inner, connection, outbox, handlers, group, sessions).run(until)


async def deliver_async(
    session: AsyncSession | async_scoped_session[Any],
    handlers: Handlers,
    *,
    group: str = "test",
    until: datetime | None = None,
) -> int:
    """This is deliver for an AsyncSession and async handlers."""
    from sqlalchemy.ext.asyncio import AsyncEngine

    outer = async_session(session, "deliver")
    handlers._require_kind(is_async=True, has_decode=True)

    def run(inner: Session) -> int:
        connection, outbox = locate_for_test(inner)
        engine, scoped = connection.engine, session if session is not outer else None
        sessions = Sessions(engine, type(inner), _options(inner), AsyncEngine(engine), type(outer), scoped)
        return _Delivery(inner, connection, outbox, handlers, group, sessions).run(until)

    return await outer.run_sync(run)


def _select(
    connection: Connection, outbox: TableClause, condition: str, values: Mapping[str, object], order: str = "id"
) -> Sequence[Any]:
    database = database_of(connection.dialect)
    query = _EVENTS.format(
        _JSON_TEXT if database == "postgres" else "NULL", _name(connection, outbox), condition, order
    )
    return connection.execute(text(query), values).all()


def _name(connection: Connection, outbox: TableClause) -> str:
    return for_text(quoted(database_of(connection.dialect), outbox.schema, outbox.name))


def _options(session: Session) -> dict[str, Any]:
    return {"autoflush": session.autoflush, "expire_on_commit": session.expire_on_commit, "info": session.info}


@dataclass(frozen=True)
class _Delivery:
    session: Session
    connection: Connection
    outbox: TableClause
    handlers: Handlers
    group: str
    sessions: Sessions

    def run(self, until: datetime | None) -> int:
        if until is not None and (not isinstance(until, datetime) or until.utcoffset() is None):
            raise ValueError("until needs a time with a zone, such as datetime.now(UTC) + timedelta(days=1)")
        self.session.flush()
        applied = self._drain()
        if until is not None:
            database = database_of(self.connection.dialect)
            # On SQLite, the writer rounds a due time up to a millisecond.
            limit = stored_time(database, until + timedelta(microseconds=999 if database == "sqlite" else 0))
            for listed in self._unapplied("next_retry_at <= :until", "next_retry_at, id", until=limit):
                newest = self.connection.scalar(text(f"SELECT max(id) FROM {_name(self.connection, self.outbox)}"))
                # An earlier handler may have canceled or moved it.
                for row in self._unapplied(
                    "next_retry_at <= :until AND event_id = :id", until=limit, id=listed.event_id
                ):
                    applied += self._apply(row) + self._drain(after=newest)
            applied += self._drain()  # A handler may have made an older event due.
        _refresh(self.session)
        return applied

    def _drain(self, after: int = 0) -> int:
        now = _NOW.get(database_of(self.connection.dialect), "UTC_TIMESTAMP(6)")
        applied = 0
        for _ in range(_MAX_ROUNDS):
            is_due = f"(status <> 'NEW' OR next_retry_at IS NULL OR next_retry_at <= {now})"
            due = self._unapplied(f"id > :after AND {is_due}", after=after)
            if not (more := sum(map(self._apply, due))):
                return applied
            applied += more
        raise RuntimeError(f"the handlers still write events for each other after {_MAX_ROUNDS} rounds; end that cycle")

    def _unapplied(self, condition: str, order: str = "id", **values: object) -> list[Any]:
        rows = _select(
            self.connection, self.outbox, f"{condition} AND {_UNAPPLIED}", values | {"group": self.group}, order
        )
        return [row for row in rows if self.handlers._handles(row.event_type)]

    def _apply(self, row: Any) -> bool:  # noqa: ANN401 - It is a row of _EVENTS.
        reader = Reader(payload_columns=False)  # No relay has added any.
        connection, inbox = self.connection, Inbox(self.sessions, self.handlers, self.group, reader=reader)
        settings = connection.execute(_SETTINGS).one() if connection.dialect.name == "postgresql" else None
        try:
            with connection.begin_nested() as savepoint:
                outcome = inbox.apply_in(savepoint, _record(row, self.group), lambda: None)
        except RejectedError as error:  # Unlike a log, a test's output may quote the payload.
            error.add_note(error.detail)
            raise
        if settings:  # A handler's SET LOCAL outlasts its savepoint.
            connection.execute(_RESTORE, settings._asdict())
        return outcome == APPLIED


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


def _record(row: Any, group: str) -> Delivery:  # noqa: ANN401 - It is a row of _EVENTS.
    """Returns what a relay with the default settings would publish."""
    event = _written(row)
    names = ("event_id", "event_type", "aggregate_type", "aggregate_id")
    headers = {"content-type": "application/json", **event.headers, **{name: getattr(row, name) for name in names}}
    encoded = [(name, value.encode()) for name, value in headers.items()]
    return Delivery(
        group, row.topic or f"{row.aggregate_type}-events", 0, 0, event.key.encode(), event.payload, encoded
    )
