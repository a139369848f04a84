"""The shop's next release, which knows more types. An argument shortens its retries to that many seconds."""

import json
import os
import sys
import time
from contextlib import suppress
from datetime import timedelta

from sqlalchemy import text

from postrider import Consumer, PermanentError, RetryAfter
from shop import __main__ as shop
from shop.schemas import NewOrder
from shop.totals import add_to_total, handlers

handlers.on("OrderAmended", NewOrder)(add_to_total)


@handlers.on("OrderRejected", NewOrder)
def reject(session, event):
    add_to_total(session, event)
    raise PermanentError(event.payload.customer)


@handlers.on("OrderCrashed", NewOrder)
def crash(session, event):
    add_to_total(session, event)
    session.commit()
    sys.exit(event.payload.customer)


@handlers.on("OrderMuffled", NewOrder)
def muffle(session, event):
    add_to_total(session, event)
    with suppress(Exception):
        session.execute(text("SELECT * FROM no_such_table"))


@handlers.on("OrderUndone", NewOrder)
def undo(session, event):
    add_to_total(session, event)
    session.execute(text("ROLLBACK"))


@handlers.on("OrderRushed", NewOrder)
def rush(session, event):
    session.execute(text("COMMIT"))
    add_to_total(session, event)


@handlers.on("OrderStuck", NewOrder)
def stick(session, event):
    before_sticking(session, event)
    while os.path.exists(os.environ.get("STUCK_FILE", "")):
        time.sleep(0.05)


def before_sticking(session, event):
    add_to_total(session, event)
    if statement := os.environ.get("STUCK_SQL"):
        session.execute(text(statement))


def project(event_type, statement):
    @handlers.on(event_type, NewOrder)
    def handle(session, event):
        values = {"customer": event.payload.customer, "amount": int(event.payload.amount)}
        fault = session.scalar(text("SELECT kind FROM faults WHERE amount = :amount"), values)
        if fault == "permanent":
            raise PermanentError("no such item")
        if fault == "later":
            raise RetryAfter(timedelta(seconds=1))
        session.execute(text(statement), values)
        add_to_total(session, event)


project("ItemCreated", "INSERT INTO items VALUES (:customer, :amount)")
project("ItemUpdated", "UPDATE items SET amount = :amount WHERE name = :customer")
project("ItemDeleted", "DELETE FROM items WHERE name = :customer")


def tell(event, error):
    print("the service was told of a dead letter", flush=True)


def consumer(*args, kafka, **options):
    limits = {name: timedelta(seconds=int(arg)) for name in ("retry_for", "unknown_type_for") for arg in sys.argv[1:]}
    kafka |= json.loads(os.environ.get("KAFKA_SETTINGS", "{}"))
    return Consumer(*args, kafka=kafka, on_dead_letter=tell, **options, **limits)


if __name__ == "__main__":
    shop.Consumer = consumer
    shop.main()
