"""Postrider's outbox and inbox for Django. Add "postrider.django" to INSTALLED_APPS, and migrate.

Write an event in the transaction that changes your data:

    with transaction.atomic():
        order.save()
        write_event("OrderCreated", payload, aggregate_type="Order", aggregate_id=order.pk)

Apply each event once:

    handlers = Handlers()

    @handlers.on("OrderCreated", OrderCreated)
    def add_points(event: Event[OrderCreated]) -> None: ...

    POSTRIDER = {
        "kafka": {"bootstrap.servers": "127.0.0.1:9092"},
        "consumers": {"points": {"handlers": "shop.events.handlers", "topics": ["Order-events"]}},
    }

`manage.py postrider_consume` runs these consumers, and postrider.django.testing delivers events without Kafka.
"""

from .._base.orm import ORMS
from . import _version  # noqa: F401 - It must precede the others, so that its error is the one to be seen.
from ._consumer import Consumer, Handlers
from ._orm import DJANGO
from ._writer import cancel_event, write_event, write_events

ORMS.append(DJANGO)

__all__ = ["Consumer", "Handlers", "cancel_event", "write_event", "write_events"]
