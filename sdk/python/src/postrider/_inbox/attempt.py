"""Commits an event's inbox row and its handler's changes together, or neither."""

import logging
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from functools import partial

from sqlalchemy import Connection, Transaction, exc, text

from .._backlog.delivery import OUTBOX_REPLAY_HEADER, Delivery
from .._backlog.partition import Place
from .._backlog.policy import OnFailure
from .._base.database import database_of, require_transaction, stored_time
from .._base.errors import (
    ConsumerError,
    RejectedError,
    reason,
    summary,
)
from .._base.sql import on_primary, run, run_on_driver
from .._base.tracing import continued_trace, untraced
from .._decode.reader import Reader
from .._outbox.cause import handlers_on, set_cause
from .._position.round import Positions
from .._schema.grants import check_tables
from .._sqlalchemy.handler_session import ROLLED_BACK
from .._sqlalchemy.sessions import Sessions
from .connections import Connections, independent_of_event
from .handlers import Handlers
from .inbox_table import FIND, Claim, is_unfinished
from .originals import Originals
from .parked_table import ParkedTable

log = logging.getLogger("postrider")

APPLIED, IGNORED = "applied", "ignoring"
HOOK_FAILED = "%s is applied, but an after_commit hook failed: %s"

_SKIPPING = "docs/consume/failures.md#skipping-an-event"
_NO_ID = "the event_id header is missing, or is not text of up to 255 characters; find another id with identify"
# After so many new events, a partition is taken to be past the one on which its last owner may have frozen.
_CONTESTED_EVENTS = 1000
_PRUNED = "SELECT 1 FROM inbox_horizon WHERE consumer_group = :group AND horizon > :time"


