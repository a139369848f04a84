"""A consumer reads topics that Postrider does not write."""

from datetime import UTC, datetime

import pytest
from confluent_kafka.admin import NewPartitions
from conftest import on, once_on, until, wide
from service import warnings
from shop import Note, effects

from postrider import Consumer, Event, Handlers


def from_csv(record):
    return record.headers["message-id"], record.value.decode().split(",")[0]


@wide
@once_on("postgres")
def test_functions_supply_the_id_the_type_and_the_payload(shop, caplog):
    events, calls, dead = [], [], []
    shop.handlers.on("Line", Note)(lambda _, event: events.append(event))
    shop.handlers.ignore_others()

    def decode(record, cls):
        calls.append(record.offset)
        if len(calls) == 1:
            raise ConnectionError("the registry is down")
        return cls(name=record.value.decode().split(",")[1])

    lines = [("Line,no id", None), ("Third,a", "m0"), ("Third,b", "m1"), ("Line,tea", "m2"), ("Line,again", "m2")]
    for value, message_id in lines:
        headers, key = ({"message-id": message_id}, "k") if message_id else ({}, "bad")
        shop.producer.produce(shop.name, value, key, partition=1, headers=headers, timestamp=1_800_000)
    shop.producer.flush(60)
    with shop.consuming(identify=from_csv, decode=decode, on_dead_letter=lambda _, error: dead.append(str(error))):
        until(lambda: shop.offsets() == {1: 5})
    headers, time = {"message-id": b"m2"}, datetime.fromtimestamp(1800, UTC)
    assert events == [Event("m2", b"k", headers, Note(name="tea"), "Line", shop.name, 1, 3, time, 2)]
    assert dead == ["identify raised KeyError"]
    assert sum("'Third' has no handler" in line for line in warnings(caplog)) == 1


@wide
@once_on("postgres")
def test_a_record_that_was_parked_without_an_id_frees_its_key_once_it_has_one(shop):
    shop.producer.produce(shop.name, "{}", "k0", partition=0, headers={"message-id": "m1", "event_type": "Noted"})
    shop.send(0, "later")
    with shop.consuming():
        until(lambda: shop.db.count("inbox_parked") == 2)
    with shop.consuming(identify=lambda record: (record.headers.get("message-id"), None)):
        brokers = shop.kafka["bootstrap.servers"]
        shop.db.postrider(
            "deadletters", "replay", "--group", shop.name, "--all", "--yes", "--bootstrap-servers", brokers
        )
        shop.await_effects("m1", "later")
    assert (effects(shop.db), shop.db.count("inbox_parked")) == (["m1", "later"], 0)


@wide
@on("postgres", every=False)
def test_latest_skips_only_what_a_new_group_finds(shop):
    shop.send(0, "old")
    shop.send(1, "older")
    with shop.consuming({"auto.offset.reset": "latest"}, start="latest"):
        shop.send(1, "first")
        shop.await_effects("first")

    shop.admin.create_partitions([NewPartitions(shop.name, 4)])[shop.name].result()
    until(lambda: 3 in shop.producer.list_topics(shop.name).topics[shop.name].partitions)
    shop.send(0, "meanwhile")
    shop.send(3, "in a new partition")
    with shop.consuming(start="latest"):
        shop.await_effects("meanwhile", "in a new partition")

    shop.admin.delete_consumer_groups([shop.name])[shop.name].result()
    shop.send(1, "after the offsets expired")
    with shop.consuming(start="latest"):
        shop.await_effects("after the offsets expired")
    assert len(effects(shop.db)) == 4


@once_on("sqlite")
def test_kafkas_own_setting_for_the_start_is_refused_unless_start_is_given(db):
    options = {"kafka": {"auto.offset.reset": "latest"}, "group": "g", "topics": ["t"]}
    with pytest.raises(ValueError, match='pass start="latest"'):
        Consumer(db.observer, Handlers(), **options)
    with pytest.raises(ValueError, match="start is 'end'"):
        Consumer(db.observer, Handlers(), **options, start="end")
    assert not Consumer(db.observer, Handlers(), **options, start="earliest").status().running
