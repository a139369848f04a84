"""The inbox rows that one transaction has inserted, and the proof that they will commit with it."""

from collections.abc import Sequence

from .._backlog.delivery import Delivery
from .._base.database import MYSQL
from .._base.port import Connection
from .._position.server import Server
from . import postgres
from .inbox_table import InboxTable


class Claim:
    """Another member's row can take the place of an attempt's own, which it knows by processed_at or MySQL's marker."""

    def __init__(
        self, connection: Connection, table: InboxTable, records: Sequence[Delivery], *, contested: bool
    ) -> None:
        self._connection, self._table, self._records = connection, table, records
        self._database = connection.database
        self._flag = postgres.flag(connection) if self._database == "postgres" else None
        ids = [record.id for record in records]
        self._row = table.add(connection, ids, contested=contested) or ()
        self.is_new = bool(self._row)
        self.server = Server(str(self._row[-2])) if self._row and self._database == "postgres" else None

    def begin(self) -> None:
        """Precedes the handlers. If one committed a batch's rows, those that follow would count as applied."""
        if self._database in MYSQL:
            self._table.parked.mark(self._connection, self._records)
        elif self._database == "postgres" and self._records[1:]:
            self._connection.execute(postgres.FORBID_COMMIT)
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
                self._connection.execute(postgres.ALLOW_COMMIT)
            is_intact = postgres.is_intact(self._connection, self._flag, self._row[-1])
        elif self._database == "sqlite":
            is_intact = self._table.is_unfinished(self._connection, self._records[0])
        else:
            is_intact = self._table.parked.unmark(self._connection, self._records)
        for record in self._records if is_intact else ():
            record.inbox_row = None
        return is_intact
