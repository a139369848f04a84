"""Makes create_all, drop_all and Alembic handle Postrider's tables, without a second definition of them."""

from contextlib import suppress
from weakref import WeakSet

from sqlalchemy import BLANK_SCHEMA, DDL, Connection, MetaData, Table, event, inspect, text
from sqlalchemy.schema import CreateTable

from .._base.database import TableName, for_text
from .._schema import files
from .._schema.files import DEFAULT_OUTBOX
from .connection import database_of, skipping
from .names import DECLARED, declared_for, outbox_on

# This key of Table.info marks a stand-in, and names its part.
STAND_IN = "postrider"
# This key has the type of a new outbox's payload.
PAYLOAD = "postrider_payload"
_INBOX, _PARKED = "inbox_events", "inbox_parked"


def add_tables(metadata: MetaData, *, outbox: str = DEFAULT_OUTBOX, payload: files.Payload = "json") -> None:
    """Adds the outbox and the inbox to your metadata, so that create_all, drop_all and Alembic take care of them.

    The metadata gains the outbox, inbox_events and inbox_parked without columns, which is enough for a test fixture
    to empty them. If it already has a table of such a name, that table stays yours.

    Args:
        outbox: The relay's outbox.table, as table or schema.table. The writer and the test helpers then use it too.
        payload: The payload type of a new outbox on PostgreSQL. "bytes" takes any format, as other databases do.
    """
    files.check_payload(payload)
    files.check_outbox(outbox)
    schema, _, table = outbox.rpartition(".")
    if (earlier := declared_for(metadata)) not in (None, outbox):
        raise ValueError(f"this metadata already has the outbox {earlier}; call add_tables once")
    DECLARED.setdefault(outbox, WeakSet()).add(metadata)
    if outbox not in metadata.tables:
        _add_stand_in(metadata, "outbox", table, schema).info[PAYLOAD] = payload
    if _INBOX not in metadata.tables:
        inbox = _add_stand_in(metadata, "inbox", _INBOX)
        if _PARKED not in metadata.tables:  # It is created with inbox_events.
            parked = Table(_PARKED, metadata, schema=BLANK_SCHEMA, info={STAND_IN: "inbox"})
            parked.add_is_dependent_on(inbox)
            event.listen(parked, "before_create", _create_parked, propagate=True)
    # Without the library, a service's directory of migrations can pass for the package alembic.
    with suppress(ModuleNotFoundError):
        from . import autogenerate  # noqa: F401 - Importing it registers it with Alembic.


def ddl(statement: str) -> DDL:
    return DDL(statement.replace("%", "%%"))  # type: ignore[no-untyped-call]


def _add_stand_in(metadata: MetaData, part: files.Part, name: str, schema: str = "") -> Table:
    # The writer and the inbox use the connection's default schema, whichever the metadata has.
    stand_in = Table(name, metadata, schema=schema or BLANK_SCHEMA, info={STAND_IN: part})
    event.listen(stand_in, "before_create", _create, propagate=True)
    event.listen(stand_in, "after_drop", _drop, propagate=True)
    return stand_in


_skip_stand_in = skipping(lambda ddl: isinstance(ddl, CreateTable) and STAND_IN in ddl.element.info)


def _create(stand_in: Table, connection: Connection, **_: object) -> None:
    outbox = outbox_on(connection, stand_in.fullname)
    part, payload = stand_in.info[STAND_IN], stand_in.info.get(PAYLOAD, "json")
    for statement in files.statements(database_of(connection.dialect), part, outbox, payload):
        connection.execute(ddl(statement))
    # SQLAlchemy is about to create the stand-in itself. A mock engine only prints that, and takes no listeners.
    if isinstance(connection, Connection) and not event.contains(connection, "before_execute", _skip_stand_in):
        event.listen(connection, "before_execute", _skip_stand_in, retval=True)


def _create_parked(stand_in: Table, connection: Connection, **_: object) -> None:
    if isinstance(connection, Connection) and not inspect(connection).has_table(_PARKED):
        _create(stand_in, connection)


def _drop(stand_in: Table, connection: Connection, **_: object) -> None:
    part, database = stand_in.info[STAND_IN], database_of(connection.dialect)
    place = outbox_on(connection, stand_in.fullname) if part == "outbox" else TableName(DEFAULT_OUTBOX)
    for name in files.TABLES[part][1:]:
        connection.execute(ddl(files.relocated(f"DROP TABLE IF EXISTS {name}", database, place)))
    if isinstance(connection, Connection) and inspect(connection).has_table(files.VERSION_TABLE, place.schema):
        table = for_text(files.relocated(files.VERSION_TABLE, database, place))
        versions = ", ".join(map(str, files.files_of(database, part)))
        connection.execute(text(f"DELETE FROM {table} WHERE version IN ({versions})"))
        if not connection.scalar(text(f"SELECT count(*) FROM {table}")):
            connection.execute(text(f"DROP TABLE {table}"))
