"""Prints the median seconds of the driver's batch insert and of write_events, for BenchmarkWriters."""

import os
import statistics
import time
import uuid

from pydantic import BaseModel
from speed import sessions
from sqlalchemy import text

from postrider import NewEvent, write_events

INSERT = (
    "INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) "
    "VALUES (%s, %s, %s, %s, %s)"
)


class Order(BaseModel):
    order_no: str
    customer: str
    amount: str


orders = [Order(order_no=f"o{n}", customer=f"c{n % 1000}", amount="19.99") for n in range(int(os.environ["EVENTS"]))]


def driver(session):
    rows = [(str(uuid.uuid4()), "Order", o.order_no, "OrderCreated", o.model_dump_json().encode()) for o in orders]
    session.connection().connection.cursor().executemany(INSERT, rows)


def library(session):
    events = [NewEvent("OrderCreated", o, aggregate_type="Order", aggregate_id=o.order_no) for o in orders]
    write_events(session, events)


new, times = sessions(), {driver: [], library: []}
for write in [driver, library] * 5:
    began = time.perf_counter()
    with new.begin() as session:
        write(session)
    times[write].append(time.perf_counter() - began)
    with new.begin() as session:
        assert session.scalar(text("SELECT count(*) FROM outbox_events")) == len(orders)
        session.execute(text("TRUNCATE outbox_events"))
print("seconds:", *map(statistics.median, times.values()), flush=True)
