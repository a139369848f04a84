import asyncio
import os
import sys

client, brokers, topic, group, mode = sys.argv[1:]
committed = mode == "committed"
options = {"bootstrap_servers": brokers, "group_id": group, "auto_offset_reset": "earliest"}
if committed:
    options.update(isolation_level="read_committed")


def is_last(headers):
    event_id = dict(headers)["event_id"].decode() if headers else "-"
    print(event_id, flush=True)
    return event_id == "end"


def with_confluent_kafka():
    from confluent_kafka import Consumer, KafkaException

    consumer = Consumer({name.replace("_", "."): value for name, value in options.items()})
    consumer.subscribe([topic])
    while True:
        message = consumer.poll()
        if message.error():
            raise KafkaException(message.error())
        if is_last(message.headers()):
            break
    consumer.close()


def with_kafka_python():
    from kafka import KafkaConsumer

    consumer = KafkaConsumer(topic, **options)
    for message in consumer:
        if is_last(message.headers):
            os._exit(0)  # In version 2.1, close() sometimes hangs.


async def with_aiokafka():
    from aiokafka import AIOKafkaConsumer

    async with AIOKafkaConsumer(topic, **options) as consumer:
        async for message in consumer:
            if is_last(message.headers):
                break


if client == "aiokafka":
    asyncio.run(with_aiokafka())
elif client == "kafka-python":
    with_kafka_python()
else:
    with_confluent_kafka()
