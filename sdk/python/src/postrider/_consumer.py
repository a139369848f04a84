"""A consumer's options and its wiring. An adapter subclasses one of the two kinds, and provides the host."""

from __future__ import annotations

import asyncio
import inspect
import logging
import os
import re
import sys
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from datetime import timedelta
from functools import partialmethod
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any, Generic, Self, TypeVar

from ._backlog.policy import OnFailure, Policy
from ._decode.reader import Decode, Identify, Reader
from ._handlers import Handlers
from ._inbox.batch import MAX_BATCH
from ._inbox.handlers import HandlerSet
from ._inbox.host import Host
from ._inbox.inbox import Inbox
from ._inbox.steps import ASYNC_HOOK, OnDeadLetter, Steps
from ._inbox.workers import Tasks, Threads, Workers
from ._kafka.settings import Start, starts_at_latest
from ._kafka.status import Status

if TYPE_CHECKING:
    from ._kafka.poller import Poller

log = logging.getLogger("postrider")

_FORKED = "the consumer runs in process {}, from which this one was forked; enter its block after the fork"


Source = TypeVar("Source")


class BaseConsumer(ABC, Generic[Source]):
    _handlers_class: type[HandlerSet] = Handlers

    def __init__(
        self,
        engine: Source,
        handlers: HandlerSet,
        *,
        kafka: Mapping[str, Any],
        group: str,
        topics: Sequence[str],
        on_failure: OnFailure = "dead-letter",
        retry_for: timedelta = timedelta(minutes=15),
        unknown_type_for: timedelta = timedelta(minutes=15),
        create_topics: bool = False,
        concurrency: int = 1,
        partition_concurrency: int = 1,
        batch: int = 1,
        on_dead_letter: OnDeadLetter | None = None,
        continue_on_loss: bool = False,
        shutdown_timeout: timedelta = timedelta(seconds=10),
        start: Start | None = None,
        key_file: str | os.PathLike[str] | None = None,
        identify: Identify | None = None,
        decode: Decode | None = None,
        payload_columns: bool | None = None,
    ) -> None:
        """Checks the options, and asks no server.

        Args:
            kafka: librdkafka's settings, such as bootstrap.servers and sasl.username.
            on_failure: With "dead-letter", a failed record goes to the topic `<group>.dead`, and its key's later
                events follow it until you replay them. With "skip", they go on. With "hold", its whole partition waits.
            retry_for: How long a failing handler is retried. An unavailable database is retried without limit.
            unknown_type_for: How long a type without a handler is retried. This should outlast a deploy.
            create_topics: Whether to create missing `topics` too. The dead-letter and replay topics always are.
            concurrency: How many handlers run at once. It stays below the pool's limit, and is 1 on SQLite.
            partition_concurrency: How many of those may be for one partition, each with another key. It suits handlers
                that wait, and cannot be combined with batch or "hold".
            batch: How many events of a partition may share a transaction. If one fails, the handlers before it run
                again.
            on_dead_letter: Is called with the event and the exception, once a dead letter is stored.
            continue_on_loss: Whether to keep no positions in the database, and so to go on when Kafka has deleted
                unread records. A restored database then misses events. It suits a group whose members have separate
                databases.
            shutdown_timeout: How long the end of the block waits for running handlers. Kafka then gets a few seconds
                more.
            start: Where a group begins in a topic that it has never read: "earliest" (the default) or "latest".
            key_file: The relay's protect.encryption_key_file, with which encrypted fields are decrypted.
            identify: Returns a record's id and type. Where it returns None, the usual ones apply.
            decode: Gets a record and its handler's model. It returns the payload, a dict to validate, or JSON as bytes.
            payload_columns: Whether members beside a value's "payload" are the relay's record.value.fields, or the
                event's own. Without it, such a value is undecodable, unless the handler takes a dict or has a field
                "payload".
        """
        if not isinstance(handlers, self._handlers_class):
            raise TypeError(
                f"handlers is a {type(handlers).__name__} from {type(handlers).__module__}; import Handlers and "
                "the consumer from the same package, which is postrider or postrider.django"
            )
        if not re.fullmatch(r"[A-Za-z0-9._-]{1,242}", group):
            raise ValueError(f"the group {group!r} cannot be part of a topic's name; use letters, digits and . _ -")
        if isinstance(topics, str) or not topics or any(topic.startswith("^") for topic in topics):
            raise ValueError('topics must be a list of names, such as ["Order-events"]')
        if on_failure not in ("dead-letter", "skip", "hold"):
            raise ValueError(f'on_failure is {on_failure!r}; use "dead-letter", "skip" or "hold"')
        if not isinstance(concurrency, int) or concurrency < 1:
            raise ValueError(f"concurrency is {concurrency!r}; use a whole number of at least 1")
        if not isinstance(batch, int) or not 1 <= batch <= MAX_BATCH:
            raise ValueError(f"batch is {batch!r}; use a whole number from 1 to {MAX_BATCH}")
        _check_partition_concurrency(partition_concurrency, concurrency, batch, on_failure)
        if not isinstance(shutdown_timeout, timedelta) or shutdown_timeout < timedelta(0):
            raise ValueError(f"shutdown_timeout is {shutdown_timeout!r}; use one such as timedelta(seconds=30)")
        for name, limit in (("retry_for", retry_for), ("unknown_type_for", unknown_type_for)):
            if not isinstance(limit, timedelta):
                raise ValueError(f"{name} is {limit!r}; use one such as timedelta(minutes=15)")
        self._from_latest, self._has_decode = starts_at_latest(kafka, start), decode is not None
        reader, host = Reader(key_file, identify, decode, payload_columns), self._host_of(engine)
        self._host, self._is_async, self._handlers = host, host.bridge is not None, handlers
        handlers._require_kind(is_async=self._is_async, has_decode=self._has_decode)
        if not self._is_async and inspect.iscoroutinefunction(on_dead_letter):
            raise TypeError(ASYNC_HOOK.format(host.instead_of_async))
        inbox = Inbox(
            host, handlers, group, list(topics), on_failure, keeps_positions=not continue_on_loss, reader=reader
        )
        self._steps = Steps(inbox, batch, on_failure, on_dead_letter, group)
        self._concurrency = _fit_concurrency(host, concurrency)
        keys_at_once = min(partition_concurrency, self._concurrency)
        self._policy = Policy(on_failure, retry_for.total_seconds(), unknown_type_for.total_seconds(), keys_at_once)
        self._shutdown_timeout = shutdown_timeout.total_seconds()
        self._kafka, self._group, self._topics, self._create_topics = dict(kafka), group, list(topics), create_topics
        self._poller: Poller | None = None
        self._process: int | None = None  # It has entered the block.

    @abstractmethod
    def _host_of(self, engine: Source) -> Host:
        """Fails for one on which no event could ever be applied safely."""

    def status(self) -> Status:
        """Says whether the consumer runs, and which events wait for what. It asks no server."""
        if self._is_forked():
            return Status(False, _FORKED.format(self._process), (), ())
        return self._poller.status() if self._poller else Status(False, "it has not been started", (), ())

    def _is_forked(self) -> bool:
        return self._process not in (None, os.getpid())

    def _check_start(self) -> None:
        if not find_spec("confluent_kafka"):
            raise ImportError("a consumer needs confluent-kafka; install it, or this package with its extra [kafka]")
        _check_threads()
        if self._is_forked():
            raise RuntimeError(_FORKED.format(self._process))
        if self._process:
            raise RuntimeError("the consumer is already running; make another for a second member of the group")
        self._handlers._require_kind(is_async=self._is_async, has_decode=self._has_decode)

    def _new_poller(self, workers: Workers) -> Poller:
        from ._kafka.poller import Poller  # A service that only writes has no Kafka client.

        return Poller(self._kafka, self._group, self._topics, self._create_topics, self._from_latest, workers)


