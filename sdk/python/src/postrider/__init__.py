"""Postrider's outbox and inbox for SQLAlchemy, on PostgreSQL, MySQL, MariaDB and SQLite. See postrider.django too.

Add the tables to your metadata, for create_all and Alembic:

    add_tables(Base.metadata)

Write an event in the transaction that changes your data:

    async with sessions.begin() as session:
        session.add(order)
        await write_event_async(session, "OrderCreated", payload, aggregate_type="Order", aggregate_id=order.no)

Apply each event once:

    handlers = Handlers()

    @handlers.on("OrderCreated", OrderCreated)
    async def add_points(session: AsyncSession, event: Event[OrderCreated]) -> None: ...

    async with AsyncConsumer(sessions, handlers, kafka={...}, group="points", topics=["Order-events"]):
        await serve_requests()

write_event and Consumer are the synchronous forms. run(consumer) is a whole worker process, and postrider.testing
delivers events without Kafka.
"""

import sys
from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING

from ._backlog.policy import OnFailure
from ._base.errors import PermanentError, RetryAfter
from ._decode.reader import ConsumerRecord
from ._handlers import Handlers
from ._inbox.handlers import Event
from ._kafka.status import Status
from ._outbox.rows import NewEvent
from ._worker import run

if TYPE_CHECKING:
    from ._sqlalchemy import (
        AsyncConsumer,
        Consumer,
        add_tables,
        cancel_event,
        cancel_event_async,
        write_event,
        write_event_async,
        write_events,
        write_events_async,
    )
else:

    def __getattr__(name: str) -> object:
        """The other names need SQLAlchemy, so they are loaded at their first use."""
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return globals().setdefault(name, getattr(import_module("._sqlalchemy", __name__), name))

    def __dir__() -> list[str]:
        """help() reads every name that is listed."""
        return sorted({*globals(), *(__all__ if find_spec("sqlalchemy") else ())})


if "alembic.autogenerate" in sys.modules:  # No revision may drop an outbox, even without add_tables.
    from ._sqlalchemy import autogenerate  # noqa: F401

__all__ = [
    "AsyncConsumer",
    "Consumer",
    "ConsumerRecord",
    "Event",
    "Handlers",
    "NewEvent",
    "OnFailure",
    "PermanentError",
    "RetryAfter",
    "Status",
    "add_tables",
    "cancel_event",
    "cancel_event_async",
    "run",
    "write_event",
    "write_event_async",
    "write_events",
    "write_events_async",
]
