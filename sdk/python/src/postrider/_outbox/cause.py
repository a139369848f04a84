"""Derives the ids of a handler's events from the event that it handles, so that handling it again repeats them."""

import hashlib
import re
import uuid
from typing import Protocol

from .._base.port import Connection

_KEY = "postrider_cause"
_UUID7 = re.compile(r"(?i)([0-9a-f]{8})-([0-9a-f]{4})-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}")


class Handled(Protocol):
    """This is the part of a delivery from which the ids are derived."""

    group: str
    id: str

    @property
    def has_producers_id(self) -> bool: ...


class Cause:
    """One attempt at an event."""

    def __init__(self, record: Handled) -> None:
        self.record = record
        self._counts: dict[tuple[str, str, str], int] = {}

    def next_id(self, event_type: str, aggregate_type: str, aggregate_id: str) -> str:
        names = event_type, aggregate_type, aggregate_id
        count = self._counts[names] = self._counts.get(names, -1) + 1
        texts = self.record.group, self.record.id, *names, str(count)
        data = bytearray(hashlib.sha256("\0".join(texts).encode()).digest()[:16])
        if timed := _UUID7.fullmatch(self.record.id):
            data[:6] = bytes.fromhex(timed[1] + timed[2])
        data[6], data[8] = data[6] & 0x0F | (0x70 if timed else 0x80), data[8] & 0x3F | 0x80
        return str(uuid.UUID(bytes=bytes(data)))


def cause_of(connection: Connection) -> Cause | None:
    """A position or a business key can come again with another event, whose follow-ups would then be dropped."""
    cause: Cause | None = connection.info.get(_KEY)
    return cause if cause and cause.record.has_producers_id else None


def set_cause(connection: Connection, record: Handled) -> None:
    connection.info[_KEY] = Cause(record)


class handlers_on:  # noqa: N801 - Each event passes it, and contextmanager is slower.
    """Ends a cause with its transaction, because the connection goes back to the service's pool."""

    def __init__(self, connection: Connection) -> None:
        self._info = connection.info

    def __enter__(self) -> None:
        pass

    def __exit__(self, *_: object) -> None:
        self._info.pop(_KEY, None)
