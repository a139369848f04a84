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

from ._backlog.policy import OnFailure
from ._base.errors import PermanentError, RetryAfter
from ._consumer import AsyncConsumer, Consumer
from ._decode.reader import ConsumerRecord
from ._inbox.handlers import Event, Handlers
from ._kafka.status import Status
from ._outbox.cancel import cancel_event, cancel_event_async
from ._outbox.rows import NewEvent
from ._outbox.writer import write_event, write_event_async, write_events, write_events_async
from ._sqlalchemy.tables import add_tables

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
    "write_event",
    "write_event_async",
    "write_events",
    "write_events_async",
]
