"""Writes one value of each awkward kind, and then describes in the table received every event that it gets."""

import base64
import os
import threading
from datetime import datetime
from decimal import Decimal

from pydantic import Base64Bytes, BaseModel
from sqlalchemy import create_engine, make_url, text
from sqlalchemy.orm import sessionmaker

from postrider import Consumer, Handlers, write_event


class Empty(BaseModel):
    pass


class Card(BaseModel):
    holder: str
    limit: Decimal


class Values(BaseModel):
    id: str
    amount: Decimal
    large: int
    time: datetime
    bytes: Base64Bytes
    nothing: str | None = None
    empty: Empty | None = None
    card: Card


sessions = sessionmaker(create_engine(make_url(os.environ["DATABASE_URL"]).set(drivername="postgresql+psycopg")))
handlers = Handlers()


@handlers.on("Values", Values | None)
def receive(session, event):
    line = "tombstone"
    if v := event.payload:
        micros, flags = round(v.time.timestamp() * 1e6), f"{v.nothing is None}|{v.empty is not None}".lower()
        line = f"{v.id}|{v.amount}|{v.large}|{micros}|{v.bytes.hex()}|{flags}|{v.card.holder}|{v.card.limit}"
    session.execute(text("INSERT INTO received VALUES ('python', :id, :line)"), {"id": event.id, "line": line})


values = Values(
    id='茶 é😀"\\<&>',
    amount=Decimal("99999999999999.99"),
    large=2**63 - 1,
    time=datetime.fromisoformat("2027-03-01T09:30:00.123456+05:30"),
    bytes=base64.b64encode(b"\0\xfb\xff"),
    empty=Empty(),
    card=Card(holder="hush-张伟", limit=Decimal("19.90")),
)
with sessions.begin() as session:
    write_event(session, "Values", values, aggregate_type="Trip", aggregate_id="python")
    write_event(session, "Values", None, aggregate_type="Trip", aggregate_id="python-tombstone")

kafka = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
group, topics, keys = os.environ["CONSUMER_GROUP"], [os.environ["ORDERS_TOPIC"]], os.environ["POSTRIDER_KEYFILE"]
with Consumer(sessions, handlers, kafka=kafka, group=group, topics=topics, key_file=keys, payload_columns=True):
    threading.Event().wait()
