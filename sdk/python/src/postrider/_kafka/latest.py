"""Starts a group at the end of the topics that it has never read."""

import logging
from collections.abc import Iterable

import confluent_kafka
from confluent_kafka import KafkaError, KafkaException, TopicPartition

from .._base.errors import ConsumerError
from .._position.position import now_in_milliseconds
from .settings import KAFKA_TIMEOUT

log = logging.getLogger("postrider")


class Latest:
    """One commit covers all partitions of a topic, so one that has no offset later is new, and is read from its start.

    It begins with what has been written since the start, so that a service gets its own first events.
    """

    def __init__(self) -> None:
        self._ends: dict[str, list[TopicPartition]] | None = None
        self._since = now_in_milliseconds()

    def find_ends(self, client: confluent_kafka.Consumer, topics: Iterable[str]) -> None:
        if self._ends is not None:
            return
        ends = {}
        for topic in topics:
            described = client.list_topics(topic, timeout=KAFKA_TIMEOUT).topics[topic]
            if described.error and described.error.code() != KafkaError.UNKNOWN_TOPIC_OR_PART:
                raise KafkaException(described.error)
            partitions = [TopicPartition(topic, n) for n in described.partitions]
            if partitions and not any(_committed(client, partitions)):
                ends[topic] = [TopicPartition(topic, p.partition, _end(client, p, self._since)) for p in partitions]
        self._ends = ends

    def commit(self, client: confluent_kafka.Consumer) -> None:
        """Only a member may commit while the group has others, so this follows an assignment."""
        for topic, ends in list((self._ends or {}).items()):
            if not any(_committed(client, ends)):
                # A synchronous commit has no time limit. The question has one, and is answered after the commit.
                client.commit(offsets=ends, asynchronous=True)
                if not all(_committed(client, ends)):
                    raise ConsumerError(f"Kafka has refused the first offsets of {topic}")
                log.warning("the group starts at the end of %s, and will never read its earlier records", topic)
        self._ends = {}


def _committed(client: confluent_kafka.Consumer, partitions: list[TopicPartition]) -> list[bool]:
    found = client.committed([TopicPartition(p.topic, p.partition) for p in partitions], timeout=KAFKA_TIMEOUT)
    if error := next((p.error for p in found if p.error), None):
        raise KafkaException(error)
    return [p.offset >= 0 for p in found]


def _end(client: confluent_kafka.Consumer, partition: TopicPartition, since: int) -> int:
    if not (bounds := client.get_watermark_offsets(partition, timeout=KAFKA_TIMEOUT)) or bounds[1] < 0:
        raise ConsumerError(f"Kafka does not tell the end of {partition.topic}[{partition.partition}]")
    [newer] = client.offsets_for_times([TopicPartition(partition.topic, partition.partition, since)], KAFKA_TIMEOUT)
    if newer.error:
        raise KafkaException(newer.error)
    return bounds[1] if newer.offset < 0 else min(bounds[1], newer.offset)
