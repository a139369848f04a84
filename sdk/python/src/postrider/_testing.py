"""Reads the outbox for a test, and passes its events through the inbox. Each adapter's test helpers call this."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from ._backlog.delivery import Delivery
from ._base.database import TableName, for_text, quoted, stored_time
from ._base.errors import RejectedError
from ._base.port import Connection
from ._decode.reader import Reader
from ._inbox.attempt import APPLIED, Attempt
from ._inbox.handlers import HandlerSet
from ._inbox.host import Host
from ._inbox.inbox import Inbox

_EVENTS = """SELECT event_id, event_type, aggregate_type, aggregate_id, topic, message_key, headers, payload,
    {} AS json_text FROM {} o WHERE {} ORDER BY {}"""
# PostgreSQL's drivers parse a JSON column, which would round its numbers.
_JSON_TEXT = "CASE WHEN CAST(pg_typeof(payload) AS text) IN ('json', 'jsonb') THEN CAST(payload AS text) END"
_NOW = {"postgres": "clock_timestamp()", "sqlite": "strftime('%Y-%m-%dT%H:%M:%fZ', 'now')"}
_UNAPPLIED = "NOT EXISTS (SELECT 1 FROM inbox_events i WHERE i.consumer_group = :group AND i.event_id = o.event_id)"
_SETTINGS = "SELECT current_setting('search_path') AS path, current_setting('role') AS role"
_RESTORE = "SELECT set_config('search_path', :path, true), set_config('role', :role, true)"
_MAX_ROUNDS = 100


@dataclass(frozen=True)
class WrittenEvent:
    """A row of the outbox."""

    id: str
    type: str
    key: str  # This is message_key, or else aggregate_id.
    headers: Mapping[str, str]  # These are the row's own, without those that the relay adds.
    payload: bytes | None


class _Row(NamedTuple):
    event_id: str
    event_type: str
    aggregate_type: str
    aggregate_id: str
    topic: str | None
    message_key: str | None
    headers: Any
    payload: Any
    json_text: str | None


def read_events(connection: Connection, outbox: TableName) -> list[WrittenEvent]:
    return [_written(row) for row in _select(connection, outbox, "1 = 1", {})]


def _select(
    connection: Connection, outbox: TableName, condition: str, values: Mapping[str, object], order: str = "id"
) -> list[_Row]:
    json_text = _JSON_TEXT if connection.database == "postgres" else "NULL"
    query = _EVENTS.format(json_text, _name(connection, outbox), condition, order)
    return [_Row(*row) for row in connection.execute(query, values).rows]


def _name(connection: Connection, outbox: TableName) -> str:
    return for_text(quoted(connection.database, outbox.schema, outbox.name))


@dataclass(frozen=True)
class Deliverer:
    host: Host
    connection: Connection
    outbox: TableName
    handlers: HandlerSet
    group: str

    def run(self, until: datetime | None) -> int:
        if until is not None and (not isinstance(until, datetime) or until.utcoffset() is None):
            raise ValueError("until needs a time with a zone, such as datetime.now(UTC) + timedelta(days=1)")
        applied = self._drain()
        if until is not None:
            database = self.connection.database
            # On SQLite, the writer rounds a due time up to a millisecond.
            limit = stored_time(database, until + timedelta(microseconds=999 if database == "sqlite" else 0))
            for listed in self._unapplied("next_retry_at <= :until", "next_retry_at, id", until=limit):
                newest = self.connection.execute(f"SELECT max(id) FROM {_name(self.connection, self.outbox)}").scalar()
                # An earlier handler may have canceled or moved it.
                for row in self._unapplied(
                    "next_retry_at <= :until AND event_id = :id", until=limit, id=listed.event_id
                ):
                    applied += self._apply(row) + self._drain(after=newest)
            applied += self._drain()  # A handler may have made an older event due.
        return applied

    def _drain(self, after: int = 0) -> int:
        now = _NOW.get(self.connection.database, "UTC_TIMESTAMP(6)")
        applied = 0
        for _ in range(_MAX_ROUNDS):
            is_due = f"(status <> 'NEW' OR next_retry_at IS NULL OR next_retry_at <= {now})"
            due = self._unapplied(f"id > :after AND {is_due}", after=after)
            if not (more := sum(map(self._apply, due))):
                return applied
            applied += more
        raise RuntimeError(f"the handlers still write events for each other after {_MAX_ROUNDS} rounds; end that cycle")

    def _unapplied(self, condition: str, order: str = "id", **values: object) -> list[_Row]:
        rows = _select(
            self.connection, self.outbox, f"{condition} AND {_UNAPPLIED}", values | {"group": self.group}, order
        )
        return [row for row in rows if self.handlers._handles(row.event_type)]

    def _apply(self, row: _Row) -> bool:
        reader = Reader(payload_columns=False)  # No relay has added any.
        connection, inbox = self.connection, Inbox(self.host, self.handlers, self.group, reader=reader)
        settings = connection.execute(_SETTINGS).first() if connection.database == "postgres" else None
        try:
            outcome = Attempt(inbox, connection, _record(row, self.group)).run_in_savepoint()
        except RejectedError as error:  # Unlike a log, a test's output may quote the payload.
            error.add_note(error.detail)
            raise
        if settings:  # A handler's SET LOCAL outlasts its savepoint.
            connection.execute(_RESTORE, {"path": settings[0], "role": settings[1]})
        return outcome == APPLIED


def _written(row: _Row) -> WrittenEvent:
    headers = json.loads(row.headers) if isinstance(row.headers, str | bytes) else row.headers
    texts = {name: value if isinstance(value, str) else json.dumps(value) for name, value in (headers or {}).items()}
    payload = row.json_text or row.payload
    payload = payload.encode() if isinstance(payload, str) else None if payload is None else bytes(payload)
    key = row.aggregate_id if row.message_key is None else row.message_key
    return WrittenEvent(row.event_id, row.event_type, key, texts, payload)


def _record(row: _Row, group: str) -> Delivery:
    """Returns what a relay with the default settings would publish."""
    event = _written(row)
    names = ("event_id", "event_type", "aggregate_type", "aggregate_id")
    headers = {"content-type": "application/json", **event.headers, **{name: getattr(row, name) for name in names}}
    encoded = [(name, value.encode()) for name, value in headers.items()]
    return Delivery(
        group, row.topic or f"{row.aggregate_type}-events", 0, 0, event.key.encode(), event.payload, encoded
    )
