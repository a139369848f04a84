"""Both consumers on a real broker. The contract suite in relay/internal/tests/services adds a relay and kills."""

import asyncio
import logging
import threading
import time
from contextvars import ContextVar
from datetime import timedelta

import confluent_kafka
import pytest
from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition
from confluent_kafka.admin import NewTopic
from conftest import ASYNC, on, once_on, until, wide
from prometheus_client import REGISTRY
from shop import CASES, Note, effects

from postrider import Handlers
from postrider._kafka import fetcher

both = on("postgres", every=False)


@on(every=False)
def test_events_are_applied_in_order_past_a_dead_letter_and_a_duplicate(shop):
    ids = [f"a{n}" for n in range(30)]
    shop.send(0, *ids[:15])
    shop.send(0, "bad", key="other")
    shop.send(0, ids[0], *ids[15:])
    shop.send(1, "b")
    with shop.consuming() as consumer:
        shop.await_effects(*ids, "b")
        until(lambda: not consumer.status().waiting, "the dead letter")
        status = consumer.status()
    assert (status.running, status.error) == (True, None)
    assert [name for name in effects(shop.db) if name != "b"] == ids
    assert (shop.offsets(), shop.members()) == ({0: 32, 1: 1}, 0)
    _, headers = shop.dead_letter()
    assert (headers["event_id"], headers["postrider_dead_reason"]) == ("bad", "PermanentError: hush")


@both
def test_the_service_is_told_of_each_dead_letter_and_can_count_them(shop, caplog):
    told = []

    def tell(event, error):
        told.append((event.id, type(event.payload), type(error).__name__))
        raise ValueError("hush")

    async def tell_async(event, error):
        tell(event, error)

    def sample(name, **labels):
        return REGISTRY.get_sample_value(name, {"group": shop.name, **labels})

    shop.send(0, "bad", "behind")
    shop.send(0, "a", key="other")
    with shop.consuming(on_dead_letter=tell_async if shop.db.is_async else tell):
        until(lambda: len(told) == 2)
        until(lambda: sample("inbox_blocked_keys", topic=shop.name) == 1 and sample("inbox_up") == 1, "the gauges")
        samples = [s for family in REGISTRY.collect() for s in family.samples if s.labels.get("group") == shop.name]
    assert (told, effects(shop.db)) == ([("bad", Note, "PermanentError"), ("behind", Note, "RejectedError")], ["a"])
    assert {s.name.removesuffix("_count"): sorted(s.labels) for s in samples}.items() >= CASES["metrics"].items()
    assert (sample("inbox_processed_total", topic=shop.name, result="dead"), sample("inbox_up")) == (2, 0)
    logged = next(vars(line) for line in caplog.records if "is a dead letter" in line.getMessage())
    assert set(CASES["log_fields"]) - logged.keys() == {"aggregate_id", "trace_id"}  # The record has neither.


@both
def test_a_hung_handler_stops_only_its_partition_and_keeps_its_offset_at_shutdown(shop):
    shop.send(0, "before", "hang", "behind")
    with shop.consuming(shutdown_timeout=timedelta(seconds=0.2)):
        until(lambda: "hang" in shop.entered)
        shop.send(1, "b")
        shop.send(2, "c")
        shop.await_effects("b", "c")
    assert (effects(shop.db)[0], len(effects(shop.db)), shop.offsets()) == ("before", 3, {0: 1, 1: 1, 2: 1})
    shop.release.set()
    with shop.consuming():
        shop.await_effects("behind")
    assert effects(shop.db)[3:] == ["hang", "behind"]


@both
def test_a_shutdown_waits_for_a_running_handler_and_begins_no_other(shop):
    shop.send(0, "hang", "behind")
    with shop.consuming() as consumer:
        until(lambda: shop.entered)
        threading.Thread(
            target=lambda: until(lambda: consumer._workers.backlog.is_stopped) and shop.release.set()
        ).start()
    assert (effects(shop.db), shop.offsets()) == (["hang"], {0: 1})


@both
def test_the_status_says_what_a_held_partition_waits_for(shop):
    shop.send(2, "bad", "behind")
    with shop.consuming(on_failure="hold") as consumer:
        [wait] = until(lambda: consumer.status().waiting)
        until(lambda: (2, 0) in [(p.partition, p.offset) for p in shop.commits()], "the waiting record's offset")
    assert (wait.topic, wait.partition, wait.offset, wait.event_id) == (shop.name, 2, 0, "bad")
    assert wait.reason == "PermanentError"


@once_on("postgres")
def test_prefetching_is_bounded_and_pausing_loses_and_repeats_nothing(shop, monkeypatch, caplog):
    monkeypatch.setattr(fetcher, "_PARTITION_BYTES", 100_000)
    ids = ["hang", *(f"a{n}" for n in range(200))]
    shop.send(0, *ids, size=10_000)
    with shop.consuming() as consumer:
        until(lambda: shop.entered)
        shop.send(1, "b")
        shop.await_effects("b")
        assert 0 < consumer._workers.backlog.sizes((shop.name, 0))[1] < 120_000
        shop.release.set()
        shop.await_effects(*ids)
    assert effects(shop.db) == ["b", *ids]
    assert "duplicate" not in caplog.text


