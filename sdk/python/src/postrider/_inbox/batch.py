"""Applies several events of a partition in one transaction. Whatever is unusual is left to an attempt of its own."""

import logging
import time
import types
from collections import deque
from collections.abc import Callable, Coroutine, Generator, Iterator, Sequence
from contextlib import nullcontext, suppress
from contextvars import Context, copy_context
from dataclasses import dataclass
from functools import partial
from typing import Any

from sqlalchemy import Connection, Transaction
from sqlalchemy.util import await_only, greenlet_spawn

from .._backlog.delivery import Delivery
from .._base.database import require_transaction
from .._base.errors import ConsumerError, summary
from .._base.sql import numbered, on_primary, run_on_driver
from .._base.tracing import continued_trace
from .._outbox.cause import handlers_on, set_cause
from .._sqlalchemy.handler_session import ROLLED_BACK
from .._sqlalchemy.sessions import Sessions
from .attempt import APPLIED, HOOK_FAILED, IGNORED, Inbox
from .connections import independent_of_event
from .handlers import Handlers
from .inbox_table import Claim

log = logging.getLogger("postrider")

MAX_BATCH = 1000
# A batch that has run for so many seconds starts no further handler, because a rebalance or a shutdown would wait.
_TIME_LIMIT = 2
_DUPLICATE = "one of its events may be a duplicate"


class Batches:
    def __init__(self, inbox: Inbox, sessions: Sessions, handlers: Handlers, size: int) -> None:
        self._inbox, self._sessions, self._handlers, self.size = inbox, sessions, handlers, size

    def apply(
        self, records: Sequence[Delivery], reach: Callable[[Delivery], None], before_commit: Callable[[], None]
    ) -> list[str]:
        """Returns the outcomes of the first records, which are finished. It calls reach before each handler."""
        with self._inbox.connections.connect_for(records[0]) as connection:
            with independent_of_event():
                outcomes = self._plan(connection, records)
                has_bare_id = _has_bare_id(connection, records[: len(outcomes)])
            if has_bare_id:
                raise ConsumerError(_DUPLICATE)
            if new := [record for record, outcome in zip(records, outcomes, strict=False) if outcome == APPLIED]:
                with connection.begin() as transaction, handlers_on(connection):
                    _Batch(self._inbox, self._sessions, self._handlers, transaction, new, reach, before_commit).run()
                self._inbox.applied[new[0].topic, new[0].partition] += len(new)
            return outcomes

    def _plan(self, connection: Connection, records: Sequence[Delivery]) -> list[str]:
        """Ends before the first record that cannot share a transaction."""
        outcomes: list[str] = []
        for record in records:
            self._inbox.identify(record)
        parked = self._inbox.parked.among(connection, records)
        for record in records:
            if self._handlers._ignores(record.type):
                outcomes.append(IGNORED)
            elif self._is_usual(record) and record not in parked:
                outcomes.append(APPLIED)
            else:
                record.is_alone = True
                break
        return outcomes

    def _is_usual(self, record: Delivery) -> bool:
        place, entry = (record.topic, record.partition), self._handlers._types.get(record.type)
        # Any event of the last owner's last batch may have killed it, which only single attempts can show.
        is_suspect = record.offset < self._inbox.suspects.get(place, 0) and self._inbox.applied[place] < self.size
        return bool(record.id and entry and not is_suspect and not self._sessions.has_own_commit(entry))


