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

from ._backlog import AT_WORK, Backlog, Partition, Place, State
from ._dead_letters import dead_letter_headers
from ._errors import ConsumerError
from ._record import Record
from ._settings import KAFKA_TIMEOUT, consumer_settings, producer_settings
from ._status import Deleted

log = logging.getLogger("postrider")

# All partitions together hold at most about this much, plus one record each.
_PREFETCH_BYTES = 32 << 20
_PARTITION_BYTES = 4 << 20
# A revocation waits this many seconds for running handlers, so that the next owner does not repeat their events.
_REVOKE_GRACE = 3.0
_TOPIC_ERRORS = (KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError.TOPIC_AUTHORIZATION_FAILED)


class Member:
    def __init__(
        self, kafka: Mapping[str, Any], group: str, backlog: Backlog, on_deleted: Callable[[Deleted], None]
    ) -> None:
        """Fails for a mistyped setting, but does not wait for Kafka."""
        self._group, self._backlog, self._on_deleted = group, backlog, on_deleted
        self._error: str | None = None
        self._error_expires = 0.0
        settings = consumer_settings(kafka, group)
        self._user_error_cb = settings.get("error_cb")
        self._producer = confluent_kafka.Producer(producer_settings(kafka))
        self._consumer = confluent_kafka.Consumer(settings | {"error_cb": self._on_error})
        self._max_poll_interval = int(settings.get("max.poll.interval.ms", 300_000)) / 1000
        self._topics: list[str] = []
        self._has_left = False
        self._next: dict[Place, int] = {}  # This is the offset that each partition should have next, or negative.
        self._paused: set[Place] = set()
        self._unreadable: dict[str, str] = {}  # These topics are missing or forbidden, and the values say which.
        self._last_copy = self._last_idle_check = self._last_topic_check = -math.inf

    @property
    def error(self) -> str | None:
        """Says why the member has no partitions, or cannot fetch."""
        if self._has_left:
            return "it has left the group, because every handler is stuck"
        if self._error and time.monotonic() < self._error_expires:
            return self._error
        return "; ".join(self._unreadable.values()) or None

    def subscribe(self, topics: Sequence[str]) -> None:
        self._topics = list(topics)
        self._consumer.subscribe(self._topics, on_assign=self._on_assign, on_revoke=self._on_revoke)

    def step(self) -> None:
        """Does a round of work, and waits for at most a tenth of a second."""
        self._leave_while_stuck()
        self._serve_backlog()
        self._check_unreadable_topics()
        if resumed := [place for place in self._paused if self._backlog.size(place) <= self._share() // 2]:
            self._resume(resumed)
        # Dead letters come in runs, and each would otherwise wait for two idle polls.
        timeout = 0.002 if time.monotonic() - self._last_copy < 1 else 0.1
        for n in range(200):
            if (message := self._consumer.poll(0 if n else timeout)) is None:
                self._check_idle_partitions()
                break
            self._receive(message)

    def close(self) -> None:
        """Commits the offsets of the finished records, and leaves the group."""
        try:
            self._hand_over(list(self._next), AT_WORK - {State.RUNNING})
        finally:
            self._backlog.revoke()
            self._consumer.close()

    def _share(self) -> int:
        return min(_PARTITION_BYTES, _PREFETCH_BYTES // max(1, len(self._next)))

    def _receive(self, message: Message) -> None:
        if error := message.error():
            # A record that the client could not decode would otherwise be skipped.
            if error.fatal() or error.code() in (KafkaError._BAD_COMPRESSION, KafkaError._NOT_IMPLEMENTED):
                raise KafkaException(error)
            problem = f"cannot fetch: {error.str()}"
            log.warning("%s", problem)
            if error.code() in _TOPIC_ERRORS and (topic := message.topic()):
                self._unreadable = self._unreadable | {topic: problem}
            else:
                self._error, self._error_expires = problem, math.inf
            return
        self._error = None
        record = _record_of(message, self._group)
        place = record.topic, record.partition
        self._check_deleted(place, record.offset)
        self._next[place] = record.offset + 1
        if self._backlog.add(record) > self._share() and place not in self._paused:
            self._consumer.pause([TopicPartition(*place)])
            self._paused.add(place)

    def _resume(self, places: Sequence[Place]) -> None:
        self._consumer.resume([TopicPartition(*place) for place in places])
        self._paused.difference_update(places)

    def _serve_backlog(self) -> None:
        for partition, error in self._backlog.tick():
            self._copy(partition, error)
        self._producer.poll(0)  # An idle producer still has log lines and token refreshes to serve.
        for place, (offset, leader_epoch) in self._backlog.take_offsets().items():
            try:
                self._consumer.store_offsets(offsets=[TopicPartition(*place, offset, leader_epoch=leader_epoch)])
            except KafkaException as refusal:  # The partition has moved, and the inbox will skip the redelivery.
                log.warning("cannot store the offset of %s[%d]: %s", *place, refusal.args[0].str())

    def _copy(self, partition: Partition, error: BaseException) -> None:
        record, self._last_copy = partition.records[0], time.monotonic()
        done = partial(self._on_copied, partition, error)
        try:
            headers = dead_letter_headers(record, error)
            self._producer.produce(f"{self._group}.dead", record.value, record.key, headers=headers, on_delivery=done)
        except KafkaException as refusal:
            if refusal.args[0].code() == KafkaError._FATAL:  # Only a new producer can help.
                raise
            done(refusal.args[0])
        except BufferError:
            done(KafkaError(KafkaError._QUEUE_FULL))

    def _on_copied(self, partition: Partition, error: BaseException, refusal: KafkaError | None, *_: object) -> None:
        record = partition.records[0]
        if refusal:
            log.error("%s waits, because %s.dead did not take it: %s", record, self._group, refusal.str())
            record.last_failure = f"{self._group}.dead did not take it: {refusal.str()}"
        else:
            log.error("%s is a dead letter; see: postrider deadletters list --group %s", record, self._group)
        self._backlog.copied(partition, error if refusal else None)

    def _on_error(self, error: KafkaError) -> None:
        if error.code() in (KafkaError._ALL_BROKERS_DOWN, KafkaError._AUTHENTICATION):
            # The client repeats these while they last, but says nothing of a recovery.
            self._error, self._error_expires = f"cannot reach Kafka: {error.str()}", time.monotonic() + 30
        if self._user_error_cb:
            self._user_error_cb(error)

    def _on_assign(self, _: object, partitions: list[TopicPartition]) -> None:
        self._error = None
        with suppress(KafkaException):  # Without the offsets, a deletion shows only after the first record.
            partitions = partitions and self._consumer.committed(partitions, timeout=KAFKA_TIMEOUT / 2)
        self._next |= {(p.topic, p.partition): p.offset for p in partitions}

    def _on_revoke(self, _: object, partitions: list[TopicPartition]) -> None:
        places = [(p.topic, p.partition) for p in partitions]
        self._hand_over(places, AT_WORK)
        self._backlog.revoke(places)
        for place in places:
            self._next.pop(place, None)
        # The next owner may be this member, and a pause outlives a rebalance.
        if paused := [place for place in places if place in self._paused]:
            self._resume(paused)

    def _hand_over(self, places: Sequence[Place], awaited: frozenset[State]) -> None:
        """Lets the records that are at work finish, and stores the offsets."""
        self._backlog.hold(places)
        deadline = time.monotonic() + _REVOKE_GRACE
        while self._backlog.states(places) & awaited and time.monotonic() < deadline:
            self._serve_backlog()
            time.sleep(0.002)
        self._serve_backlog()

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
