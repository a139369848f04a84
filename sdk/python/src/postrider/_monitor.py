"""Asks the database and Kafka what the polling thread must not wait for, each in a thread of its own."""

import logging
import threading
import time
from collections.abc import Mapping, Sequence
from typing import Any

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient

from ._errors import ConsumerError, reason
from ._replays import ReplayWatch
from ._settings import admin_settings
from ._topics import Topics
from ._workers import Workers

log = logging.getLogger("postrider")

_EVERY = 5


class DatabaseMonitor:
    """Checks the tables until they can be used. After that it only feeds the metrics, if there are any."""

    def __init__(self, workers: Workers, group: str, topics: Sequence[str], stopping: threading.Event) -> None:
        self._workers, self._group, self._topics, self._stopping = workers, group, topics, stopping
        self.ready = threading.Event()
        self.error: str | None = None
        self.parked_keys: dict[str, int] = {}

    def start(self) -> None:
        threading.Thread(target=self._run, name=f"database-{self._group}", daemon=True).start()

    def _run(self) -> None:
        inbox, pause = self._workers.steps.inbox, 0.0
        while not self._stopping.wait(pause) and (not self.ready.is_set() or self._workers.steps.metrics.enabled):
            try:
                if self.ready.is_set():
                    self.parked_keys = self._workers.call(lambda: inbox.count_parked_keys(self._topics))
                else:
                    self._workers.call(inbox.check_tables)
                self.error, pause = None, _EVERY
                self.ready.set()
            except Exception as error:
                if not self.ready.is_set() and not self._stopping.is_set() and reason(error) != self.error:
                    log.error("consumer %s stays out of its group: %s", self._group, reason(error))
                self.error, pause = reason(error), min(2 * pause + 0.2, _EVERY)


class TopicMonitor:
    """Creates the group's topics again if they go missing, and watches its replays."""

    def __init__(self, kafka: Mapping[str, Any], group: str, creates: Sequence[str], stopping: threading.Event) -> None:
        self._kafka, self._group, self._creates, self._stopping = kafka, group, creates, stopping
        self._topics: Topics | None = None
        self._recheck = False
        self.replays = ReplayWatch()
        self.error: str | None = None

    def prepare(self) -> None:
        """Fails if Kafka does not answer. Good events need none of the topics that it may not create."""
        if not self._topics:
            topics = Topics(AdminClient(admin_settings(self._kafka)), self._stopping)
            self._create(topics)
            self._topics = topics
            threading.Thread(target=self._run, args=(topics,), name=f"topics-{self._group}", daemon=True).start()

    def recheck(self) -> None:
        self._recheck = True

    def _create(self, topics: Topics) -> None:
        error = "; ".join(topics.create(self._group, self._creates)) or None
        if error and error != self.error:
            log.error("%s", error)
        self.error = error

    def _run(self, topics: Topics) -> None:
        checked = time.monotonic()
        while not self._stopping.is_set():
            topics.serve()
            if self.replays.wanted.wait(0.2):
                self.replays.update(topics.replay_offsets(self._group))
            if (self.error or self._recheck) and time.monotonic() - checked >= _EVERY:
                self._recheck, checked = False, time.monotonic()
                try:
                    self._create(topics)
                except (ConsumerError, KafkaException):
                    self._recheck = True
