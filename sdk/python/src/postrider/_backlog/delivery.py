"""A Kafka record as the inbox sees it, and how far its retries have got. It needs no Kafka client."""

import hashlib
import marshal
import re
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import Enum, auto
from time import monotonic

# This is about what Python needs for a record, and for each header, beside their bytes.
_OVERHEAD_BYTES = 1024
_HEADER_BYTES = 192
_PACKED_OVERHEAD_BYTES = 768
_LAST_TIMESTAMP = 2.5e11  # A datetime ends with the year 9999.
PARKED_ID_BYTES = 255
PARKED_KEY_CHARACTERS = 191
TYPE_HEADERS = ("event_type", "ce_type", "eventType")
OUTBOX_REPLAY_HEADER = "postrider_replay_origin_time"
_TIME_HEADERS = (OUTBOX_REPLAY_HEADER, "postrider_origin_time")


class Step(Enum):
    ATTEMPT = auto()
    COPY = auto()  # It has been given up, and the polling thread will copy it to the dead-letter topic.
    COPYING = auto()
    PARK = auto()  # A worker will insert its parked row. A row without a copy would lose the event.


Header = tuple[str, bytes | None]


class _PackedHeaders:
    __slots__ = ("data",)

    def __init__(self, headers: Iterable[Header]) -> None:
        self.data = marshal.dumps(list(headers))

    def __iter__(self) -> Iterator[Header]:
        yield from marshal.loads(self.data)


