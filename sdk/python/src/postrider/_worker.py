"""Runs consumers as a whole process, with its signals, logging and probes."""

from __future__ import annotations

import asyncio
import logging
import signal
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from typing import Any

from ._consumer import InTasks, InThreads

log = logging.getLogger("postrider")

AnyConsumer = InThreads[Any] | InTasks[Any]

SIGNALS = (signal.SIGTERM, signal.SIGINT)


def run(*consumers: AnyConsumer, listen: str | None = None) -> None:
    """Runs consumers of any kind until SIGTERM or SIGINT, and then stops them together.

    A second signal ends the process at once. If a consumer cannot start, or can never go on, this stops the others and
    raises. It logs to standard error, unless logging is already configured.

    Args:
        listen: An address such as "127.0.0.1:9090", at which to serve /healthz, /readyz and /metrics.
    """
    if threading.current_thread() is not threading.main_thread():
        raise RuntimeError("only the main thread gets signals; in another, use the consumer in a `with` block")
    worker = Worker(consumers, listen)
    with _stopped_by_signals(worker):
        worker.run()


class Worker:
    def __init__(self, consumers: Sequence[AnyConsumer], listen: str | None) -> None:
        if not consumers or not all(isinstance(consumer, InThreads | InTasks) for consumer in consumers):
            raise TypeError("run needs one or more consumers, each as an argument of its own")
        self._consumers, self._listen = consumers, listen
        self.is_stopping = False  # A signal's handler sets this, and so must take no lock.

    def run(self) -> None:
        if not log.hasHandlers():
            logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
        with ExitStack() as stack:
            if self._listen is not None:
                from ._probes import serving  # Most processes need no HTTP server.

                stack.enter_context(serving(self._listen, self._consumers))
            asyncio.run(self._run_all())

    async def _run_all(self) -> None:
        with ThreadPoolExecutor(len(self._consumers), "postrider") as threads:
            outcomes = await asyncio.gather(*(self._run(c, threads) for c in self._consumers), return_exceptions=True)
        for consumer in self._consumers:
            if bridge := consumer._host.bridge:
                await bridge.spawn(consumer._host.end_thread)
        if failure := next((outcome for outcome in outcomes if outcome is not None), None):
            raise failure

    async def _run(self, consumer: AnyConsumer, threads: ThreadPoolExecutor) -> None:
        try:
            if isinstance(consumer, InTasks):
                async with consumer:
                    await self._watch(consumer)
            else:
                await asyncio.wrap_future(threads.submit(consumer.__enter__))
                try:
                    await self._watch(consumer)
                finally:
                    await asyncio.wrap_future(threads.submit(consumer.__exit__))
        finally:
            self.is_stopping = True

    async def _watch(self, consumer: AnyConsumer) -> None:
        """A consumer that waits for an operator has not failed. A restart could even interrupt a restore."""
        log.info("consumer %s started", consumer._group)
        while not self.is_stopping:
            if consumer._poller and consumer._poller.has_died:
                self.is_stopping = True
                raise RuntimeError(f"a thread of the consumer {consumer._group} has died, so it cannot go on")
            await asyncio.sleep(0.1)


@contextmanager
def _stopped_by_signals(worker: Worker) -> Iterator[None]:
    def stop(*_: object) -> None:
        worker.is_stopping = True
        for number in SIGNALS:
            signal.signal(number, signal.SIG_DFL)

    before = {number: signal.signal(number, stop) for number in SIGNALS}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler or signal.SIG_DFL)
