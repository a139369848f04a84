"""The database port on a connection of SQLAlchemy."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import lru_cache
from typing import Any, cast

from sqlalchemy import (
    Connection,
    Dialect,
    Insert,
    TableClause,
    TextClause,
    Transaction,
    bindparam,
    column,
    event,
    func,
    text,
)
from sqlalchemy.ext.compiler import compiles
from sqlalchemy.sql.compiler import SQLCompiler
from sqlalchemy.sql.expression import ReleaseSavepointClause

from .._base import port
from .._base.database import Database, TableName
from .._base.port import Expression, Result
from .._outbox.rows import Row, packets
from . import private
from .names import outbox_names, outbox_on


def database_of(dialect: Dialect) -> Database:
    """A mysql:// URL can lead to MariaDB, which SQLAlchemy notices at the first connection."""
    match dialect.name:
        case "postgresql":
            return "postgres"
        case "mysql" | "mariadb":
            return "mariadb" if getattr(dialect, "is_mariadb", False) else "mysql"
        case "sqlite":
            return "sqlite"
    raise ValueError(f"{dialect.name} is not supported; use PostgreSQL, MySQL, MariaDB or SQLite")


class Adapter(port.Connection):
    def __init__(self, connection: Connection) -> None:
        self.inner, self.source, self.database = connection, connection.engine, database_of(connection.dialect)

    @property
    def driver(self) -> Any:  # noqa: ANN401
        return self.inner.connection.driver_connection

    @property
    def info(self) -> dict[Any, Any]:
        return self.inner.info

    @property
    def is_lost(self) -> bool:
        return self.inner.invalidated

    def execute(self, statement: str, values: Mapping[str, object] | None = None) -> Result:
        result = self.inner.execute(_text(statement), values)
        return Result(-1, result.all()) if result.returns_rows else Result(result.rowcount, ())

    def execute_on_driver(self, statement: str, values: Mapping[str, object]) -> Result:
        sql, order = _compiled(statement, self.inner.dialect)
        arguments: Any = values if order is None else tuple(values[name] for name in order)
        cursor, driver = None, self.inner.connection
        try:
            cursor = driver.info.pop("postrider_cursor", None) or driver.cursor()
            cursor.execute(sql, arguments)
            # Reading a description is slow in psycopg.
            rows = cursor.fetchall() if "RETURNING" in statement or statement.startswith("SELECT") else ()
            count = cursor.rowcount
            if self.inner.dialect.driver == "psycopg":  # Its cursor remembers how to convert a statement's values.
                driver.info["postrider_cursor"] = cursor
            else:
                cursor.close()
        except BaseException as error:
            private.raise_as_own(self.inner, error, sql, cursor)
        return Result(count, rows)

    def insert(self, table: TableName, rows: list[Row], computed: Mapping[str, object], *, unless_taken: bool) -> bool:
        statement, driver = _insert(table, (*rows[0], *computed), unless_taken), self.inner.dialect.driver
        if computed:
            statement = statement.values({name: _element(value) for name, value in computed.items()})
        # aiomysql cannot send bytes beside PyMySQL 1.2, which it is installed with.
        if driver == "aiomysql" and isinstance(rows[0]["payload"], bytes):
            statement = statement.values(payload=func.unhex(bindparam("payload")))
            rows = [row | {"payload": cast(bytes, row["payload"]).hex()} for row in rows]
        has_inserted = False
        # MariaDB's own driver sends all rows in one packet, whatever max_allowed_packet is. The others split them.
        for packet in packets(rows) if driver == "mariadbconnector" else [rows]:
            result = self.inner.execute(statement, packet, execution_options={"preserve_rowcount": True})
            has_inserted |= result.rowcount != 0
        return has_inserted

    def outboxes(self) -> list[TableName]:
        return [outbox_on(self.inner, name) for name in outbox_names()]

    def begin(self) -> Transaction:
        return self.inner.begin()

    def begin_nested(self) -> Transaction:
        return self.inner.begin_nested()

    @contextmanager
    def autocommit(self) -> Iterator[None]:
        """SQLAlchemy's option would reset the session's isolation level too."""
        with self.inner.begin():
            try:
                self.execute("SET autocommit = 1")
                yield
                self.execute("SET autocommit = 0")
            except BaseException:
                self.discard()  # The service must not get it back in that mode.
                raise

    def require_transaction(self) -> None:
        proxy = self.inner.connection
        autocommit = proxy.dbapi_connection and self.inner.dialect.detect_autocommit_setting(proxy.dbapi_connection)
        if self.database == "sqlite":
            driver = proxy.driver_connection
            autocommit = autocommit or getattr(driver, "autocommit", None) is True
            if not autocommit and self.inner.in_nested_transaction():
                keep_savepoints(self.inner)
            # SQLAlchemy's recipe for SQLite turns the driver's transactions off, and sends its own BEGIN.
            autocommit = autocommit and not getattr(driver, "in_transaction", False)
        if autocommit:
            raise RuntimeError("the connection is in autocommit mode, so nothing is atomic; use an engine without it")

    def rollback(self) -> None:
        self.inner.rollback()

    def discard(self) -> None:
        self.inner.invalidate()

    def close(self) -> None:
        self.inner.close()


@lru_cache(maxsize=256)
def _text(statement: str) -> TextClause:
    return text(statement)


@lru_cache(maxsize=512)
def _compiled(statement: str, dialect: Dialect) -> tuple[str, Sequence[str] | None]:
    compiled = text(statement).compile(dialect=dialect)
    return compiled.string, compiled.positiontup if compiled.positional else None


@lru_cache(maxsize=256)
def _insert(table: TableName, columns: tuple[str, ...], unless_taken: bool) -> Insert:
    clause = TableClause(table.name, *map(column, columns), schema=table.schema)
    return _UnlessTaken(clause) if unless_taken else Insert(clause)


def _element(value: object) -> object:
    if isinstance(value, Expression):  # The table can have a column of the argument's name.
        return text(value.sql).bindparams(bindparam("value", value.value, unique=True))
    return value


class _UnlessTaken(Insert):
    """SQLAlchemy 2.0 would compile its own form of this again for each event."""

    inherit_cache = True


@compiles(_UnlessTaken)
def _compile(statement: _UnlessTaken, compiler: SQLCompiler, **options: Any) -> str:  # noqa: ANN401
    return f"{compiler.visit_insert(statement, **options)} ON CONFLICT DO NOTHING"  # type: ignore[no-untyped-call]


def keep_savepoints(connection: Connection) -> None:
    """Leaves a connection's savepoints open until its transaction ends, which changes nothing else.

    sqlite3 sends no BEGIN before a SAVEPOINT. Releasing such a savepoint would commit, beyond the reach of a rollback.
    """
    if not event.contains(connection, "before_execute", _skip_release):
        event.listen(connection, "before_execute", _skip_release, retval=True)


def skipping(matches: Callable[[object], bool]) -> Callable[..., tuple[Any, Any, Any]]:
    """Returns a before_execute listener that replaces some statements with one that does nothing."""

    def listener(_: Connection, statement: object, many: object, one: object, __: object) -> tuple[Any, Any, Any]:
        return text("SELECT 1") if matches(statement) else statement, many, one

    return listener


_skip_release = skipping(lambda statement: isinstance(statement, ReleaseSavepointClause))
