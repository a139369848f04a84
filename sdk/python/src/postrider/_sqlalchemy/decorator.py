"""The type of what Handlers.on returns. Only type checkers import this."""

from collections.abc import Awaitable, Callable
from typing import Protocol, TypeVar, overload

from sqlalchemy.ext.asyncio import AsyncSession
from sqlalchemy.orm import Session

from .._inbox.handlers import Event, Payload

_Sync = TypeVar("_Sync", bound=Session)
_Async = TypeVar("_Async", bound=AsyncSession)


class Decorator(Protocol[Payload]):
    @overload
    def __call__(self, handler: Callable[[_Sync, Event[Payload]], None]) -> Callable[[_Sync, Event[Payload]], None]: ...

    @overload
    def __call__(
        self, handler: Callable[[_Async, Event[Payload]], Awaitable[None]]
    ) -> Callable[[_Async, Event[Payload]], Awaitable[None]]: ...
