"""Sends each key of a file, given in hex, to each topic with librdkafka's defaults. Arguments: BROKERS FILE TOPIC..."""

import sys
from pathlib import Path

from confluent_kafka import Producer

brokers, keys, *topics = sys.argv[1:]
producer = Producer({"bootstrap.servers": brokers})
for topic in topics:
    for key in Path(keys).read_text().split():
        producer.produce(topic, key=bytes.fromhex(key), value=b"{}")
producer.flush()
