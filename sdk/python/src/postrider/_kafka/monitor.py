"""Asks the database and Kafka what the polling thread must not wait for, each in a thread of its own."""

import logging
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import wait
from typing import Any, TypeVar

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient

from .._base.errors import ConsumerError, reason
from .._inbox.originals import Originals
from .._inbox.workers import Workers
from .replays import ReplayWatch
from .settings import admin_settings
from .topics import Committed, Topics

log = logging.getLogger("postrider")

_EVERY = 5

_Result = TypeVar("_Result")


class DatabaseMonitor:
    """Checks the tables until they can be used. After that it only feeds the metrics, if there are any."""

    def __init__(self, workers: Workers, group: str, topics: Sequence[str], stopping: threading.Event) -> None:
        self._workers, self._group, self._topics, self._stopping = workers, group, topics, stopping
        self.ready = threading.Event()
        self.error: str | None = None
        self.parked_keys: dict[str, int] = {}

    def start(self) -> None:
        threading.Thread(target=self._run, name=f"database-{self._group}", daemon=True).start()

    def call(self, function: Callable[[], _Result]) -> _Result:
        future = self._workers.start(function)
        while not future.done() and not self._stopping.is_set():
            wait([future], 0.2)
        return future.result(0)

    def _run(self) -> None:
        inbox, pause = self._workers.steps.inbox, 0.0
        while not self._stopping.wait(pause) and (not self.ready.is_set() or self._workers.steps.metrics.enabled):
            try:
                if self.ready.is_set():
                    self.parked_keys = self.call(lambda: inbox.count_parked_keys(self._topics))
                else:
                    self.call(inbox.check_tables)
                self.error, pause = None, _EVERY
                self.ready.set()
            except Exception as error:
                if not self.ready.is_set() and not self._stopping.is_set() and reason(error) != self.error:
                    log.error("consumer %s stays out of its group: %s", self._group, reason(error))
                self.error, pause = reason(error), min(2 * pause + 0.2, _EVERY)


class TopicMonitor:
    """Creates the group's topics again if they go missing, and watches its replays."""

    def __init__(
        self,
        kafka: Mapping[str, Any],
        group: str,
        committed: Committed,
        originals: Originals,
        stopping: threading.Event,
    ) -> None:
        self._group, self._originals, self._is_closed = group, originals, False
        self._creates: Sequence[str] = ()
        self.topics = Topics(
            AdminClient(admin_settings(kafka)), committed, lambda: self._is_closed or stopping.is_set()
        )
        self._thread = threading.Thread(target=self._run, name=f"topics-{group}", daemon=True)
        self._recheck = False
        self.replays = ReplayWatch()
        self.error: str | None = None
        self.failure: ConsumerError | None = None  # Only a new client can help.

    def prepare(self, creates: Sequence[str]) -> None:
        """Fails if Kafka does not answer. Good events need none of the topics that it may not create."""
        self._creates = creates
        self._create()
        self._thread.start()

    def close(self) -> None:
        """The client has no close, and ends with its last reference."""
        self._is_closed = True
        self.replays.wanted.set()
        if self._thread.is_alive():
            self._thread.join(1)
        del self.topics.admin

    def recheck(self) -> None:
        self._recheck = True

    def _create(self) -> None:
        error = "; ".join(self.topics.create(self._group, self._creates)) or None
        if error and error != self.error:
            log.error("%s", error)
        self.error = error

    def _run(self) -> None:
        try:
            self._watch()
        except Exception as error:
            self.failure = ConsumerError(reason(error))

    def _watch(self) -> None:
        checked = time.monotonic()
        while not self._is_closed:
            self.topics.serve()
            if self.replays.wanted.wait(0.2) and not self._is_closed:
                self.replays.update(self.topics.replay_offsets(self._group))
            self._originals.update(self.topics.log_end)
            if (self.error or self._recheck) and time.monotonic() - checked >= _EVERY:
                self._recheck, checked = False, time.monotonic()
                try:
                    self._create()
                except (ConsumerError, KafkaException):
                    self._recheck = True
