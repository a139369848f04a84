"""Commits an event's inbox row and its handler's changes together, or neither."""

import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from sqlalchemy import Connection, Transaction, exc, text

from ._database import database_of, require_transaction, stored_time
from ._errors import (
    ConsumerError,
    DisconnectedError,
    LockedError,
    RejectedError,
    UnavailableError,
    UnreachableError,
    is_outage,
    reason,
    stated,
    summary,
)
from ._grants import check_tables
from ._handlers import Handlers
from ._inbox_row import add_row
from ._inbox_sql import find_schema, run
from ._outbox_table import describe_ahead
from ._parked import Parked
from ._partition import Place
from ._policy import OnFailure, wait_kind
from ._position import Facts, Row
from ._position_table import PositionTable, Rises, autocommit
from ._reader import Reader
from ._record import Record
from ._sessions import ROLLED_BACK, Sessions
from ._tracing import continued_trace

log = logging.getLogger("postrider")

APPLIED = "applied"

_SKIPPING = "docs/consume/failures.md#skipping-an-event"
_NO_ID = "the event_id header is missing, or is not text of up to 255 characters; find another id with identify"
_FIND = "SELECT processed_at FROM inbox_events WHERE consumer_group = :group AND event_id = :id"
# This needs no table, for which a handler's SET LOCAL ROLE could have taken the privilege.
_NOT_ABORTED = "SELECT pg_catalog.pg_xact_status(CAST(CAST(:transaction AS text) AS xid8)) <> 'aborted'"
_PRUNED = "SELECT 1 FROM inbox_horizon WHERE consumer_group = :group AND horizon > :time"


@dataclass(frozen=True)
class Round:
    rows: dict[Row, int]
    missing: set[Row]  # The round has inserted these.
    started: Mapping[Row, Facts]
    outages: int  # So many came before it.


