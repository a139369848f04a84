"""A home-made outbox poller with librdkafka's defaults. Arguments: DATABASE_URL BROKERS TOPIC."""

import signal
import sys
import threading

import psycopg
from confluent_kafka import Producer

database, brokers, topic = sys.argv[1:]
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
producer = Producer({"bootstrap.servers": brokers, "enable.idempotence": True})


def delivered(error, _):
    if error:
        raise RuntimeError(error)


with psycopg.connect(database, autocommit=True) as db:
    while not stopping.wait(0.05):
        with db.transaction():
            rows = db.execute(
                "SELECT id, aggregate_id, event_type, payload FROM outbox_message"
                " WHERE sent_at IS NULL ORDER BY id LIMIT 200 FOR UPDATE SKIP LOCKED"
            ).fetchall()
            for _, key, kind, payload in rows:
                producer.produce(topic, key=key, value=payload, headers={"type": kind}, on_delivery=delivered)
            producer.flush()
            db.execute("UPDATE outbox_message SET sent_at = now() WHERE id = ANY(%s)", [[row[0] for row in rows]])
