"""The table inbox_parked, which lists the group's dead letters so that later events of their keys can follow them."""

import hashlib
import math
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from .._backlog.delivery import Delivery
from .._backlog.policy import OnFailure
from .._base.port import Connection
from .._base.sql import as_text, numbered, on_primary, run, run_on_driver, session_setting
from .._position.server import POSTGRES_START, Server
from .key_queues import KeyQueues

MAX_KEYS = 10_000
# A key that another member has parked can move here when its topic grows.
RELOAD_AFTER = 5

_OWN = "inbox_parked WHERE consumer_group = :group AND event_id = :id"
_OF_TOPIC = "inbox_parked p WHERE consumer_group = :group AND topic = :topic"
_APPLIED = "EXISTS (SELECT 1 FROM inbox_events e WHERE e.consumer_group = p.consumer_group AND e.event_id = p.event_id)"
_EARLIER = "kafka_partition = :partition AND kafka_offset < :offset"
_OTHER = f"SELECT event_id, {_APPLIED} FROM {_OF_TOPIC} AND record_key = :key AND event_id <> :id"
_FIRST = f"SELECT event_id FROM {_OF_TOPIC} AND record_key = :key ORDER BY parked_at, kafka_partition, kafka_offset"
_IS_APPLIED = f"SELECT {_APPLIED} FROM inbox_parked p WHERE consumer_group = :group AND event_id = :id"
_INTO = "INSERT INTO inbox_parked (consumer_group, event_id, topic, record_key, kafka_partition, kafka_offset)"
_RELEASED = f"SELECT event_id FROM {_OF_TOPIC} AND record_key = :key AND {_EARLIER}"
_UNMARK = "DELETE FROM inbox_parked WHERE consumer_group = '' AND event_id = :id"
# With a list of keys, the server would scan a table that is this small, and wait for the other workers' markers.
_UNMARK_ALL = (
    "DELETE inbox_parked FROM ({}) m STRAIGHT_JOIN inbox_parked FORCE INDEX (PRIMARY) "
    "ON consumer_group = m.owner AND event_id = m.id"
)


@dataclass
class _Keys:
    """The keys of one topic that may have a row. The others need no lookup."""

    loaded: frozenset[str | None] = frozenset()
    loaded_at: float = -math.inf
    added: dict[str | None, float] = field(default_factory=dict)
    is_loading: bool = False


