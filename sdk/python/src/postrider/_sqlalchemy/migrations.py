"""The operation that `alembic revision --autogenerate` writes into a revision."""

from alembic import op
from sqlalchemy import inspect

from .._schema import files
from .._schema.files import DEFAULT_OUTBOX
from .connection import database_of
from .names import outbox_on
from .tables import ddl


def create_postrider_tables(
    *, version: int, only: files.Part | None = None, outbox: str = DEFAULT_OUTBOX, payload: files.Payload = "bytes"
) -> None:
    """Brings the tables up to a version of Postrider's schema. It keeps whatever already exists.

    Args:
        only: "outbox" or "inbox", for a database that needs just one of them.
        outbox: The outbox table, or schema.table. Its schema must exist.
        payload: The payload type of a new outbox on PostgreSQL. Autogenerate always names it. The default is what
            revisions without it have created.
    """
    files.check_payload(payload)
    if version > files.VERSION:
        raise ValueError(f"this package has version {files.VERSION} of the schema, not {version}; upgrade postrider")
    if only not in (None, *files.TABLES):
        raise ValueError(f'only is {only!r}; use "outbox" or "inbox"')
    context = op.get_context()
    table = outbox_on(context.bind, outbox)
    if only != "inbox" and not context.as_sql and (inspector := inspect(op.get_bind())).has_table(*table):
        columns = [column["name"] for column in inspector.get_columns(*table)]
        files.refuse_another_outbox(table, columns, "define its model before add_tables")
    for part in [only] if only else files.TABLES:
        for statement in files.statements(database_of(context.dialect), part, table, payload, version):
            op.execute(ddl(statement))
