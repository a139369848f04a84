"""Applies several events of a partition in one transaction. Whatever is unusual is left to an attempt of its own."""

import logging
import time
import types
from collections import deque
from collections.abc import Callable, Coroutine, Generator, Iterator, Sequence
from contextlib import AbstractContextManager, suppress
from contextvars import Context, copy_context
from dataclasses import dataclass
from functools import partial
from typing import Any

from .._backlog.delivery import Delivery
from .._base.errors import ConsumerError, independent_of_event, summary
from .._base.port import Connection, Transaction
from .._base.tracing import continued_trace
from .._outbox.cause import handlers_on, set_cause
from .attempt import APPLIED, HOOK_FAILED, IGNORED
from .claim import Claim
from .handlers import Entry, Event
from .host import Bridge
from .inbox import Inbox

log = logging.getLogger("postrider")

MAX_BATCH = 1000
# A batch that has run for so many seconds starts no further handler, because a rebalance or a shutdown would wait.
_TIME_LIMIT = 2
_DUPLICATE = "one of its events may be a duplicate"


class Batches:
    def __init__(self, inbox: Inbox, size: int) -> None:
        self._inbox, self.size = inbox, size

    def apply(
        self, records: Sequence[Delivery], reach: Callable[[Delivery], None], before_commit: Callable[[], None]
    ) -> list[str]:
        """Returns the outcomes of the first records, which are finished. It calls reach before each handler."""
        with self._inbox.connections.connect_for(records[0]) as connection:
            with independent_of_event():
                outcomes = self._plan(connection, records)
                # These are of CloudEvents, which may have been stored without their source.
                bare_ids = [record.bare_id for record in records[: len(outcomes)] if record.bare_id]
                has_bare_id = self._inbox.table.has_any(connection, bare_ids)
            if has_bare_id:
                raise ConsumerError(_DUPLICATE)
            if new := [record for record, outcome in zip(records, outcomes, strict=False) if outcome == APPLIED]:
                with connection.begin() as transaction, handlers_on(connection):
                    Batch(self._inbox, connection, transaction, new, reach, before_commit).run()
                self._inbox.applied[new[0].topic, new[0].partition] += len(new)
            return outcomes

    def _plan(self, connection: Connection, records: Sequence[Delivery]) -> list[str]:
        """Ends before the first record that cannot share a transaction."""
        outcomes: list[str] = []
        for record in records:
            self._inbox.identify(record)
        parked = self._inbox.parked.among(connection, records)
        for record in records:
            if self._inbox.handlers._ignores(record.type):
                outcomes.append(IGNORED)
            elif self._is_usual(record) and record not in parked:
                outcomes.append(APPLIED)
            else:
                record.is_alone = True
                break
        return outcomes

    def _is_usual(self, record: Delivery) -> bool:
        place, entry = (record.topic, record.partition), self._inbox.handlers._types.get(record.type)
        # Any event of the last owner's last batch may have killed it, which only single attempts can show.
        is_suspect = record.offset < self._inbox.suspects.get(place, 0) and self._inbox.applied[place] < self.size
        is_foreign = self._inbox.is_foreign(record)
        return bool(record.id and entry and not is_suspect and not is_foreign and self._inbox.host.can_batch(entry))


@dataclass
class Batch:
    """The events of one transaction, which the host takes one at a time."""

    inbox: Inbox
    connection: Connection
    transaction: Transaction
    records: list[Delivery]
    reach: Callable[[Delivery], None]
    before_commit: Callable[[], None]

    def run(self) -> None:
        self._turn, self._todo, paused, host = self._turns(), deque(self.records), list[_Paused](), self.inbox.host
        try:
            while self._todo:
                paused.append(_Paused(self._todo[0], host.run_batch(self.connection, self), host.bridge))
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
                log.error(HOOK_FAILED, each.record, host.hook, summary(error))

    def take(self) -> tuple[Entry, Event[Any]]:
        """Ends the last event's turn, and begins that of the next."""
        next(self._turn)
        self._record = self._todo.popleft()
        return self.inbox.handlers._decode(self._record, self.inbox.reader)

    def handling(self) -> AbstractContextManager[None]:
        """Surrounds the handler of the event that was taken, and its hooks that precede the commit."""
        set_cause(self.connection, self._record)
        return continued_trace(self._record)

    def has_next_of_its_type(self) -> bool:
        return bool(self._todo) and self._todo[0].type == self._record.type

    def _turns(self) -> Iterator[None]:
        """Yields before each handler, whose event then has its inbox row. It ends with the proof of those rows."""
        connection, deadline = self.connection, time.monotonic() + _TIME_LIMIT
        # SQLite has no round trips to save, and no way to keep a handler's COMMIT from saving the later events' rows.
        for part in [[each] for each in self.records] if connection.database == "sqlite" else [self.records]:
            claim = self._claim(connection, part)
            for record in part:
                if time.monotonic() > deadline:
                    raise ConsumerError(f"it has taken more than {_TIME_LIMIT} s")
                self.reach(record)
                yield
                self.before_commit()
                if not self.transaction.is_active or claim.has_ended():
                    raise ConsumerError(self.inbox.host.rolled_back)
            if not claim.prove():
                raise ConsumerError(self.inbox.host.rolled_back)

    def _claim(self, connection: Connection, records: list[Delivery]) -> Claim:
        with independent_of_event():
            connection.require_transaction()
            claim = Claim(connection, self.inbox.table, records, contested=True)
            if claim.server:
                self.inbox.connections.admit(records[0], claim.server)
            oldest = min(map(Delivery.origin_seconds, records))
            if claim.is_new and not self.inbox.table.before_horizon(connection, oldest):
                claim.begin()
                return claim
        raise ConsumerError(_DUPLICATE)


class _Paused:
    """Runs both halves of run_batch in a context of their own, so that nothing of one event reaches the next."""

    def __init__(self, record: Delivery, halves: Generator[None], bridge: Bridge | None) -> None:
        self.record, self._halves = record, halves
        self._context, self._bridge = copy_context(), bridge

    def resume(self, failure: Exception | None = None) -> None:
        half = partial(self._halves.throw, failure) if failure else partial(next, self._halves, None)
        if self._bridge:
            self._bridge.wait(_within(self._context, self._bridge.spawn(half)))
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
