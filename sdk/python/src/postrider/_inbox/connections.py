"""Gives the inbox its connections, and keeps handlers from running on a database that may have lost effects."""

from collections.abc import Iterator
from contextlib import contextmanager

from .._backlog.delivery import Delivery
from .._backlog.policy import wait_kind
from .._base.database import MYSQL
from .._base.errors import (
    DisconnectedError,
    LockedError,
    OutageError,
    UnavailableError,
    UnreachableError,
    independent_of_event,
    stated,
    summary,
)
from .._base.port import Connection
from .._base.sql import find_schema, on_primary
from .._outbox.table import describe_ahead
from .._position.server import Server, mysql_server
from .host import Host


class Connections:
    def __init__(self, host: Host, *, keeps_positions: bool) -> None:
        self._host, self._keeps_positions = host, keeps_positions
        # While these differ, no handler runs and no position rises, because a failover may have lost effects.
        self.outages = self.settled_outages = 0
        self.server: Server | None = None  # The positions were last read here.

    @contextmanager
    def connect(self) -> Iterator[Connection]:
        try:
            with independent_of_event(UnreachableError):
                connection = self._host.connect()
            try:
                with independent_of_event():
                    find_schema(connection)
                yield connection
            except UnavailableError as error:
                if error.is_outage:  # The connection may stay read-only, or lead to the former primary.
                    connection.discard()
                raise
            finally:
                connection.close()
        except UnavailableError as error:
            self.outages += error.is_outage and self._keeps_positions
            raise

    @contextmanager
    def connect_for(self, record: Delivery) -> Iterator[Connection]:
        with self.connect() as connection:
            self.admit(record, self._mysql_server(connection))
            try:
                with independent_of_event():
                    describe_ahead(connection)
                yield connection
            except BaseException as error:
                _blame_database(connection, error)
                raise

    def admit(self, record: Delivery, found: Server | None) -> None:
        """Fails if the record could overtake events whose effects a failover has lost."""
        known = self.server  # It is read first, because it changes only after the running records have been halted.
        if self.outages != self.settled_outages or record.is_halted:
            raise UnreachableError("waiting for the database: it has to take writes and show its position first")
        if known and found and not known.is_same(found):
            raise OutageError("waiting for the database: another server has answered, or it has restarted")

    def _mysql_server(self, connection: Connection) -> Server | None:
        """Asks a connection once, and again if a round has found another server, to which a proxy may have moved it."""
        if not (known := self.server) or connection.database not in MYSQL:
            return None
        found: Server | None = connection.info.get("postrider_server")
        if not found or not known.is_same(found):
            with independent_of_event(), on_primary(connection):
                found = connection.info["postrider_server"] = mysql_server(connection)
        return found


def _blame_database(connection: Connection, error: BaseException) -> None:
    """Raises if the database may be at fault. The next attempt sees whether an unanswered COMMIT has succeeded."""
    found = stated(error)
    cause = found.cause if found else "event"
    if isinstance(error, LockedError):
        return
    if isinstance(error, UnavailableError):
        connection.discard()  # After a failover, this connection may lead to the former primary.
    elif not isinstance(error, Exception) or wait_kind(error) not in ("retriable", "timeout"):
        return
    elif cause == "database":
        connection.discard()
        raise UnavailableError(f"waiting for the database: {summary(error)}") from error
    elif cause == "disconnect" or connection.is_lost:
        limit = "wait_timeout" if connection.database != "postgres" else "idle_in_transaction_session_timeout"
        message = f"the connection was lost ({summary(error)}); if that repeats, the handler may outlast {limit}"
        raise DisconnectedError(f"{message}, or a time limit of its own") from error
