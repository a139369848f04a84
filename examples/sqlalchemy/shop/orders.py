"""Writes an order and its event in one transaction. The relay publishes the event."""

import logging
from decimal import Decimal

from sqlalchemy.orm import Session, sessionmaker

from postrider import write_event

from .schemas import NewOrder
from .tables import Order

log = logging.getLogger(__name__)

LIMIT = Decimal("10000.00")


class OverLimitError(Exception):
    """The order was refused, and its transaction rolled back."""


def place_order(sessions: sessionmaker[Session], order: NewOrder) -> str:
    """Returns the event id."""
    with sessions.begin() as session:
        session.add(Order(order_no=order.order_no, customer=order.customer, amount=order.amount))
        event_id = write_event(session, "OrderCreated", order, aggregate_type="Order", aggregate_id=order.order_no)
        log.info("writing event %s for order %s", event_id, order.order_no)

        # Checked last on purpose, to show that a rollback removes the event too.
        if order.amount > LIMIT:
            log.info("rolling back event %s", event_id)
            raise OverLimitError(f"amount is above the limit of {LIMIT}")
    return event_id
