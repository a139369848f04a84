"""Corrects what Alembic's autogenerate would do to Postrider's tables, which is to drop them."""

import ast
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import alembic.util
from alembic.autogenerate import comparators, renderers
from alembic.autogenerate.api import AutogenContext
from alembic.operations.ops import MigrateOperation, UpgradeOps
from alembic.script import ScriptDirectory
from sqlalchemy import Connection, inspect, text

from . import _schema
from ._tables import STAND_IN
from .migrations import create_postrider_tables

_FUNCTION = create_postrider_tables.__name__
# Before Alembic 1.18 there are no priorities, and comparators run in the order of their registration.
_PRIORITY = getattr(alembic.util, "DispatchPriority", None)
_FIRST: dict[str, Any] = {"priority": _PRIORITY.FIRST} if _PRIORITY else {}
_LAST: dict[str, Any] = {"priority": _PRIORITY.LAST} if _PRIORITY else {}


@dataclass(eq=False)
class _CreateTables(MigrateOperation):
    only: _schema.Part | None

    def reverse(self) -> MigrateOperation:
        return _KeepTables(self)

    def to_diff_tuple(self) -> tuple[Any, ...]:
        return _FUNCTION, _schema.VERSION


@dataclass(eq=False)
class _KeepTables(MigrateOperation):
    upgrade: _CreateTables

    def reverse(self) -> MigrateOperation:
        return self.upgrade


@renderers.dispatch_for(_CreateTables)
def _render_upgrade(context: AutogenContext, operation: _CreateTables) -> str:
    context.imports.add(f"from postrider.migrations import {_FUNCTION}")
    only = f', only="{operation.only}"' if operation.only else ""
    return f"{_FUNCTION}(version={_schema.VERSION}{only})"


@renderers.dispatch_for(_KeepTables)
def _render_downgrade(_: AutogenContext, __: _KeepTables) -> str:
    return "pass  # Postrider's tables stay, because they may hold unsent events."


@comparators.dispatch_for("schema", **_FIRST)
def _silence(context: AutogenContext, *_: object) -> None:
    """Keeps Alembic from logging our tables and columns as removed. The list is private, so _compare is the guard."""
    filters = getattr(context, "_object_filters", None)
    if _parts(context) and (connection := context.connection) is not None and isinstance(filters, list):
        # Before Alembic 1.18 the filter comes too late to be called, so the catalog is read only on demand.
        is_ours = cache(lambda: _recognizer(context, connection, set(inspect(connection).get_table_names())))
        filters.append(lambda item, name, kind, *_: kind != "table" or not is_ours()(item.schema, name))


@comparators.dispatch_for("schema", **_LAST)
def _compare(context: AutogenContext, upgrade: UpgradeOps, _: object) -> None:
    if not (parts := _parts(context)) or context.connection is None:
        return
    is_ours = _recognizer(context, context.connection, {getattr(op, "table_name", "") for op in upgrade.ops})
    upgrade.ops[:] = [
        op for op in upgrade.ops if not is_ours(getattr(op, "schema", None), getattr(op, "table_name", ""))
    ]
    # The revisions decide and not this database, where `postrider dev` may have made tables that production lacks.
    if (scripts := context.migration_context.script) and (missing := parts - set(_parts_in_revisions(scripts))):
        upgrade.ops.insert(0, _CreateTables(None if len(missing) > 1 else missing.pop()))


def _parts(context: AutogenContext) -> set[_schema.Part]:
    return {table.info[STAND_IN] for table in context.table_key_to_table.values() if STAND_IN in table.info}


def _recognizer(context: AutogenContext, connection: Connection, names: set[str]) -> Callable[[str | None, str], bool]:
    """Returns whether a schema and a name are those of our table, and not of one of the service's models."""
    ours = {*_own_tables(connection), *_added_by_relays(names)}
    theirs = {(table.schema, table.name) for table in context.table_key_to_table.values() if STAND_IN not in table.info}
    return lambda schema, name: name in ours and (schema, name) not in theirs


def _own_tables(connection: Connection) -> Iterator[str]:
    yield _schema.VERSION_TABLE
    for names in _schema.TABLES.values():
        yield from names
    if connection.dialect.name == "postgresql":
        partitions = """SELECT child.relname FROM pg_inherits
            JOIN pg_class child ON child.oid = inhrelid JOIN pg_class parent ON parent.oid = inhparent
            WHERE parent.relname IN ('outbox_events', 'inbox_events')"""
        yield from connection.scalars(text(partitions))


def _added_by_relays(names: set[str]) -> Iterator[str]:
    """These are named after an outbox table, which may be the service's own."""
    for name in names:
        if name.endswith(("_postrider", "_parked_state")) or name == "outbox_events_parked":
            yield name
        if name.endswith("_parked_state"):  # Without this second table, a name like cars_parked is the service's.
            yield name.removesuffix("_state")


def _parts_in_revisions(scripts: ScriptDirectory) -> Iterator[_schema.Part]:
    """Returns the parts that some revision brings up to the current version."""
    for revision in scripts.walk_revisions():
        for call in ast.walk(ast.parse(Path(revision.path).read_bytes())):
            if isinstance(call, ast.Call) and ast.unparse(call.func).rpartition(".")[2] == _FUNCTION:
                given: dict[Any, Any] = {
                    k.arg: k.value.value for k in call.keywords if isinstance(k.value, ast.Constant)
                }
                if given.get("version", _schema.VERSION) >= _schema.VERSION:
                    yield from [given["only"]] if given.get("only") else _schema.TABLES
