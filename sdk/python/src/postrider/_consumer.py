"""The two consumers, which differ only in where their handlers run."""

from __future__ import annotations

import asyncio
import inspect
import logging
import re
from collections.abc import Mapping, Sequence
from datetime import timedelta
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any, Self

from sqlalchemy import Engine, QueuePool, SingletonThreadPool, StaticPool
from sqlalchemy.orm import sessionmaker

from ._database import database_of
from ._handlers import Handlers
from ._inbox import Inbox
from ._policy import OnFailure, Policy
from ._sessions import Sessions
from ._status import Status
from ._steps import OnDeadLetter, Steps
from ._workers import Tasks, Threads, Workers

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncEngine, async_sessionmaker

    from ._poller import Poller

log = logging.getLogger("postrider")


class _Base:
    def __init__(
        self,
        sessions: Sessions,
        handlers: Handlers,
        kafka: Mapping[str, Any],
        group: str,
        topics: Sequence[str],
        on_failure: OnFailure,
        retry_for: timedelta,
        unknown_type_for: timedelta,
        create_topics: bool,
        concurrency: int,
        on_dead_letter: OnDeadLetter | None,
    ) -> None:
        if not find_spec("confluent_kafka"):
            raise ImportError("a consumer needs confluent-kafka; install it, or this package with its extra [kafka]")
        if not re.fullmatch(r"[A-Za-z0-9._-]{1,242}", group):
            raise ValueError(f"the group {group!r} cannot be part of a topic's name; use letters, digits and . _ -")
        if isinstance(topics, str) or not topics or any(topic.startswith("^") for topic in topics):
            raise ValueError('topics must be a list of names, such as ["Order-events"]')
        if on_failure not in ("dead-letter", "skip", "hold"):
            raise ValueError(f'on_failure is {on_failure!r}; use "dead-letter", "skip" or "hold"')
        if not isinstance(concurrency, int) or concurrency < 1:
            raise ValueError(f"concurrency is {concurrency!r}; use a whole number of at least 1")
        _check_engine(sessions.engine)
        self._is_async, self._handlers = sessions.async_class is not None, handlers
        handlers._require_kind(is_async=self._is_async)
        if not self._is_async and inspect.iscoroutinefunction(on_dead_letter):
            raise TypeError("on_dead_letter is async; use AsyncConsumer, or a plain def")
        inbox = Inbox(sessions, handlers, group, list(topics), on_failure)
        self._steps = Steps(inbox, handlers, on_failure, on_dead_letter, group)
        self._policy = Policy(on_failure, retry_for.total_seconds(), unknown_type_for.total_seconds())
        self._concurrency = _fit_concurrency(sessions.engine, concurrency)
        self._kafka, self._group, self._topics, self._create_topics = dict(kafka), group, list(topics), create_topics
        self._poller: Poller | None = None
        self._entered = False

    def status(self) -> Status:
        """Says whether the consumer runs, and which events wait for what. It asks no server."""
        return self._poller.status() if self._poller else Status(False, "it has not been started", (), ())

    def _check_start(self) -> None:
        if self._entered:
            raise RuntimeError("the consumer is already running; make another for a second member of the group")
        self._handlers._require_kind(is_async=self._is_async)

    def _new_poller(self, workers: Workers) -> Poller:
        from ._poller import Poller  # A service that only writes has no Kafka client.

        return Poller(self._kafka, self._group, self._topics, self._create_topics, workers)


