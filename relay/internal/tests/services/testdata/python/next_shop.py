"""The shop's next release, which knows more types. An argument shortens its retries to that many seconds."""

import sys
from contextlib import suppress
from datetime import timedelta
from functools import partial

from sqlalchemy import text

from postrider import Consumer, PermanentError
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


if len(sys.argv) > 1:
    limit = timedelta(seconds=int(sys.argv[1]))
    shop.Consumer = partial(Consumer, retry_for=limit, unknown_type_for=limit)
shop.main()
