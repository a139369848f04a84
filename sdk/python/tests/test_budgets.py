"""Failing keys are bounded by the bytes of the process, and handlers by the connections of their pool."""

import asyncio
import logging
import threading
import uuid
from contextlib import ExitStack, closing
from datetime import timedelta

import pytest
from conftest import ASYNC, on, once_on, until, wide
from shop import Note, record
from sqlalchemy import create_engine, text
from test_backlog import World

from postrider import AsyncConsumer, Consumer, Handlers
from postrider._backlog.delivery import Delivery
from postrider._kafka import fetcher
from postrider._kafka.fetcher import Fetcher


class Member(World):
    """Fetches failing events until their partition is paused."""

    def __init__(self, stack, partitions=12):
        super().__init__()
        self.fetcher = stack.enter_context(closing(Fetcher({"group.id": "g", "log_level": 0}, self.backlog)))
        for partition in range(partitions):
            self.fetcher.start(("notes", partition), 0)

    def fill(self, partition, make, limit):
        for n in range(limit):
            if ("notes", partition) in self.fetcher._paused:
                self.run(lambda _: TimeoutError())
                self.fetcher.resume_drained()
                if ("notes", partition) in self.fetcher._paused:
                    return n
            self.fetcher.add(make(partition, n))
        return limit


def big(partition, n):
    given = record(f"e{n}")
    return Delivery("g", "notes", partition, n, str(n).encode(), b"x" * 100_000, given.raw_headers)


def published(partition, n):
    """Returns a small event as the relay publishes it."""
    headers = {"event_id": str(uuid.uuid4()), "event_type": "OrderCreated", "aggregate_type": "Order"}
    headers |= {"aggregate_id": str(n), "content-type": "application/json", "created_at": "2027-01-01T00:00:00.000Z"}
    headers |= {"traceparent": "0" * 55}
    encoded = [(name, value.encode()) for name, value in headers.items()]
    return Delivery("g", "notes", partition, n, f"Order-{n}".encode(), b"x" * 200, encoded)


@wide
def test_fifty_thousand_small_events_can_wait_in_one_partition():
    with ExitStack() as stack:
        assert Member(stack).fill(0, published, 50_001) == 50_001


@pytest.mark.parametrize("groups", [1, 4])
def test_the_groups_of_a_process_share_the_bytes_and_a_full_partition_leaves_the_others_some(groups, monkeypatch):
    monkeypatch.setattr(fetcher, "_WAITING_BYTES", 16 << 20)
    with ExitStack() as stack:
        member = [Member(stack, 2) for _ in range(groups)][0]  # noqa: RUF015 - All of them are open.
        assert 150 / groups < member.fill(0, big, 1000) < 172 / groups
        assert 1 < member.fill(1, big, 1000) < 16 / groups


@wide
@on("postgres", every=False)
def test_a_good_key_passes_thousands_that_fail(shop, caplog):
    def fail(*_):
        raise TimeoutError

    async def fail_async(*_):
        fail()

    caplog.set_level(logging.ERROR, "postrider")
    shop.handlers.on("Broken", Note)(fail_async if shop.db.is_async else fail)
    for n in range(2000):
        shop.producer.produce(
            shop.name, "{}", str(n), partition=0, headers={"event_id": str(n), "event_type": "Broken"}
        )
    shop.send(0, "good")
    with shop.consuming() as consumer:
        shop.await_effects("good")
        assert len(consumer.status().waiting) == 1000


def options(shop, n):
    timeout = timedelta(seconds=0.2)
    return {"kafka": shop.kafka, "group": f"{shop.name}-{n}", "topics": [shop.name], "shutdown_timeout": timeout}


@pytest.fixture
def busy_shop(shop):
    """Has an event in each partition for each of two groups."""
    for partition in range(3):
        shop.send(partition, f"e{partition}")
    yield shop
    topics = [f"{shop.name}-{n}.{kind}" for n in range(2) for kind in ("dead", "replay")]
    for future in shop.admin.delete_topics(topics).values():
        future.exception()


@wide
@once_on("postgres")
def test_the_groups_of_one_pool_leave_a_connection_free(busy_shop):
    engine = create_engine(busy_shop.db.url, pool_size=4, max_overflow=0, pool_timeout=10)
    handlers, entered, go = Handlers(), [], threading.Event()

    @handlers.on("Noted", Note)
    def handle(session, given):
        entered.append(given.id)
        go.wait()

    with ExitStack() as stack:
        members = [
            stack.enter_context(Consumer(engine, handlers, **options(busy_shop, n), concurrency=3)) for n in (0, 1)
        ]
        stack.callback(go.set)
        until(lambda: len(entered) > 3 or (len(entered) == 3 and fetched(members) == 6))
        assert len(entered) == 3
        with engine.connect() as connection:
            connection.execute(text("SELECT 1"))
        go.set()
        until(lambda: len(entered) == 6)
    engine.dispose()


def fetched(members):
    return sum(len(member._workers.backlog.snapshots()) for member in members)


@wide
@on("postgres", drivers=[ASYNC], every=False)
def test_async_groups_do_too(busy_shop):
    handlers, entered, go = Handlers(), [], asyncio.Event()

    @handlers.on("Noted", Note)
    async def handle(session, given):
        entered.append(given.id)
        await go.wait()

    async def run(engine):
        one, other = (AsyncConsumer(engine, handlers, **options(busy_shop, n), concurrency=3) for n in (0, 1))
        async with one, other:
            await asyncio.to_thread(
                until, lambda: len(entered) > 3 or (len(entered) == 3 and fetched([one, other]) == 6)
            )
            async with asyncio.timeout(10), engine.connect():
                assert len(entered) == 3
            go.set()
            await asyncio.to_thread(until, lambda: len(entered) == 6)

    busy_shop.db.run_async(run, pool_size=4, max_overflow=0)
