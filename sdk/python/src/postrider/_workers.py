"""Runs attempts, in threads or on an event loop."""

import asyncio
import logging
import os
import queue
import threading
import time
import traceback
from collections.abc import Callable
from contextvars import Context, copy_context

import sqlalchemy
from sqlalchemy.util import greenlet_spawn

from ._backlog import Backlog, Partition
from ._errors import ConsumerError, reason, summary
from ._inbox import Inbox
from ._policy import Policy
from ._record import Record

log = logging.getLogger("postrider")

# A shutdown waits this many seconds for running handlers.
SHUTDOWN_GRACE = 10.0

_LIBRARIES = tuple(directory + os.sep for directory in (os.path.dirname(__file__), sqlalchemy.__path__[0]))


class _Workers:
    def __init__(self, inbox: Inbox, policy: Policy, count: int, submit: Callable[[Partition], None]) -> None:
        self._inbox, self._holds = inbox, policy.holds
        self.backlog = Backlog(policy, count, submit)

    def _attempt(self, partition: Partition, raise_if_canceled: Callable[[], None] = lambda: None) -> None:
        if not (record := self.backlog.begin(partition)):
            return
        try:
            outcome = self._inbox.apply(record, raise_if_canceled)
        except BaseException as error:  # Not even sys.exit() in a handler may end a worker.
            raise_if_canceled()  # The record then keeps its offset, and the next owner reads it again.
            self._log_failure(record, error)
            self.backlog.end(partition, error)
        else:
            log.info("%s %s", outcome, record)
            self.backlog.end(partition, None)

    def _log_failure(self, record: Record, error: BaseException) -> None:
        cause, stack = summary(error), ""
        if cause != record.last_failure and not isinstance(error, ConsumerError):
            # The libraries' frames would bury the one that matters, which is in the handler.
            own = (f for f in traceback.extract_tb(error.__traceback__) if not f.filename.startswith(_LIBRARIES))
            stack = "".join(f"\n  at {f.name} ({f.filename}:{f.lineno})" for f in own if "contextlib" not in f.filename)
        record.last_failure = cause
        log.warning("%s failed, attempt %d, at %s: %s%s", record, record.attempts, record.position, cause, stack)
        # A held event has no dead letter to carry the message. It can quote the payload, so the user must ask for it.
        if self._holds:
            if record.attempts == 1:
                log.warning("%s holds its partition; for the error's message, set this logger to DEBUG", record)
            log.debug("%s: %r", record, reason(error))


class Threads(_Workers):
    def __init__(self, inbox: Inbox, policy: Policy, count: int, name: str) -> None:
        self._queue: queue.SimpleQueue[Partition | None] = queue.SimpleQueue()
        super().__init__(inbox, policy, count, self._queue.put)
        # As daemons, they cannot keep the process alive with a handler that never returns.
        self._threads = [threading.Thread(target=self._work, name=f"{name}-{n}", daemon=True) for n in range(count)]
        for thread in self._threads:
            thread.start()

    def _work(self) -> None:
        while partition := self._queue.get():
            self._attempt(partition)

    def stop(self) -> None:
        self.backlog.stop()
        for _ in self._threads:
            self._queue.put(None)
        deadline = time.monotonic() + SHUTDOWN_GRACE
        for thread in self._threads:
            thread.join(max(0, deadline - time.monotonic()))
        if any(thread.is_alive() for thread in self._threads):
            log.warning("abandoning handlers that outlasted the shutdown; their events will be delivered again")


class Tasks(_Workers):
    def __init__(self, inbox: Inbox, policy: Policy, count: int) -> None:
        super().__init__(inbox, policy, count, self._submit)
        self._loop, self._context = asyncio.get_running_loop(), copy_context()
        self._slots = asyncio.Semaphore(count)
        self._tasks: set[asyncio.Task[None]] = set()
        self._canceled = False

    def _submit(self, partition: Partition) -> None:
        self._loop.call_soon_threadsafe(self._spawn, partition, self._context.copy())

    def _spawn(self, partition: Partition, context: Context) -> None:
        """Each attempt has its own task and context, so that nothing of one event reaches the next."""
        task = self._loop.create_task(self._work(partition), context=context)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _work(self, partition: Partition) -> None:
        async with self._slots:
            # This is how SQLAlchemy runs its own synchronous code on an async driver, without blocking the loop.
            await greenlet_spawn(self._attempt, partition, self._raise_if_canceled)

    def _raise_if_canceled(self) -> None:
        """A handler that swallows the shutdown's cancellation returns as if it had finished."""
        if self._canceled:
            raise asyncio.CancelledError

    async def stop(self) -> None:
        self.backlog.stop()
        try:
            if self._tasks:
                await asyncio.wait(self._tasks, timeout=SHUTDOWN_GRACE)
        finally:
            self._canceled = True
            for task in self._tasks:
                task.cancel()
        if self._tasks:
            log.warning("canceling handlers that outlasted the shutdown; their events will be delivered again")
            await asyncio.wait(self._tasks, timeout=SHUTDOWN_GRACE / 2)
