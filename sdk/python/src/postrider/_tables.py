"""Makes create_all, drop_all and Alembic handle Postrider's tables, without a second definition of them."""

from importlib.util import find_spec

from sqlalchemy import BLANK_SCHEMA, Connection, MetaData, Table, event, inspect, text
from sqlalchemy.schema import CreateTable

from . import _schema
from ._database import database_of, skipping

# This key of Table.info marks a stand-in, and names its part.
STAND_IN = "postrider"
_PARKED = "inbox_parked"


def add_tables(metadata: MetaData) -> None:
    """Adds the outbox and the inbox to your metadata, so that create_all, drop_all and Alembic take care of them.

    The metadata gains outbox_events, inbox_events and inbox_parked without columns, which is enough for a test fixture
    to empty them. If it already has a table of such a name, that table stays yours.
    """
    for part, (name, *_) in _schema.TABLES.items():
        if name not in metadata.tables:
            # The writer and the inbox use the connection's default schema, whichever the metadata has.
            stand_in = Table(name, metadata, schema=BLANK_SCHEMA, info={STAND_IN: part})
            event.listen(stand_in, "before_create", _create, propagate=True)
            event.listen(stand_in, "after_drop", _drop, propagate=True)
            if part == "inbox" and _PARKED not in metadata.tables:  # It is created with inbox_events.
                parked = Table(_PARKED, metadata, schema=BLANK_SCHEMA, info={STAND_IN: part})
                parked.add_is_dependent_on(stand_in)
                event.listen(parked, "before_create", _create_parked, propagate=True)
    if find_spec("alembic"):
        from . import _autogenerate  # noqa: F401 - Importing it registers it with Alembic.


_skip_stand_in = skipping(lambda ddl: isinstance(ddl, CreateTable) and STAND_IN in ddl.element.info)


def _create(stand_in: Table, connection: Connection, **_: object) -> None:
    for statement in _schema.statements(database_of(connection.dialect), stand_in.info[STAND_IN]):
        connection.execute(statement)
    # SQLAlchemy is about to create the stand-in itself. A mock engine only prints that, and takes no listeners.
    if isinstance(connection, Connection) and not event.contains(connection, "before_execute", _skip_stand_in):
        event.listen(connection, "before_execute", _skip_stand_in, retval=True)


def _create_parked(stand_in: Table, connection: Connection, **_: object) -> None:
    if isinstance(connection, Connection) and not inspect(connection).has_table(_PARKED):
        _create(stand_in, connection)


def _drop(stand_in: Table, connection: Connection, **_: object) -> None:
    part = stand_in.info[STAND_IN]
    for name in _schema.TABLES[part][1:]:
        connection.execute(text(f"DROP TABLE IF EXISTS {name}"))
    if isinstance(connection, Connection) and inspect(connection).has_table(_schema.VERSION_TABLE):
        versions = ", ".join(map(str, _schema.files_of(database_of(connection.dialect), part)))
        connection.execute(text(f"DELETE FROM {_schema.VERSION_TABLE} WHERE version IN ({versions})"))
        if not connection.scalar(text(f"SELECT count(*) FROM {_schema.VERSION_TABLE}")):
            connection.execute(text(f"DROP TABLE {_schema.VERSION_TABLE}"))
