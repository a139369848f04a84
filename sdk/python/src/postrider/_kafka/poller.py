"""The thread that polls Kafka. It never gives up, because the service must keep taking requests while Kafka is down."""

import logging
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from functools import partial
from typing import Any

from .._base.errors import ConsumerError, reason
from .._inbox.parked_table import MAX_KEYS
from .._inbox.workers import Workers
from .admission import CHECK_EVERY, Admission
from .latest import Latest
from .member import Member
from .monitor import DatabaseMonitor
from .offsets import NOT_COMMITTED
from .reports import waits
from .status import Deleted, Status

log = logging.getLogger("postrider")

# After the handlers, a shutdown waits this many seconds for the database and Kafka.
_CLOSE_TIMEOUT = 6


class Poller:
    def __init__(
        self,
        kafka: Mapping[str, Any],
        group: str,
        topics: Sequence[str],
        create_topics: bool,
        from_latest: bool,
        workers: Workers,
    ) -> None:
        self._kafka, self._group, self._topics, self._workers = dict(kafka), group, topics, workers
        self._creates = topics if create_topics else []
        self._latest = Latest() if from_latest else None
        self._deleted: deque[Deleted] = deque(maxlen=100)
        self._error: str | None = "it is starting"
        self._stopping, self._has_tried = threading.Event(), threading.Event()
        self._database = DatabaseMonitor(workers, group, topics, self._stopping)
        self._admission = Admission(group, topics, partial(self._database.call, workers.steps.inbox.positions.read))
        self._member: Member | None = None
        self._refusal: Exception | None = None
        self._token_error: str | None = None
        if callable(kafka.get("oauth_cb")):
            self._kafka["oauth_cb"] = partial(self._get_token, kafka["oauth_cb"])
        self._thread = threading.Thread(target=self._run, name=f"consumer-{group}", daemon=True)

    def start(self) -> None:
        """Fails for a mistyped setting. That shows at once, whereas a client can wait long for its first token."""
        self._show()
        self._thread.start()
        self._has_tried.wait(2 if "oauth_cb" in self._kafka else None)
        self._has_tried.set()
        if self._refusal:
            self._stopping.set()
            raise self._refusal
        self._database.start()

    def stop(self) -> None:
        self._stopping.set()
        if self._thread.is_alive():
            self._thread.join(_CLOSE_TIMEOUT)
        if self._thread.is_alive():
            log.warning(NOT_COMMITTED, self._group, "Kafka did not answer before the shutdown's deadline")
        self._error = "it has stopped"
        self._workers.steps.metrics.show(up=None, lags={}, blocked=dict.fromkeys(self._topics, 0))
        log.info("consumer %s stopped", self._group)

    def status(self) -> Status:
        error, member = "it has stopped" if self._stopping.is_set() else self._error, self._member
        waiting = tuple(waits(self._workers.backlog.blockers()))
        return Status(error is None, error or (member.error if member else None), waiting, tuple(self._deleted.copy()))

    @property
    def is_up(self) -> bool:
        member = self._member
        works = member and member.is_up and not self._database.error
        return bool(works and not self._error and not self._workers.backlog.is_stopped)

    @property
    def is_stuck(self) -> bool:
        return bool(self._member and self._member.has_left)

    @property
    def has_died(self) -> bool:
        """One of the service's callbacks can end a thread, as sys.exit() in an error_cb does."""
        return not self._thread.is_alive() or self._workers.has_lost_one()

    def _get_token(self, get: Callable[[str], object], config: str) -> object:
        """The client hides the cause. Its message could quote a secret."""
        try:
            return get(config)
        except Exception as error:
            self._error = self._token_error = f"cannot get a token for Kafka: oauth_cb raised {type(error).__name__}"
            self._has_tried.set()
            raise

    def _run(self) -> None:
        while not self._stopping.wait(5 if self._has_tried.is_set() else 0):
            self._token_error = None
            try:
                self._member = Member(
                    self._kafka, self._group, self._workers, self._stopping, self._deleted.append, self._latest
                )
                self._has_tried.set()
                with closing(self._member):
                    self._consume(self._member)
            except Exception as error:
                if not self._has_tried.is_set():
                    self._refusal = error
                    self._has_tried.set()
                self._error = self._token_error or reason(error)
                self._show()
                if not self._stopping.is_set() and error is not self._refusal:
                    log.error("consumer %s restarts in 5 s: %s", self._group, self._error)
        self._has_tried.set()

    def _consume(self, member: Member) -> None:
        member.monitor.prepare(self._creates)
        # A member that cannot work would take partitions from those that can.
        while not self._database.ready.wait(0.1):
            self._error = self._database.error or self._error
            if self._stopping.is_set():
                return
        while self._workers.steps.inbox.keeps_positions and (refusal := self._admission.refusal(member.monitor.topics)):
            self._error = refusal
            if self._stopping.wait(CHECK_EVERY):
                return
        member.subscribe([*self._topics, f"{self._group}.replay"])
        self._error, shown = None, 0.0
        while not self._stopping.is_set():
            member.step()
            if self._token_error:  # The client may never ask again.
                raise ConsumerError(self._token_error)
            if time.monotonic() - shown >= 1:
                shown = time.monotonic()
                self._show()

    def _show(self) -> None:
        if not (metrics := self._workers.steps.metrics).enabled or self._stopping.is_set():
            return
        blocked = Counter({topic: self._database.parked_keys.get(topic, 0) for topic in self._topics})
        for snapshot in self._workers.backlog.snapshots():
            if snapshot.place[0] in blocked:
                blocked[snapshot.place[0]] += snapshot.waits.overdue
        lags = self._member.lags if self._member else {}
        metrics.show(up=self.is_up, lags=lags, blocked={topic: min(n, MAX_KEYS) for topic, n in blocked.items()})
