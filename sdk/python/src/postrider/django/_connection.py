"""The database port on a connection of Django."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from datetime import datetime
from functools import lru_cache
from itertools import dropwhile
from typing import Any, Self

from django.db import Error, connections, transaction
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.models.sql import Query

from .._base import port
from .._base.database import Database, TableName, quoted
from .._base.errors import ConsumerError
from .._base.port import Expression, Result
from .._outbox.rows import Row, packets
from . import _private
from ._settings import read_settings

ROLLED_BACK = (
    "the transaction was rolled back in the handler; raise instead of calling set_rollback, "
    "and wrap a statement that may fail in `with transaction.atomic():`, with your try around that block"
)

_VALUE = re.compile(r"(?<![:\w\\]):(\w+)")
_MAX_VALUES = 30_000  # SQLite takes 32,766 in a statement, and PostgreSQL 65,535.
# Django opens a connection for each request by default, and each would ask again.
_CATALOGS: dict[object, dict[str, Any]] = {}


def vendor_of(wrapper: BaseDatabaseWrapper) -> Database:
    """It asks no server, and so takes MariaDB for MySQL."""
    match wrapper.vendor:
        case "postgresql":
            return "postgres"
        case "mysql":
            return "mysql"
        case "sqlite":
            return "sqlite"
    raise ValueError(f"the database {wrapper.alias!r} is not supported; use PostgreSQL, MySQL, MariaDB or SQLite")


def database_of(wrapper: BaseDatabaseWrapper) -> Database:
    return "mariadb" if getattr(wrapper, "mysql_is_mariadb", False) else vendor_of(wrapper)


def disconnect(wrapper: BaseDatabaseWrapper) -> None:
    """Replaces the wrapper too, which stays in its atomic block if it was closed in one."""
    with suppress(Exception):
        wrapper.connection.close()  # Django would give it back to its pool.
    with suppress(Exception):
        wrapper.close()
    wrapper.connection = None
    if connections[wrapper.alias] is wrapper:
        del connections[wrapper.alias]


class Adapter(port.Connection):
    """It stands for one connection of the driver, whereas Django's wrapper reconnects unasked."""

    def __init__(self, wrapper: BaseDatabaseWrapper, source: object = None) -> None:
        wrapper.ensure_connection()
        self.wrapper, self.source, self.database = wrapper, source or self, database_of(wrapper)
        self._driver, self._info = wrapper.connection, dict[Any, Any]()
        self._has_statements = False  # They have been sent since the last commit or rollback.

    @property
    def driver(self) -> Any:  # noqa: ANN401
        return self._driver

    @property
    def info(self) -> dict[Any, Any]:
        return self._info

    @property
    def catalog(self) -> dict[str, Any]:
        """A test run changes the database's name, and django-tenants the schema."""
        key = self.wrapper.alias, self.wrapper.settings_dict["NAME"], getattr(self.wrapper, "schema_name", None)
        return _CATALOGS.setdefault(key, {})

    @property
    def is_lost(self) -> bool:
        return self.wrapper.connection is not self._driver or self.wrapper.closed_in_transaction

    def execute(self, statement: str, values: Mapping[str, object] | None = None) -> Result:
        with self._cursor() as cursor:
            cursor.execute(*_bound(statement, values))
            return Result(-1, cursor.fetchall()) if cursor.description else Result(cursor.rowcount, ())

    def execute_on_driver(self, statement: str, values: Mapping[str, object]) -> Result:
        with self._cursor() as cursor:
            return self._execute_on(cursor.cursor, statement, values)

    read_catalog = execute_on_driver  # Otherwise assertNumQueries would count it in whichever test writes first.

    def _execute_on(self, cursor: Any, statement: str, values: Mapping[str, object]) -> Result:  # noqa: ANN401
        self.wrapper.validate_no_broken_transaction()
        with self.wrapper.wrap_database_errors:
            cursor.execute(*_bound(statement, values))
            # Reading a description is slow in psycopg.
            rows = cursor.fetchall() if "RETURNING" in statement or statement.startswith("SELECT") else ()
            return Result(cursor.rowcount, rows)

    def _use(self) -> None:
        if self.is_lost:
            raise ConnectionError("the connection to the database was lost")
        self._has_statements = True

    def _cursor(self) -> Any:  # noqa: ANN401
        self._use()
        return self.wrapper.cursor()

    def insert(self, table: TableName, rows: list[Row], computed: Mapping[str, object], *, unless_taken: bool) -> bool:
        expressions = [self._compiled(value) for value in computed.values()]
        head = _insert(self.database, table, (*rows[0], *computed))
        one = f"({', '.join(['%s'] * len(rows[0]) + [sql for sql, _ in expressions])})"
        tail, further = " ON CONFLICT DO NOTHING" * unless_taken, [v for _, values in expressions for v in values]
        has_inserted, step = False, _MAX_VALUES // len(rows[0])
        with self._cursor() as cursor:
            for packet in (p for first in range(0, len(rows), step) for p in packets(rows[first : first + step])):
                values = [self._adapted(v) if isinstance(v, datetime) else v for row in packet for v in row.values()]
                cursor.execute(f"{head} {', '.join([one] * len(packet))}{tail}", values + further)
                has_inserted |= cursor.rowcount != 0
        return has_inserted

    def _adapted(self, at: datetime) -> object:
        """MySQL's drivers would drop the zone."""
        return self.wrapper.ops.adapt_datetimefield_value(at)

    def _compiled(self, value: Any) -> tuple[str, Sequence[object]]:  # noqa: ANN401 - It is any expression.
        if isinstance(value, Expression):
            return value.sql.replace(":value", "%s"), [value.value]
        query = Query(None)
        sql, values = query.get_compiler(connection=self.wrapper).compile(value.resolve_expression(query))
        return sql, values

    def outboxes(self) -> list[TableName]:
        return [read_settings().outbox]

    def begin(self) -> Block:
        return Block(self, is_outermost=True)

    def begin_nested(self) -> Block:
        return Block(self, is_outermost=False)

    @contextmanager
    def autocommit(self) -> Iterator[None]:
        self.wrapper.set_autocommit(True)
        try:
            yield
            self.wrapper.set_autocommit(False)
        except BaseException:
            self.discard()
            raise

    def require_transaction(self) -> None:
        if not self.wrapper.in_atomic_block:
            raise RuntimeError("the connection is in autocommit mode, so nothing is atomic")

    def commit(self) -> None:
        self.wrapper.commit()
        self._has_statements = False

    def rollback(self) -> None:
        self._has_statements = False
        if not self.is_lost:
            try:
                self.wrapper.rollback()
            except Error:  # Disconnecting rolls back too.
                self.discard()

    def discard(self) -> None:
        disconnect(self.wrapper)

    def close(self) -> None:
        if self.is_lost or self.wrapper.in_atomic_block:
            self.discard()
        elif self._has_statements:
            self.rollback()


