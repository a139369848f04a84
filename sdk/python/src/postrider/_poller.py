"""The thread that polls Kafka. It never gives up, because the service must keep taking requests while Kafka is down."""

import logging
import threading
import time
from collections import Counter, deque
from collections.abc import Mapping, Sequence
from contextlib import closing
from typing import Any

from ._errors import reason
from ._member import Member
from ._monitor import DatabaseMonitor, TopicMonitor
from ._parked import MAX_KEYS
from ._reports import OVERDUE_AFTER, waits
from ._status import Deleted, Status
from ._workers import Workers

log = logging.getLogger("postrider")


class Poller:
    def __init__(
        self, kafka: Mapping[str, Any], group: str, topics: Sequence[str], create_topics: bool, workers: Workers
    ) -> None:
        self._kafka, self._group, self._topics, self._workers = kafka, group, topics, workers
        self._deleted: deque[Deleted] = deque(maxlen=100)
        self._error: str | None = "it is starting"
        self._stopping = threading.Event()
        self._database = DatabaseMonitor(workers, group, topics, self._stopping)
        self._topic_monitor = TopicMonitor(kafka, group, topics if create_topics else [], self._stopping)
        # Making the clients here lets a mistyped setting fail the start.
        self._member = self._new_member()
        self._thread = threading.Thread(target=self._run, name=f"consumer-{group}", daemon=True)

    def start(self) -> None:
        self._show()
        self._database.start()
        self._thread.start()

    def stop(self) -> None:
        self._stopping.set()
        self._thread.join()

    def status(self) -> Status:
        error = self._error
        waiting = tuple(wait for snapshot in self._workers.backlog.snapshots() for wait in waits(snapshot))
        problem = error or self._member.error or self._topic_monitor.error
        return Status(error is None, problem, waiting, tuple(self._deleted.copy()))

    def _new_member(self) -> Member:
        return Member(self._kafka, self._group, self._workers, self._topic_monitor, self._on_deleted)

    def _run(self) -> None:
        first = True
        while first or not self._stopping.wait(5):
            try:
                if not first:
                    self._member = self._new_member()
                with closing(self._member):
                    self._consume()
            except Exception as error:
                self._error = reason(error)
                self._show()
                if not self._stopping.is_set():
                    log.error("consumer %s restarts in 5 s: %s", self._group, self._error)
            first = False
        self._error = "it has stopped"
        self._workers.steps.metrics.show(up=None, lags={}, blocked=dict.fromkeys(self._topics, 0))
        log.info("consumer %s stopped", self._group)

    def _consume(self) -> None:
        self._topic_monitor.prepare()
        # A member that cannot work would take partitions from those that can.
        while not self._database.ready.wait(0.1):
            self._error = self._database.error or self._error
            if self._stopping.is_set():
                return
        self._member.subscribe([*self._topics, f"{self._group}.replay"])
        self._error, shown = None, 0.0
        while not self._stopping.is_set():
            self._member.step()
            if time.monotonic() - shown >= 1:
                shown = time.monotonic()
                self._show()

    def _show(self) -> None:
        if not (metrics := self._workers.steps.metrics).enabled:
            return
        blocked = Counter({topic: self._database.parked_keys.get(topic, 0) for topic in self._topics})
        for snapshot in self._workers.backlog.snapshots():
            overdue = (b.record for b in snapshot.blockers if b.waited >= OVERDUE_AFTER)
            blocked.update(record.topic for record in overdue if not record.is_replay)
        up = not self._error and self._member.is_up and not self._database.error
        metrics.show(up=up, lags=self._member.lags, blocked={t: min(n, MAX_KEYS) for t, n in blocked.items()})

    def _on_deleted(self, gap: Deleted) -> None:
        self._deleted.append(gap)
        log.error(
            "Kafka deleted the offsets %d to %d of %s[%d] before the group %s read them; unless they held only markers "
            "and aborted records, events are lost; see docs/runbook.md#when-kafka-deletes-unread-records",
            *(gap.first_offset, gap.last_offset, gap.topic, gap.partition, self._group),
        )