class Inbox:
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
        self.reader, self.context, self.engine = reader or Reader(), sessions.context, sessions.engine
        self._sessions, self._handlers, self._group, self._topics = sessions, handlers, group, topics
        self._mysql = database_of(sessions.engine.dialect) in ("mysql", "mariadb")
        # A plain read would use or start the handler's snapshot. This lock needs only the SELECT privilege.
        lock = " LOCK IN SHARE MODE" if self._mysql else ""
        self._pruned = _PRUNED + lock
        self.parked = ParkedTable(group, on_failure, mysql=self._mysql)
        self.keeps_positions = keeps_positions
        self.connections = Connections(sessions.engine, keeps_positions=keeps_positions)
        self.positions = Positions(self.connections, group)
        self.originals = Originals(topics if keeps_positions else ())
        # A record before this offset may have killed the partition's last owner.
        self.suspects: dict[Place, int] = {}
        self.applied: Counter[Place] = Counter()  # These are the events since each partition's start.

    def check_tables(self) -> None:
        with self.connections.connect() as connection, independent_of_event():
            check_tables(connection, positions=self.keeps_positions)

    def count_parked_keys(self, topics: Sequence[str]) -> dict[str, int]:
        with untraced(), self.connections.connect() as connection, independent_of_event():
            counts = {topic: self.parked.count_keys(connection, topic) for topic in topics}
            connection.execute(text("SELECT 1"))
            return counts

    def park(self, record: Delivery) -> None:
        """A row's time is its place in its key's order. So it waits for whatever an attempt would wait for."""
        with self.connections.connect_for(record) as connection:
            if record.is_replay and not record.parks_nothing:
                with independent_of_event():
                    is_parked, _ = self.parked.look_up(connection, record)
                if self.originals.may_hold(record, is_parked=is_parked):
                    self._look_up_after_original(connection, record)
            with independent_of_event():
                self.parked.park(connection, record, partial(self.connections.admit, record))

    def apply(self, record: Delivery, before_commit: Callable[[], None] = lambda: None) -> str:
        """Makes one attempt in a transaction of its own, and returns what became of the record, for the log."""
        unidentified = self.identify(record)
        ignored = not record.is_discard and self._handlers._ignores(record.type)
        if ignored and not record.is_replay:
            return IGNORED
        with self.connections.connect_for(record) as connection:
            try:
                with independent_of_event():
                    is_parked, is_behind = self.parked.look_up(connection, record)
                    self._find_bare_id(connection, record)
                if not ignored and self.originals.may_hold(record, is_parked=is_parked):
                    is_parked, is_behind = self._look_up_after_original(connection, record)
                if is_parked and not record.is_replay:  # Only its replay may apply it.
                    return "skipping parked"
                if record.is_release:
                    with independent_of_event():
                        self.parked.release(connection, record)
                    return "discarded"
                with ExitStack() as stack:  # Inside its block, a connection takes nothing after a rollback.

                    def begin() -> Transaction:
                        stack.close()
                        return stack.enter_context(connection.begin())

                    transaction = begin()
                    if ignored or (record.is_discard and not record.id):
                        with independent_of_event():
                            self.parked.unpark(connection, record)
                        return IGNORED if ignored else "discarded"
                    if unidentified:
                        raise unidentified
                    return self.apply_in(
                        transaction, record, before_commit, begin, is_parked=is_parked, is_behind=is_behind
                    )
            except BaseException as error:
                if self._has_survived(connection, record):
                    raise _partly_applied(summary(error), reason(error, is_secret=record.is_secret)) from error
                raise

    def identify(self, record: Delivery) -> RejectedError | None:
        """The error waits until the record is known not to be parked already."""
        try:
            self.reader.identify(record)
        except RejectedError as error:
            return error
        return None

    def _look_up_after_original(self, connection: Connection, record: Delivery) -> tuple[bool, bool]:
        """The events before the original may have been parked since the last lookup."""
        with independent_of_event():
            if not (early := self.originals.reason_to_wait(connection, record)):
                return self.parked.look_up(connection, record)
        raise early

    def _find_bare_id(self, connection: Connection, record: Delivery) -> None:
        """A CloudEvent that was stored without its source is a duplicate too. The read must not start the snapshot."""
        if record.bare_id:
            with on_primary(connection):
                if run(connection, FIND, {"group": self._group, "id": record.bare_id}).scalar() is not None:
                    record.id = record.bare_id

    def apply_in(
        self,
        transaction: Transaction,
        record: Delivery,
        before_commit: Callable[[], None],
        begin: Callable[[], Transaction] | None = None,
        *,
        is_parked: bool = False,
        is_behind: bool = False,
    ) -> str:
        """Inserts the inbox row and runs the handler. It commits the transaction or savepoint if it returns APPLIED."""
        if record.raw_headers is None:
            raise RejectedError("undecodable", "a header's name is not UTF-8, so the client can read no header")
        if not record.id:
            raise RejectedError("no-id", _NO_ID)
        connection, place = transaction.connection, (record.topic, record.partition)
        # An event that was new when it was parked, and still is parked, cannot have been applied and pruned since.
        known_new = is_parked and "postrider_origin_unapplied" in record.headers
        with independent_of_event():
            claim = self._claim(connection, record)
            if record.is_discard:  # The row makes a redelivery of the original a duplicate.
                if self._mysql:
                    self.parked.unmark(connection, [record])
                return "discarded"
            survived = not claim.is_new and is_unfinished(connection, self.parked, record)
            pruned = claim.is_new and not known_new and self.before_horizon(connection, record.origin_seconds())
        if survived:
            raise _partly_applied("an earlier attempt")
        if not claim.is_new:
            return "skipping duplicate"
        # A letter's replay lacks the outbox's header.
        was_skipped = record.is_replay and not is_parked and "postrider_origin_skipped" in record.headers
        record.unapplied = not pruned
        record.parks_nothing = pruned and (was_skipped or OUTBOX_REPLAY_HEADER in record.headers)
        if pruned:
            raise RejectedError("permanent", "the event is older than the inbox's horizon, and may be a duplicate")
        if is_behind:
            raise RejectedError("behind", "an earlier event of its key is parked")
        if record.is_replay and record.origin_topic not in (record.topic, *self._topics):
            message = f"the event is from the topic {record.origin_topic!r}, which this member does not read"
            raise RejectedError("permanent", f"{message}; give consumers with different topics different groups")
        if record.offset < self.suspects.get(place, 0) and not self.applied[place] and record.attempts == 1:
            message = (
                "%s at %s runs next, and its partition's last owner did not hand over; if the process dies, see %s"
            )
            log.warning(message, record, record.position, _SKIPPING, extra=record.log_fields())
        self._handle(transaction, claim, record, before_commit, begin)
        self.applied[place] += 1
        return APPLIED

    def _claim(self, connection: Connection, record: Delivery) -> Claim:
        require_transaction(connection)
        contested = record.is_contested and self.applied[record.topic, record.partition] < _CONTESTED_EVENTS
        claim = Claim(connection, self.parked, [record], contested=contested or record.is_replay or record.attempts > 1)
        if claim.server:
            self.connections.admit(record, claim.server)
        if record.is_replay:  # Before the inbox row, this could wait for another member without a limit.
            self.parked.unpark(connection, record)
        return claim

    def _handle(
        self,
        transaction: Transaction,
        claim: Claim,
        record: Delivery,
        before_commit: Callable[[], None],
        begin: Callable[[], Transaction] | None,
    ) -> None:
        entry, event = self._handlers._decode(record, self.reader)
        with independent_of_event():
            claim.begin()
        connection, committed = transaction.connection, False

        def commit() -> None:
            nonlocal committed
            before_commit()
            if not transaction.is_active or not claim.prove():
                raise ConsumerError(ROLLED_BACK)
            transaction.commit()
            committed = True

        def restart() -> None:
            """A savepoint would cost every event a round trip, so a handler's rollback inserts the inbox row again."""
            nonlocal transaction, claim
            if not begin or transaction.is_active or connection.invalidated:
                return
            transaction = begin()
            with independent_of_event(), ExitStack() as undo:
                undo.callback(transaction.rollback)
                if (claim := self._claim(connection, record)).is_new:
                    claim.begin()
                    undo.pop_all()

        try:
            with continued_trace(record), handlers_on(connection):
                set_cause(connection, record)
                self._sessions.run(connection, entry, event, commit, restart)
        except Exception as error:
            if not committed or connection.in_transaction():  # In a test's savepoint, the test wants to see it.
                raise
            log.error(HOOK_FAILED, record, summary(error))

    def _has_survived(self, connection: Connection, record: Delivery) -> bool:
        """Looks for the row after a rollback. If the database does not answer, the next attempt looks again."""
        with suppress(exc.SQLAlchemyError):
            if record.inbox_row is not None and not connection.invalidated:
                connection.rollback()
                with on_primary(connection):
                    return is_unfinished(connection, self.parked, record)
        return False

    def before_horizon(self, connection: Connection, written: float) -> bool:
        """Reports whether `postrider inbox prune` may have deleted the row of an event from this Unix time."""
        if time.time() - written < 30 * 60:  # A prune keeps at least the last hour.
            return False
        # The margin allows for a producer whose clock is ahead of the database's.
        earliest = stored_time(database_of(connection.dialect), datetime.fromtimestamp(written - 5 * 60, UTC))
        return bool(run_on_driver(connection, self._pruned, {"group": self._group, "time": earliest})[1])


def _partly_applied(failure: str, detail: str = "") -> RejectedError:
    message = (
        "the event is partly applied, because its handler committed, as TRUNCATE and other DDL do on MySQL, "
        f"and then failed ({failure}); repair its data, and delete its row in inbox_events before you replay it"
    )
    return RejectedError("permanent", message, detail)
