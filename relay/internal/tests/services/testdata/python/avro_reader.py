"""Reads Avro as the manual shows, and describes each event in the table received."""

import os
import threading

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext
from pydantic import BaseModel
from sqlalchemy import create_engine, make_url, text

from postrider import Consumer, ConsumerRecord, Handlers

registry_url = os.environ["REGISTRY_URL"]

avro = AvroDeserializer(SchemaRegistryClient({"url": registry_url}))


def decode(record: ConsumerRecord, cls: type) -> object:
    if record.value and record.value[0] == 0:  # Avro begins with a zero byte and a schema's id.
        return avro(record.value, SerializationContext(record.topic, MessageField.VALUE))
    return record.value


class Paid(BaseModel):
    cents: int
    card: str


handlers = Handlers()


@handlers.on("Paid", Paid)
def receive(session, event):
    line = f"{event.payload.cents}|{event.payload.card}"
    session.execute(text("INSERT INTO received VALUES ('python', :id, :line)"), {"id": event.id, "line": line})


engine = create_engine(make_url(os.environ["DATABASE_URL"]).set(drivername="postgresql+psycopg"))
kafka = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
group, topics, keys = os.environ["CONSUMER_GROUP"], [os.environ["ORDERS_TOPIC"]], os.environ["POSTRIDER_KEYFILE"]
with Consumer(engine, handlers, kafka=kafka, group=group, topics=topics, key_file=keys, decode=decode):
    threading.Event().wait()
