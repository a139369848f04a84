"""The event types that a consumer knows, with their handlers."""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Generic, Protocol, TypeVar, overload

from sqlalchemy.orm import Session

from ._decoding import Decoder
from ._errors import RejectedError, UnknownTypeError
from ._record import Record

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncSession

Payload = TypeVar("Payload")
_Sync = TypeVar("_Sync", bound=Session)
_Async = TypeVar("_Async", bound="AsyncSession")
Handler = Callable[[Any, Any], object]


@dataclass(frozen=True)
class Event(Generic[Payload]):
    """What a handler receives."""

    id: str
    key: bytes | None
    headers: Mapping[str, bytes]
    payload: Payload


class _Decorator(Protocol[Payload]):
    @overload
    def __call__(self, handler: Callable[[_Sync, Event[Payload]], None]) -> Callable[[_Sync, Event[Payload]], None]: ...

    @overload
    def __call__(
        self, handler: Callable[[_Async, Event[Payload]], Awaitable[None]]
    ) -> Callable[[_Async, Event[Payload]], Awaitable[None]]: ...


class Handlers:
    """The event types that a consumer knows. Any other type waits for the deploy that brings its handler."""

    def __init__(self) -> None:
        self._types: dict[str, tuple[Decoder, Handler] | None] = {}

    def on(self, event_type: str, model: type[Payload]) -> _Decorator[Payload]:
        """Registers a handler. What it changes through its session commits together with the inbox row.

        The model is a pydantic model, or another type that pydantic can validate, such as a dataclass or dict.
        Consumer needs plain functions that take a Session, and AsyncConsumer async ones that take an AsyncSession.
        """

        decoder = Decoder(model)

        def register(handler: Any) -> Any:  # noqa: ANN401 - _Decorator has the types.
            self._add(event_type, (decoder, handler))
            return handler

        return register

    def ignore(self, *event_types: str) -> None:
        """Lists types that this consumer has no use for."""
        for event_type in event_types:
            self._add(event_type, None)

    def _add(self, event_type: str, entry: tuple[Decoder, Handler] | None) -> None:
        if event_type in self._types:
            raise ValueError(f"{event_type} is already handled or ignored; register each type once")
        self._types[event_type] = entry

    def _ignores(self, event_type: str) -> bool:
        return event_type in self._types and self._types[event_type] is None

    def _handles(self, event_type: str) -> bool:
        return self._types.get(event_type) is not None

    def _require_kind(self, *, is_async: bool) -> None:
        for event_type, entry in self._types.items():
            # A decorator can make an async handler look like a plain one, whose result is then awaited.
            if entry and is_async and not any(map(inspect.iscoroutinefunction, _layers(entry[1]))):
                raise TypeError(
                    f"the handler of {event_type} would block the event loop; make it async, or use Consumer"
                )
            if entry and not is_async and inspect.iscoroutinefunction(entry[1]):
                raise TypeError(f"the handler of {event_type} is async; use AsyncConsumer, or a plain def")

    def _decode(self, record: Record) -> tuple[Handler, Event[Any]]:
        if not record.type:
            raise RejectedError("undecodable", "the record has no event_type header")
        if not (entry := self._types.get(record.type)):
            raise UnknownTypeError(f"no handler for the type {record.type[:255]!r}; deploy one, or ignore the type")
        decode, handler = entry
        return handler, Event(record.id, record.key, record.headers, decode(record.value or b""))

    def _event_of(self, record: Record) -> Event[Any]:
        """The payload is the record's bytes if no handler's model fits them."""
        try:
            return self._decode(record)[1]
        except Exception:
            return Event(record.id, record.key, record.headers, record.value)


def _layers(handler: Handler) -> Iterator[object]:
    yield handler
    yield type(handler).__call__
    if inner := handler.func if isinstance(handler, partial) else getattr(handler, "__wrapped__", None):
        yield from _layers(inner)
