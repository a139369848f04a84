"""Asks Kafka for offsets, the bounds of logs and the ids of topics, without making the polling thread wait."""

import math
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping
from concurrent.futures import Future, wait
from functools import partial
from typing import Any

from confluent_kafka import KafkaException, TopicCollection, TopicPartition
from confluent_kafka.admin import OffsetSpec  # type: ignore[attr-defined]

from .._position.position import NONE, PartitionOffsets, mark_of
from .topics import Topics, fields_in, id_of

_TIMEOUT = 5
# The client backs off for half a second when a topic vanishes, so no record of its successor comes sooner than this.
_ID_HOLDS_FOR = 0.4
_IDLE_ID_CHECK = 3

Receivers = Mapping[int, Callable[[PartitionOffsets], None]]


class Lookups:
    """A question that fails gets no answer, so the caller repeats it."""

    def __init__(self, topics: Topics, on_recreated: Callable[[str], None]) -> None:
        self._topics, self._on_recreated = topics, on_recreated
        self._pending: list[tuple[list[Future[Any]], Callable[[], None]]] = []
        self._ids: dict[str, str] = {}
        self._checks: dict[str, tuple[Future[Any], float]] = {}
        self.error = ""

    @property
    def is_asking(self) -> bool:
        return bool(self._pending)

    def ask(self, topic: str, receivers: Receivers) -> None:
        described = self._describe(topic)
        committed = self._topics.committed([TopicPartition(topic, n) for n in receivers], _TIMEOUT)
        self._pending.append(([described, committed], partial(self._ask_leaders, described, committed, receivers)))

    def check_ids(self, topics: Collection[str], *, for_record: bool) -> None:
        """The client keeps its position in a recreated topic, so a record waits briefly for a fresh look at the id."""
        now, asked = time.monotonic(), []
        for topic in self._ids.keys() & topics:
            last, at = self._checks.get(topic, (None, -math.inf))
            if last and not last.done():
                continue
            if now - at > (_ID_HOLDS_FOR if for_record else _IDLE_ID_CHECK) or (
                for_record and last and last.exception()
            ):
                asked.append(described := self._describe(topic))
                self._checks[topic] = described, now
                self._pending.append(([described], partial(self._note_id, described)))
        if for_record:
            wait(asked, timeout=0.2)
        self.serve()

    def serve(self) -> None:
        for entry in [entry for entry in self._pending if all(future.done() for future in entry[0])]:
            self._pending.remove(entry)
            try:
                entry[1]()
            except KafkaException as error:
                self.error = error.args[0].str()

    def _describe(self, topic: str) -> Future[Any]:
        return self._topics.admin.describe_topics(TopicCollection([topic]), request_timeout=_TIMEOUT)[topic]

    def _note_id(self, described: Future[Any]) -> None:
        topic = described.result()
        topic_id = id_of(topic)
        known, self._ids[topic.name] = self._ids.get(topic.name, topic_id), topic_id
        if known != topic_id:
            self._on_recreated(topic.name)

    def _ask_leaders(self, described: Future[Any], committed: Future[Any], receivers: Receivers) -> None:
        """Each leader gets its own question, so that one that is missing or hangs delays no other."""
        self._note_id(described)
        topic, by_leader = described.result(), defaultdict(list)
        leaders = {p.id: p.leader.id for p in topic.partitions if p.leader and p.leader.id >= 0}
        for p in committed.result():
            if p.error or p.partition not in leaders:
                self.error = p.error.str() if p.error else "it has no leader"
            else:
                by_leader[leaders[p.partition]].append(p)
        for offsets in by_leader.values():
            starts, ends = self._bounds(offsets, OffsetSpec.earliest), self._bounds(offsets, OffsetSpec.latest)
            for p in offsets:
                bounds = [starts[p.partition], ends[p.partition]]
                self._pending.append((bounds, partial(_answer, receivers[p.partition], p, self._ids[p.topic], *bounds)))

    def _bounds(self, of: Iterable[TopicPartition], spec: Callable[[], Any]) -> dict[int, Future[Any]]:
        asked = {TopicPartition(p.topic, p.partition): spec() for p in of}
        found = self._topics.admin.list_offsets(asked, request_timeout=_TIMEOUT)
        return {p.partition: future for p, future in found.items()}


def _answer(
    receiver: Callable[[PartitionOffsets], None], p: TopicPartition, topic_id: str, start: Future[Any], end: Future[Any]
) -> None:
    fields = fields_in(p)
    offset, epoch = max(p.offset, NONE), -1 if p.leader_epoch is None else p.leader_epoch
    mark, bounds = mark_of(fields, offset, topic_id), (start.result().offset, end.result().offset)
    if min(bounds) >= 0:
        assigned = fields["assigned"] if type(fields.get("assigned")) is int else 0
        receiver(PartitionOffsets(offset, mark, *bounds, topic_id, epoch, fields.get("owned") is True, assigned))
