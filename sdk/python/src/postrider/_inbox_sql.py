"""Runs the inbox's statements with its schema's name, so that no search_path or USE of a handler diverts them."""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Any
from weakref import WeakKeyDictionary

from sqlalchemy import Connection, CursorResult, Engine, TextClause, text

from ._database import database_of
from ._names import for_text, quoted

_POSTGRES = text("""SELECT nspname FROM pg_namespace JOIN pg_class ON relnamespace = pg_namespace.oid
    WHERE pg_class.oid = to_regclass('inbox_events')""")
_TABLE = re.compile(r"\binbox_(?:events|horizon|parked|watermarks)\b")
_SCHEMAS: WeakKeyDictionary[Engine, str] = WeakKeyDictionary()


def find_schema(connection: Connection) -> None:
    """Asks once for each engine, before its first handler. A missing table is looked for again."""
    database = database_of(connection.dialect)
    if database != "sqlite" and connection.engine not in _SCHEMAS:
        with connection.begin():
            schema = connection.scalar(_POSTGRES if database == "postgres" else text("SELECT DATABASE()"))
        if schema:
            _SCHEMAS[connection.engine] = for_text(quoted(database, schema)) + "."


def run(
    connection: Connection, statement: str, row: Mapping[str, object] | None = None
) -> CursorResult[*tuple[Any, ...]]:
    return connection.execute(_qualified(statement, _SCHEMAS.get(connection.engine, "")), row)


@lru_cache(maxsize=256)
def _qualified(statement: str, prefix: str) -> TextClause:
    return text(_TABLE.sub(lambda name: prefix + name[0], statement))
