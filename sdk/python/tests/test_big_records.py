"""Records that are large, compressed or full of headers, and events that kill their process."""

import os
import subprocess
import sys
import tracemalloc

import confluent_kafka
import pytest
from confluent_kafka.admin import NewTopic
from conftest import once_on, until, wide
from service import warnings
from shop import record

from postrider._kafka.fetcher import Fetcher


def send_packed(shop, codec, value):
    settings = {"compression.type": codec, "message.max.bytes": 100_000_000, "enable.idempotence": True}
    producer = confluent_kafka.Producer(shop.kafka | settings)
    producer.produce(shop.name, value, "big", partition=0, headers={"event_id": "big", "event_type": "Noted"})
    assert producer.flush(60) == 0


@pytest.mark.parametrize("name", ["h{}", "same"])
def test_a_records_size_covers_what_its_headers_take(name):
    tracemalloc.start()
    made = record(headers=[(f"{name.format(n)}{'-' * n.bit_length()}", b"") for n in range(5000)])
    taken = tracemalloc.get_traced_memory()[0]
    tracemalloc.stop()
    assert taken <= made.size <= 3 * taken


@wide
@once_on("postgres")
def test_a_record_that_was_compressed_fits_the_dead_letter_topic(shop):
    send_packed(shop, "gzip", b"x" * (20 << 20))
    with shop.consuming():
        until(lambda: shop.offsets() == {0: 1})
    assert len(shop.dead_letter()[0]) == 20 << 20


@wide
@once_on("postgres")
def test_a_dead_letter_that_is_too_large_is_answered_with_the_limit(shop):
    dead = NewTopic(f"{shop.name}.dead", 1, config={"max.message.bytes": "2000"})
    shop.admin.create_topics([dead])[dead.topic].result()
    send_packed(shop, "none", os.urandom(5000))
    with shop.consuming() as consumer:
        until(lambda: any("raise that topic's max.message.bytes" in wait.reason for wait in consumer.status().waiting))


@wide
@once_on("postgres")
def test_a_record_that_cannot_be_fetched_stops_only_its_partition_until_it_is_skipped(shop, caplog):
    small = {"receive.message.max.bytes": 2_000_000, "fetch.max.bytes": 1_000_000}
    shop.send(0, "before")
    send_packed(shop, "zstd", b"x" * (20 << 20))
    shop.send(0, "after")
    with shop.consuming(small) as consumer:
        until(lambda: f"cannot fetch {shop.name}[0]@1" in (consumer.status().error or ""))
        shop.send(1, "other")
        shop.await_effects("before", "other")
        assert warnings(caplog) == [consumer.status().error]
    assert shop.offsets() == {0: 1, 1: 1}
    shop.move_offset(0, 2)
    with shop.consuming(small):
        shop.await_effects("after")


DYING = """
import os, sys, time, sqlalchemy, postrider
handlers = postrider.Handlers()
handlers.on("Noted", dict)(lambda session, event: event.id == "deadly" and os._exit(9))
kafka = {"bootstrap.servers": sys.argv[2], "session.timeout.ms": 6000}
engine = sqlalchemy.create_engine(sys.argv[1])
with postrider.Consumer(engine, handlers, kafka=kafka, group=sys.argv[3], topics=sys.argv[3:]):
    time.sleep(60)
"""


@wide
@once_on("sqlite")
def test_after_a_death_the_event_is_named_before_its_handler_runs(shop, caplog):
    shop.send(0, "before", "deadly", "after")
    command = [sys.executable, "-c", DYING, str(shop.db.url), shop.kafka["bootstrap.servers"], shop.name]
    assert subprocess.run(command, timeout=90).returncode == 9
    with shop.consuming():
        shop.await_effects("after")
    partition, event = warnings(caplog)
    assert f"{shop.name}[0] did not hand it over, so the offsets 0 to 2" in partition
    assert event.startswith(f"event deadly at {shop.name}[0]@1 runs next")


@wide
@once_on("postgres")
@pytest.mark.parametrize("failure", [SystemError, RuntimeError])
def test_a_record_that_the_client_takes_but_does_not_return_is_not_passed(shop, monkeypatch, failure):
    """The client does so when it runs out of memory, and when one of the service's callbacks raises."""

    def failing(self, timeout):
        message = poll(self, timeout)
        if message is not None and (message.partition(), message.offset()) == (0, 1):
            raise failure
        return message

    poll = Fetcher.poll
    monkeypatch.setattr(Fetcher, "poll", failing)
    shop.send(0, "before")
    with shop.consuming() as consumer:
        until(lambda: shop.offsets() == {0: 1})
        shop.send(0, "taken", "after")
        until(lambda: failure.__name__ in (consumer.status().error or ""))
    monkeypatch.undo()
    with shop.consuming():
        shop.await_effects("after")
    assert shop.entered == ["before", "taken", "after"]
