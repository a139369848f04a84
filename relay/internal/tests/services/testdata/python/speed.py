"""One contender of BenchmarkConsumers: loop, library, faststream or async. All run the shop's upsert."""

import asyncio
import os
import sys
import threading

import confluent_kafka
from sqlalchemy import create_engine, make_url, text
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import sessionmaker

from postrider import AsyncConsumer, Consumer, Handlers
from shop.schemas import NewOrder
from shop.totals import ADD_ON_CONFLICT, ADD_ON_MYSQL

url, group, topic = make_url(os.environ["DATABASE_URL"]), os.environ["CONSUMER_GROUP"], os.environ["ORDERS_TOPIC"]
kafka = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
options = {"kafka": kafka, "group": group, "topics": [topic]}
if batch := os.environ.get("POSTRIDER_BATCH"):
    options["batch"] = int(batch)
pool = {}
if keys := int(os.environ.get("POSTRIDER_PARTITIONCONCURRENCY", "0")):
    options |= {"concurrency": keys, "partition_concurrency": keys}
    pool = {"pool_size": keys + 2}
mysql = url.drivername == "mysql"
ADD = ADD_ON_MYSQL if mysql else ADD_ON_CONFLICT
ROW = "INTO inbox_events (consumer_group, event_id) VALUES (:group, :id)"
CLAIM = text(f"INSERT IGNORE {ROW}" if mysql else f"INSERT {ROW} ON CONFLICT DO NOTHING")
handlers = Handlers()


def add(session, order):
    return session.execute(ADD, {"customer": order.customer, "amount": str(order.amount)})


def sessions():
    driver = f"mysql+{os.environ.get('MYSQL_DRIVER', 'pymysql')}" if mysql else "postgresql+psycopg"
    return sessionmaker(create_engine(url.set(drivername=driver, query={}), **pool))


def async_sessions():
    driver = "mysql+asyncmy" if mysql else "postgresql+asyncpg"
    return async_sessionmaker(create_async_engine(url.set(drivername=driver, query={}), **pool), expire_on_commit=False)


def loop():
    """The quickest safe consumer by hand: a transaction for each event, and offsets committed in the background."""
    settings = {"group.id": group, "auto.offset.reset": "earliest", "enable.auto.offset.store": False}
    client, new = confluent_kafka.Consumer(kafka | settings), sessions()
    client.subscribe([topic])
    while True:
        if message := client.poll(1):
            with new.begin() as session:
                row = {"group": group, "id": dict(message.headers())["event_id"].decode()}
                if session.execute(CLAIM, row).rowcount:
                    add(session, NewOrder.model_validate_json(message.value()))
            client.store_offsets(message)


def library():
    handlers.on("OrderCreated", NewOrder)(lambda session, event: add(session, event.payload))
    with Consumer(sessions(), handlers, **options):
        threading.Event().wait()


async def faststream():
    from faststream import AckPolicy, FastStream
    from faststream.kafka import KafkaBroker, KafkaMessage

    broker, new = KafkaBroker(kafka["bootstrap.servers"], logger=None), async_sessions()

    # Its default policy commits an offset before the handler has run.
    @broker.subscriber(topic, group_id=group, auto_offset_reset="earliest", ack_policy=AckPolicy.NACK_ON_ERROR)
    async def handle(order: NewOrder, message: KafkaMessage):
        async with new.begin() as session:
            if (await session.execute(CLAIM, {"group": group, "id": message.headers["event_id"]})).rowcount:
                await add(session, order)

    await FastStream(broker).run()


async def async_library():
    @handlers.on("OrderCreated", NewOrder)
    async def handle(session, event):
        await add(session, event.payload)

    async with AsyncConsumer(async_sessions(), handlers, **options):
        await asyncio.Event().wait()


if __name__ == "__main__":
    contenders = {"loop": loop, "library": library, "faststream": faststream, "async": async_library}
    asyncio.run(contenders[sys.argv[1]]())
