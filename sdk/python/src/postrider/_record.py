"""A Kafka record as the inbox sees it, and how far its retries have got. It needs no Kafka client."""

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime

# This is about what Python needs for a record beside its bytes.
_OVERHEAD_BYTES = 1536


@dataclass(eq=False)
class Record:
    group: str
    topic: str
    partition: int
    offset: int
    key: bytes | None
    value: bytes | None
    raw_headers: Sequence[tuple[str, bytes | None]] | None  # It is None if the client could not decode their names.
    timestamp: float = -1  # It is in seconds, and negative if it is unknown.
    leader_epoch: int = -1

    attempts: int = 0
    failing_for: float = 0  # These seconds leave out the waits for the database.
    retry_at: float = 0
    last_failure: str = ""
    inbox_row: object = None  # This is processed_at of the row that the last unfinished attempt inserted.

    def __post_init__(self) -> None:
        self.headers = {name: value or b"" for name, value in self.raw_headers or ()}
        self.size = _OVERHEAD_BYTES + len(self.key or b"") + len(self.value or b"")
        self.size += sum(map(len, self.headers.values()))
        self.is_replay = self.topic == f"{self.group}.replay"
        self.is_discard = self.is_replay and "postrider_replay_discard" in self.headers
        self.type = self.header("event_type", "ce_type", "eventType")
        self.id = self.earlier("postrider_dead_event_id") or self.header("event_id", "id", "ce_id")
        if len(self.id) > 255 or "\0" in self.id:  # The inbox could not store it.
            self.id = ""

    def __str__(self) -> str:
        return f"event {repr(self.id)[1:-1] or 'without an id'}"

    __repr__ = __str__  # The generated one would show the payload.

    @property
    def position(self) -> str:
        return f"{self.topic}[{self.partition}]@{self.offset}"

    def header(self, *names: str) -> str:
        """Returns the first of these headers that is set, or "" if that is not text."""
        for name in names:
            if value := self.headers.get(name):
                try:
                    return value.decode()
                except UnicodeDecodeError:
                    break
        return ""

    def earlier(self, name: str) -> str:
        """Returns a header that a replay has kept from its dead letter."""
        return self.header(name) if self.is_replay else ""

    def origin_time(self) -> datetime:
        """Returns the event's earliest known time. A replay has a new timestamp, and the old one in a header."""
        times = [datetime.now(UTC)]
        if 0 <= self.timestamp < times[0].timestamp():
            times.append(datetime.fromtimestamp(self.timestamp, UTC))
        for name in ("postrider_replay_origin_time", "postrider_origin_time"):
            # Some of the relay's header formats wrap the time in JSON.
            if match := re.search(r"\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)", self.header(name)):
                with suppress(ValueError, OverflowError):
                    times.append(datetime.fromisoformat(match[0]).astimezone(UTC))
        return max(min(times), datetime.fromtimestamp(0, UTC))
