"""The operation that `alembic revision --autogenerate` writes into a revision."""

from alembic import op

from . import _schema
from ._database import database_of
from ._names import DEFAULT_OUTBOX, outbox_on

__all__ = ["create_postrider_tables"]


def create_postrider_tables(
    *, version: int, only: _schema.Part | None = None, outbox: str = DEFAULT_OUTBOX, payload: _schema.Payload = "bytes"
) -> None:
    """Brings the tables up to a version of Postrider's schema. It keeps whatever already exists.

    Args:
        only: "outbox" or "inbox", for a database that needs just one of them.
        outbox: The outbox table, or schema.table. Its schema must exist.
        payload: The payload type of a new outbox on PostgreSQL. Autogenerate always names it. The default is what
            revisions without it have created.
    """
    _schema.check_payload(payload)
    if version > _schema.VERSION:
        raise ValueError(f"this package has version {_schema.VERSION} of the schema, not {version}; upgrade postrider")
    if only not in (None, *_schema.TABLES):
        raise ValueError(f'only is {only!r}; use "outbox" or "inbox"')
    context = op.get_context()
    table = outbox_on(context.bind, outbox)
    if only != "inbox" and not context.as_sql:
        _schema.refuse_another_outbox(op.get_bind(), table)
    for part in [only] if only else _schema.TABLES:
        for statement in _schema.statements(database_of(context.dialect), part, table, payload, version):
            op.execute(statement)
