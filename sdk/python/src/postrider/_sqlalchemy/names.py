"""The name of a service's outbox table, which it gives once, to add_tables."""

from collections.abc import Mapping
from typing import Any
from weakref import WeakSet

from sqlalchemy import Connection, MetaData

from .._base.database import TableName
from .._schema.files import DEFAULT_OUTBOX

# A writer has only a session, which does not know the metadata of its models.
DECLARED: dict[str, WeakSet[MetaData]] = {}


def outbox_names() -> list[str]:
    return list(DECLARED) or [DEFAULT_OUTBOX]


def declared_for(metadata: MetaData) -> str | None:
    return next((name for name, all_of_them in DECLARED.items() if metadata in all_of_them), None)


def translations(connection: object) -> Mapping[str | None, str | None]:
    """Returns the schema_translate_map. A mock connection, which only prints, has none."""
    options: Mapping[str, Any] = connection.get_execution_options() if isinstance(connection, Connection) else {}
    return options.get("schema_translate_map") or {}


def outbox_on(connection: object, name: str) -> TableName:
    """Returns the table in the schema to which the connection would send a model's statements."""
    schema, _, table = name.rpartition(".")
    return TableName(table, translations(connection).get(schema or None, schema or None))
