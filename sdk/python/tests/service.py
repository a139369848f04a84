"""A service with a topic of its own on the real broker, and a proxy for outages."""

import asyncio
import json
import logging
import socket
import threading
import uuid
from contextlib import contextmanager, suppress

import confluent_kafka
from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from conftest import needed, until
from shop import Base, Effect, Note, effects
from sqlalchemy import create_engine, text
from sqlalchemy.ext.asyncio import create_async_engine

from postrider import AsyncConsumer, Consumer, Handlers, PermanentError


class Shop:
    """An event named hang... waits for release, and one named bad... fails for good."""

    def __init__(self, db):
        self.db, self.name = db.create(Base.metadata), f"py-{uuid.uuid4().hex[:12]}"
        self.kafka = {"bootstrap.servers": needed("POSTRIDER_TEST_KAFKA")}
        self.admin = AdminClient(self.kafka)
        self.producer = confluent_kafka.Producer(self.kafka | {"enable.idempotence": True})
        self.admin.create_topics([NewTopic(self.name, 3)])[self.name].result()
        self.release, self.entered, self.handlers = threading.Event(), [], Handlers()
        self.handlers.on("Noted", Note)(self.handle_async if db.is_async else self.handle)

    def handle(self, session, given):
        self.entered.append(given.id)
        if given.id.startswith("bad"):
            raise PermanentError("hush")
        session.add(Effect(name=given.id))
        if given.id.startswith("hang"):
            self.release.wait()

    async def handle_async(self, session, given):
        self.entered.append(given.id)
        if given.id.startswith("bad"):
            raise PermanentError("hush")
        session.add(Effect(name=given.id))
        with suppress(asyncio.CancelledError):  # A careless handler must not count as finished.
            while given.id.startswith("hang") and not self.release.is_set():
                await asyncio.sleep(0.01)

    def send(self, partition, *ids, size=0, key=None):
        for event_id in ids:
            value = json.dumps({"name": "x" * size})
            headers = {"event_id": event_id, "event_type": "Noted"}
            self.producer.produce(self.name, value, key or f"k{partition}", partition=partition, headers=headers)
        assert self.producer.flush(60) == 0

    @contextmanager
    def consuming(self, kafka=None, url=None, engine_options=None, **options):
        options = {"concurrency": 2, "topics": [self.name], **options, "group": self.name}
        options["kafka"] = self.kafka | (kafka or {})
        if not self.db.is_async:
            engine = create_engine(url or self.db.url, **engine_options or {})
            with Consumer(engine, self.handlers, **options) as consumer:
                yield consumer
            engine.dispose()
            return
        loop, engine = asyncio.new_event_loop(), create_async_engine(url or self.db.url, **engine_options or {})
        thread = threading.Thread(target=loop.run_forever, daemon=True)
        thread.start()
        consumer = AsyncConsumer(engine, self.handlers, **options)
        try:
            yield asyncio.run_coroutine_threadsafe(consumer.__aenter__(), loop).result()
        finally:
            for step in (consumer.__aexit__(), engine.dispose()):
                asyncio.run_coroutine_threadsafe(step, loop).result()
            loop.call_soon_threadsafe(loop.stop)
            thread.join()
            loop.close()

    def await_effects(self, *ids):
        until(lambda: set(ids) <= set(effects(self.db)), f"the effects of {ids[:5]}")

    def offsets(self):
        return {p.partition: p.offset for p in self.commits() if p.offset}

    def commits(self):
        listed = self.admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(self.name)])[self.name].result()
        return [p for p in listed.topic_partitions if p.topic == self.name]

    def members(self):
        return len(self.admin.describe_consumer_groups([self.name])[self.name].result().members)

    def dead_letter(self):
        reader = confluent_kafka.Consumer(self.kafka | {"group.id": "unused", "enable.auto.commit": False})
        partitions = reader.list_topics(f"{self.name}.dead").topics[f"{self.name}.dead"].partitions
        reader.assign([TopicPartition(f"{self.name}.dead", n, 0) for n in partitions])
        message = until(lambda: reader.poll(0.1), "a dead letter")
        reader.close()
        return message.value(), {name: value.decode() for name, value in message.headers()}

    def delete_before(self, partition, offset):
        for future in self.admin.delete_records([TopicPartition(self.name, partition, offset)]).values():
            future.result()

    def rows(self):
        """Returns the positions above 0."""
        with self.db.observer.connect() as connection:
            rows = connection.execute(text("SELECT record_key, version FROM inbox_watermarks WHERE version > 0"))
            return {int(key.rpartition(":")[2]): version for key, version in rows if key != "since"}

    def move_offset(self, partition, offset):
        """Does what Kafka's own tool does."""
        offsets = [ConsumerGroupTopicPartitions(self.name, [TopicPartition(self.name, partition, offset)])]
        self.admin.alter_consumer_group_offsets(offsets)[self.name].result()

    def restore(self, position, *lost):
        """Leaves the database as a backup from before these events of partition 0 would."""
        ids = ", ".join(f"'{name}'" for name in lost)
        self.db.execute(
            f"DELETE FROM effects WHERE name IN ({ids})",
            f"DELETE FROM inbox_events WHERE event_id IN ({ids})",
            f"UPDATE inbox_watermarks SET version = {position} WHERE record_key LIKE '%0'",
        )


class Proxy:
    """Passes TCP to a test's server. It can freeze, or drop its connections and take no new ones."""

    def __init__(self, host, port):
        self._target, self._listener, self._sockets = (host, port), socket.create_server(("127.0.0.1", 0)), []
        self.port, self.is_down, self.flowing = self._listener.getsockname()[1], False, threading.Event()
        self.flowing.set()
        self.rewrite = lambda data: data
        threading.Thread(target=self._accept, daemon=True).start()

    def cut(self):
        self.is_down = True
        while self._sockets:
            with suppress(OSError), self._sockets.pop() as each:
                each.shutdown(socket.SHUT_RDWR)

    def close(self):
        self._sockets.append(self._listener)
        self.cut()
        self.flowing.set()

    def _accept(self):
        with suppress(OSError):
            while client := self._listener.accept()[0]:
                if self.is_down:
                    client.close()
                    continue
                self._sockets += [client, server := socket.create_connection(self._target)]
                for ends in ((client, server, bytes), (server, client, self.rewrite)):
                    threading.Thread(target=self._pass, args=ends, daemon=True).start()

    def _pass(self, source, target, rewrite):
        with suppress(OSError):
            while (data := source.recv(1 << 16)) and self.flowing.wait():
                target.sendall(rewrite(data))
            target.shutdown(socket.SHUT_RDWR)


def warnings(caplog):
    return [line.getMessage() for line in caplog.records if line.levelno >= logging.WARNING]
