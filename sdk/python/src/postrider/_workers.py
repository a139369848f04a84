"""Runs attempts, in threads or on an event loop."""

import asyncio
import logging
import queue
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextvars import Context, copy_context
from typing import Any, TypeVar

from sqlalchemy.util import greenlet_spawn

from ._backlog import Backlog
from ._partition import Partition
from ._policy import Policy
from ._steps import Steps

log = logging.getLogger("postrider")

# A shutdown waits this many seconds for running handlers.
SHUTDOWN_GRACE = 10.0

_Result = TypeVar("_Result")


class Workers(ABC):
    def __init__(self, steps: Steps, policy: Policy, count: int, submit: Callable[[Partition], None]) -> None:
        self.steps, self.skips = steps, policy.on_failure == "skip"
        self.backlog = Backlog(policy, count, submit)

    @abstractmethod
    def call(self, function: Callable[[], _Result]) -> _Result:
        """Runs something that uses the database, for a thread of the consumer's own."""

    def _attempt(self, partition: Partition, raise_if_canceled: Callable[[], None] = lambda: None) -> None:
        if record := self.backlog.begin(partition):
            self.backlog.end(partition, record, self.steps.run(record, raise_if_canceled))


class Threads(Workers):
    def __init__(self, steps: Steps, policy: Policy, count: int, name: str) -> None:
        self._queue: queue.SimpleQueue[Partition | None] = queue.SimpleQueue()
        super().__init__(steps, policy, count, self._queue.put)
        # As daemons, they cannot keep the process alive with a handler that never returns.
        self._threads = [threading.Thread(target=self._work, name=f"{name}-{n}", daemon=True) for n in range(count)]
        for thread in self._threads:
            thread.start()

    def call(self, function: Callable[[], _Result]) -> _Result:
        return function()

    def _work(self) -> None:
        while partition := self._queue.get():
            self._attempt(partition)

    def stop(self) -> None:
        self.backlog.stop()
        deadline = time.monotonic() + SHUTDOWN_GRACE
        while self.backlog.is_busy() and time.monotonic() < deadline:
            time.sleep(0.005)
        for _ in self._threads:
            self._queue.put(None)
        for thread in self._threads:
            thread.join(max(0.1, deadline - time.monotonic()))
        if any(thread.is_alive() for thread in self._threads):
            log.warning("abandoning handlers that outlasted the shutdown; their events will be delivered again")


class Tasks(Workers):
    def __init__(self, steps: Steps, policy: Policy, count: int) -> None:
        super().__init__(steps, policy, count, self._submit)
        self._loop, self._context = asyncio.get_running_loop(), copy_context()
        self._slots = asyncio.Semaphore(count)
        self._tasks: set[asyncio.Task[Any]] = set()
        self._canceled = False

    def call(self, function: Callable[[], _Result]) -> _Result:
        async def run() -> _Result:
            self._raise_if_canceled()
            if task := asyncio.current_task():
                self._tasks.add(task)
                task.add_done_callback(self._tasks.discard)
            return await greenlet_spawn(function)

        return asyncio.run_coroutine_threadsafe(run(), self._loop).result()

    def _submit(self, partition: Partition) -> None:
        self._loop.call_soon_threadsafe(self._spawn, partition, self._context.copy())

    def _spawn(self, partition: Partition, context: Context) -> None:
        """Each attempt has its own task and context, so that nothing of one event reaches the next."""
        task = self._loop.create_task(self._work(partition), context=context)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _work(self, partition: Partition) -> None:
        async with self._slots:
            self._raise_if_canceled()
            # This is how SQLAlchemy runs its own synchronous code on an async driver, without blocking the loop.
            await greenlet_spawn(self._attempt, partition, self._raise_if_canceled)

    def _raise_if_canceled(self) -> None:
        """A handler that swallows the shutdown's cancellation returns as if it had finished."""
        if self._canceled:
            raise asyncio.CancelledError

    async def stop(self) -> None:
        self.backlog.stop()
        deadline = time.monotonic() + SHUTDOWN_GRACE
        try:
            while (self._tasks or self.backlog.is_busy()) and time.monotonic() < deadline:
                await asyncio.sleep(0.005)
        finally:
            self._canceled = True
            for task in self._tasks:
                task.cancel()
        if self._tasks:
            log.warning("canceling handlers that outlasted the shutdown; their events will be delivered again")
            await asyncio.wait(self._tasks, timeout=SHUTDOWN_GRACE / 2)
