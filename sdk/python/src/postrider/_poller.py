"""The thread that polls Kafka. It never gives up, because the service must keep taking requests while Kafka is down."""

import logging
import threading
from collections import deque
from collections.abc import Mapping, Sequence
from contextlib import closing
from typing import Any

from confluent_kafka.admin import AdminClient

from ._backlog import Backlog
from ._errors import reason
from ._member import Member
from ._settings import admin_settings
from ._status import Deleted, Status
from ._topics import Topics

log = logging.getLogger("postrider")


class Poller:
    def __init__(
        self, kafka: Mapping[str, Any], group: str, topics: Sequence[str], create_topics: bool, backlog: Backlog
    ) -> None:
        self._kafka, self._group, self._topics, self._backlog = kafka, group, topics, backlog
        self._creates = topics if create_topics else []
        self._deleted: deque[Deleted] = deque(maxlen=100)
        self._error: str | None = "it is starting"
        self._stopping = threading.Event()
        # Making the clients here lets a mistyped setting fail the start.
        self._member = Member(kafka, group, backlog, self._on_deleted)
        self._thread = threading.Thread(target=self._run, name=f"consumer-{group}", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        self._stopping.set()
        self._thread.join()

    def status(self) -> Status:
        error = self._error
        return Status(error is None, error or self._member.error, self._backlog.waits(), tuple(self._deleted.copy()))

    def _run(self) -> None:
        first = True
        while first or not self._stopping.wait(5):
            try:
                if not first:
                    self._member = Member(self._kafka, self._group, self._backlog, self._on_deleted)
                with closing(self._member):
                    self._consume()
            except Exception as error:
                self._error = reason(error)
                if not self._stopping.is_set():
                    log.error("consumer %s restarts in 5 s: %s", self._group, self._error)
            first = False
        self._error = "it has stopped"
        log.info("consumer %s stopped", self._group)

    def _consume(self) -> None:
        Topics(AdminClient(admin_settings(self._kafka)), self._stopping).create(self._group, self._creates)
        self._member.subscribe([*self._topics, f"{self._group}.replay"])
        self._error = None
        while not self._stopping.is_set():
            self._member.step()

    def _on_deleted(self, gap: Deleted) -> None:
        self._deleted.append(gap)
        log.error(
            "Kafka deleted the offsets %d to %d of %s[%d] before the group %s read them; unless they held only markers "
            "and aborted records, events are lost; see docs/runbook.md#when-kafka-deletes-unread-records",
            *(gap.first_offset, gap.last_offset, gap.topic, gap.partition, self._group),
        )
