"""The event types that a consumer knows, with their handlers."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from typing import Any, Generic, NamedTuple, TypeVar

from .._backlog.delivery import Delivery
from .._base.errors import RejectedError, UnknownTypeError
from .._decode.decoder import Decoder
from .._decode.reader import Reader
from .functions import Handler, check_handler, first_annotation

log = logging.getLogger("postrider")

_MAX_LOGGED_TYPES = 100

Payload = TypeVar("Payload")


@dataclass(frozen=True)
class Event(Generic[Payload]):
    """What a handler receives. A replayed dead letter has the place and time of its original."""

    id: str
    key: bytes | None
    headers: Mapping[str, bytes]
    payload: Payload
    type: str = ""
    topic: str = ""
    partition: int = 0
    offset: int = 0
    time: datetime = field(default_factory=partial(datetime.now, UTC))  # This is the record's timestamp.
    attempt: int = 1  # A restart, a rebalance or a replay begins again at 1.


class Entry(NamedTuple):
    decoder: Decoder
    handler: Handler
    annotation: type | None  # This is the class of its first parameter.


class HandlerSet:
    """Each adapter has a subclass, whose method `on` has the types of that adapter's handlers."""

    def __init__(self) -> None:
        self._types: dict[str, Entry | None] = {}
        self._ignores_others = False
        self._logged: set[str] = set()

    def _on(self, event_type: str, model: object) -> Any:  # noqa: ANN401 - The subclass has the types.
        decoder = Decoder(model)

        def register(handler: Any) -> Any:  # noqa: ANN401
            self._add(event_type, Entry(decoder, handler, first_annotation(handler)))
            return handler

        return register

    def ignore(self, *event_types: str) -> None:
        """Lists types that this consumer has no use for."""
        for event_type in event_types:
            self._add(event_type, None)

    def ignore_others(self) -> None:
        """Passes over every type without a handler, as on another team's topic. No later handler sees those events."""
        self._ignores_others = True

    def _add(self, event_type: str, entry: Entry | None) -> None:
        if event_type in self._types:
            raise ValueError(f"{event_type} is already handled or ignored; register each type once")
        self._types[event_type] = entry

    def _ignores(self, event_type: str) -> bool:
        if event_type in self._types or not self._ignores_others or not event_type:
            return event_type in self._types and self._types[event_type] is None
        if (name := event_type[:255]) not in self._logged and len(self._logged) < _MAX_LOGGED_TYPES:
            self._logged.add(name)
            log.warning("the type %r has no handler, so its events are passed over", name)
        return True

    def _handles(self, event_type: str) -> bool:
        return self._types.get(event_type) is not None

    def _require_kind(self, *, is_async: bool, has_decode: bool = False) -> None:
        for event_type, entry in self._types.items():
            if entry and not has_decode and not entry.decoder.is_ready():
                raise TypeError(
                    f"pydantic cannot validate the model of {event_type}; define all that it refers to, "
                    "use another type, or give the consumer a decode function"
                )
            if entry:
                check_handler(event_type, entry.handler, is_async=is_async)

    def _decode(self, record: Delivery, reader: Reader) -> tuple[Entry, Event[Any]]:
        if not record.type:
            raise RejectedError("undecodable", "the record has no event_type header; find its type with identify")
        if not (entry := self._types.get(record.type)):
            raise UnknownTypeError(f"no handler for the type {record.type[:255]!r}; deploy one, or ignore the type")
        return entry, _event(record, reader.payload(record, entry.decoder))

    def _event_of(self, record: Delivery, reader: Reader) -> Event[Any]:
        """The payload is the record's bytes if no handler's model fits them."""
        try:
            return self._decode(record, reader)[1]
        except Exception:
            return _event(record, record.value)


def _event(record: Delivery, payload: object) -> Event[Any]:
    place, attempt = (record.origin_topic, record.origin_partition, record.origin_offset), max(record.attempts, 1)
    return Event(record.id, record.key, record.headers, payload, record.type, *place, record.time(), attempt)
