"""The handlers of a service with SQLAlchemy. A module can define them without importing that."""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

from ._inbox.handlers import HandlerSet, Payload

if TYPE_CHECKING:
    from typing_extensions import TypeForm

    from ._sqlalchemy.decorator import Decorator


class Handlers(HandlerSet):
    """The event types that a consumer knows. Any other type waits for the deploy that brings its handler."""

    def on(self, event_type: str, model: TypeForm[Payload]) -> Decorator[Payload]:
        """Registers a handler. What it changes through its session commits together with the inbox row.

        The model is a pydantic model, or another type that pydantic can validate, such as a dataclass or dict.
        With `Model | None` the handler also gets tombstones, and with bytes it gets the value undecoded.
        Consumer needs plain functions that take a Session, and AsyncConsumer async ones that take an AsyncSession.
        """
        return cast("Decorator[Payload]", self._on(event_type, model))
