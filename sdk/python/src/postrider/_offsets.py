"""Commits a member's offsets. The client's own commits could not change the metadata of an offset that stands still."""

import logging
from collections.abc import Collection, Sequence

import confluent_kafka
from confluent_kafka import KafkaError, KafkaException, TopicPartition

from ._partition import Place, Snapshot
from ._reports import metadata, plain_metadata

log = logging.getLogger("postrider")


class Offsets:
    def __init__(self, group: str) -> None:
        self._group = group
        self._sent: dict[Place, tuple[int, str]] = {}
        self._metadata_refused = False

    def commit(self, client: confluent_kafka.Consumer, snapshots: Sequence[Snapshot]) -> dict[Place, int]:
        """Sends what has changed without waiting, and returns each partition's offset."""
        offsets = self._offsets(client, snapshots, final=False)
        if changed := [p for p in offsets if self._sent.get((p.topic, p.partition)) != (p.offset, p.metadata or "")]:
            self._sent |= {(p.topic, p.partition): (p.offset, p.metadata or "") for p in changed}
            try:
                client.commit(offsets=changed, asynchronous=True)
            except KafkaException:
                self._sent.clear()
        return {(p.topic, p.partition): p.offset for p in offsets}

    def hand_over(self, client: confluent_kafka.Consumer, snapshots: Sequence[Snapshot], of: Collection[Place]) -> None:
        """Commits without a report, which must not outlast its owner."""
        self._sent.clear()
        try:
            if offsets := self._offsets(client, [s for s in snapshots if s.place in of], final=True):
                client.commit(offsets=offsets, asynchronous=False)
        except KafkaException as refusal:  # The inbox will skip what is delivered again.
            log.warning("cannot commit the offsets of %s: %s", self._group, refusal.args[0].str())

    def on_commit(self, error: KafkaError | None, partitions: Sequence[TopicPartition]) -> None:
        for failure in filter(None, (error, *(p.error for p in partitions))):
            self._sent.clear()
            self._metadata_refused |= failure.code() == KafkaError.OFFSET_METADATA_TOO_LARGE

    def _offsets(
        self, client: confluent_kafka.Consumer, snapshots: Sequence[Snapshot], *, final: bool
    ) -> list[TopicPartition]:
        # The position passes transaction markers. It is this assignment's, because a snapshot has had a record.
        idle = [TopicPartition(*s.place) for s in snapshots if s.idle]
        positions = {(p.topic, p.partition): p.offset for p in (client.position(idle) if idle else ())}
        offsets = []
        for s in snapshots:
            offset = max(s.offset, positions.get(s.place, -1))
            text = "" if self._metadata_refused else plain_metadata(self._group) if final else metadata(self._group, s)
            offsets.append(TopicPartition(*s.place, offset, text, s.leader_epoch if offset == s.offset else -1))
        return offsets
