"""Runs the inbox's statements with its schema's name, so that no search_path or USE of a handler diverts them."""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import lru_cache
from weakref import WeakKeyDictionary

from .database import for_text, quoted
from .port import Connection, Result

_POSTGRES = """SELECT nspname FROM pg_namespace JOIN pg_class ON relnamespace = pg_namespace.oid
    WHERE pg_class.oid = to_regclass('inbox_events')"""
_TABLE = re.compile(r"\binbox_(?:events|horizon|parked|watermarks)\b")
# It locks nothing. MariaDB's sql_safe_updates refuses a condition without a key, such as 1 = 0.
EMPTY_WRITE = "DELETE FROM inbox_parked WHERE consumer_group = '' AND event_id IS NULL"
_SCHEMAS: WeakKeyDictionary[object, str] = WeakKeyDictionary()


def find_schema(connection: Connection) -> None:
    """Asks once for each engine, before its first handler. A missing table is looked for again."""
    database = connection.database
    if database != "sqlite" and connection.source not in _SCHEMAS:
        with connection.begin():
            schema = connection.execute(_POSTGRES if database == "postgres" else "SELECT DATABASE()").scalar()
        if schema:
            _SCHEMAS[connection.source] = quoted(database, schema)


def quoted_schema(connection: Connection) -> str:
    return _SCHEMAS.get(connection.source, "")


@contextmanager
def on_primary(connection: Connection) -> Iterator[None]:
    """Is a transaction for the consumer's own reads. Its first write keeps a proxy from asking a replica that lags."""
    with connection.begin():
        if connection.database != "sqlite":
            run(connection, EMPTY_WRITE)
        yield


def session_setting(connection: Connection, name: str) -> str:
    """Asks MySQL once for each connection. ProxySQL would pin one that has used a variable with @."""
    known: dict[str, str] = connection.info.setdefault("postrider_settings", {})
    if name not in known:
        known[name] = as_text(run(connection, f"SHOW SESSION VARIABLES LIKE '{name}'").rows[0][1])
    return known[name]


def as_text(value: object) -> str:
    """Some of MySQL's drivers return text with a binary collation as bytes."""
    return value.decode() if isinstance(value, bytes) else str(value)


def run(connection: Connection, statement: str, row: Mapping[str, object] | None = None) -> Result:
    return connection.execute(_qualified(statement, quoted_schema(connection)), row)


def run_on_driver(connection: Connection, statement: str, row: Mapping[str, object]) -> Result:
    return connection.execute_on_driver(_qualified(statement, quoted_schema(connection)), row)


def numbered(template: str, values: Sequence[str], separator: str = ", ") -> tuple[str, dict[str, str]]:
    """Repeats a template for each value, with a parameter of its own in place of {}."""
    parameters = {f"v{n}": value for n, value in enumerate(values)}
    return separator.join(template.format(f":{name}") for name in parameters), parameters


@lru_cache(maxsize=512)
def _qualified(statement: str, schema: str) -> str:
    prefix = f"{for_text(schema)}." if schema else ""
    return _TABLE.sub(lambda name: prefix + name[0], statement)
