"""One membership of the consumer group: fetching, pausing, rebalances, offsets and dead letters.

Only the polling thread calls it, and it never runs a handler.
"""

import logging
import math
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

import confluent_kafka
from confluent_kafka import KafkaError, KafkaException, Message, TopicPartition

from ._backlog import REPLAY_CHECK
from ._dead_letters import dead_letter_headers
from ._errors import ConsumerError
from ._monitor import TopicMonitor
from ._offsets import Offsets
from ._partition import Place
from ._record import Record, Step
from ._settings import KAFKA_TIMEOUT, consumer_settings, producer_settings
from ._status import Deleted
from ._workers import Workers

log = logging.getLogger("postrider")

# All partitions together hold at most about this much, plus one record each.
_PREFETCH_BYTES = 32 << 20
_PARTITION_BYTES = 4 << 20
# With the records that wait behind their keys, they may hold this much.
_WAITING_BYTES = 64 << 20
# A revocation waits this many seconds for running handlers, so that the next owner does not repeat their events.
_REVOKE_GRACE = 3.0
_TOPIC_ERRORS = (KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError.TOPIC_AUTHORIZATION_FAILED)


class Member:
    def __init__(
        self,
        kafka: Mapping[str, Any],
        group: str,
        workers: Workers,
        monitor: TopicMonitor,
        on_deleted: Callable[[Deleted], None],
    ) -> None:
        """Fails for a mistyped setting, but does not wait for Kafka."""
        self._group, self._backlog, self._on_deleted = group, workers.backlog, on_deleted
        self._workers, self._monitor, self._offsets = workers, monitor, Offsets(group)
        self.lags: dict[Place, int] = {}
        self._error: str | None = None
        self._error_expires = 0.0
        settings = consumer_settings(kafka, group)
        self._user_error_cb, self._user_on_commit = settings.get("error_cb"), settings.get("on_commit")
        self._producer = confluent_kafka.Producer(producer_settings(kafka))
        self._consumer = confluent_kafka.Consumer(settings | {"error_cb": self._on_error, "on_commit": self._on_commit})
        self._max_poll_interval = int(settings.get("max.poll.interval.ms", 300_000)) / 1000
        self._topics: list[str] = []
        self._has_left = self._has_joined = False
        self._next: dict[Place, int] = {}  # This is the offset that each partition should have next, or negative.
        self._paused: set[Place] = set()
        self._unreadable: dict[str, str] = {}  # These topics are missing or forbidden, and the values say which.
        self._last_copy = self._last_commit = self._last_idle_check = self._last_topic_check = -math.inf

    @property
    def error(self) -> str | None:
        """Says why the member has no partitions, or cannot fetch."""
        if self._has_left:
            return "it has left the group, because every handler is stuck"
        if self._error and time.monotonic() < self._error_expires:
            return self._error
        return "; ".join(self._unreadable.values()) or None

    @property
    def is_up(self) -> bool:
        unreachable = self._error and time.monotonic() < self._error_expires
        return self._has_joined and not self._has_left and not unreachable

    def subscribe(self, topics: Sequence[str]) -> None:
        self._topics = list(topics)
        self._consumer.subscribe(self._topics, on_assign=self._on_assign, on_revoke=self._on_revoke)

    def step(self) -> None:
        """Does a round of work, and waits for at most a tenth of a second."""
        self._leave_while_stuck()
        next_due = self._serve_backlog()
        self._check_unreadable_topics()
        if time.monotonic() - self._last_commit >= 1:
            self._commit()
        if resumed := [place for place in self._paused if self._fill(place) <= 0.5]:
            self._resume(resumed)
        # Dead letters come in runs, and each would otherwise wait for two idle polls.
        timeout = 0.002 if time.monotonic() - self._last_copy < 1 else min(max(next_due, 0.002), 0.1)
        for n in range(200):
            if (message := self._consumer.poll(0 if n else timeout)) is None:
                self._check_idle_partitions()
                break
            self._receive(message)

    def close(self) -> None:
        """Commits the offsets of the finished records, and leaves the group."""
        try:
            self._offsets.hand_over(self._consumer, self._backlog.snapshots(), list(self._next))
        finally:
            self._backlog.revoke()
            self._consumer.close()

    def _fill(self, place: Place) -> float:
        """Returns how much of its share a partition holds."""
        (fresh, unfinished), count = self._backlog.sizes(place), max(1, len(self._next))
        return max(fresh / min(_PARTITION_BYTES, _PREFETCH_BYTES / count), unfinished / (_WAITING_BYTES / count))

    def _commit(self) -> None:
        self._last_commit = time.monotonic()
        offsets = self._next | self._offsets.commit(self._consumer, self._backlog.snapshots())
        self.lags = {}
        for place in self._next if self._workers.steps.metrics.enabled else ():
            start, end = self._consumer.get_watermark_offsets(TopicPartition(*place), cached=True)
            self.lags[place] = max(0, end - max(offsets[place], start, 0))

    def _receive(self, message: Message) -> None:
        if error := message.error():
            # A record that the client could not decode would otherwise be skipped.
            if error.fatal() or error.code() in (KafkaError._BAD_COMPRESSION, KafkaError._NOT_IMPLEMENTED):
                raise KafkaException(error)
            problem = f"cannot fetch: {error.str()}"
            log.warning("%s", problem)
            if error.code() in _TOPIC_ERRORS and (topic := message.topic()):
                self._unreadable = self._unreadable | {topic: problem}
                self._monitor.recheck()
            else:
                self._error, self._error_expires = problem, math.inf
            return
        self._error = None
        record = _record_of(message, self._group)
        place = record.topic, record.partition
        self._check_deleted(place, record.offset)
        self._next[place] = record.offset + 1
        self._backlog.add(record)
        if self._fill(place) > 1 and place not in self._paused:
            self._consumer.pause([TopicPartition(*place)])
            self._paused.add(place)

    def _resume(self, places: Sequence[Place]) -> None:
        self._consumer.resume([TopicPartition(*place) for place in places])
        self._paused.difference_update(places)

    def _serve_backlog(self) -> float:
        """Returns the seconds until the backlog needs this again."""
        records, next_due = self._backlog.tick()
        for record in records:
            self._last_copy = time.monotonic()
            replaying = record.is_behind and not record.is_replay and self._monitor.replays.is_under_way()
            if replaying is None:
                self._backlog.resume(record, Step.COPY, 0)
            elif replaying:
                self._backlog.resume(record, Step.ATTEMPT, REPLAY_CHECK)
            elif record.error:
                self._copy(record, record.error)
        self._producer.poll(0)  # An idle producer still has log lines and token refreshes to serve.
        return next_due

    def _copy(self, record: Record, error: BaseException) -> None:
        done = partial(self._on_copied, record)
        try:
            headers = dead_letter_headers(record, error, skipped=self._workers.skips)
            self._producer.produce(f"{self._group}.dead", record.value, record.key, headers=headers, on_delivery=done)
        except KafkaException as refusal:
            if refusal.args[0].code() == KafkaError._FATAL:  # Only a new producer can help.
                raise
            done(refusal.args[0])
        except BufferError:
            done(KafkaError(KafkaError._QUEUE_FULL))

    def _on_copied(self, record: Record, refusal: KafkaError | None, *_: object) -> None:
        if not refusal:
            self._backlog.copied(record)
            return
        record.last_failure = f"{self._group}.dead did not take it: {refusal.str()}"
        log.error("%s waits, because %s", record, record.last_failure, extra=record.log_fields(record.last_failure))
        self._monitor.recheck()
        self._backlog.not_copied(record, maybe_written=refusal.code() == KafkaError._MSG_TIMED_OUT)

    def _on_commit(self, error: KafkaError | None, partitions: list[TopicPartition]) -> None:
        self._offsets.on_commit(error, partitions)
        if self._user_on_commit:
            self._user_on_commit(error, partitions)

    def _on_error(self, error: KafkaError) -> None:
        if error.code() in (KafkaError._ALL_BROKERS_DOWN, KafkaError._AUTHENTICATION):
            # The client repeats these while they last, but says nothing of a recovery.
            self._error, self._error_expires = f"cannot reach Kafka: {error.str()}", time.monotonic() + 30
        if self._user_error_cb:
            self._user_error_cb(error)

    def _on_assign(self, _: object, partitions: list[TopicPartition]) -> None:
        self._error, self._has_joined = None, True
        for topic in {p.topic for p in partitions}:
            self._workers.steps.inbox.parked.forget(topic)
        with suppress(KafkaException):  # Without the offsets, a deletion shows only after the first record.
            partitions = partitions and self._consumer.committed(partitions, timeout=KAFKA_TIMEOUT / 2)
        self._next |= {(p.topic, p.partition): p.offset for p in partitions}

    def _on_revoke(self, _: object, partitions: list[TopicPartition]) -> None:
        places = [(p.topic, p.partition) for p in partitions]
        self._hand_over(places)
        self._backlog.revoke(places)
        for place in places:
            self._next.pop(place, None)
        # The next owner may be this member, and a pause outlives a rebalance.
        if paused := [place for place in places if place in self._paused]:
            self._resume(paused)

    def _hand_over(self, places: Sequence[Place]) -> None:
        """Lets the records that are at work finish, and commits the offsets."""
        self._backlog.hold(places)
        deadline = time.monotonic() + _REVOKE_GRACE
        while self._backlog.is_busy(places) and time.monotonic() < deadline:
            self._serve_backlog()
            time.sleep(0.002)
        self._offsets.hand_over(self._consumer, self._backlog.snapshots(), places)

    def _leave_while_stuck(self) -> None:
        """Polling goes on whatever the handlers do, so Kafka would never give the partitions to a working member."""
        stuck = self._backlog.stuck_for() > self._max_poll_interval
        if stuck and not self._has_left:
            log.error("every handler has run for longer than max.poll.interval.ms; leaving the group until one ends")
            self._consumer.unsubscribe()
        elif self._has_left and not stuck:
            self.subscribe(self._topics)
        self._has_left = stuck

    def _check_unreadable_topics(self) -> None:
        """The client reports such a topic once, and says nothing when it appears. Its partitions may go to others."""
        if self._unreadable and time.monotonic() - self._last_topic_check >= 5:
            with suppress(KafkaException):
                found = {name: self._consumer.list_topics(name, timeout=1).topics[name] for name in self._unreadable}
                self._unreadable = {name: problem for name, problem in self._unreadable.items() if found[name].error}
            self._last_topic_check = time.monotonic()

    def _check_idle_partitions(self) -> None:
        """If Kafka has deleted a partition's last records, no later one shows the gap."""
        if time.monotonic() - self._last_idle_check >= 1:
            self._last_idle_check = time.monotonic()
            for place in self._next.keys() - self._paused:
                self._check_deleted(place, None)

    def _check_deleted(self, place: Place, received: int | None) -> None:
        """The client skips deleted records by itself. A gap of one offset is usually a transaction's marker."""
        expected = self._next.get(place, -1)
        if expected < 0 or (received is not None and received <= expected + 1):
            return
        start, _ = self._consumer.get_watermark_offsets(TopicPartition(*place), cached=True)
        if (start := start if received is None else min(start, received)) > expected + 1:
            self._next[place] = start
            self._on_deleted(Deleted(*place, expected, start - 1))


def _record_of(message: Message, group: str) -> Record:
    headers: Any
    try:
        headers = message.headers() or []
    except (UnicodeDecodeError, SystemError):  # The client decodes the names, and fails on any that is not UTF-8.
        headers = None
    topic, partition, offset = message.topic(), message.partition(), message.offset()
    if topic is None or partition is None or offset is None:
        raise ConsumerError("the client returned a record without a position")
    epoch = message.leader_epoch()
    seconds = message.timestamp()[1] / 1000
    return Record(
        group,
        topic,
        partition,
        offset,
        message.key(),
        message.value(),
        headers,
        seconds,
        -1 if epoch is None else epoch,
    )
