"""Commits an event's inbox row and its handler's changes together, or neither."""

import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta

from sqlalchemy import Connection, Transaction, exc, text

from ._database import database_of, require_transaction, stored_time
from ._errors import ConsumerError, RejectedError, UnavailableError, error_code, is_unavailable, reason, summary
from ._handlers import Handlers
from ._outbox_table import describe_ahead
from ._record import Record
from ._sessions import Sessions
from ._tracing import continued_trace

log = logging.getLogger("postrider")

APPLIED = "applied"

_INSERT = "INSERT INTO inbox_events (consumer_group, event_id) VALUES (:group, :id)"
_FIND = "SELECT processed_at FROM inbox_events WHERE consumer_group = :group AND event_id = :id"
_PRUNED = "SELECT 1 FROM inbox_horizon WHERE consumer_group = :group AND horizon > :time"


class Inbox:
    """An attempt knows its own row by processed_at, because the row of another member can take its place."""

    def __init__(self, sessions: Sessions, handlers: Handlers, group: str) -> None:
        self._sessions, self._handlers, self._group = sessions, handlers, group
        self._mysql = database_of(sessions.engine.dialect) in ("mysql", "mariadb")
        self._insert = text(_INSERT if self._mysql else f"{_INSERT} ON CONFLICT DO NOTHING RETURNING processed_at")
        # A plain read would use or start the handler's snapshot. This lock needs only the SELECT privilege.
        lock = " LOCK IN SHARE MODE" if self._mysql else ""
        self._find, self._pruned = text(_FIND + lock), text(_PRUNED + lock)
        self._has_read_horizon = False

    def apply(self, record: Record, before_commit: Callable[[], None] = lambda: None) -> str:
        """Makes one attempt in a transaction of its own, and returns what became of the record, for the log."""
        if not record.is_discard and self._handlers._ignores(record.type):
            return "ignoring"
        if record.raw_headers is None:
            raise RejectedError("undecodable", "a header's name is not UTF-8, so the client can read no header")
        if not record.id:
            if record.is_discard:
                return "discarded"
            raise RejectedError("no-id", "the event_id header is missing, or is not text of up to 255 characters")

        with _independent_of_event():
            connection = self._sessions.engine.connect()
        with connection:
            try:
                with _independent_of_event():
                    describe_ahead(connection)
                with connection.begin() as transaction:
                    return self.apply_in(transaction, record, before_commit)
            except BaseException as error:
                if self._has_survived(connection, record):
                    raise _partly_applied(summary(error), reason(error)) from error
                if isinstance(error, Exception) and (connection.invalidated or is_unavailable(error)):
                    # After a failover, this connection may lead to the former primary.
                    connection.invalidate()
                    # A COMMIT without an answer may have succeeded. The next attempt then finds the inbox row.
                    raise UnavailableError(f"waiting for the database: {summary(error)}") from error
                raise

    def apply_in(self, transaction: Transaction, record: Record, before_commit: Callable[[], None]) -> str:
        """Inserts the inbox row and runs the handler. It commits the transaction or savepoint if it returns APPLIED."""
        connection = transaction.connection
        with _independent_of_event():
            require_transaction(connection)
            own_row = self._add(connection, record)
            survived = own_row is None and self._has_row(connection, record)
            pruned = own_row is not None and not record.is_discard and self._before_horizon(connection, record)
        if survived:
            raise _partly_applied("an earlier attempt")
        if own_row is None:
            return "skipping duplicate"
        if record.is_discard:  # The row makes a redelivery of the original a duplicate.
            return "discarded"
        if pruned:
            raise RejectedError("permanent", "the event is older than the inbox's horizon, and may be a duplicate")
        handler, event = self._handlers._decode(record)
        record.inbox_row = own_row
        committed = False

        def commit() -> None:
            nonlocal committed
            before_commit()
            # If the handler has swallowed an error that ended the transaction, COMMIT would save a part or nothing.
            if not transaction.is_active or not self._has_row(connection, record):
                raise ConsumerError("the transaction was rolled back in the handler; let database errors propagate")
            record.inbox_row = None
            transaction.commit()
            committed = True

        try:
            with continued_trace(record):
                self._sessions.run(connection, handler, event, commit)
        except Exception as error:
            if not committed or connection.in_transaction():  # In a test's savepoint, the test wants to see it.
                raise
            log.error("%s is applied, but an after_commit hook failed: %s", record, summary(error))
        return APPLIED

    def _add(self, connection: Connection, record: Record) -> object:
        """Returns processed_at, or None for a duplicate. After a SELECT instead, two members could both go on."""
        row = {"group": self._group, "id": record.id}
        if not self._mysql:
            return connection.scalar(self._insert, row)
        try:
            connection.execute(self._insert, row)
        except exc.IntegrityError as error:
            if error_code(error) == "MySQL 1062":
                return None
            raise
        return connection.execute(self._find, row).scalar_one()

    def _has_row(self, connection: Connection, record: Record) -> bool:
        """Reports whether the inbox has the row that the record's last unfinished attempt inserted."""
        if record.inbox_row is None:
            return False
        return bool(connection.scalar(self._find, {"group": self._group, "id": record.id}) == record.inbox_row)

    def _has_survived(self, connection: Connection, record: Record) -> bool:
        """Looks for the row after a rollback. If the database does not answer, the next attempt looks again."""
        with suppress(exc.SQLAlchemyError):
            return not connection.invalidated and self._has_row(connection, record)
        return False

    def _before_horizon(self, connection: Connection, record: Record) -> bool:
        """Reports whether `postrider inbox prune` may have deleted the event's row."""
        written = record.origin_time()
        # A prune keeps at least the last hour. The first event asks anyway, so that a missing grant shows early.
        if self._has_read_horizon and datetime.now(UTC) - written < timedelta(minutes=30):
            return False
        # The margin allows for a producer whose clock is ahead of the database's.
        earliest = stored_time(database_of(connection.dialect), written - timedelta(minutes=5))
        pruned = connection.scalar(self._pruned, {"group": self._group, "time": earliest}) is not None
        self._has_read_horizon = True
        return pruned


def _partly_applied(failure: str, detail: str = "") -> RejectedError:
    message = (
        "the event is partly applied, because its handler committed, as TRUNCATE and other DDL do on MySQL, "
        f"and then failed ({failure}); repair its data, and delete its row in inbox_events before you replay it"
    )
    return RejectedError("permanent", message, detail)


@contextmanager
def _independent_of_event() -> Iterator[None]:
    """Marks work that is the same for every event, so that its failure never makes a dead letter."""
    try:
        yield
    except Exception as error:
        raise UnavailableError(f"cannot use the inbox: {' '.join(reason(error).split())}") from error
