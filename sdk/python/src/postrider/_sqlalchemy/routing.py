"""Finds the outbox that commits together with a session's changes: its connection, its schema and its name."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import chain
from typing import Any

from sqlalchemy import Connection, Engine, MetaData, Table, TableClause, inspect
from sqlalchemy.exc import UnboundExecutionError
from sqlalchemy.orm import Mapper, Session

from .._base.database import TableName
from .._outbox.table import describe
from .._schema.files import DEFAULT_OUTBOX
from . import private
from .connection import Adapter
from .names import DECLARED, outbox_names, outbox_on, translations

Bind = Engine | Connection

_CHOOSE = "pass the outbox's engine as bind"
_ANY_INSERT = TableClause(DEFAULT_OUTBOX).insert()


def locate(session: Session, table: str | None, bind: Bind | None) -> tuple[Connection, TableName]:
    """A handler's event belongs with its inbox row."""
    bind = bind or getattr(session, "_postrider_connection", None)
    return _choose(session, {bind} if bind else _binds_of_changes(session), table)


def locate_for_test(session: Session) -> tuple[Connection, TableName]:
    """A test reads the outbox that is beside the models, or else that of the session's own bind."""
    with private.as_in_flush(session):
        homes = _homes(session)
        binds = homes if len(homes) == 1 else {_default(session)}
    return _choose(session, binds, None)


def _binds_of_changes(session: Session) -> set[Bind]:
    if len(configured := _configured(session)) == 1:  # This spares most sessions a look at every model.
        return configured
    if choose := session.connection_callable:  # A ShardedSession chooses by the object.
        for item in _pending(session):
            choose(inspect(item).mapper, item)
    transaction = session.get_transaction()
    opened = private.opened(transaction) if transaction else ()
    if choose is not None:
        return set(opened)
    with private.as_in_flush(session):
        used = {*opened, *_binds(session, _pending(session))}
        if len({bind.engine for bind in used}) == 1 and next(_changes(session), None) is not None:
            return {used.pop()}
        homes = _homes(session) or {_default(session)}
        writers = homes | _known_binds(session, private.all_mappers()) | (configured - {session.bind})
        with suppress(UnboundExecutionError):
            writers.add(_default(session))
        if len(writers) == 1:  # Any other connection leads to a replica.
            return writers
        if changed := _binds(session, _changes(session)):
            return changed
    # Statements of Core leave no trace in the session, but their connection is open.
    if writers.isdisjoint(opened):
        return homes
    if homes.isdisjoint(opened):
        raise RuntimeError(f"the transaction has used only databases without the outbox; if that is meant, {_CHOOSE}")
    return homes.intersection(opened)


def _configured(session: Session) -> set[Bind]:
    """Returns the binds that the session was given, unless it chooses in its own way, where some may be replicas."""
    if getattr(session.get_bind, "__module__", None) not in (Session.__module__, "flask_sqlalchemy.session"):
        return set()
    return {*private.binds_of(session).values(), *filter(None, [session.bind])}


def _choose(session: Session, binds: set[Bind], table: str | None) -> tuple[Connection, TableName]:
    connections = {session.connection(bind_arguments={"bind": bind}) for bind in binds}
    names = [table] if table else outbox_names()
    if len(names) > 1:
        changed = {_metadata(mapper) for mapper in {inspect(item).mapper for item in _changes(session)}}
        names = [name for name in names if not changed.isdisjoint(DECLARED[name])] or names
    found = [(connection, outbox_on(connection, name)) for connection in connections for name in names]
    if len(found) > 1:
        found = [each for each in found if _exists(*each)] or found[:1]
    if len({connection for connection, _ in found}) != 1:
        raise RuntimeError(f"the event could belong to the outboxes of several databases; {_CHOOSE}")
    if len(found) > 1:
        listed = " and ".join(str(outbox) for _, outbox in found)
        raise RuntimeError(f"add_tables has named {listed}, and the event could belong to each; pass one as table")
    _check_tenant(*found[0])
    return found[0]


def _exists(connection: Connection, outbox: TableName) -> bool:
    return bool(describe(Adapter(connection), outbox).types)


def _check_tenant(connection: Connection, outbox: TableName) -> None:
    """Refuses to guess whether the tenants of a schema_translate_map share an outbox."""
    schemas = translations(connection)
    if outbox.schema and outbox.schema == schemas.get(None) and not _exists(connection, outbox):
        raise RuntimeError(
            f"schema_translate_map leads to {outbox}, which is missing or hidden; create it, or name a shared "
            f'outbox with its schema, as in add_tables(metadata, outbox="public.{outbox.name}")'
        )
    for placeholder, schema in schemas.items():
        unmapped = not outbox.schema and None not in schemas and schema
        if unmapped and _exists(connection, TableName(outbox.name, schema)):
            raise RuntimeError(
                f"schema_translate_map leads to {schema}, which has an outbox of its own; name the outbox with its "
                f'schema, as in add_tables(metadata, outbox="{placeholder}.{outbox.name}")'
            )


def _pending(session: Session) -> Iterable[Any]:
    return chain(session.new, session.dirty, session.deleted)


def _changes(session: Session) -> Iterator[Any]:
    """Yields the objects that the transaction has flushed or will flush, as far as the service still refers to them."""
    yield from _pending(session)
    transaction = session.get_nested_transaction() or session.get_transaction()
    while transaction:
        yield from chain(*private.flushed(transaction))
        transaction = transaction.parent


def _binds(session: Session, objects: Iterable[Any]) -> set[Bind]:
    return {session.get_bind(mapper) for mapper in {inspect(item).mapper.base_mapper for item in objects}}


def _default(session: Session) -> Bind:
    return session.get_bind(clause=_ANY_INSERT)


def _homes(session: Session) -> set[Bind]:
    """Returns the binds of the models that add_tables has put an outbox beside."""
    beside = set[MetaData]().union(*DECLARED.values())
    mappers = [mapper for mapper in private.all_mappers() if _metadata(mapper) in beside]
    unmapped = (table for metadata in beside - set(map(_metadata, mappers)) for table in metadata.tables.values())
    return _known_binds(session, [*mappers, *(table for table in unmapped if table.columns)])


def _known_binds(session: Session, models: Iterable[Mapper[Any] | Table]) -> set[Bind]:
    found = set()
    for model in models:
        with suppress(Exception):  # The process can have models that this session does not serve.
            found.add(session.get_bind(model) if isinstance(model, Mapper) else session.get_bind(clause=model.insert()))
    return found


def _metadata(mapper: Mapper[Any]) -> MetaData | None:
    return getattr(mapper.local_table, "metadata", None)