class Inbox:
    """Another member's row can take the place of an attempt's own, which it knows by processed_at or MySQL's marker."""

    def __init__(
        self,
        sessions: Sessions,
        handlers: Handlers,
        group: str,
        topics: Sequence[str] = (),
        on_failure: OnFailure = "dead-letter",
        *,
        keeps_positions: bool = False,
        reader: Reader | None = None,
    ) -> None:
        self.reader, self.context = reader or Reader(), sessions.context
        self.known_streams: set[str] = set()  # The database had positions of these when its tables were checked.
        self._sessions, self._handlers, self._group, self._topics = sessions, handlers, group, topics
        self._mysql = database_of(sessions.engine.dialect) in ("mysql", "mariadb")
        # A plain read would use or start the handler's snapshot. This lock needs only the SELECT privilege.
        lock = " LOCK IN SHARE MODE" if self._mysql else ""
        self._pruned = _PRUNED + lock
        self.parked = Parked(group, on_failure, mysql=self._mysql)
        self.keeps_positions = keeps_positions
        # While these differ, no handler runs and no position rises, because a failover may have lost effects.
        self._outages = self.settled_outages = 0
        # A record before this offset may have killed the partition's last owner, until one has been applied.
        self.suspects: dict[Place, int] = {}

    def check_tables(self) -> None:
        with self._connect() as connection, _independent_of_event():
            check_tables(connection, positions=self.keeps_positions)
            if self.keeps_positions:
                self.known_streams = {stream for stream, _ in PositionTable(connection, self._group).read()}

    def save_positions(self, rises: Rises, starts: Mapping[Row, Facts], assigned: Mapping[Row, int]) -> Round:
        with self._connect() as connection, _independent_of_event():
            outages = self._outages
            if after_outage := outages != self.settled_outages:  # A read-only database would answer the SELECT.
                check_tables(connection, positions=True)
                connection.rollback()
            with autocommit(connection):
                table = PositionTable(connection, self._group)
                rows, missing = table.round(rises, starts, assigned, may_rise=not after_outage)
            return Round(rows, missing, starts, outages)

    def count_parked_keys(self, topics: Sequence[str]) -> dict[str, int]:
        with self._connect() as connection, _independent_of_event():
            counts = {topic: self.parked.count_keys(connection, topic) for topic in topics}
            connection.execute(text("SELECT 1"))
            return counts

    def park(self, record: Record) -> None:
        with self._connect() as connection, _independent_of_event():
            self.parked.park(connection, record)

    @contextmanager
    def _connect(self) -> Iterator[Connection]:
        try:
            with _independent_of_event(UnreachableError):
                connection = self._sessions.engine.connect()
            with connection:
                with _independent_of_event():
                    find_schema(connection)
                yield connection
        except UnavailableError as error:
            self._outages += error.is_outage and self.keeps_positions
            raise

    def apply(self, record: Record, before_commit: Callable[[], None] = lambda: None) -> str:
        """Makes one attempt in a transaction of its own, and returns what became of the record, for the log."""
        unidentified = self._identify(record)
        ignored = not record.is_discard and self._handlers._ignores(record.type)
        if ignored and not record.is_replay:
            return "ignoring"
        with self._connect() as connection:
            if self._outages != self.settled_outages or record.is_halted:
                raise UnreachableError("waiting for the database: it has to take writes and show its position first")
            try:
                with _independent_of_event():
                    describe_ahead(connection)
                    is_parked, is_behind = self.parked.look_up(connection, record)
                    self._find_bare_id(connection, record)
                if is_parked and not record.is_replay:  # Only its replay may apply it.
                    return "skipping parked"
                with connection.begin() as transaction:
                    if ignored or record.is_release or (record.is_discard and not record.id):
                        with _independent_of_event():
                            self.parked.unpark(connection, record)
                        return "ignoring" if ignored else "discarded"
                    if unidentified:
                        raise unidentified
                    return self.apply_in(transaction, record, before_commit, is_parked=is_parked, is_behind=is_behind)
            except BaseException as error:
                if self._has_survived(connection, record):
                    raise _partly_applied(summary(error), reason(error)) from error
                _blame_database(connection, error)
                raise

    def _identify(self, record: Record) -> RejectedError | None:
        """The error waits until the record is known not to be parked already."""
        try:
            self.reader.identify(record)
        except RejectedError as error:
            return error
        return None

    def _find_bare_id(self, connection: Connection, record: Record) -> None:
        """A CloudEvent that was stored without its source is a duplicate too. The read must not start the snapshot."""
        if record.bare_id:
            with connection.begin():
                if run(connection, _FIND, {"group": self._group, "id": record.bare_id}).scalar() is not None:
                    record.id = record.bare_id

    def apply_in(
        self,
        transaction: Transaction,
        record: Record,
        before_commit: Callable[[], None],
        *,
        is_parked: bool = False,
        is_behind: bool = False,
    ) -> str:
        """Inserts the inbox row and runs the handler. It commits the transaction or savepoint if it returns APPLIED."""
        if record.raw_headers is None:
            raise RejectedError("undecodable", "a header's name is not UTF-8, so the client can read no header")
        if not record.id:
            raise RejectedError("no-id", _NO_ID)
        connection = transaction.connection
        # An event that was new when it was parked, and still is parked, cannot have been applied and pruned since.
        known_new = is_parked and "postrider_origin_unapplied" in record.headers
        with _independent_of_event():
            require_transaction(connection)
            own_row = add_row(connection, record)
            if record.is_replay:  # Before the inbox row, this could wait for another member without a limit.
                self.parked.unpark(connection, record)
            if record.is_discard:  # The row makes a redelivery of the original a duplicate.
                if self._mysql:
                    self.parked.unmark(connection, record)
                return "discarded"
            survived = own_row is None and self._is_unfinished(connection, record)
            pruned = own_row is not None and not known_new and self._before_horizon(connection, record)
        if survived:
            raise _partly_applied("an earlier attempt")
        if own_row is None:
            return "skipping duplicate"
        record.unapplied = not pruned
        if pruned:
            raise RejectedError("permanent", "the event is older than the inbox's horizon, and may be a duplicate")
        if is_behind:
            raise RejectedError("behind", "an earlier event of its key is parked")
        if record.is_replay and record.origin_topic not in (record.topic, *self._topics):
            message = f"the event is from the topic {record.origin_topic!r}, which this member does not read"
            raise RejectedError("permanent", f"{message}; give consumers with different topics different groups")
        place = record.topic, record.partition
        if record.offset < self.suspects.get(place, 0) and record.attempts == 1:
            message = (
                "%s at %s runs next, and its partition's last owner did not hand over; if the process dies, see %s"
            )
            log.warning(message, record, record.position, _SKIPPING, extra=record.log_fields())
        entry, event = self._handlers._decode(record, self.reader)
        record.inbox_row = own_row[0]
        if self._mysql:
            with _independent_of_event():
                self.parked.mark(connection, record)
        committed = False

        def commit() -> None:
            nonlocal committed
            before_commit()
            # If the handler has swallowed an error that ended the transaction, COMMIT would save a part or nothing.
            if not transaction.is_active or not self._is_intact(connection, record, own_row[-1]):
                raise ConsumerError(ROLLED_BACK)
            record.inbox_row = None
            transaction.commit()
            committed = True

        try:
            with continued_trace(record):
                self._sessions.run(connection, entry, event, commit)
        except Exception as error:
            if not committed or connection.in_transaction():  # In a test's savepoint, the test wants to see it.
                raise
            log.error("%s is applied, but an after_commit hook failed: %s", record, summary(error))
        self.suspects.pop(place, None)
        return APPLIED

    def _is_intact(self, connection: Connection, record: Record, transaction: object) -> bool:
        if connection.dialect.name == "postgresql":
            return bool(run(connection, _NOT_ABORTED, {"transaction": transaction}).scalar())
        return self.parked.unmark(connection, record) if self._mysql else self._is_unfinished(connection, record)

    def _is_unfinished(self, connection: Connection, record: Record) -> bool:
        """Reports whether the inbox has a row that an unfinished attempt inserted."""
        if self._mysql:
            return self.parked.is_unfinished(connection, record)
        row = {"group": self._group, "id": record.id}
        return record.inbox_row is not None and bool(run(connection, _FIND, row).scalar() == record.inbox_row)

    def _has_survived(self, connection: Connection, record: Record) -> bool:
        """Looks for the row after a rollback. If the database does not answer, the next attempt looks again."""
        with suppress(exc.SQLAlchemyError):
            return (
                record.inbox_row is not None and not connection.invalidated and self._is_unfinished(connection, record)
            )
        return False

    def _before_horizon(self, connection: Connection, record: Record) -> bool:
        """Reports whether `postrider inbox prune` may have deleted the event's row."""
        written = record.origin_time()
        if datetime.now(UTC) - written < timedelta(minutes=30):  # A prune keeps at least the last hour.
            return False
        # The margin allows for a producer whose clock is ahead of the database's.
        earliest = stored_time(database_of(connection.dialect), written - timedelta(minutes=5))
        return run(connection, self._pruned, {"group": self._group, "time": earliest}).scalar() is not None


