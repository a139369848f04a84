"""Creates the tables in a migration, and lists those that flush empties."""

from typing import Any

from django.apps import apps
from django.db import connections, router
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.operations.base import Operation, OperationCategory

from .._base.database import TableName, quoted
from .._outbox.table import OutboxTable, describe
from .._schema import files
from ._connection import Adapter, database_of
from ._settings import read_settings

LABEL = "postrider"


class CreateTables(Operation):
    """Brings the tables up to a version of Postrider's schema. It keeps whatever exists, in both directions."""

    category = OperationCategory.ADDITION

    def __init__(self, version: int) -> None:
        self.version = version

    def describe(self) -> str:
        return "Create Postrider's outbox and inbox"

    def state_forwards(self, *_: object) -> None:
        pass

    def database_forwards(self, _: str, schema_editor: BaseDatabaseSchemaEditor, *__: object) -> None:
        _create(schema_editor, self.version)

    def database_backwards(self, *_: object) -> None:
        pass


def create_without_migrations(*, using: str, **_: Any) -> None:  # noqa: ANN401
    """Serves the test runs that turn migrations off."""
    if MigrationLoader.migrations_module(LABEL)[0] is None:
        with connections[using].schema_editor() as editor:
            _create(editor, files.VERSION)


def _create(editor: BaseDatabaseSchemaEditor, version: int) -> None:
    wrapper, settings = editor.connection, read_settings()
    if not router.allow_migrate(wrapper.alias, LABEL):
        return
    models = [model._meta for model in apps.get_models() if model._meta.db_table == str(settings.outbox)]
    found = _described(wrapper, settings.outbox)
    is_mapped = any(model.managed or (found.types and not found.is_own) for model in models)
    if found.types and not is_mapped:
        remedy = 'name another in POSTRIDER["outbox"], or give it a model'
        files.refuse_another_outbox(settings.outbox, found.types, remedy)
    for part in files.TABLES:
        if part == "inbox" or not is_mapped:
            for statement in files.statements(database_of(wrapper), part, settings.outbox, settings.payload, version):
                editor.execute(statement, None)


def flushed_tables(wrapper: BaseDatabaseWrapper) -> list[str]:
    """Leaves the consumers' positions, without which they would not rejoin their groups."""
    if not router.allow_migrate(wrapper.alias, LABEL):  # A tenant sees the shared tables, but does not own them.
        return []
    tables = [table for name in ("inbox_events", "inbox_parked") if _described(wrapper, table := TableName(name)).types]
    if _described(wrapper, outbox := read_settings().outbox).is_own:
        tables.append(outbox)
    return [quoted(database_of(wrapper), table.schema, table.name) if table.schema else table.name for table in tables]


def _described(wrapper: BaseDatabaseWrapper, table: TableName) -> OutboxTable:
    connection = Adapter(wrapper)
    connection.catalog.clear()
    return describe(connection, table)
