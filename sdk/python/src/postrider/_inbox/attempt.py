"""Commits an event's inbox row and its handler's changes together, or neither."""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING

from .._backlog.delivery import OUTBOX_REPLAY_HEADER, Delivery
from .._base.database import MYSQL
from .._base.errors import ConsumerError, RejectedError, independent_of_event, reason, summary
from .._base.port import Connection, Transaction
from .._base.sql import on_primary
from .._base.tracing import continued_trace
from .._outbox.cause import handlers_on, set_cause
from .claim import Claim

if TYPE_CHECKING:
    from .inbox import Inbox

log = logging.getLogger("postrider")

APPLIED, IGNORED = "applied", "ignoring"
HOOK_FAILED = "%s is applied, but an %s hook failed: %s"

_SKIPPING = "docs/consume/failures.md#skipping-an-event"
_NO_ID = "the event_id header is missing, or is not text of up to 255 characters; find another id with identify"
# After so many new events, a partition is taken to be past the one on which its last owner may have frozen.
_CONTESTED_EVENTS = 1000


class Attempt:
    """One try at a delivery. Its methods return what became of that, for the log."""

    _transaction: Transaction
    _claim: Claim

    def __init__(
        self, inbox: Inbox, connection: Connection, record: Delivery, before_commit: Callable[[], None] = lambda: None
    ) -> None:
        self._inbox, self._connection, self._record, self._before_commit = inbox, connection, record, before_commit
        self._block: ExitStack | None = None  # It holds the attempt's own transaction, and is None in a savepoint.
        self._has_committed = False
        self._unparks = record.is_repair

    def run(self, unidentified: RejectedError | None, *, ignored: bool) -> str:
        inbox, connection, record = self._inbox, self._connection, self._record
        try:
            with independent_of_event():
                is_parked, is_behind = inbox.parked.look_up(connection, record)
                if record.bare_id and inbox.table.has(connection, record.bare_id):
                    record.id = record.bare_id  # A CloudEvent that was stored without its source is a duplicate too.
            if not ignored and inbox.originals.may_hold(record, is_parked=is_parked):
                is_parked, is_behind = inbox.look_up_after_original(connection, record)
            if is_parked and not record.is_replay:  # Only its replay may apply it.
                return "skipping parked"
            self._unparks |= is_parked
            if record.is_release:
                with independent_of_event():
                    inbox.parked.release(connection, record)
                return "discarded"
            with ExitStack() as self._block:
                self._transaction = self._block.enter_context(connection.begin())
                if ignored or (record.is_discard and not record.id):
                    with independent_of_event():
                        inbox.parked.unpark(connection, record)
                    return IGNORED if ignored else "discarded"
                if unidentified:
                    raise unidentified
                return self._apply(is_parked=is_parked, is_behind=is_behind)
        except BaseException as error:
            if self._has_survived():
                raise _partly_applied(summary(error), reason(error, is_secret=record.is_secret)) from error
            raise

    def run_in_savepoint(self) -> str:
        """Is for a test, whose transaction is never committed."""
        with self._connection.begin_nested() as self._transaction:
            return self._apply(is_parked=False, is_behind=False)

    def _apply(self, *, is_parked: bool, is_behind: bool) -> str:
        """Inserts the inbox row and runs the handler. It commits the transaction or savepoint if it returns APPLIED."""
        inbox, connection, record = self._inbox, self._connection, self._record
        if record.raw_headers is None:
            raise RejectedError("undecodable", "a header's name is not UTF-8, so the client can read no header")
        if not record.id:
            raise RejectedError("no-id", _NO_ID)
        place = record.topic, record.partition
        # An event that was new when it was parked, and still is parked, cannot have been applied and pruned since.
        known_new = is_parked and "postrider_origin_unapplied" in record.headers
        with independent_of_event():
            is_new = self._insert_row()
            if record.is_discard:  # The row makes a redelivery of the original a duplicate.
                if connection.database in MYSQL:
                    inbox.parked.unmark(connection, [record])
                return "discarded"
            survived = not is_new and inbox.table.is_unfinished(connection, record)
            pruned = is_new and not known_new and inbox.table.before_horizon(connection, record.origin_seconds())
        if survived:
            raise _partly_applied("an earlier attempt")
        if not is_new:
            return "skipping duplicate"
        # A letter's replay lacks the outbox's header.
        was_skipped = record.is_replay and not is_parked and "postrider_origin_skipped" in record.headers
        record.unapplied = not pruned
        record.parks_nothing = pruned and (was_skipped or OUTBOX_REPLAY_HEADER in record.headers)
        if pruned:
            raise RejectedError("permanent", "the event is older than the inbox's horizon, and may be a duplicate")
        if is_behind:
            raise RejectedError("behind", "an earlier event of its key is parked")
        if inbox.is_foreign(record):
            message = f"the event is from the topic {record.origin_topic!r}, which this member does not read"
            raise RejectedError("permanent", f"{message}; give consumers with different topics different groups")
        if record.offset < inbox.suspects.get(place, 0) and not inbox.applied[place] and record.attempts == 1:
            message = (
                "%s at %s runs next, and its partition's last owner did not hand over; if the process dies, see %s"
            )
            log.warning(message, record, record.position, _SKIPPING, extra=record.log_fields())
        self._handle()
        inbox.applied[place] += 1
        return APPLIED

    def _insert_row(self) -> bool:
        inbox, connection, record = self._inbox, self._connection, self._record
        connection.require_transaction()
        contested = record.is_contested and inbox.applied[record.topic, record.partition] < _CONTESTED_EVENTS
        contested = contested or self._unparks or record.attempts > 1
        claim = self._claim = Claim(connection, inbox.table, [record], contested=contested)
        if claim.server:
            inbox.connections.admit(record, claim.server)
        if self._unparks:  # Before the inbox row, this could wait for another member without a limit.
            inbox.parked.unpark(connection, record)
        return claim.is_new

    def _handle(self) -> None:
        inbox, connection, record = self._inbox, self._connection, self._record
        entry, event = inbox.handlers._decode(record, inbox.reader)
        with independent_of_event():
            self._claim.begin()
        try:
            with continued_trace(record), handlers_on(connection):
                set_cause(connection, record)
                inbox.host.run(connection, entry, event, self._commit, self._restart)
        except Exception as error:
            if not self._has_committed or not self._block:  # In a test's savepoint, the test wants to see it.
                raise
            log.error(HOOK_FAILED, record, inbox.host.hook, summary(error))

    def _commit(self) -> None:
        self._before_commit()
        if not self._transaction.is_active or not self._claim.prove():
            raise ConsumerError(self._inbox.host.rolled_back)
        self._transaction.commit()
        self._has_committed = True

    def _restart(self) -> None:
        """A savepoint would cost every event a round trip, so a handler's rollback inserts the inbox row again."""
        if not self._block or self._transaction.is_active or self._connection.is_lost:
            return
        self._block.close()  # Inside the block of a transaction that has ended, a connection takes nothing.
        self._transaction = self._block.enter_context(self._connection.begin())
        with independent_of_event(), ExitStack() as undo:
            undo.callback(self._transaction.rollback)
            if self._insert_row():
                self._claim.begin()
                undo.pop_all()

    def _has_survived(self) -> bool:
        """Looks for the row after a rollback. If the database does not answer, the next attempt looks again."""
        with suppress(Exception):
            if self._record.inbox_row is not None and not self._connection.is_lost:
                self._connection.rollback()
                with on_primary(self._connection):
                    return self._inbox.table.is_unfinished(self._connection, self._record)
        return False


def _partly_applied(failure: str, detail: str = "") -> RejectedError:
    message = (
        "the event is partly applied, because its handler committed, as TRUNCATE and other DDL do on MySQL, "
        f"and then failed ({failure}); repair its data, and delete its row in inbox_events before you replay it"
    )
    return RejectedError("permanent", message, detail)
