"""Postrider's outbox and inbox for SQLAlchemy, on PostgreSQL, MySQL, MariaDB and SQLite.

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

write_event and Consumer are the synchronous forms, and postrider.testing delivers events without Kafka.
"""

import sys

from ._cancel import cancel_event, cancel_event_async
from ._consumer import AsyncConsumer, Consumer
from ._errors import PermanentError, RetryAfter
from ._handlers import Event, Handlers
from ._outbox_rows import NewEvent
from ._policy import OnFailure
from ._reader import ConsumerRecord
from ._status import Status
from ._tables import add_tables
from ._writer import write_event, write_event_async, write_events, write_events_async

if "alembic.autogenerate" in sys.modules:  # No revision may drop an outbox, even without add_tables.
    from . import _autogenerate  # noqa: F401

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
    "write_event",
    "write_event_async",
    "write_events",
    "write_events_async",
]