@wide
@both
def test_a_member_whose_every_worker_is_stuck_leaves_the_group_until_one_is_free(shop):
    shop.send(0, "hang", "behind")
    with shop.consuming({"session.timeout.ms": 6000, "max.poll.interval.ms": 6000}, concurrency=1) as consumer:
        until(lambda: shop.entered)
        until(lambda: shop.members() == 0, "the member to leave")
        assert "every handler is stuck" in consumer.status().error
        shop.release.set()
        shop.await_effects("behind")
    assert effects(shop.db) == ["hang", "behind"]


@wide
@both
@pytest.mark.parametrize(
    "kafka", [{}, {"partition.assignment.strategy": "cooperative-sticky"}, {"group.protocol": "consumer"}], ids=str
)
def test_members_that_come_and_go_keep_each_partitions_order(shop, kafka):
    if "group.protocol" in kafka and confluent_kafka.libversion()[1] < 0x020C0000:
        pytest.skip("KIP-848 needs confluent-kafka 2.12")
    sent = {partition: [] for partition in range(3)}

    def load():
        for partition, ids in sent.items():
            ids += (more := [f"{partition}-{len(ids) + n}" for n in range(20)])
            shop.send(partition, *more)

    with shop.consuming(kafka):
        load()
        until(lambda: shop.entered)
        with shop.consuming(kafka) as second:
            until(
                lambda: second._poller._member._assignment.owned or load() or time.sleep(1),
                "the second member's partitions",
            )
            load()
        load()
        shop.await_effects(*(ids[-1] for ids in sent.values()))
    applied = effects(shop.db)
    assert {partition: [name for name in applied if name[0] == str(partition)] for partition in sent} == sent


@once_on("postgres")
@pytest.mark.parametrize(("start", "lost"), [(4, [(1, 3)]), (5, [(1, 4)]), (1, []), (2, [])])
def test_with_continue_on_loss_deleted_records_are_only_reported(shop, caplog, start, lost):
    shop.send(0, "a0", "a1", "a2", "a3", "a4")
    offsets = [ConsumerGroupTopicPartitions(shop.name, [TopicPartition(shop.name, 0, 1)])]
    shop.admin.alter_consumer_group_offsets(offsets)[shop.name].result()
    shop.delete_before(0, start)
    shop.send(1, "b0", "b1", "b2", "b3")
    shop.delete_before(1, 3)  # The group has no offset here, so it has lost nothing.
    shop.db.execute("DROP TABLE inbox_watermarks")
    with shop.consuming(continue_on_loss=True) as consumer:
        shop.await_effects("b3", *["a4"][: start < 5])
        until(lambda: len(consumer.status().deleted) >= len(lost))
    assert [(gap.first_offset, gap.last_offset) for gap in consumer.status().deleted] == lost
    errors = [line.getMessage() for line in caplog.records if line.levelno == logging.ERROR]
    assert [f"offsets 1 to {start - 1} of {shop.name}[0]" in message for message in errors] == [True] * len(lost)


@on("postgres", drivers=[ASYNC], every=False)
def test_a_handlers_own_cancellations_and_exits_are_ordinary_failures(shop):
    async def fail():
        raise TimeoutError

    failures = [SystemExit, asyncio.CancelledError, None]
    shop.handlers = Handlers()

    @shop.handlers.on("Noted", Note)
    async def handle(session, given):
        await shop.handle_async(session, given)
        if failures and (failure := failures.pop()):
            raise failure
        if len(failures) == 2:
            async with asyncio.TaskGroup() as group:  # Before Python 3.13, this leaves the task marked as canceling.
                group.create_task(fail())

    shop.send(0, "a")
    with shop.consuming(retry_for=timedelta(minutes=5)):
        shop.await_effects("a")
    assert (shop.entered, effects(shop.db)) == (["a"] * 4, ["a"])


@wide
@once_on("postgres")
def test_the_status_names_a_missing_topic_until_it_exists(shop):
    late = f"{shop.name}-late"
    with shop.consuming(topics=[shop.name, late]) as consumer:
        shop.send(0, "a")
        shop.await_effects("a")
        assert late in (consumer.status().error or "")
        shop.admin.create_topics([NewTopic(late, 1)])[late].result()
        until(lambda: consumer.status().error is None, "the error to end")
    shop.admin.delete_topics([late])[late].result()


@once_on("sqlite")
def test_a_context_variable_of_one_event_does_not_reach_the_next(shop):
    tenant, seen = ContextVar("tenant", default=None), []
    shop.handlers = Handlers()
    shop.handlers.on("Noted", Note)(lambda _, given: seen.append(tenant.get()) or (tenant.set(given.id) and None))
    shop.send(0, "a", "b")
    with shop.consuming():
        until(lambda: len(seen) == 2)
    assert seen == [None, None]


@wide
@once_on("postgres")
def test_a_topic_that_the_consumer_has_just_created_is_no_error(shop, caplog):
    class Lagging:
        """Is what the client says if its broker has yet to learn of the topic."""

        def __init__(self, topic):
            self.topic = lambda: topic
            self.error = lambda: confluent_kafka.KafkaError(confluent_kafka.KafkaError.UNKNOWN_TOPIC_OR_PART)

    with shop.consuming() as consumer:
        until(shop.commits)
        member = consumer._poller._member
        member._last_topic_check = time.monotonic() + 600
        member._on_failure(Lagging(f"{shop.name}.replay"))
        assert (consumer.status().error, "cannot fetch" in caplog.text) == (None, False)
        member._on_failure(Lagging(shop.name))
        assert "cannot fetch" in consumer.status().error
