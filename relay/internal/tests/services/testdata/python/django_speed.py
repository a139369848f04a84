"""One contender of BenchmarkConsumers in Django: loop or library. Both run the shop's upsert."""

import os
import sys
import threading

import confluent_kafka
from django.conf import settings
from django.db import connection, transaction
from django_totals import add, execute

from postrider.django import Consumer, Handlers
from shop.schemas import NewOrder

group, topic = os.environ["CONSUMER_GROUP"], os.environ["ORDERS_TOPIC"]
ROW = "INTO inbox_events (consumer_group, event_id) VALUES (%s, %s)"
CLAIM = f"INSERT IGNORE {ROW}" if connection.vendor == "mysql" else f"INSERT {ROW} ON CONFLICT DO NOTHING"


def loop():
    """The quickest safe consumer by hand: a transaction for each event, and offsets committed in the background."""
    own = {"group.id": group, "auto.offset.reset": "earliest", "enable.auto.offset.store": False}
    client = confluent_kafka.Consumer(settings.POSTRIDER["kafka"] | own)
    client.subscribe([topic])
    while True:
        if message := client.poll(1):
            with transaction.atomic():
                if execute(CLAIM, [group, dict(message.headers())["event_id"].decode()]):
                    add(NewOrder.model_validate_json(message.value()))
            client.store_offsets(message)


def library():
    handlers = Handlers()
    handlers.on("OrderCreated", NewOrder)(lambda event: add(event.payload))
    batch, keys = (int(os.environ.get(f"POSTRIDER_{name}", "1")) for name in ("BATCH", "PARTITIONCONCURRENCY"))
    with Consumer(handlers, group=group, topics=[topic], batch=batch, concurrency=keys, partition_concurrency=keys):
        threading.Event().wait()


{"loop": loop, "library": library}[sys.argv[1]]()
