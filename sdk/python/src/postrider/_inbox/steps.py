"""Runs one step of a record in a worker, and reports its outcome to the log, the metrics and the service."""

import inspect
import logging
import sys
import time
from collections.abc import Callable
from typing import Any

from .._backlog.delivery import Delivery, Step
from .._backlog.policy import OnFailure, wait_kind
from .._base.errors import ConsumerError, DisconnectedError, EarlyReplayError, error_class, own_frames, reason, summary
from .attempt import APPLIED, IGNORED
from .batch import Batches
from .handlers import Event
from .inbox import Inbox
from .metrics import Metrics

log = logging.getLogger("postrider")

ASYNC_HOOK = "on_dead_letter is async; {}"

OnDeadLetter = Callable[[Event[Any], BaseException], object]


class Steps:
    def __init__(
        self, inbox: Inbox, batch: int, on_failure: OnFailure, on_dead_letter: OnDeadLetter | None, group: str
    ) -> None:
        self.inbox, self.batches, self.metrics = inbox, Batches(inbox, batch), Metrics(group)
        self._holds, self._on_dead_letter = on_failure == "hold", on_dead_letter

    def run(self, record: Delivery, raise_if_canceled: Callable[[], None]) -> BaseException | None:
        began = time.monotonic()
        try:
            if record.step is Step.PARK:
                self.inbox.park(record)
            else:
                outcome = self.inbox.apply(record, raise_if_canceled)
        except BaseException as error:  # Not even sys.exit() in a handler may end a worker.
            raise_if_canceled()  # The record then keeps its offset, and the next owner reads it again.
            if isinstance(error, EarlyReplayError) and record.last_failure != str(error):
                record.last_failure = str(error)
                log.info("%s: %s", record, error, extra=record.log_fields())
            elif (kind := wait_kind(error)) != "behind":
                self._log_failure(record, error, kind)
                if self._holds or error_class(error) == "retriable":
                    self.metrics.attempted(record, "retry", time.monotonic() - began)
            return error
        if record.step is Step.PARK and record.error:
            self._announce(record, record.error)
        else:
            self._report(record, outcome, time.monotonic() - began)
        return None

    def run_batch(
        self, records: list[Delivery], reach: Callable[[Delivery], None], raise_if_canceled: Callable[[], None]
    ) -> int | None:
        """Returns how many of the records are finished, or None if the batch has failed."""
        began = time.monotonic()
        try:
            outcomes = self.batches.apply(records, reach, raise_if_canceled)
        except BaseException as error:
            raise_if_canceled()
            log.info("the batch at %s is split: %s", records[0].position, summary(error))
            return None
        took = time.monotonic() - began
        for record, outcome in zip(records, outcomes, strict=False):
            self._report(record, outcome, took / len(outcomes))
        return len(outcomes)

    def _report(self, record: Delivery, outcome: str, took: float) -> None:
        self.metrics.attempted(record, "ok" if outcome in (APPLIED, IGNORED) else "duplicate", took)
        if log.isEnabledFor(logging.INFO):
            log.info("%s %s", outcome, record, extra=record.log_fields())

    def _announce(self, record: Delivery, error: BaseException) -> None:
        kind, fields = error_class(error), record.log_fields(summary(error))
        self.metrics.gave_up(record, kind)
        message = "%s is a dead letter (%s); see: postrider deadletters list --group %s"
        log.error(message, record, kind, record.group, extra=fields)
        if not self._on_dead_letter:
            return
        if isinstance(error, DisconnectedError) and error.__cause__:
            error = error.__cause__
        try:
            with self.inbox.host.context():
                result = self._on_dead_letter(self.inbox.handlers._event_of(record, self.inbox.reader), error)
            if inspect.isawaitable(result):
                if not (bridge := self.inbox.host.bridge):  # A decorator has hidden that.
                    raise ConsumerError(ASYNC_HOOK.format(self.inbox.host.instead_of_async))
                bridge.wait(result)
        except (Exception, SystemExit) as failure:
            log.error("on_dead_letter failed for %s: %s", record, summary(failure), extra=fields)

    def _log_failure(self, record: Delivery, error: BaseException, kind: str) -> None:
        cause, stack = sys.intern(summary(error)), ""
        is_new, record.last_failure, fields = cause != record.last_failure, cause, record.log_fields(cause)
        record.note_failure()
        if kind == "retry-after":
            log.log(
                logging.INFO if is_new else logging.DEBUG, "%s waits at its handler's request", record, extra=fields
            )
            return
        if is_new and not isinstance(error, ConsumerError):
            stack = "".join(f"\n  at {f.name} ({f.filename}:{f.lineno})" for f in own_frames(error))
        message = "%s failed, attempt %d, at %s: %s%s"
        log.warning(message, record, record.attempts, record.position, cause, stack, extra=fields)
        if self._holds and record.attempts == 1:
            log.warning(
                "%s holds its partition; for the error's message, set this logger to DEBUG", record, extra=fields
            )
        # Until there is a dead letter, only this has the message. It can quote the payload, so the user must ask.
        if log.isEnabledFor(logging.DEBUG):
            log.debug("%s: %r", record, reason(error, is_secret=record.is_secret), extra=fields)
