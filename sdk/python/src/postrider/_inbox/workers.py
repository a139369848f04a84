"""Runs attempts, in threads or on an event loop."""

import asyncio
import logging
import queue
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import nullcontext
from contextvars import Context, copy_context
from functools import partial
from typing import Any, TypeVar, cast

from .._backlog.backlog import Backlog
from .._backlog.partition import Partition
from .._backlog.policy import Policy
from .host import Bridge
from .pool_share import share_of
from .steps import Steps

log = logging.getLogger("postrider")

_Result = TypeVar("_Result")


class Workers(ABC):
    def __init__(self, steps: Steps, policy: Policy, count: int, submit: Callable[[Partition], None]) -> None:
        self.steps, self.skips = steps, policy.on_failure == "skip"
        self.backlog = Backlog(policy, count, submit, batch=steps.batches.size)
        host = steps.inbox.host
        self._share = share_of(host.pool, host.max_connections)
        # Where the database serves one at a time, other work queues with the attempts, or it would starve.
        self._takes_turns = host.database == "sqlite" or host.max_connections == 1

    @abstractmethod
    def start(self, function: Callable[[], _Result]) -> Future[_Result]:
        """Runs something that uses the database, for a thread of the consumer's own."""

    def has_lost_one(self) -> bool:
        return False

    def _attempt(self, partition: Partition, raise_if_canceled: Callable[[], None] = lambda: None) -> None:
        if len(records := self.backlog.begin(partition)) == 1:
            self.backlog.end(partition, records[0], self.steps.run(records[0], raise_if_canceled))
        elif records:
            finished = self.steps.run_batch(records, partial(self.backlog.reach, partition), raise_if_canceled)
            self.backlog.end_batch(partition, records, finished)


class Threads(Workers):
    def __init__(self, steps: Steps, policy: Policy, count: int, name: str) -> None:
        self._queue: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        super().__init__(steps, policy, count, lambda partition: self._queue.put(partial(self._take_turn, partition)))
        self._name = name
        # These serve the other work. They last too, because a connection can belong to its thread.
        self._others: list[threading.Thread] = []
        self._other_work: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._idle, self._lock, self._is_closed = threading.Semaphore(0), threading.Lock(), False
        self._threads = [self._new_thread(self._queue, str(n)) for n in range(count)]

    def start(self, function: Callable[[], _Result]) -> Future[_Result]:
        future: Future[_Result] = Future()

        def run() -> None:
            try:
                settle = partial(future.set_result, function())
            except Exception as error:
                settle = partial(future.set_exception, error)
            self._idle.release()  # The caller may start more as soon as it has the result.
            settle()

        with self._lock:
            if self._is_closed:
                future.cancel()
            elif self._takes_turns:
                self._queue.put(run)
            else:
                if not self._idle.acquire(blocking=False):  # Work that hangs holds up no other.
                    self._others.append(self._new_thread(self._other_work, "database"))
                self._other_work.put(run)
        return future

    def _new_thread(self, source: queue.SimpleQueue[Callable[[], None] | None], name: str) -> threading.Thread:
        def serve() -> None:
            try:
                while work := source.get():
                    copy_context().run(work)  # Nothing of one event may reach the next.
            finally:
                self.steps.inbox.host.end_thread()

        # A daemon cannot keep the process alive with a handler that never returns.
        thread = threading.Thread(target=serve, name=f"{self._name}-{name}", daemon=True)
        thread.start()
        return thread

    def has_lost_one(self) -> bool:
        return not all(thread.is_alive() for thread in self._threads)

    def _take_turn(self, partition: Partition) -> None:
        turn = self._share.enter()
        try:
            if turn:
                turn.result()
            self._attempt(partition)
        finally:
            self._share.leave(turn)

    def drain(self, timeout: float) -> None:
        self.backlog.stop()
        deadline = time.monotonic() + timeout
        while self.backlog.is_busy() and time.monotonic() < deadline:
            time.sleep(0.005)
        if self.backlog.is_busy():
            log.warning("abandoning handlers that outlasted the shutdown; their events will be delivered again")

    def close(self) -> None:
        with self._lock:
            self._is_closed = True
        for source, threads in ((self._queue, self._threads), (self._other_work, self._others)):
            for _ in threads:
                source.put(None)
        deadline = time.monotonic() + 0.2
        for thread in self._threads + self._others:
            thread.join(deadline - time.monotonic())


class Tasks(Workers):
    def __init__(self, steps: Steps, policy: Policy, count: int) -> None:
        super().__init__(steps, policy, count, self._submit)
        self._loop, self._context = asyncio.get_running_loop(), copy_context()
        self._slots, self._bridge = asyncio.Semaphore(count), cast(Bridge, steps.inbox.host.bridge)
        self._tasks: set[asyncio.Task[Any]] = set()
        self._others: set[asyncio.Task[Any]] = set()
        self._canceled = self._closed = False

    def start(self, function: Callable[[], _Result]) -> Future[_Result]:
        async def run() -> _Result:
            if self._closed:
                raise asyncio.CancelledError
            if task := asyncio.current_task():
                self._others.add(task)
                task.add_done_callback(self._others.discard)
            async with self._slots if self._takes_turns else nullcontext():
                return cast(_Result, await self._bridge.spawn(function))

        return asyncio.run_coroutine_threadsafe(run(), self._loop)

    def _submit(self, partition: Partition) -> None:
        self._loop.call_soon_threadsafe(self._spawn, partition, self._context.copy())

    def _spawn(self, partition: Partition, context: Context) -> None:
        """Each attempt has its own task and context, so that nothing of one event reaches the next."""
        task = self._loop.create_task(self._work(partition), context=context)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _work(self, partition: Partition) -> None:
        async with self._slots:
            turn = self._share.enter()
            try:
                if turn:
                    await asyncio.wrap_future(turn)
                self._raise_if_canceled()
                await self._bridge.spawn(partial(self._attempt, partition, self._raise_if_canceled))
            finally:
                self._share.leave(turn)

    def _raise_if_canceled(self) -> None:
        """A handler that swallows the shutdown's cancellation returns as if it had finished."""
        if self._canceled:
            raise asyncio.CancelledError

    async def drain(self, timeout: float) -> None:
        self.backlog.stop()
        deadline = time.monotonic() + timeout
        try:
            while (self._tasks or self.backlog.is_busy()) and time.monotonic() < deadline:
                await asyncio.sleep(0.005)
        finally:
            self._canceled = True
            for task in self._tasks:
                task.cancel()
        if self._tasks:
            log.warning("canceling handlers that outlasted the shutdown; their events will be delivered again")
            await asyncio.wait(self._tasks, timeout=1)

    async def close(self) -> None:
        self._closed = True
        try:
            if self._others:
                await asyncio.wait(self._others, timeout=0.2)
        finally:
            for task in self._others:
                task.cancel()
