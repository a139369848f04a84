"""Prints the median seconds of the driver's batch insert and of write_events, for BenchmarkWriters.

With the argument django, it times that adapter.
"""

import os
import statistics
import sys
import time
import uuid
from contextlib import contextmanager
from decimal import Decimal
from functools import partial

from pydantic import BaseModel

from postrider import NewEvent

INSERT = (
    "INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) "
    "VALUES (%s, %s, %s, %s, %s)"
)


class Order(BaseModel):
    order_no: str
    customer: str
    amount: str


class Line(BaseModel):
    sku: str
    quantity: int
    price: Decimal
    weight: float


class LongOrder(Order):
    lines: list[Line]


@contextmanager
def in_django():
    import django_totals  # noqa: F401
    from django.db import connection, transaction

    from postrider.django import write_events

    with transaction.atomic():
        yield connection.connection.cursor(), write_events


@contextmanager
def in_sqlalchemy():
    from postrider import write_events

    with new.begin() as session:
        yield session.connection().connection.cursor(), partial(write_events, session)


def order(n):
    fields = {"order_no": f"o{n}", "customer": f"c{n % 1000}", "amount": "19.99"}
    lines = [Line(sku=f"s{i}", quantity=i, price="1.10", weight=0.5) for i in range(int(os.environ["LINES"]))]
    return LongOrder(**fields, lines=lines) if lines else Order(**fields)


def driver(cursor, _):
    rows = [(str(uuid.uuid4()), "Order", o.order_no, "OrderCreated", o.model_dump_json().encode()) for o in orders]
    cursor.executemany(INSERT, rows)


def library(_, write_events):
    write_events([NewEvent("OrderCreated", o, aggregate_type="Order", aggregate_id=o.order_no) for o in orders])


if sys.argv[1] == "django":
    begin = in_django
else:
    from speed import sessions

    begin, new = in_sqlalchemy, sessions()
orders, times = [order(n) for n in range(int(os.environ["EVENTS"]))], {driver: [], library: []}
for write in [driver, library] * 5:
    began = time.perf_counter()
    with begin() as tools:
        write(*tools)
    times[write].append(time.perf_counter() - began)
    with begin() as (cursor, _):
        cursor.execute("SELECT count(*) FROM outbox_events")
        assert cursor.fetchone()[0] == len(orders)
        cursor.execute("TRUNCATE outbox_events")
print("seconds:", *map(statistics.median, times.values()), flush=True)