class Block:
    """An atomic block. The consumer turns autocommit off, so the outermost one has to end the transaction itself."""

    def __init__(self, connection: Adapter, *, is_outermost: bool) -> None:
        self._connection, self._wrapper, self._is_outermost = connection, connection.wrapper, is_outermost
        self._atomic = transaction.atomic(self._wrapper.alias, savepoint=not is_outermost)
        self._is_open = False

    def __enter__(self) -> Self:
        if self._connection.is_lost:
            raise ConnectionError("the connection to the database was lost")
        self._atomic.__enter__()
        self._is_open = True
        return self

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        if self._is_open and not error:
            self.commit()
        self.rollback()

    @property
    def is_active(self) -> bool:
        is_innermost = _private.atomic_blocks(self._wrapper)[-1:] == [self._atomic]
        return is_innermost and not self._wrapper.needs_rollback and not self._connection.is_lost

    def commit(self) -> None:
        if not self.is_active:
            self.rollback()
            raise ConsumerError(ROLLED_BACK)
        self._is_open = False
        self._atomic.__exit__(None, None, None)
        if self._is_outermost:
            self._connection.commit()

    def rollback(self) -> None:
        """Also ends the blocks that a handler has left open."""
        if self._is_open:
            self._is_open = False
            for block in reversed([*dropwhile(lambda b: b is not self._atomic, _private.atomic_blocks(self._wrapper))]):
                block.__exit__(Exception, None, None)
            if self._is_outermost:
                self._connection.rollback()


def _bound(statement: str, values: Mapping[str, object] | None) -> tuple[str, list[object] | None]:
    sql, names = _with_placeholders(statement)
    return sql, [values[name] for name in names] if values and names else None


@lru_cache(maxsize=512)
def _with_placeholders(statement: str) -> tuple[str, list[str]]:
    """Only in a statement with values does a driver look for percent signs."""
    if names := _VALUE.findall(statement):
        statement = _VALUE.sub("%s", statement.replace("%", "%%"))
    return statement.replace(r"\:", ":"), names


@lru_cache(maxsize=256)
def _insert(database: Database, table: TableName, columns: tuple[str, ...]) -> str:
    names = ", ".join(quoted(database, column) for column in columns)
    return f"INSERT INTO {quoted(database, table.schema, table.name)} ({names}) VALUES".replace("%", "%%")
