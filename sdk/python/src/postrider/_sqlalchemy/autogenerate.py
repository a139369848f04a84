"""Corrects what Alembic's autogenerate would do to Postrider's tables, which is to drop them."""

import ast
import logging
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import alembic.util
from alembic.autogenerate import comparators, renderers
from alembic.autogenerate.api import AutogenContext
from alembic.operations.ops import DropTableOp, MigrateOperation, UpgradeOps
from alembic.script import ScriptDirectory
from sqlalchemy import Connection, Table, inspect, text

from .._schema import files
from .._schema.files import DEFAULT_OUTBOX
from . import private
from .migrations import create_postrider_tables
from .tables import PAYLOAD, STAND_IN

log = logging.getLogger("alembic.autogenerate.postrider")

# These are the columns that write_event needs, so a mapped table has them too.
_OUTBOX_COLUMNS = {"event_id", "aggregate_type", "aggregate_id", "event_type", "payload"}
_FUNCTION = create_postrider_tables.__name__
# Before Alembic 1.18 there are no priorities, and comparators run in the order of their registration.
_PRIORITY = getattr(alembic.util, "DispatchPriority", None)
_FIRST: dict[str, Any] = {"priority": _PRIORITY.FIRST} if _PRIORITY else {}
_LAST: dict[str, Any] = {"priority": _PRIORITY.LAST} if _PRIORITY else {}


@dataclass(eq=False)
class _CreateTables(MigrateOperation):
    only: files.Part | None
    outbox: str
    payload: files.Payload = "json"

    def reverse(self) -> MigrateOperation:
        return _KeepTables(self)

    def to_diff_tuple(self) -> tuple[Any, ...]:
        return _FUNCTION, files.VERSION


@dataclass(eq=False)
class _KeepTables(MigrateOperation):
    upgrade: _CreateTables

    def reverse(self) -> MigrateOperation:
        return self.upgrade


@renderers.dispatch_for(_CreateTables)
def _render_upgrade(context: AutogenContext, operation: _CreateTables) -> str:
    context.imports.add(f"from postrider.migrations import {_FUNCTION}")
    only = f', only="{operation.only}"' if operation.only else ""
    named = operation.only != "inbox" and operation.outbox != DEFAULT_OUTBOX
    outbox = f", outbox={operation.outbox!r}" if named else ""
    payload = f', payload="{operation.payload}"' if operation.only != "inbox" else ""
    return f"{_FUNCTION}(version={files.VERSION}{only}{outbox}{payload})"


@renderers.dispatch_for(_KeepTables)
def _render_downgrade(_: AutogenContext, __: _KeepTables) -> str:
    return "pass  # Postrider's tables stay, because they may hold unsent events."


@comparators.dispatch_for("schema", **_FIRST)
def _silence(context: AutogenContext, *_: object) -> None:
    """Keeps Alembic from logging our tables and columns as removed. The list is private, so _compare is the guard."""
    filters = private.object_filters(context)
    if _stand_ins(context) and (connection := context.connection) is not None and filters is not None:
        # Before Alembic 1.18 the filter comes too late to be called, so the catalog is read only on demand.
        is_ours = cache(lambda: _recognizer(context, connection, set(inspect(connection).get_table_names())))
        filters.append(lambda item, name, kind, *_: kind != "table" or not is_ours()(item.schema, name))


