"""The group's positions in inbox_watermarks, and the statements of one round."""

from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext

from .._base.database import MYSQL
from .._base.port import Connection
from .._base.sql import as_text, on_primary, run
from .position import Row
from .server import Server, server_and_table

# A row is raised to the second value if it has reached the first. One below that has been restored from a backup.
Rises = Mapping[Row, tuple[int, int]]

_MAX_ROWS = 200  # This keeps a statement within SQLite's limit on the depth of an expression.
_NOW = {"postgres": "clock_timestamp()", "sqlite": "strftime('%Y-%m-%dT%H:%M:%fZ', 'now')"}
_READ = (
    "SELECT stream, record_key, version FROM inbox_watermarks "
    "WHERE consumer_group = :group AND stream > 'position ' AND stream < 'position!' ORDER BY updated_at"
)


class PositionTable:
    def __init__(self, connection: Connection, group: str) -> None:
        self._connection, self._group, self._database = connection, group, connection.database
        self._mysql = self._database in MYSQL

    @contextmanager
    def round(self) -> Iterator[None]:
        """A member that freezes must not hold up its successor. MySQL has no limit for one transaction's idle time."""
        with nullcontext() if self._mysql else on_primary(self._connection):
            if self._database == "postgres":
                run(self._connection, "SET LOCAL idle_in_transaction_session_timeout = '5s'")
            yield

    def read(self) -> dict[Row, int]:
        with self._reading():
            return self._rows()

    def inspect(self) -> tuple[dict[Row, int], Server, object]:
        """Returns the rows, and whose they are. Reading them first keeps the table from being replaced in between."""
        with self._reading():
            return self._rows(), *server_and_table(self._connection)

    def _reading(self) -> AbstractContextManager[None]:
        return on_primary(self._connection) if self._mysql else nullcontext()

    def _rows(self) -> dict[Row, int]:
        found = run(self._connection, _READ, {"group": self._group}).rows
        return {(as_text(stream), as_text(key)): version for stream, key, version in found}

    def _write(self, statement: str, arguments: Mapping[str, object]) -> None:
        with self._connection.autocommit() if self._mysql else nullcontext():
            run(self._connection, statement, arguments)

    def insert(self, rises: Rises) -> None:
        conflict = "ON DUPLICATE KEY UPDATE version = version" if self._mysql else "ON CONFLICT DO NOTHING"
        for numbers, arguments in self._chunks(rises):
            values = ", ".join(f"(:group, :stream{n}, :key{n}, :to{n})" for n in numbers)
            insert = f"INSERT INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES {values}"
            self._write(f"{insert} {conflict}", arguments)

    def lift(self, rises: Rises) -> None:
        # A scan would wait for the rows that handlers hold as watermarks.
        table = "inbox_watermarks FORCE INDEX (PRIMARY)" if self._mysql else "inbox_watermarks"
        now = _NOW.get(self._database, "UTC_TIMESTAMP(6)")
        for numbers, arguments in self._chunks(rises):
            rows = [(n, f"stream = :stream{n} AND record_key = :key{n}") for n in numbers]
            cases = " ".join(f"WHEN {row} THEN :to{n}" for n, row in rows)
            guards = " OR ".join(f"({row} AND version >= :from{n} AND version < :to{n})" for n, row in rows)
            update = f"UPDATE {table} SET updated_at = {now}, version = CASE {cases} ELSE version END"
            self._write(f"{update} WHERE consumer_group = :group AND ({guards})", arguments)

    def _chunks(self, rises: Rises) -> Iterator[tuple[range, dict[str, object]]]:
        rows = sorted(rises)
        for first in range(0, len(rows), _MAX_ROWS):
            chunk = rows[first : first + _MAX_ROWS]
            arguments: dict[str, object] = {"group": self._group}
            for n, row in enumerate(chunk):
                arguments |= zip((f"stream{n}", f"key{n}", f"from{n}", f"to{n}"), (*row, *rises[row]), strict=True)
            yield range(len(chunk)), arguments
