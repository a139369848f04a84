"""Commits a member's offsets. The client's own commits could not change the metadata of an offset that stands still."""

import logging
from collections.abc import Iterable, Sequence
from typing import Any

import confluent_kafka
from confluent_kafka import KafkaError, KafkaException, TopicPartition

from .._backlog.partition import Place, Snapshot
from .._position.position import NONE
from .assignment import Assignment
from .reports import METADATA_BYTES, encode, metadata

log = logging.getLogger("postrider")

_LAST_COMMIT = 3
NOT_COMMITTED = "the offsets of %s were not committed: %s; the inbox will skip the events that are delivered again"


class Offsets:
    def __init__(self, group: str) -> None:
        self._group = group
        self._sent: dict[Assignment, tuple[int, str]] = {}
        self._longest = METADATA_BYTES  # The broker has refused anything longer.

    def commit(
        self, client: confluent_kafka.Consumer, owned: Iterable[Assignment], snapshots: Sequence[Snapshot]
    ) -> None:
        """Sends what has changed without waiting."""
        offsets, sent = self._offsets(owned, snapshots, final=False), self._sent
        self._sent = {each: (p.offset, p.metadata or "") for each, p in offsets.items()}
        if changed := [p for each, p in offsets.items() if sent.get(each) != self._sent[each]]:
            try:
                client.commit(offsets=changed, asynchronous=True)
            except KafkaException:
                self._sent.clear()

    def hand_over(
        self, client: confluent_kafka.Consumer, owned: Iterable[Assignment], snapshots: Sequence[Snapshot]
    ) -> bool:
        """Commits without a report, which must not outlast its owner. Returns whether Kafka has answered."""
        if not (offsets := list(self._offsets(owned, snapshots, final=True).values())):
            return True
        try:
            # A synchronous commit has no time limit. This question has one, and is answered after the commit.
            client.commit(offsets=offsets, asynchronous=True)
            found = client.committed([TopicPartition(p.topic, p.partition) for p in offsets], timeout=_LAST_COMMIT)
        except KafkaException as refusal:
            log.warning(NOT_COMMITTED, self._group, refusal.args[0].str())
            return False
        if [p.offset for p in found] != [p.offset for p in offsets]:
            log.warning(NOT_COMMITTED, self._group, "Kafka has refused them")
        return True

    def on_commit(self, error: KafkaError | None, partitions: Sequence[TopicPartition]) -> None:
        for p in partitions:
            if failure := p.error or error:
                self._sent.clear()
                if failure.code() == KafkaError.OFFSET_METADATA_TOO_LARGE and (p.error or len(partitions) == 1):
                    self._longest = min(self._longest, len(p.metadata or "") - 1)

    def _offsets(
        self, owned: Iterable[Assignment], of: Sequence[Snapshot], *, final: bool
    ) -> dict[Assignment, TopicPartition]:
        snapshots: dict[Place, Snapshot] = {snapshot.place: snapshot for snapshot in of}
        offsets = {}
        for each in owned:
            if each.saved == NONE:
                continue
            mark: dict[str, Any] = {"position": each.saved, "assigned": each.assigned} if each.has_row else {}
            mark |= {"topic_id": each.topic_id} if each.has_row and each.topic_id else {}
            # Whoever finds "owned" knows that this member did not hand the partition over.
            fields = mark | {"dead_letter_topic": f"{self._group}.dead"} | ({} if final else {"owned": True})
            snapshot = snapshots.get(each.place)
            forms = [metadata(fields, snapshot)] if snapshot and not final else []
            forms += [encode(fields), *([encode(mark)] if mark else [])]
            text = next((form for form in forms if len(form) <= self._longest), "")
            epoch = snapshot.leader_epoch if snapshot and snapshot.offset == each.saved else -1
            offsets[each] = TopicPartition(*each.place, each.saved, text, epoch)
        return offsets