@dataclass(eq=False, slots=True)
class Delivery:
    group: str
    topic: str
    partition: int
    offset: int
    key: bytes | None
    value: bytes | None
    raw_headers: Iterable[Header] | None  # It is None if the client could not decode their names.
    timestamp: float = -1  # It is in seconds, and negative if it is unknown.
    leader_epoch: int = -1

    is_identified: bool = False  # Until then, its id and type are only what the headers say.
    published_id: str = ""  # Its fields are encrypted for this id.
    bare_id: str = ""  # This is its CloudEvents id, if its id also has the source.
    has_business_key: bool = False  # identify has replaced its producer's id.
    is_secret: bool = False  # A field of it has been decrypted.
    step: Step = Step.ATTEMPT
    began: float | None = None
    attempts: int = 0
    failures: int = 0  # These are the attempts that have counted against it.
    outages: int = 0
    failing_for: float = 0  # These seconds leave out the waits for the database and for a worker.
    retry_at: float = 0
    first_failure: datetime | None = None
    turn: int = 0  # It changes whenever the record is scheduled or taken.
    error: BaseException | None = None  # It has been given up for this.
    error_code: str = ""
    error_source: tuple[str, str] = ("", "")  # The class and the place of its last error.
    kind: str = ""  # Operators see its wait under this word.
    last_failure: str = ""
    disconnected: bool = False
    is_behind: bool = False
    is_contested: bool = False  # An earlier owner of its partition may hold its inbox row.
    is_halted: bool = False  # Its partition is about to be read again from an earlier offset.
    is_alone: bool = False  # It shares no transaction, because it is unusual or has been in a batch that failed.
    unapplied: bool = False  # The inbox has taken it for new.
    parks_nothing: bool = False  # It is an old copy from the outbox, and so already behind its key's later events.
    fetched_at: float = 0  # Only a replay has this.
    inbox_row: object = None  # This is processed_at of the row that the last unfinished attempt inserted.

    id: str = field(init=False)
    type: str = field(init=False)
    size: int = field(init=False)
    is_replay: bool = field(init=False)
    is_repair: bool = field(init=False)  # It is a replay, but no backfill's stand-in for a record that Kafka deleted.
    is_discard: bool = field(init=False)
    is_release: bool = field(init=False)
    origin_topic: str = field(init=False)
    origin_partition: int = field(init=False)
    origin_offset: int = field(init=False)
    _headers: dict[str, bytes] | None = field(init=False)

    def __post_init__(self) -> None:
        self._headers = {}
        self.size = _OVERHEAD_BYTES + len(self.key or b"") + len(self.value or b"")
        for name, value in self.raw_headers or ():
            self._headers[name] = value = value or b""
            self.size += _HEADER_BYTES + len(name) + len(value)
        self.is_replay = self.topic == f"{self.group}.replay"
        self.is_repair = self.is_replay and "postrider_replay_backfill" not in self.headers
        self.is_discard = self.is_replay and "postrider_replay_discard" in self.headers
        self.is_release = self.is_discard and "postrider_replay_release" in self.headers
        self.origin_topic, self.origin_partition, self.origin_offset = self.topic, self.partition, self.offset
        named = self.header("event_id", "id", "ce_id")
        if self.is_replay:
            self.fetched_at = monotonic()
            self.origin_topic = self.header("postrider_dead_topic") or self.topic
            self.origin_partition = _number(self.header("postrider_dead_partition"), self.partition)
            self.origin_offset = _number(self.header("postrider_dead_offset"), self.offset)
            known = self.header("postrider_dead_event_id")
            # The id may have come from the value, which a discard lacks.
            named = known if known and (self.is_discard or not named) and known != self._position_id() else named
        self.name(named, self.header(*TYPE_HEADERS))

    @property
    def headers(self) -> dict[str, bytes]:
        if self._headers is None:
            return {name: value or b"" for name, value in self.raw_headers or ()}
        return self._headers

    def pack(self) -> None:
        """Shrinks a record that waits. As objects, its headers are several times as big as a small event."""
        if self._headers is not None:
            packed = _PackedHeaders(self.raw_headers or ())
            self.raw_headers, self._headers = None if self.raw_headers is None else packed, None
            self.type, self.origin_topic = sys.intern(self.type), sys.intern(self.origin_topic)
            self.size = _PACKED_OVERHEAD_BYTES + len(self.key or b"") + len(self.value or b"") + len(packed.data)

    def unpack(self) -> None:
        self._headers = self.headers

    def name(self, event_id: str, event_type: str) -> None:
        self.id = "" if len(event_id) > 255 or "\0" in event_id else event_id  # The inbox could not store those.
        self.type = event_type

    def __str__(self) -> str:
        return f"event {repr(self.id)[1:-1] or 'without an id'}"

    __repr__ = __str__  # The generated one would show the payload.

    @property
    def position(self) -> str:
        return f"{self.topic}[{self.partition}]@{self.offset}"

    @property
    def is_retried(self) -> bool:
        return bool(self.kind) and self.step is Step.ATTEMPT

    @property
    def can_share(self) -> bool:
        """Reports whether it may be part of a batch."""
        return not (self.is_alone or self.is_repair or self.kind)

    @property
    def has_producers_id(self) -> bool:
        return not self.has_business_key and self.id != self._position_id()

    @property
    def parked_id(self) -> str:
        """A replay keeps the id under which it was parked, even if the consumer would now find another."""
        for known in (self.earlier("postrider_dead_event_id"), self.id):
            if 0 < len(known.encode()) <= PARKED_ID_BYTES and "\0" not in known:
                return known
        return self._position_id()

    @property
    def key_text(self) -> str | None:
        """Returns the key as inbox_parked holds it."""
        with suppress(UnicodeDecodeError):
            text = (self.key or b"").decode()
            if len(text) <= PARKED_KEY_CHARACTERS and "\0" not in text and not text.startswith("sha256:"):
                return text or None
        return _hashed(self.key or b"")

    def _position_id(self) -> str:
        position = f"{self.origin_topic}:{self.origin_partition}:{self.origin_offset}"
        return position if len(position) <= PARKED_ID_BYTES else _hashed(position.encode())

    def note_failure(self) -> None:
        self.first_failure = self.first_failure or datetime.now(UTC)

    def log_fields(self, error: str = "") -> dict[str, object]:
        trace = self.header("traceparent").split("-")
        optional = {"event_id": self.id, "event_type": self.type, "aggregate_id": self.header("aggregate_id")}
        optional |= {"trace_id": trace[1] if len(trace) >= 4 else "", "error": error}
        place = {"topic": self.origin_topic, "partition": self.origin_partition, "offset": self.origin_offset}
        named = {name: value for name, value in optional.items() if value}
        return {"group": self.group, **named, **place, "retry_count": max(self.attempts - 1, 0)}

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

    def time(self) -> datetime:
        """Returns the original record's timestamp, or the present if it has none."""
        if not self.is_replay and 0 <= self.timestamp < _LAST_TIMESTAMP:
            return datetime.fromtimestamp(self.timestamp, UTC)
        return self.origin_time()

    def origin_seconds(self) -> float:
        """This is origin_time as a Unix time, except that it can be in the future."""
        if self.timestamp >= 0 and self.headers.keys().isdisjoint(_TIME_HEADERS):
            return self.timestamp
        return self.origin_time().timestamp()

    def origin_time(self) -> datetime:
        """Returns the event's earliest known time. A replay has a new timestamp, and the old one in a header."""
        times = [datetime.now(UTC)]
        if 0 <= self.timestamp < times[0].timestamp():
            times.append(datetime.fromtimestamp(self.timestamp, UTC))
        for name in self.headers.keys() & _TIME_HEADERS:
            # Some of the relay's header formats wrap the time in JSON.
            if match := re.search(r"\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)", self.header(name)):
                with suppress(ValueError, OverflowError):
                    times.append(datetime.fromisoformat(match[0]).astimezone(UTC))
        return max(min(times), datetime.fromtimestamp(0, UTC))


def sourced_id(source: str, event_id: str) -> str:
    """A CloudEvent's id is unique only within its source, which is a URI and so has no space."""
    joined = f"{source} {event_id}"
    return joined if len(joined.encode()) <= PARKED_ID_BYTES else _hashed(joined.encode())


def _number(text: str, otherwise: int) -> int:
    return int(text) if text.isascii() and text.isdigit() and len(text) < 19 else otherwise


def _hashed(data: bytes) -> str:
    return f"sha256:{hashlib.sha256(data).hexdigest()}"
