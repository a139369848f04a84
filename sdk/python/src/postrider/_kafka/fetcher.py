"""Reads partitions from given offsets, as far as the backlog has room.

Its client joins no group. A member's client could not restart one partition: it refuses a seek after an offset was
out of range, and a rebalance can undo one.
"""

from collections.abc import Mapping
from typing import Any

import confluent_kafka
from confluent_kafka import Message, TopicPartition

from .._backlog.backlog import Backlog
from .._backlog.delivery import Delivery
from .._backlog.partition import Place

# All partitions of the process together hold at most about this much, plus one record each.
_PREFETCH_BYTES = 32 << 20
_PARTITION_BYTES = 4 << 20
# With the records that wait behind their keys, they may hold this much.
_WAITING_BYTES = 64 << 20
# One partition may use all of that. The others then keep this part of it among them, so that they go on.
_RESERVE = 1 / 8

_sharing: set[object] = set()  # It has an entry for each open fetcher.


class Fetcher:
    def __init__(self, settings: dict[str, Any], backlog: Backlog) -> None:
        self._settings, self._backlog = settings, backlog
        self._client = confluent_kafka.Consumer(settings)
        self._paused: set[Place] = set()
        self._size = 0  # This is that of the backlog, plus what has been added since.
        self.places: set[Place] = set()
        _sharing.add(self)

    def start(self, place: Place, offset: int, leader_epoch: int = -1) -> None:
        self._client.incremental_assign([TopicPartition(*place, offset, leader_epoch=leader_epoch)])
        self.places.add(place)

    def stop(self, place: Place) -> None:
        if place in self.places:
            self._client.incremental_unassign([TopicPartition(*place)])
            self.places.remove(place)
            self._resume([place])  # A pause outlives an assignment.

    def renew(self, offsets: Mapping[Place, int]) -> None:
        """A client can take the leaders of a recreated topic for outdated, because their epochs begin again."""
        places, self.places, self._paused = self.places, set(), set()
        self._client = confluent_kafka.Consumer(self._settings)
        for place in places:
            self.start(place, offsets[place])

    def close(self) -> None:
        _sharing.discard(self)
        del self._client

    def poll(self, timeout: float) -> Message | None:
        return self._client.poll(timeout)

    def add(self, record: Delivery) -> None:
        place = record.topic, record.partition
        self._size += record.size
        self._backlog.add(record)
        if max(self._fills(place)) > 1 and place not in self._paused:
            self._client.pause([TopicPartition(*place)])
            self._paused.add(place)

    def resume_drained(self) -> None:
        self._size = self._backlog.size()
        fills = {place: self._fills(place) for place in self._paused}
        self._resume([place for place, (fresh, unfinished) in fills.items() if fresh <= 0.5 and unfinished <= 0.98])

    def positions(self) -> dict[Place, int]:
        """They pass transaction markers, and are negative until something has been read."""
        found = self._client.position([TopicPartition(*place) for place in self.places]) if self.places else []
        return {(p.topic, p.partition): p.offset for p in found}

    def log_end(self, place: Place) -> int:
        return self._client.get_watermark_offsets(TopicPartition(*place), cached=True)[1] if place in self.places else 0

    def _resume(self, places: list[Place]) -> None:
        if places := [place for place in places if place in self._paused]:
            self._client.resume([TopicPartition(*place) for place in places])
            self._paused.difference_update(places)

    def _fills(self, place: Place) -> tuple[float, float]:
        """Returns how much of their limits a partition's fresh records take, and all of its unfinished ones."""
        (fresh, unfinished), members, places = self._backlog.sizes(place), len(_sharing), max(1, len(self.places))
        budget = _WAITING_BYTES / members
        return (
            fresh / min(_PARTITION_BYTES, _PREFETCH_BYTES / members / places),
            min(self._size / budget, unfinished / (budget * _RESERVE / places)),
        )


def record_of(message: Message, place: Place, group: str) -> Delivery:
    headers: Any
    try:
        headers = message.headers() or []
    except (UnicodeDecodeError, SystemError):  # The client decodes the names, and fails on any that is not UTF-8.
        headers = None
    epoch, seconds = message.leader_epoch(), message.timestamp()[1] / 1000
    offset, epoch = message.offset() or 0, -1 if epoch is None else epoch
    return Delivery(group, *place, offset, message.key(), message.value(), headers, seconds, epoch)