class InThreads(BaseConsumer[Source]):
    def __enter__(self) -> Self:
        self._check_start()
        name = f"handler-{self._group}"
        self._workers = Threads(self._steps, self._policy, self._concurrency, name)
        self._poller, self._process = self._new_poller(self._workers), os.getpid()
        try:
            self._poller.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        """Waits up to shutdown_timeout for running handlers, commits the offsets and leaves the group."""
        if self._is_forked() or not self._poller:
            return
        try:
            self._workers.drain(self._shutdown_timeout)
        finally:
            self._process = None
            self._poller.stop()
            self._workers.close()


class InTasks(BaseConsumer[Source]):
    if not TYPE_CHECKING:
        __init__ = partialmethod(BaseConsumer.__init__, concurrency=4)

    async def __aenter__(self) -> Self:
        self._check_start()
        self._workers = Tasks(self._steps, self._policy, self._concurrency)
        self._poller, self._process = self._new_poller(self._workers), os.getpid()
        try:
            await asyncio.to_thread(self._poller.start)  # It can wait for a token.
        except BaseException:
            await self.__aexit__()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        """Cancels the handlers that outlast shutdown_timeout, commits the offsets and leaves the group."""
        if self._is_forked() or not self._poller:
            return
        try:
            await self._workers.drain(self._shutdown_timeout)
        finally:
            self._process = None
            try:
                await asyncio.to_thread(self._poller.stop)
            finally:
                await self._workers.close()


def _check_threads() -> None:
    """Kafka's client never yields to other greenlets, so polling in one would stop the whole process."""
    gevent, eventlet = sys.modules.get("gevent.monkey"), sys.modules.get("eventlet.patcher")
    if (gevent and gevent.is_module_patched("threading")) or (eventlet and eventlet.is_monkey_patched("thread")):
        raise RuntimeError(
            "gevent or eventlet has patched threading, and a consumer needs real threads; "
            "run it in a process of its own, without monkey patching"
        )


def _check_partition_concurrency(keys: int, concurrency: int, batch: int, on_failure: OnFailure) -> None:
    if not isinstance(keys, int) or keys < 1:
        raise ValueError(f"partition_concurrency is {keys!r}; use a whole number of at least 1")
    if keys > concurrency:
        raise ValueError(f"partition_concurrency is {keys}, but concurrency only {concurrency}; raise that too")
    if keys > 1 and batch > 1:
        raise ValueError("a batch runs its events one at a time; use partition_concurrency or batch, but not both")
    if keys > 1 and on_failure == "hold":
        raise ValueError('"hold" keeps the order of a whole partition; use it or partition_concurrency, but not both')


def _fit_concurrency(host: Host, wanted: int) -> int:
    """Leaves the service a connection. SQLite has only one writer at a time."""
    if host.database == "sqlite":
        return 1
    if host.max_connections is not None and wanted > (limit := max(1, host.max_connections - 1)):
        message = "concurrency is %d instead of %d; enlarge the connection pool to %d for that"
        log.warning(message, limit, wanted, wanted + 1)
        return limit
    return wanted