class ParkedTable:
    def __init__(self, group: str, on_failure: OnFailure, *, mysql: bool) -> None:
        self._group, self._on_failure = group, on_failure
        self._on_conflict = "ON DUPLICATE KEY UPDATE topic = topic" if mysql else "ON CONFLICT DO NOTHING"
        self._lock = threading.Lock()
        self._topics: dict[str, _Keys] = {}
        self._queues = KeyQueues()

    def forget(self, topic: str) -> None:
        """Is called at an assignment, because the partition's previous owner may have parked keys."""
        with self._lock:
            self._topics.pop(topic, None)
        self._queues.clear()

    def forget_all(self) -> None:
        with self._lock:
            self._topics.clear()
        self._queues.clear()

    def look_up(self, connection: Connection, record: Delivery) -> tuple[bool, bool]:
        """Returns whether the event has a row, and whether it is behind another that has.

        It has a transaction of its own, because on MySQL its reads would start the handler's snapshot.
        """
        if not record.is_repair and not self.may_have(connection, record):
            return False, False
        row = self._row(record)
        with on_primary(connection):
            own = run(connection, f"SELECT 1 FROM {_OWN}", row).scalar() is not None
            if self._on_failure != "dead-letter" or not record.key or (own and not record.is_replay):
                return own, False
            if own:
                return own, self._first_of_key(connection, record) not in (record.parked_id, None)
            other = f"{_OTHER} {f'AND {_EARLIER}' if record.is_replay else ''} LIMIT 1"
            while (found := run(connection, other, row).first()) and found[1]:
                self._delete(connection, found[0])
            return own, found is not None

    def _first_of_key(self, connection: Connection, record: Delivery) -> str | None:
        """Offsets would not do, because a key moves to another partition when its topic grows or is recreated."""

        def read(limit: int) -> Iterable[str]:
            return map(as_text, run(connection, f"{_FIRST} LIMIT {limit}", self._row(record)).scalars())

        def is_open(parked_id: str) -> bool:
            if parked_id == record.parked_id:
                return True
            if is_applied := run(connection, _IS_APPLIED, {"group": self._group, "id": parked_id}).scalar():
                self._delete(connection, parked_id)
            return is_applied is not None and not is_applied

        return self._queues.first((record.origin_topic, record.key_text), read, is_open)

    def count_keys(self, connection: Connection, topic: str) -> int:
        return len(self._keys(connection, topic).loaded - {None}) if self._on_failure == "dead-letter" else 0

    def park(self, connection: Connection, record: Delivery, admit: Callable[[Server | None], None]) -> None:
        with connection.begin():
            if record.parks_nothing:  # An earlier release may have parked it.
                self.unpark(connection, record)
                return
            insert = f"{_INTO} VALUES (:group, :id, :topic, :key, :partition, :offset) {self._on_conflict}"
            if connection.database != "postgres":
                run(connection, insert, self._row(record))
            elif started := run(connection, f"{insert} RETURNING {POSTGRES_START}", self._row(record)).scalar():
                admit(Server(str(started)))
        with self._lock:
            if keys := self._topics.get(record.origin_topic):
                keys.added[record.key_text] = time.monotonic()

    def unpark(self, connection: Connection, record: Delivery) -> None:
        """Runs in the transaction that applies a replay."""
        self._delete(connection, record.parked_id)

    def release(self, connection: Connection, record: Delivery) -> None:
        with on_primary(connection):
            for parked_id in run(connection, _RELEASED, self._row(record)).scalars():
                self._delete(connection, as_text(parked_id))

    # On MySQL, a handler's DDL commits its inbox row, and the process can die before it finds out. So a marker stands
    # in this table while the handler runs. It is only ever seen if such a commit has saved it.

    def mark(self, connection: Connection, records: Sequence[Delivery]) -> None:
        values, markers = numbered("('', {}, '', NULL, 0, 0)", [self._marker(record) for record in records])
        run_on_driver(connection, f"{_INTO} VALUES {values} {self._on_conflict}", markers)

    def unmark(self, connection: Connection, records: Sequence[Delivery]) -> bool:
        markers = [self._marker(record) for record in records]
        if markers[1:] and not _refuses_joins(connection):
            rows, ids = numbered("SELECT '' AS owner, {} AS id", markers, " UNION ALL ")
            return run_on_driver(connection, _UNMARK_ALL.format(rows), ids).count == len(markers)
        return all(run_on_driver(connection, _UNMARK, {"id": marker}).count for marker in markers)

    def is_unfinished(self, connection: Connection, record: Delivery) -> bool:
        applied = "EXISTS (SELECT 1 FROM inbox_events WHERE consumer_group = :owner AND event_id = :event)"
        row = {"group": "", "id": self._marker(record), "owner": self._group, "event": record.id}
        return run(connection, f"SELECT 1 FROM {_OWN} AND {applied}", row).scalar() is not None

    def _marker(self, record: Delivery) -> str:
        return hashlib.sha256(f"{self._group}\0{record.id}".encode()).hexdigest()

    def _row(self, record: Delivery) -> dict[str, Any]:
        origin = {"topic": record.origin_topic, "partition": record.origin_partition, "offset": record.origin_offset}
        return {"group": self._group, "id": record.parked_id, "key": record.key_text, **origin}

    def _delete(self, connection: Connection, parked_id: str) -> None:
        run(connection, f"DELETE FROM {_OWN}", {"group": self._group, "id": parked_id})

    def may_have(self, connection: Connection, record: Delivery) -> bool:
        if self._on_failure == "hold":
            return False
        keys = self._keys(connection, record.origin_topic, record.fetched_at)
        with self._lock:
            if not keys.loaded and not keys.added:
                return False
            return len(keys.loaded) > MAX_KEYS or (key := record.key_text) in keys.loaded or key in keys.added

    def among(self, connection: Connection, records: Sequence[Delivery]) -> set[Delivery]:
        """Returns those of a batch that may have a row, or follow one. It takes at most one lookup for a topic."""
        topics = {record.origin_topic for record in records if self._on_failure != "hold"}
        parts = ([record for record in records if record.origin_topic == topic] for topic in topics)
        return {record for part in parts for record in self._among(connection, part)}

    def _among(self, connection: Connection, records: Sequence[Delivery]) -> set[Delivery]:
        topic = records[0].origin_topic
        if len(self._keys(connection, topic, records[-1].fetched_at).loaded) <= MAX_KEYS:
            return {record for record in records if self.may_have(connection, record)}
        names = {record: record.key_text or record.parked_id for record in records}
        listed, row = numbered("{}", list(set(names.values())))
        query = (
            f"SELECT record_key FROM {_OF_TOPIC} AND record_key IN ({listed}) "
            f"UNION SELECT event_id FROM inbox_parked WHERE consumer_group = :group AND event_id IN ({listed})"
        )
        with on_primary(connection):
            rows = run_on_driver(connection, query, row | {"group": self._group, "topic": topic}).rows
        found = {as_text(name) for (name,) in rows}
        return {record for record, name in names.items() if name in found}

    def _keys(self, connection: Connection, topic: str, since: float = -math.inf) -> _Keys:
        """Another member may have parked a backfilled record's key, so the keys must be newer than its fetch."""
        with self._lock:
            keys, began = self._topics.get(topic) or self._topics.setdefault(topic, _Keys()), time.monotonic()
            # One worker loads them a little early, or all would do it at once when they expire.
            if began - keys.loaded_at <= RELOAD_AFTER * (1 if keys.is_loading else 0.8) and keys.loaded_at >= since:
                return keys
            keys.is_loading = True
        row = {"group": self._group, "topic": topic}
        with on_primary(connection):
            if keys.loaded_at == -math.inf:  # Older members leave the rows of events that they have applied.
                applied = f"SELECT event_id FROM {_OF_TOPIC} AND {_APPLIED} LIMIT 1000"
                for parked_id in run(connection, applied, row).scalars():
                    self._delete(connection, parked_id)
            distinct = f"SELECT DISTINCT record_key FROM {_OF_TOPIC} LIMIT {MAX_KEYS + 1}"
            loaded = frozenset(key and as_text(key) for key in run(connection, distinct, row).scalars())
        with self._lock:
            if began > keys.loaded_at:
                keys.loaded, keys.loaded_at, keys.is_loading = loaded, began, False
                keys.added = {key: at for key, at in keys.added.items() if at >= began}
        return keys


def _refuses_joins(connection: Connection) -> bool:
    return connection.database == "mariadb" and session_setting(connection, "sql_safe_updates") == "ON"
