"""Django's handlers and consumer."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from django.db import DEFAULT_DB_ALIAS, connections

from .._consumer import InThreads
from .._inbox.handlers import Entry, Event, HandlerSet, Payload
from ._host import INSTEAD_OF_ASYNC, Alias
from ._settings import read_settings

if TYPE_CHECKING:
    from typing_extensions import TypeForm

Handler = Callable[[Event[Payload]], None]


class Handlers(HandlerSet):
    """The event types that a consumer knows. Any other type waits for the deploy that brings its handler."""

    def on(self, event_type: str, model: TypeForm[Payload]) -> Callable[[Handler[Payload]], Handler[Payload]]:
        """Registers a function that takes the event. It runs in an atomic block, which also holds the inbox row.

        The model is a pydantic model, or another type that pydantic can validate, such as a dataclass or dict.
        With `Model | None` the handler also gets tombstones, and with bytes it gets the value undecoded.
        """
        register: Callable[[Handler[Payload]], Handler[Payload]] = self._on(event_type, model)
        return register

    def _add(self, event_type: str, entry: Entry | None) -> None:
        if entry and inspect.iscoroutinefunction(entry.handler):
            raise TypeError(f"the handler of {event_type} is async; {INSTEAD_OF_ASYNC}")
        if entry and inspect.isfunction(entry.handler):
            try:  # A decorator may supply the other arguments of the function that it wraps.
                inspect.signature(entry.handler, follow_wrapped=False).bind(None)
            except TypeError:
                raise TypeError(f"the handler of {event_type} must take one argument, which is the event") from None
        super()._add(event_type, entry)


class Consumer(InThreads[str]):
    """Applies the events of some topics in background threads, for the length of a `with` block or of postrider.run.

    Most projects need only the setting POSTRIDER and `manage.py postrider_consume`.

    Args:
        using: The alias of the database that has the inbox, and that the handlers write.
        options: Those of postrider.Consumer. kafka defaults to POSTRIDER["kafka"].
    """

    _handlers_class = Handlers

    def __init__(self, handlers: Handlers, *, using: str = DEFAULT_DB_ALIAS, **options: Any) -> None:  # noqa: ANN401
        if "kafka" not in options and (kafka := read_settings().kafka) is not None:
            options["kafka"] = kafka
        if "kafka" not in options:
            raise ValueError('a consumer needs Kafka; add "kafka": {"bootstrap.servers": "HOST:PORT"} to POSTRIDER')
        self._using = using
        super().__init__(using, handlers, **options)

    def _host_of(self, engine: str) -> Alias:
        host = Alias(engine)
        if not connections.settings[engine]["AUTOCOMMIT"]:
            raise ValueError(
                f"the database {engine!r} has AUTOCOMMIT off, so its atomic blocks commit nothing; remove that"
            )
        return host

    def _check_start(self) -> None:
        """The system check also runs on a test database, so only the start can refuse one."""
        wrapper: Any = connections[self._using]
        if wrapper.vendor == "sqlite" and wrapper.is_in_memory_db():
            raise ValueError(
                "the database is in memory, so a handler cannot have a transaction of its own; "
                "use a file, or postrider.django.testing.deliver in a test"
            )
        super()._check_start()
