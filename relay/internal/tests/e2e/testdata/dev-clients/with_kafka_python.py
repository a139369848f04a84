import sys
from itertools import islice

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer
from kafka.admin import NewTopic

broker, group, created = sys.argv[1:]
KafkaAdminClient(bootstrap_servers=broker).create_topics([NewTopic(created, 5, 1)])
producer = KafkaProducer(bootstrap_servers=broker)
consumer = KafkaConsumer(
    "Order-events",
    bootstrap_servers=broker,
    group_id=group,
    auto_offset_reset="earliest",
    isolation_level="read_committed",
)
for event in islice(consumer, 3):
    for topic in (created, f"{group}-auto"):
        producer.send(topic, dict(event.headers)["event_id"], event.key).get(30)
consumer.commit()
consumer.close()
producer.close()