@dataclass
class _Batch:
    inbox: Inbox
    sessions: Sessions
    handlers: Handlers
    transaction: Transaction
    records: list[Delivery]
    reach: Callable[[Delivery], None]
    before_commit: Callable[[], None]

    def run(self) -> None:
        self._turn, self._todo, paused = self._turns(), deque(self.records), list[_Paused]()
        connection = self.transaction.connection
        options = connection.get_execution_options()
        try:
            while self._todo:
                connection._execution_options = options  # A handler may have chosen a schema_translate_map.
                next(self._turn)
                paused.append(_Paused(self._todo[0], self._serve(), self.sessions))
                paused[-1].resume()
            next(self._turn, None)
            self.transaction.commit()
        except BaseException:
            for each in paused:
                with suppress(Exception):
                    each.resume(ConsumerError("its batch has failed"))
            raise
        for each in paused:
            try:
                each.resume()
            except (Exception, SystemExit) as error:
                log.error(HOOK_FAILED, each.record, summary(error))

    def _serve(self) -> Generator[None]:
        """Runs handlers in one session, and pauses between its before_commit and after_commit hooks.

        A new session costs as much as a statement, so the next event gets this one if nothing could tell them apart.
        """
        decode, reader, record = self.handlers._decode, self.inbox.reader, self._todo.popleft()
        entry, event = decode(record, reader)
        with self.sessions.joined(self.transaction.connection, entry) as (session, for_handler):
            state = self.sessions.context is nullcontext and session._postrider_state(for_handler)
            while True:
                with continued_trace(record):
                    context = copy_context()
                    set_cause(self.transaction.connection, record)
                    self.sessions.call(entry, session, for_handler, event)
                    is_same = state and self._todo and self._todo[0].type == record.type and context == copy_context()
                    if not is_same or session._postrider_state(for_handler) != state:
                        session._postrider_prepare()
                        break
                next(self._turn)
                entry, event = decode(record := self._todo.popleft(), reader)
            yield

    def _turns(self) -> Iterator[None]:
        """Yields before each handler, whose event then has its inbox row. It ends with the proof of those rows."""
        connection, deadline = self.transaction.connection, time.monotonic() + _TIME_LIMIT
        # SQLite has no round trips to save, and no way to keep a handler's COMMIT from saving the later events' rows.
        for part in [[each] for each in self.records] if connection.dialect.name == "sqlite" else [self.records]:
            claim = self._claim(connection, part)
            for record in part:
                if time.monotonic() > deadline:
                    raise ConsumerError(f"it has taken more than {_TIME_LIMIT} s")
                self.reach(record)
                yield
                self.before_commit()
                if not self.transaction.is_active or claim.has_ended():
                    raise ConsumerError(ROLLED_BACK)
            if not claim.prove():
                raise ConsumerError(ROLLED_BACK)

    def _claim(self, connection: Connection, records: list[Delivery]) -> Claim:
        with independent_of_event():
            require_transaction(connection)
            claim = Claim(connection, self.inbox.parked, records, contested=True)
            if claim.server:
                self.inbox.connections.admit(records[0], claim.server)
            if claim.is_new and not self.inbox.before_horizon(connection, min(map(Delivery.origin_seconds, records))):
                claim.begin()
                return claim
        raise ConsumerError(_DUPLICATE)


def _has_bare_id(connection: Connection, records: Sequence[Delivery]) -> bool:
    """Looks for CloudEvents that were stored without their source, in a transaction that is not the handlers'."""
    ids, row = numbered("{}", [record.bare_id for record in records if record.bare_id])
    if not row:
        return False
    # The subquery hides the name from the planner, which would scan a group that its statistics lack.
    group = "(SELECT CAST(:group AS text))" if connection.dialect.name == "postgresql" else ":group"
    find = f"SELECT 1 FROM inbox_events WHERE consumer_group = {group} AND event_id IN ({ids})"
    with on_primary(connection):
        return bool(run_on_driver(connection, find, row | {"group": records[0].group})[1])


class _Paused:
    """Runs a session's two halves in a context of its own, so that nothing of one event reaches the next."""

    def __init__(self, record: Delivery, halves: Generator[None], sessions: Sessions) -> None:
        self.record, self._halves = record, halves
        self._context, self._is_async = copy_context(), sessions.async_class is not None

    def resume(self, failure: Exception | None = None) -> None:
        half = partial(self._halves.throw, failure) if failure else partial(next, self._halves, None)
        if self._is_async:
            await_only(_within(self._context, greenlet_spawn(half)))
        else:
            self._context.run(half)


@types.coroutine
def _within(context: Context, coroutine: Coroutine[Any, Any, None]) -> Generator[Any, Any, None]:
    """A task would do this too, but at the price of two turns of the event loop."""
    step: Callable[[], object] = partial(coroutine.send, None)
    while True:
        try:
            awaited = context.run(step)
        except StopIteration:
            return
        try:
            step = partial(coroutine.send, (yield awaited))
        except BaseException as error:
            step = partial(coroutine.throw, error)
