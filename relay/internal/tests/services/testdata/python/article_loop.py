"""The PostgreSQL article's steps, with the shop's effect: look the id up, apply, record it, and commit the offset."""

import json
import os

from kafka import KafkaConsumer
from sqlalchemy import create_engine, make_url, text
from sqlalchemy.orm import sessionmaker

from shop.totals import ADD_ON_CONFLICT

SEEN = text("SELECT 1 FROM processed_events WHERE event_id = :id AND consumer_group = :group")
RECORD = text("INSERT INTO processed_events (event_id, consumer_group) VALUES (:id, :group)")
CREATE = text("""CREATE TABLE processed_events (
    event_id varchar(64) PRIMARY KEY, consumer_group varchar(128) NOT NULL,
    processed_at timestamp NOT NULL DEFAULT now())""")

group = os.environ["CONSUMER_GROUP"]
sessions = sessionmaker(create_engine(make_url(os.environ["DATABASE_URL"]).set(drivername="postgresql+psycopg2")))
with sessions.begin() as session:
    session.execute(CREATE)

consumer = KafkaConsumer(
    os.environ["ORDERS_TOPIC"],
    bootstrap_servers=os.environ["KAFKA_BOOTSTRAP_SERVERS"],
    group_id=group,
    auto_offset_reset="earliest",
    enable_auto_commit=False,
)
for record in consumer:
    row = {"id": dict(record.headers)["event_id"].decode(), "group": group}
    with sessions.begin() as session:
        if session.scalar(SEEN, row) is None:
            session.execute(ADD_ON_CONFLICT, json.loads(record.value))
            session.execute(RECORD, row)
            print("applied", row["id"])
    consumer.commit()
