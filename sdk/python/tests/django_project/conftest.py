import json
import logging
import os
import time
import uuid
from contextlib import contextmanager
from datetime import timedelta

import confluent_kafka
import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from django.db import connection, connections

from postrider.django import Consumer, Handlers

committing = pytest.mark.django_db(transaction=True, databases="__all__")
rolled_back = pytest.mark.django_db(databases="__all__")
wide = pytest.mark.skipif(os.environ.get("POSTRIDER_TEST_TIER") == "default", reason="runs in the wide tier")


def only_on(*vendors):
    return pytest.mark.skipif(connection.vendor not in vendors, reason=f"is for {vendors}")


def column(query, using="default"):
    with connections[using].cursor() as cursor:
        cursor.execute(query)
        return [row[0] for row in cursor.fetchall()] if cursor.description else None


def until(done):
    deadline = time.monotonic() + 90  # This is generous, because it only matters when a test fails.
    while not (result := done()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.02)
    return result


class Topic:
    """It has one partition, and each event a key of its own. A failed event becomes a dead letter at once."""

    def __init__(self, kafka):
        self.name, self.admin = f"dj-{uuid.uuid4().hex[:12]}", AdminClient(kafka)
        self.admin.create_topics([NewTopic(self.name, 1)])[self.name].result()
        self.producer, self.dead = confluent_kafka.Producer(kafka | {"enable.idempotence": True}), {}

    def send(self, *ids):
        for name in ids:
            headers = {"event_id": name, "event_type": "Noted"}
            self.producer.produce(self.name, json.dumps({"title": "hush"}), name, headers=headers)
        assert self.producer.flush(60) == 0

    @contextmanager
    def consuming(self, handler, **options):
        handlers = Handlers()
        handlers.on("Noted", dict)(handler)
        defaults = {"retry_for": timedelta(0), "on_dead_letter": lambda e, error: self.dead.update({e.id: error})}
        with Consumer(handlers, group=self.name, topics=[self.name], **defaults | options) as consumer:
            yield consumer

    def applied(self):
        return set(column(f"SELECT event_id FROM inbox_events WHERE consumer_group = '{self.name}'"))

    def settle(self, *ids):
        until(lambda: set(ids) <= self.applied() | self.dead.keys())

    def run(self, handler, *ids, **options):
        self.send(*ids)
        with self.consuming(handler, **options):
            self.settle(*ids)


@pytest.fixture
def topic(settings, caplog):
    if not settings.POSTRIDER["kafka"]["bootstrap.servers"] and os.environ.get("CI") != "true":
        pytest.skip("POSTRIDER_TEST_KAFKA is not set")
    caplog.set_level(logging.INFO, "postrider")
    yield (made := Topic(settings.POSTRIDER["kafka"]))
    for future in made.admin.delete_topics([made.name, f"{made.name}.dead", f"{made.name}.replay"]).values():
        future.exception()
    assert "hush" not in "".join(line.getMessage() for line in caplog.get_records("call"))


@pytest.fixture
def configure(monkeypatch):
    """Changes the settings of the default database, which all threads share."""

    def change(**values):
        for name, value in values.items():
            monkeypatch.setitem(connections.settings["default"], name, value)

    return change
