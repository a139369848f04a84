"""Adds up each customer's orders from their events."""

from sqlalchemy import text
from sqlalchemy.orm import Session

from postrider import Event, Handlers

from .schemas import NewOrder

# Two replicas can get a customer's first orders at once, so this must be an upsert. MySQL has its own syntax for it.
ADD = """INSERT INTO customer_totals (customer, orders, spent) VALUES (:customer, 1, :amount) {}
    orders = customer_totals.orders + 1, spent = customer_totals.spent + CAST(:amount AS DECIMAL(12, 2))"""
ADD_ON_CONFLICT = text(ADD.format("ON CONFLICT (customer) DO UPDATE SET"))
ADD_ON_MYSQL = text(ADD.format("ON DUPLICATE KEY UPDATE"))

handlers = Handlers()
handlers.ignore("OrderViewed")


@handlers.on("OrderCreated", NewOrder)
def add_to_total(session: Session, event: Event[NewOrder]) -> None:
    """This is not idempotent: without the inbox, a redelivery would count twice."""
    add = ADD_ON_MYSQL if session.get_bind().dialect.name == "mysql" else ADD_ON_CONFLICT
    session.execute(add, {"customer": event.payload.customer, "amount": str(event.payload.amount)})
