"""Creates the topics that a consumer needs, and reads what its group has done in them."""

import logging
import math
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from typing import Any

from confluent_kafka import KafkaError, KafkaException, TopicCollection, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, OffsetSpec  # type: ignore[attr-defined]
from confluent_kafka.cimpl import NewTopic

from .._backlog.partition import Place
from .._base.errors import ConsumerError
from .._position.position import NONE, TopicMarks, fields_of, mark_of
from .replays import Progress
from .settings import DEAD_LETTER_BYTES, KAFKA_TIMEOUT

log = logging.getLogger("postrider")

REPLICAS = 3
IN_SYNC = 2
_NEW_FOR = 30
TOPIC_ERRORS = (KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError.TOPIC_AUTHORIZATION_FAILED)
# The broker of dev refuses the question about a new group, for which Kafka returns no offsets.
_NO_OFFSETS = (*TOPIC_ERRORS, KafkaError.GROUP_ID_NOT_FOUND)

Committed = Callable[[list[TopicPartition], float], Future[list[TopicPartition]]]


class Topics:
    def __init__(self, admin: AdminClient, committed: Committed, is_stopping: Callable[[], bool]) -> None:
        self.admin, self.committed, self._is_stopping = admin, committed, is_stopping
        self._created: dict[str, float] = {}

    def is_new(self, topic: str) -> bool:
        """A broker can take a while to learn of a topic that has just been created."""
        return time.monotonic() - self._created.get(topic, -math.inf) < _NEW_FOR

    def create(self, group: str, event_topics: Sequence[str]) -> list[str]:
        """Creates only what is missing, so that existing topics need no Create ACL. Returns what Kafka has refused."""
        copies = [f"{group}.dead", f"{group}.replay"]
        partitions = -1  # This stands for the broker's default.
        missing, problems = [], []
        wanted = TopicCollection([*event_topics, *copies])
        for topic, future in self.admin.describe_topics(wanted, request_timeout=KAFKA_TIMEOUT).items():
            try:
                description = self._await(future)
                if topic in copies:  # These two must have the same number of partitions.
                    partitions = len(description.partitions)
            except KafkaException as error:
                problem = f"cannot describe the topic {topic}: {error.args[0].str()}"
                if error.args[0].code() == KafkaError.UNKNOWN_TOPIC_OR_PART:
                    missing.append(topic)
                elif error.args[0].code() == KafkaError.TOPIC_AUTHORIZATION_FAILED:
                    problems.append(problem)
                else:
                    raise ConsumerError(problem) from error

        # Compaction would keep only a key's last dead letter. A managed cluster may refuse a large size.
        plain = {"cleanup.policy": "delete"}
        configs = [*({**plain, "max.message.bytes": str(size)} for size in (DEAD_LETTER_BYTES, 2 << 20)), plain]
        replications = self._replications() if set(missing) & set(copies) else []
        for topic in missing:
            retentions = [{"retention.ms": "-1", "retention.bytes": "-1"}, {}] if topic == copies[0] else [{}]
            settings = [(n, c | kept | more) for n, more in replications for kept in retentions for c in configs]
            choices = [NewTopic(topic, partitions, n, config=config) for n, config in settings]
            problems += self._create_first_allowed(choices if topic in copies else [NewTopic(topic)])
        return problems

    def replay_offsets(self, group: str) -> Progress | None:
        """Returns None if Kafka does not tell."""
        name, admin = f"{group}.replay", self.admin
        try:
            described = self._await(admin.describe_topics(TopicCollection([name]), request_timeout=1)[name])
            partitions = [TopicPartition(name, p.id) for p in described.partitions]
            ends = admin.list_offsets({p: OffsetSpec.latest() for p in partitions}, request_timeout=1)  # type: ignore[no-untyped-call]
            done = self._await(self.committed(partitions, 1))
            states = (state for p in done for state in fields_in(p).get("partitions", ()))
            return Progress(
                sum(self._await(end).offset for end in ends.values()),
                sum(max(p.offset, 0) for p in done),
                any(state.get("awaits_original") for state in states),
            )
        except (ConsumerError, KafkaException):
            return None

    def log_end(self, place: Place) -> tuple[str, int] | None:
        """Returns the topic's id too, and NONE for a partition that does not exist, or None if Kafka does not tell."""
        name, number = place
        try:
            described = self._await(self.admin.describe_topics(TopicCollection([name]), request_timeout=1)[name])
            if all(p.id != number for p in described.partitions):
                return "", NONE
            partition = TopicPartition(name, number)
            [end] = self.admin.list_offsets({partition: OffsetSpec.latest()}, request_timeout=1).values()  # type: ignore[no-untyped-call]
            return (id_of(described), offset) if (offset := self._await(end).offset) >= 0 else None
        except KafkaException as error:
            return ("", NONE) if error.args[0].code() == KafkaError.UNKNOWN_TOPIC_OR_PART else None
        except ConsumerError:
            return None

    def marks(self, topics: Sequence[str]) -> list[TopicMarks]:
        """Leaves out the topics that are missing or forbidden, which the member reports once it has joined."""
        found = []
        for topic, future in self.admin.describe_topics(
            TopicCollection(list(topics)), request_timeout=KAFKA_TIMEOUT
        ).items():
            try:
                described = self._await(future)
                partitions = [TopicPartition(topic, p.id) for p in described.partitions]
                offsets = self._await(self.committed(partitions, KAFKA_TIMEOUT))
            except KafkaException as error:
                if error.args[0].code() in _NO_OFFSETS:
                    continue
                raise
            if refusal := next((p.error for p in offsets if p.error and p.error.code() not in _NO_OFFSETS), None):
                raise KafkaException(refusal)
            topic_id = id_of(described)
            found.append(TopicMarks(topic, topic_id, {mark_of(fields_in(p), p.offset, topic_id) for p in offsets}))
        return found

    def cluster_id(self) -> str:
        return str(self._await(self.admin.describe_cluster(request_timeout=KAFKA_TIMEOUT)).cluster_id)

    def serve(self) -> None:
        """An idle client still has log lines and token refreshes to serve."""
        self.admin.poll(0)

    def _replications(self) -> list[tuple[int, dict[str, str]]]:
        """Three replicas, two of them in sync, where three brokers have lower defaults; then the defaults."""
        plain: tuple[int, dict[str, str]] = (-1, {})
        try:
            brokers = self._await(self.admin.describe_cluster(request_timeout=KAFKA_TIMEOUT)).nodes
        except KafkaException as error:
            raise ConsumerError(f"cannot count the brokers: {error.args[0].str()}") from error
        if len(brokers) < REPLICAS:
            return [plain]
        broker = ConfigResource(ConfigResource.Type.BROKER, str(brokers[0].id))
        try:
            entries = self._await(self.admin.describe_configs([broker], request_timeout=KAFKA_TIMEOUT)[broker])
        except KafkaException:  # What the cluster does not tell counts as low.
            entries = {}
        factor, in_sync = (
            int(entries[name].value or 0) if name in entries else 0
            for name in ("default.replication.factor", "min.insync.replicas")
        )
        more = {"min.insync.replicas": str(IN_SYNC)} if in_sync < IN_SYNC else {}
        durable = (REPLICAS if factor < REPLICAS else -1, more)
        return [plain] if durable == plain else [durable, plain]

    def _create_first_allowed(self, choices: Sequence[NewTopic]) -> list[str]:
        refused_config = (
            KafkaError.POLICY_VIOLATION,
            KafkaError.INVALID_CONFIG,
            KafkaError.INVALID_REQUEST,
            KafkaError.INVALID_REPLICATION_FACTOR,
        )
        for choice in choices:
            try:
                self._await(self.admin.create_topics([choice], request_timeout=KAFKA_TIMEOUT)[choice.topic])
                log.info("created topic %s", choice.topic)
                self._created[choice.topic] = time.monotonic()
                return []
            except KafkaException as error:
                refusal = error.args[0]
            if refusal.code() == KafkaError.TOPIC_ALREADY_EXISTS:  # Another replica was quicker.
                self._created[choice.topic] = time.monotonic()
                return []
            if refusal.code() not in refused_config:
                break
        return [f"cannot create the topic {choice.topic}, so create it yourself: {refusal.str()}"]

    def _await(self, future: Future[Any]) -> Any:  # noqa: ANN401 - The client's results have no types.
        """Before confluent-kafka 2.13, a client calls oauth_cb only while it is polled."""
        while not future.done():
            if self._is_stopping():
                raise ConsumerError("the consumer is stopping")
            self.admin.poll(0.005)
        return future.result()


def id_of(topic: Any) -> str:  # noqa: ANN401 - The client's types lack these methods.
    halves = topic.topic_id.get_most_significant_bits(), topic.topic_id.get_least_significant_bits()
    return "".join(f"{half % (1 << 64):016x}" for half in halves) if any(halves) else ""


def fields_in(offset: TopicPartition) -> dict[str, Any]:
    try:
        return fields_of(offset.metadata or "")
    except UnicodeDecodeError as error:
        return fields_of(bytes(error.object).decode(errors="replace"))