@comparators.dispatch_for("schema", **_LAST)
def _compare(context: AutogenContext, upgrade: UpgradeOps, _: object) -> None:
    stand_ins, connection = _stand_ins(context), context.connection
    if connection is None:
        return
    dropped = {(op.schema, op.table_name) for op in upgrade.ops if isinstance(op, DropTableOp)}
    outboxes = {place for place in dropped if _is_outbox(connection, *place)}
    if not stand_ins and not outboxes:
        return
    is_ours = _recognizer(context, connection, {getattr(op, "table_name", "") for op in upgrade.ops})
    for place in sorted(outboxes, key=str):
        if not is_ours(*place):
            message = "Keeping the outbox %r; if it is this service's, pass it to add_tables as outbox"
            log.warning(message, ".".join(filter(None, place)))
    places = ((op, (getattr(op, "schema", None), getattr(op, "table_name", ""))) for op in upgrade.ops)
    upgrade.ops[:] = [op for op, place in places if place not in outboxes and not is_ours(*place)]
    # The revisions decide and not this database, where `postrider dev` may have made tables that production lacks.
    if not (scripts := context.migration_context.script):
        return
    payloads = {table.fullname: table.info[PAYLOAD] for table in stand_ins if table.info[STAND_IN] == "outbox"}
    created = set(_parts_in_revisions(scripts))
    # A name that is computed, as in a loop over tenants, can be any.
    missing = [name for name in payloads if created.isdisjoint({("outbox", name), ("outbox", None)})]
    inbox = len(payloads) < len(stand_ins) and ("inbox", None) not in created
    if inbox and len(missing) == 1:
        upgrade.ops.insert(0, _CreateTables(None, missing[0], payloads[missing[0]]))
    else:
        upgrade.ops[:0] = [_CreateTables("outbox", name, payloads[name]) for name in missing]
        upgrade.ops[:0] = [_CreateTables("inbox", DEFAULT_OUTBOX)] if inbox else []


def _stand_ins(context: AutogenContext) -> list[Table]:
    return [table for table in context.table_key_to_table.values() if STAND_IN in table.info]


def _is_outbox(connection: Connection, schema: str | None, name: str) -> bool:
    return {column["name"].lower() for column in inspect(connection).get_columns(name, schema)} >= _OUTBOX_COLUMNS


def _recognizer(context: AutogenContext, connection: Connection, names: set[str]) -> Callable[[str | None, str], bool]:
    """Returns whether a schema and a name are those of our table, and not of one of the service's models."""
    declared = {table.name for table in _stand_ins(context)}
    ours = {*declared, *_own_tables(connection, declared), *_added_by_relays(names)}
    theirs = {(table.schema, table.name) for table in context.table_key_to_table.values() if STAND_IN not in table.info}
    return lambda schema, name: name in ours and (schema, name) not in theirs


def _own_tables(connection: Connection, declared: set[str]) -> Iterator[str]:
    yield files.VERSION_TABLE
    for names in files.TABLES.values():
        yield from names
    if connection.dialect.name == "postgresql":
        partitions = """SELECT child.relname FROM pg_inherits
            JOIN pg_class child ON child.oid = inhrelid JOIN pg_class parent ON parent.oid = inhparent
            WHERE parent.relname = ANY (CAST(:parents AS text[]))"""
        yield from connection.scalars(text(partitions), {"parents": [DEFAULT_OUTBOX, "inbox_events", *declared]})


def _added_by_relays(names: set[str]) -> Iterator[str]:
    """These are named after an outbox table, which may be the service's own."""
    for name in names:
        if name.endswith(("_postrider", "_parked_state")) or name == "outbox_events_parked":
            yield name
        if name.endswith("_parked_state"):  # Without this second table, a name like cars_parked is the service's.
            yield name.removesuffix("_state")


def _parts_in_revisions(scripts: ScriptDirectory) -> Iterator[tuple[files.Part, str | None]]:
    """Returns the parts that some revision brings up to the current version, with an outbox's name if it is literal."""
    for revision in scripts.walk_revisions():
        for call in ast.walk(ast.parse(Path(revision.path).read_bytes())):
            if isinstance(call, ast.Call) and ast.unparse(call.func).rpartition(".")[2] == _FUNCTION:
                given: dict[Any, Any] = {k.arg: getattr(k.value, "value", None) for k in call.keywords}
                given = {name: value if isinstance(value, str | int) else None for name, value in given.items()}
                if (given.get("version") or files.VERSION) < files.VERSION:
                    continue
                if given.get("only") != "outbox":
                    yield "inbox", None
                if given.get("only") != "inbox":
                    yield "outbox", given.get("outbox", DEFAULT_OUTBOX)