def _blame_database(connection: Connection, error: BaseException) -> None:
    """Raises if the database may be at fault. The next attempt sees whether an unanswered COMMIT has succeeded."""
    found = stated(error)
    cause = found.cause if found else "event"
    if isinstance(error, LockedError):
        return
    if isinstance(error, UnavailableError):
        connection.invalidate()  # After a failover, this connection may lead to the former primary.
    elif not isinstance(error, Exception) or wait_kind(error) not in ("retriable", "timeout"):
        return
    elif cause == "database":
        connection.invalidate()
        raise UnavailableError(f"waiting for the database: {summary(error)}") from error
    elif cause == "disconnect" or connection.invalidated:
        limit = "wait_timeout" if connection.dialect.name != "postgresql" else "idle_in_transaction_session_timeout"
        message = f"the connection was lost ({summary(error)}); if that repeats, the handler may outlast {limit}"
        raise DisconnectedError(f"{message}, or a time limit of its own") from error


def _partly_applied(failure: str, detail: str = "") -> RejectedError:
    message = (
        "the event is partly applied, because its handler committed, as TRUNCATE and other DDL do on MySQL, "
        f"and then failed ({failure}); repair its data, and delete its row in inbox_events before you replay it"
    )
    return RejectedError("permanent", message, detail)


@contextmanager
def _independent_of_event(kind: type[UnavailableError] = UnavailableError) -> Iterator[None]:
    """Marks work that is the same for every event, so that its failure never makes a dead letter, and quotes no row."""
    try:
        yield
    except LockedError:
        raise
    except Exception as error:
        cause = error.orig if isinstance(error, exc.StatementError) else error
        failure = kind(f"cannot use the inbox: {' '.join(str(cause).split()) or type(cause).__name__}")
        failure.is_outage = is_outage(error, connecting=kind is UnreachableError)
        raise failure from error
