"""One membership of the consumer group, with its Kafka clients: rebalances, polling and errors.

Only the polling thread calls it, and it never runs a handler.
"""

import logging
import math
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from typing import Any

import confluent_kafka
from confluent_kafka import KafkaError, KafkaException, Message, TopicPartition

from .._backlog.partition import Place
from .._inbox.workers import Workers
from .._position.position import row_of
from .assignment import Assignments
from .committed import CommittedOffsets
from .dead_letter_writer import DeadLetterWriter
from .fetcher import Fetcher
from .latest import Latest
from .monitor import TopicMonitor
from .offsets import Offsets
from .settings import fetcher_settings, has_new_protocol, is_cooperative, member_settings
from .status import Deleted
from .topics import TOPIC_ERRORS

log = logging.getLogger("postrider")

# A revocation waits this many seconds for running handlers, so that the next owner does not repeat their events.
_REVOKE_GRACE = 3.0
_OTHER_ASSIGNOR = (
    "; the group's other members use another assignor, so name it in the Kafka setting partition.assignment.strategy, "
    "such as cooperative-sticky"
)


class Member:
    def __init__(
        self,
        kafka: Mapping[str, Any],
        group: str,
        workers: Workers,
        stopping: threading.Event,
        on_deleted: Callable[[Deleted], None],
        latest: Latest | None,
    ) -> None:
        """Fails for a mistyped setting. It does not wait for Kafka, but can for a token."""
        self._group, self._workers, self._backlog, self._offsets = group, workers, workers.backlog, Offsets(group)
        self.lags: dict[Place, int] = {}
        self._error: str | None = None
        self._error_expires = 0.0
        settings = member_settings(kafka, group)
        if has_new_protocol(settings) and confluent_kafka.libversion()[1] < 0x020C0000:
            raise ValueError(
                "group.protocol=consumer needs confluent-kafka 2.12 or later; upgrade it, or remove that setting"
            )
        self._user_error_cb, self._user_on_commit = settings.get("error_cb"), settings.get("on_commit")
        self._topics: list[str] = []
        self.has_left = self._has_joined = False
        self._is_silent = False  # Kafka has not answered the last commit.
        self._unreadable: dict[str, str] = {}  # These topics are missing or forbidden, and the values say which.
        self._last_topic_check = -math.inf
        on_error = {"error_cb": self._on_error}
        with ExitStack() as clients:
            self._client = confluent_kafka.Consumer(settings | on_error | {"on_commit": self._on_commit})
            clients.callback(self._leave)
            fetching = fetcher_settings(kafka, group)
            self._fetcher = clients.enter_context(closing(Fetcher(fetching | on_error, self._backlog)))
            committed = clients.enter_context(closing(CommittedOffsets(fetching)))
            self.monitor = TopicMonitor(kafka, group, committed.ask, workers.steps.inbox.originals, stopping)
            clients.callback(self.monitor.close)
            self._copies = clients.enter_context(closing(DeadLetterWriter(kafka, group, workers, self.monitor)))
            self._clients = clients.pop_all()
        self._max_poll_interval = int(settings.get("max.poll.interval.ms", 300_000)) / 1000
        self._is_cooperative = is_cooperative(settings)
        self._assignment = Assignments(group, workers, self._fetcher, self.monitor.topics, on_deleted)
        self._latest = latest

    @property
    def error(self) -> str | None:
        """Says why the member has no partitions, or cannot work on some."""
        if self.has_left:
            return "it has left the group, because every handler is stuck"
        passing = self._error if time.monotonic() < self._error_expires else None
        unreadable = (problem for topic, problem in self._unreadable.items() if not self.monitor.topics.is_new(topic))
        problems = passing, self._assignment.error, *unreadable
        return "; ".join(filter(None, problems)) or self.monitor.error

    @property
    def is_up(self) -> bool:
        unreachable = self._error and time.monotonic() < self._error_expires
        return self._has_joined and not self.has_left and not unreachable and not self._assignment.error

    def subscribe(self, topics: Sequence[str]) -> None:
        if self._latest:  # A topic with positions has been read, even if its offsets have expired or it was recreated.
            known = self._workers.steps.inbox.positions.known_streams | {row_of(f"{self._group}.replay", "", 0)[0]}
            self._latest.find_ends(self._client, (topic for topic in topics if row_of(topic, "", 0)[0] not in known))
        self._topics = list(topics)
        self._client.subscribe(self._topics, on_assign=self._on_assign, on_revoke=self._on_revoke)

    def step(self) -> None:
        """Does a round of work, and waits for at most a tenth of a second."""
        if self.monitor.failure:
            raise self.monitor.failure
        self._leave_while_stuck()
        self._check_unreadable_topics()
        if (message := self._client.poll(0)) is not None:
            self._on_failure(message)
        if self._assignment.serve():
            self._offsets.commit(self._client, self._assignment.owned.values(), self._backlog.snapshots())
            self.lags = self._assignment.lags() if self._workers.steps.metrics.enabled else {}
        next_due = self._copies.serve()
        self._fetcher.resume_drained()
        try:
            self._fetch(min(max(next_due, 0.002), 0.01 if self._assignment.expects_answer else 0.1))
        except Exception:
            self._assignment.stop_ahead()
            raise

    def _fetch(self, timeout: float) -> None:
        for n in range(200):
            if (message := self._fetcher.poll(0 if n else timeout)) is None:
                break
            if self._assignment.receive(message, is_first=not n):
                self._error = None
            else:
                self._on_failure(message)

    def close(self) -> None:
        """Commits the offsets of the finished records, leaves the group, and releases the clients."""
        with self._clients:
            try:
                self._commit_last(list(self._assignment.owned))
            finally:
                self._assignment.remove(list(self._assignment.owned))

    def _leave(self) -> None:
        """The client's close has no time limit. Dropping it is quick, but the group then waits for the session."""
        try:
            if self._topics and not self._is_silent:
                with suppress(KafkaException):
                    self._client.list_topics(self._topics[-1], timeout=2)
                    self._client.close()
        finally:
            del self._client

    def _on_failure(self, message: Message) -> None:
        if not (error := message.error()):
            return
        if error.fatal() or error.code() == KafkaError._FATAL:  # Only a new client can help.
            raise KafkaException(error)
        problem = f"cannot fetch: {error.str()}"
        if error.code() == KafkaError.INCONSISTENT_GROUP_PROTOCOL:
            problem += _OTHER_ASSIGNOR
        if error.code() != KafkaError.UNKNOWN_TOPIC_OR_PART or not self.monitor.topics.is_new(message.topic() or ""):
            log.warning("%s", problem)
        if error.code() in TOPIC_ERRORS and (topic := message.topic()):
            self._unreadable = self._unreadable | {topic: problem}
            self.monitor.recheck()
        else:
            self._error, self._error_expires = problem, math.inf

    def _on_commit(self, error: KafkaError | None, partitions: list[TopicPartition]) -> None:
        self._offsets.on_commit(error, partitions)
        self._is_silent &= error is not None
        if self._user_on_commit:
            self._user_on_commit(error, partitions)

    def _on_error(self, error: KafkaError) -> None:
        if error.code() in (KafkaError._ALL_BROKERS_DOWN, KafkaError._AUTHENTICATION):
            # The client repeats these while they last, but says nothing of a recovery.
            self._error, self._error_expires = f"cannot reach Kafka: {error.str()}", time.monotonic() + 30
        if self._user_error_cb:
            self._user_error_cb(error)

    def _on_assign(self, _: object, partitions: list[TopicPartition]) -> None:
        """The group's client is given no partitions, because the fetcher reads them."""
        self._error, self._has_joined, self._is_silent = None, True, False
        if self._is_cooperative:
            self._client.incremental_assign([])
        else:
            self._client.assign([])
        if self._latest:
            self._latest.commit(self._client)
        self._unreadable = {t: why for t, why in self._unreadable.items() if all(p.topic != t for p in partitions)}
        self._assignment.add((p.topic, p.partition) for p in partitions)

    def _on_revoke(self, _: object, partitions: list[TopicPartition]) -> None:
        """Lets the records that are at work finish, and commits the offsets."""
        places = [place for p in partitions if (place := (p.topic, p.partition)) in self._assignment.owned]
        try:
            self._backlog.hold(places)
            deadline = time.monotonic() + _REVOKE_GRACE
            while self._backlog.is_busy(places) and time.monotonic() < deadline:
                self._copies.serve()
                time.sleep(0.002)
            self._commit_last(places)
        finally:
            self._assignment.remove(places)
            if self._is_cooperative:
                self._client.incremental_unassign([])

    def _commit_last(self, places: Sequence[Place]) -> None:
        if places:
            self._assignment.save()
            owned = [self._assignment.owned[place] for place in places]
            self._is_silent = not self._offsets.hand_over(self._client, owned, self._backlog.snapshots())

    def _leave_while_stuck(self) -> None:
        """Polling goes on whatever the handlers do, so Kafka would never give the partitions to a working member."""
        stuck = self._backlog.stuck_for() > self._max_poll_interval
        if stuck and not self.has_left:
            log.error("every handler has run for longer than max.poll.interval.ms; leaving the group until one ends")
            self._client.unsubscribe()
        elif self.has_left and not stuck:
            self.subscribe(self._topics)
        self.has_left = stuck

    def _check_unreadable_topics(self) -> None:
        """The client reports such a topic once, and says nothing when it appears. Its partitions may go to others."""
        if self._unreadable and time.monotonic() - self._last_topic_check >= 5:
            with suppress(KafkaException):
                found = {name: self._client.list_topics(name, timeout=1).topics[name] for name in self._unreadable}
                self._unreadable = {name: problem for name, problem in self._unreadable.items() if found[name].error}
            self._last_topic_check = time.monotonic()
