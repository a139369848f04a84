"""Describes an outbox table from the catalog, because a value's form depends on its column."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from .._base.database import Database, TableName, quoted
from .._base.port import Connection

_OWN_COLUMNS = frozenset(
    {"id", "event_id", "aggregate_type", "aggregate_id", "event_type", "topic", "message_key", "payload", "headers"}
    | {"status", "retry_count", "next_retry_at", "last_error", "created_at", "updated_at", "sent_at"}
    | {"kafka_topic", "kafka_partition", "kafka_offset"}
)
# These hold on every database, so that an event which passes the tests on one fits in production on another.
_OWN_LENGTHS = {
    "event_id": 64,
    "aggregate_type": 255,
    "aggregate_id": 255,
    "event_type": 255,
    "topic": 249,
    "message_key": 512,
}

# Each query returns a column's name, its type, its collation, and whether the user may insert into it.
_POSTGRES = """SELECT attname, format_type(atttypid, atttypmod), '',
        has_column_privilege(attrelid, attnum, 'INSERT')
    FROM pg_attribute WHERE attrelid = to_regclass(:table) AND attnum > 0 AND NOT attisdropped"""
_MYSQL = """SELECT column_name, CAST(column_type AS CHAR), collation_name, INSTR(privileges, 'insert')
    FROM information_schema.columns WHERE table_schema = COALESCE(:schema, DATABASE()) AND table_name = :name"""
_SQLITE = "SELECT name, type, '', 1 FROM pragma_table_info(:name, :schema)"


@dataclass(frozen=True)
class OutboxTable:
    """A table that is missing or hidden has no columns. The INSERT then reports the cause."""

    database: Database
    types: Mapping[str, str]
    is_own: bool  # It is Postrider's table, under any name.
    takes_headers: bool

    def unknown(self, columns: Iterable[str]) -> str | None:
        """Returns the first of these columns that the table lacks. A missing table lacks none."""
        return next((column for column in columns if self.types and column.lower() not in self.types), None)

    def length(self, column: str) -> int | None:
        """Returns the most characters that a column takes, if it has a limit."""
        if self.is_own:
            return _OWN_LENGTHS.get(column)
        declared = re.fullmatch(r"(?:var)?char(?:acter)?(?: varying)?\((\d+)\)", self.types.get(column, ""))
        return int(declared[1]) if declared and self.database != "sqlite" else None


def describe(connection: Connection, table: TableName) -> OutboxTable:
    """Asks once for each table."""
    known: dict[str, OutboxTable] = connection.catalog
    database = connection.database
    if described := known.get(full_name := quoted(database, table.schema, table.name)):
        return described
    query = {"postgres": _POSTGRES, "sqlite": _SQLITE}.get(database, _MYSQL)
    found = connection.read_catalog(query, {"table": full_name, "schema": table.schema, "name": table.name}).rows
    rows = {name.lower(): (kind.lower(), collation, writable) for name, kind, collation, writable in found}
    if query is _MYSQL:
        # MySQL hides the columns for which the user has no privilege, so the others must tell.
        own_id = rows.get("event_id", ())[:2] in [("varchar(64)", f"utf8mb4_{c}_bin") for c in ("0900", "nopad")]
        is_own = own_id and rows.keys() <= _OWN_COLUMNS | {"padding"}
    else:
        is_own = rows.keys() >= _OWN_COLUMNS
    types = {name: kind for name, (kind, _, _) in rows.items()}
    described = OutboxTable(database, types, is_own, takes_headers="headers" in rows and bool(rows["headers"][2]))
    if rows:
        known[full_name] = described
    return described


def require_columns(connection: Connection, table: TableName, names: Iterable[str]) -> None:
    """On PostgreSQL, an INSERT with an unknown column would abort the caller's transaction."""
    if describe(connection, table).unknown(names) is None:
        return
    connection.catalog.clear()  # A migration may have added it.
    if (unknown := describe(connection, table).unknown(names)) is not None:
        raise TypeError(
            f"{unknown} is not a column of {table} that this user may write; check its spelling. "
            "write_event also takes event_id, topic, message_key, headers and not_before"
        )


def describe_ahead(connection: Connection) -> None:
    """Asks before a handler's transaction, whose snapshot MySQL's catalog would start when the handler writes."""
    if connection.database == "mysql" and "postrider_described" not in connection.info:
        with connection.begin():
            for outbox in connection.outboxes():
                describe(connection, outbox)
        connection.info["postrider_described"] = True
