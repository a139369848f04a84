"""Holds a replay back until the group has read its original, so that it cannot overtake its key's earlier events.

A parked row shows that this database has read it. The row can be missing after a restore.
"""

import time
from collections.abc import Callable, Collection
from typing import NamedTuple

from .._backlog.delivery import Delivery
from .._backlog.partition import Place
from .._base.errors import EarlyReplayError
from .._base.port import Connection
from .._base.sql import on_primary, run
from .._position.position import NONE, replay_waits, row_of
from .inbox_table import FIND

_PAUSE = 1
_HOLDS_FOR = 10
_POSITION = (
    "SELECT version FROM inbox_watermarks WHERE consumer_group = :group AND stream = :stream AND record_key = :key"
)


class _Log(NamedTuple):
    topic_id: str
    end: int
    asked_at: float


class Originals:
    def __init__(self, topics: Collection[str]) -> None:
        self._topics = topics
        self._logs: dict[Place, _Log] = {}
        self._wanted: set[Place] = set()

    def may_hold(self, record: Delivery, *, is_parked: bool) -> bool:
        if not record.is_repair or is_parked or record.is_discard or not record.key:
            return False
        return record.origin_topic in self._topics and "postrider_origin_skipped" not in record.headers

    def reason_to_wait(self, connection: Connection, record: Delivery) -> EarlyReplayError | None:
        place, offset, now = (record.origin_topic, record.origin_partition), record.origin_offset, time.monotonic()
        message = "the replay waits until the group has read its original, {}[{}]@{}".format(*place, offset)
        if not (log := self._logs.get(place)) or now - log.asked_at > _PAUSE:
            self._wanted.add(place)
        with on_primary(connection):
            if run(connection, FIND, {"group": record.group, "id": record.id}).scalar() is not None:
                return None
            # An end that is older than the replay could also be older than its original.
            if not log or now - log.asked_at > _HOLDS_FOR or (log.end <= offset and log.asked_at < record.fetched_at):
                self._wanted.add(place)
                return EarlyReplayError(message, _PAUSE / 4)
            stream, key = row_of(place[0], log.topic_id, place[1])
            position = run(connection, _POSITION, {"group": record.group, "stream": stream, "key": key}).scalar()
        waits = replay_waits(offset, NONE if position is None else position, log.end)
        return EarlyReplayError(message, _PAUSE) if waits else None

    def update(self, ask: Callable[[Place], tuple[str, int] | None]) -> None:
        """Runs in a thread that may wait for Kafka. ask returns a topic's id and a log's end, or None for no answer."""
        for place in self._wanted.copy():
            asked_at = time.monotonic()
            if answer := ask(place):
                self._logs[place] = _Log(*answer, asked_at)
            self._wanted.discard(place)
