import sys

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic

broker, group, created = sys.argv[1:]
settings = {"bootstrap.servers": broker}
admin = AdminClient(settings)
admin.create_topics([NewTopic(created, 5, 1)])[created].result()
producer = Producer(settings)
consumer = Consumer(settings | {"group.id": group, "auto.offset.reset": "earliest"})
consumer.subscribe(["Order-events"])
failures = []
for event in consumer.consume(3, timeout=60):
    for topic in (created, f"{group}-auto"):
        producer.produce(
            topic,
            dict(event.headers())["event_id"],
            event.key(),
            on_delivery=lambda error, _: failures.append(error),
        )
producer.flush(30)
assert failures == [None] * 6, failures
consumer.commit(asynchronous=False)
consumer.close()
