"""The inbox rows that one transaction has inserted, and the proof that they will commit with it."""

from collections.abc import Sequence

from sqlalchemy import Connection

from .._backlog.delivery import Delivery
from .._base.database import database_of
from .._base.sql import run
from .._position.server import Server
from . import postgres
from .inbox_row import add_rows
from .parked_table import ParkedTable

FIND = "SELECT processed_at FROM inbox_events WHERE consumer_group = :group AND event_id = :id"


class Claim:
    """Another member's row can take the place of an attempt's own, which it knows by processed_at or MySQL's marker."""

    def __init__(
        self, connection: Connection, parked: ParkedTable, records: Sequence[Delivery], *, contested: bool
    ) -> None:
        self._connection, self._parked, self._records = connection, parked, records
        self._database = database_of(connection.dialect)
        self._flag = postgres.flag(connection) if self._database == "postgres" else None
        ids = [record.id for record in records]
        self._row = add_rows(connection, records[0].group, ids, contested=contested) or ()
        self.is_new = bool(self._row)
        self.server = Server(str(self._row[-2])) if self._row and self._database == "postgres" else None

    def begin(self) -> None:
        """Precedes the handlers. If one committed a batch's rows, those that follow would count as applied."""
        if self._database in ("mysql", "mariadb"):
            self._parked.mark(self._connection, self._records)
        elif self._database == "postgres" and self._records[1:]:
            self._connection.exec_driver_sql(postgres.FORBID_COMMIT)
            return
        for record in self._records:
            record.inbox_row = self._row[0]

    def has_ended(self) -> bool:
        """After a ROLLBACK, some drivers of PostgreSQL would let the next handler's statements commit by themselves."""
        return self._database == "postgres" and postgres.has_ended(self._connection, self._flag)

    def prove(self) -> bool:
        """If a handler has swallowed an error that ended the transaction, COMMIT would save a part or nothing."""
        if self._database == "postgres":
            if self._records[1:]:
                self._connection.exec_driver_sql(postgres.ALLOW_COMMIT)
            is_intact = postgres.is_intact(self._connection, self._flag, self._row[-1])
        elif self._database == "sqlite":
            is_intact = is_unfinished(self._connection, self._parked, self._records[0])
        else:
            is_intact = self._parked.unmark(self._connection, self._records)
        for record in self._records if is_intact else ():
            record.inbox_row = None
        return is_intact


def is_unfinished(connection: Connection, parked: ParkedTable, record: Delivery) -> bool:
    """Reports whether the inbox has a row that an unfinished attempt inserted."""
    if database_of(connection.dialect) in ("mysql", "mariadb"):
        return parked.is_unfinished(connection, record)
    row = {"group": record.group, "id": record.id}
    return record.inbox_row is not None and bool(run(connection, FIND, row).scalar() == record.inbox_row)
