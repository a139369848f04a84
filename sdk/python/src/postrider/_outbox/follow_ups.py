"""Inserts rows whose derived ids the outbox may have already, because their cause has been handled before."""

import json
import uuid
from collections.abc import Sequence
from contextlib import nullcontext
from decimal import Decimal
from itertools import groupby

from .._base.database import TableName, for_text, quoted
from .._base.errors import error_code
from .._base.port import Connection
from .rows import Row, insert
from .table import OutboxTable

_UNIQUE = ("SQLSTATE 23505", "MySQL 1062", "SQLITE_CONSTRAINT_UNIQUE", "SQLITE_CONSTRAINT_PRIMARYKEY")


class FollowUps:
    def __init__(self, connection: Connection, outbox: TableName, table: OutboxTable) -> None:
        self._connection, self._outbox, self._table = connection, outbox, table

    def insert(self, rows: Sequence[Row], derived: Sequence[bool]) -> None:
        """Gives a row a random id if another event has its derived one."""
        for is_derived, neighbours in groupby(zip(rows, derived, strict=True), lambda pair: pair[1]):
            part = [row for row, _ in neighbours]
            if not is_derived:
                insert(self._connection, self._outbox, self._table, part)
            elif len(part) == 1 or self._violation(part):
                for row in part:
                    self._insert_one(row)

    def _insert_one(self, row: Row) -> None:
        violation = None
        if self._table.database == "postgres" and self._table.is_own:  # This needs neither a savepoint nor SELECT.
            if insert(self._connection, self._outbox, self._table, [row], unless_taken=True):
                return
        elif not (violation := self._violation([row])):
            return
        if stored := self._payloads(row):
            if any(is_same_payload(row["payload"], payload) for payload in stored):
                return
            row["event_id"] = str(uuid.uuid4())
        elif violation:
            raise violation
        # Where ON CONFLICT has hidden the violation of another constraint, this raises it.
        insert(self._connection, self._outbox, self._table, [row])

    def _violation(self, rows: list[Row]) -> Exception | None:
        """Without a savepoint, the first of these rows can remain. They then count as written before."""
        try:
            with self._connection.begin_nested() if self._table.database == "postgres" else nullcontext():
                insert(self._connection, self._outbox, self._table, rows)
        except Exception as error:
            if error_code(error) not in _UNIQUE:
                raise
            return error
        return None

    def _payloads(self, row: Row) -> Sequence[object]:
        # PostgreSQL's drivers parse a JSON column, which would round its numbers.
        is_parsed = self._table.database == "postgres" and self._table.types.get("payload") != "bytea"
        name = for_text(quoted(self._table.database, self._outbox.schema, self._outbox.name))
        query = f"SELECT {'CAST(payload AS text)' if is_parsed else 'payload'} FROM {name} WHERE event_id = :id"
        return self._connection.execute(query, {"id": row["event_id"]}).scalars()


def is_same_payload(written: object, stored: object) -> bool:
    """A JSON column rewrites its text, but keeps the values."""
    if written is None or stored is None:
        return written is stored
    one, other = _as_bytes(written), _as_bytes(stored)
    try:
        return one == other or bool(_parse(one) == _parse(other))
    except (ValueError, ArithmeticError, RecursionError):
        return False


def _as_bytes(payload: object) -> bytes:
    return bytes(payload) if isinstance(payload, bytes | bytearray | memoryview) else str(payload).encode()


def _parse(payload: bytes) -> object:
    return json.loads(payload.decode(), parse_int=_number, parse_float=_number)


def _number(digits: str) -> tuple[Decimal]:
    """A bare number would be equal to True or False."""
    return (Decimal(digits),)
