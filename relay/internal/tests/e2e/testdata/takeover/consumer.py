"""The poller's consumer, which prints each record's partition, key, type and version. Arguments: BROKERS TOPIC."""

import json
import sys

from confluent_kafka import Consumer

brokers, topic = sys.argv[1:]
consumer = Consumer({"bootstrap.servers": brokers, "group.id": topic + ".billing", "auto.offset.reset": "earliest"})
consumer.subscribe([topic])
while True:
    record = consumer.poll(1)
    if record is None:
        continue
    if record.error():
        raise RuntimeError(record.error())
    kind = dict(record.headers())["type"].decode()
    print(record.partition(), record.key().decode(), kind, json.loads(record.value())["version"], flush=True)