class Consumer(_Base):
    """Applies the events of some topics in background threads, for the length of a `with` block.

    A partition's records are applied one at a time. While one waits for a retry, the other keys go on.

    Args:
        engine: An engine, or your sessionmaker if the handlers need its class and hooks.
        kafka: librdkafka's settings, such as bootstrap.servers and sasl.username.
        on_failure: With "dead-letter", a failed record goes to the topic `<group>.dead`, and its key's later events
            follow it until you replay them. With "skip", they go on. With "hold", its whole partition waits.
        retry_for: How long a failing handler is retried. An unavailable database is retried without limit.
        unknown_type_for: How long a type without a handler is retried. This should outlast a deploy.
        create_topics: Whether to create missing `topics` too. The dead-letter and replay topics always are.
        concurrency: How many partitions are handled at once. It stays below the pool's limit, and is 1 on SQLite.
        on_dead_letter: Is called with the event and the exception, once a dead letter is stored.
    """

    def __init__(
        self,
        engine: Engine | sessionmaker[Any],
        handlers: Handlers,
        *,
        kafka: Mapping[str, Any],
        group: str,
        topics: Sequence[str],
        on_failure: OnFailure = "dead-letter",
        retry_for: timedelta = timedelta(minutes=15),
        unknown_type_for: timedelta = timedelta(minutes=15),
        create_topics: bool = False,
        concurrency: int = 1,
        on_dead_letter: OnDeadLetter | None = None,
    ) -> None:
        options = kafka, group, topics, on_failure, retry_for, unknown_type_for, create_topics, concurrency
        super().__init__(Sessions.of_sync(engine), handlers, *options, on_dead_letter)

    def __enter__(self) -> Self:
        self._check_start()
        self._workers = Threads(self._steps, self._policy, self._concurrency, f"handler-{self._group}")
        try:
            self._poller = self._new_poller(self._workers)
        except BaseException:
            self._workers.stop()
            raise
        self._poller.start()
        self._entered = True
        return self

    def __exit__(self, *_: object) -> None:
        """Waits up to ten seconds for running handlers, commits the offsets and leaves the group."""
        try:
            self._workers.stop()
        finally:
            self._entered = False
            if self._poller:
                self._poller.stop()


class AsyncConsumer(_Base):
    """This is Consumer for async handlers, which run on the event loop for the length of an `async with` block."""

    def __init__(
        self,
        engine: AsyncEngine | async_sessionmaker[Any],
        handlers: Handlers,
        *,
        kafka: Mapping[str, Any],
        group: str,
        topics: Sequence[str],
        on_failure: OnFailure = "dead-letter",
        retry_for: timedelta = timedelta(minutes=15),
        unknown_type_for: timedelta = timedelta(minutes=15),
        create_topics: bool = False,
        concurrency: int = 4,
        on_dead_letter: OnDeadLetter | None = None,
    ) -> None:
        options = kafka, group, topics, on_failure, retry_for, unknown_type_for, create_topics, concurrency
        super().__init__(Sessions.of_async(engine), handlers, *options, on_dead_letter)

    async def __aenter__(self) -> Self:
        self._check_start()
        self._workers = Tasks(self._steps, self._policy, self._concurrency)
        self._poller = await asyncio.to_thread(self._new_poller, self._workers)  # It can wait for a token.
        self._poller.start()
        self._entered = True
        return self

    async def __aexit__(self, *_: object) -> None:
        """Cancels the handlers that still run after ten seconds, commits the offsets and leaves the group."""
        try:
            await self._workers.stop()
        finally:
            self._entered = False
            if self._poller:
                await asyncio.to_thread(self._poller.stop)


def _check_engine(engine: Engine) -> None:
    """Refuses an engine on which no event could ever be applied safely."""
    if isinstance(engine.pool, StaticPool | SingletonThreadPool):
        raise ValueError(
            f"the engine has a {type(engine.pool).__name__}, so a handler cannot have a transaction of its own; "
            "use a database file, or postrider.testing.deliver in a test"
        )
    level = engine.get_execution_options().get("isolation_level") or engine.dialect._on_connect_isolation_level
    # On SQLite, the service may send its own BEGIN.
    if database_of(engine.dialect) != "sqlite" and str(level).upper() == "AUTOCOMMIT":
        raise ValueError("the engine is in autocommit mode, so nothing is atomic; use one without it")


def _fit_concurrency(engine: Engine, wanted: int) -> int:
    """Leaves the service a connection. SQLite has only one writer at a time."""
    pool = engine.pool
    if engine.dialect.name == "sqlite":
        return 1
    if isinstance(pool, QueuePool) and pool._max_overflow >= 0:
        limit = max(1, pool.size() + pool._max_overflow - 1)
        if wanted > limit:
            log.warning("concurrency is %d instead of %d; raise the engine's pool_size for more", limit, wanted)
            return limit
    return wanted
