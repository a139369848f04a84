"""What the writer and the inbox need to know about a connection and its transaction."""

from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any, Literal

from sqlalchemy import Connection, Dialect, event, text
from sqlalchemy.sql.expression import ReleaseSavepointClause

Database = Literal["postgres", "mysql", "mariadb", "sqlite"]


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


def rfc3339(at: datetime) -> str:
    """This is the form of the times in headers, and in the tables on SQLite."""
    return at.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def stored_time(database: Database, at: datetime) -> datetime | str:
    """Converts a time with a zone for Postrider's tables. MySQL's drivers would drop the zone."""
    if database == "sqlite":
        return rfc3339(at)
    return at if database == "postgres" else at.astimezone(UTC).replace(tzinfo=None)


def require_transaction(connection: Connection) -> None:
    """Fails unless the next statement will commit or roll back with the connection's transaction."""
    proxy = connection.connection
    autocommit = proxy.dbapi_connection and connection.dialect.detect_autocommit_setting(proxy.dbapi_connection)
    if connection.dialect.name == "sqlite":
        driver = proxy.driver_connection
        autocommit = autocommit or getattr(driver, "autocommit", None) is True
        if not autocommit and connection.in_nested_transaction():
            keep_savepoints(connection)
        # SQLAlchemy's recipe for SQLite turns the driver's transactions off, and sends its own BEGIN.
        autocommit = autocommit and not getattr(driver, "in_transaction", False)
    if autocommit:
        raise RuntimeError("the connection is in autocommit mode, so nothing is atomic; use an engine without it")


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
