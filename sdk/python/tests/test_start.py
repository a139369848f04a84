"""A set-up that can never work fails the start, and a server that is down does not. No server is reached here."""

import asyncio
import functools
import socket
from contextlib import nullcontext

import pytest
from confluent_kafka import KafkaException
from conftest import until
from shop import Note
from sqlalchemy import NullPool, StaticPool, create_engine
from sqlalchemy.ext.asyncio import AsyncSession, async_sessionmaker, create_async_engine
from sqlalchemy.orm import sessionmaker

from postrider import AsyncConsumer, Consumer, Handlers

SYNC_URL, ASYNC_URL = "postgresql+psycopg://127.0.0.1:1/shop", "postgresql+asyncpg://127.0.0.1:1/shop"
GOOD = {"kafka": {}, "group": "shop.points_v2-eu", "topics": ("a", "b")}


def handlers_of(handler):
    handlers = Handlers()
    handlers.on("Noted", Note)(handler)
    return handlers


async def async_handler(session, given):
    pass


@pytest.fixture
def closed_port():
    with socket.socket() as unheard:
        unheard.bind(("127.0.0.1", 0))
        yield {"bootstrap.servers": f"127.0.0.1:{unheard.getsockname()[1]}"}


@pytest.mark.parametrize(
    ("name", "value"),
    [("group", "my group"), ("topics", "a"), ("topics", ["^a"]), ("on_failure", "drop"), ("concurrency", 0)],
)
def test_a_mistyped_argument_is_named(name, value):
    with pytest.raises(ValueError, match=name):
        Consumer(create_engine(SYNC_URL), Handlers(), **GOOD | {name: value})


@pytest.mark.parametrize(
    ("consumer", "engine", "message"),
    [
        (Consumer, lambda: create_async_engine(ASYNC_URL), "use AsyncConsumer"),
        (Consumer, lambda: create_async_engine(ASYNC_URL).sync_engine, "psycopg"),
        (Consumer, lambda: create_engine(ASYNC_URL), "async driver"),
        (Consumer, lambda: async_sessionmaker(create_async_engine(ASYNC_URL)), "use AsyncConsumer"),
        (Consumer, sessionmaker, "no engine"),
        (Consumer, lambda: create_engine("sqlite://"), "SingletonThreadPool"),
        (Consumer, lambda: create_engine(SYNC_URL, poolclass=StaticPool), "StaticPool"),
        (Consumer, lambda: create_engine(SYNC_URL).execution_options(isolation_level="AUTOCOMMIT"), "autocommit"),
        (AsyncConsumer, lambda: create_engine(SYNC_URL), "use Consumer"),
        (AsyncConsumer, lambda: sessionmaker(create_engine(SYNC_URL)), "use Consumer"),
        (AsyncConsumer, lambda: create_async_engine("sqlite+aiosqlite://"), "StaticPool"),
    ],
)
def test_an_engine_that_cannot_work_is_refused(consumer, engine, message):
    with pytest.raises((TypeError, ValueError), match=message):
        consumer(engine(), Handlers(), **GOOD)


def test_each_consumer_takes_only_its_kind_of_handler():
    engine = create_async_engine(ASYNC_URL)
    with pytest.raises(TypeError, match="use AsyncConsumer"):
        Consumer(create_engine(SYNC_URL), handlers_of(async_handler), **GOOD)
    with pytest.raises(TypeError, match="would block the event loop"):
        AsyncConsumer(engine, handlers_of(print), **GOOD)

    class Callable:
        async def __call__(self, session, given):
            pass

    decorated = functools.wraps(async_handler)(lambda *arguments: async_handler(*arguments))
    for handler in (decorated, functools.partial(decorated), Callable()):
        assert (
            not AsyncConsumer(sessionmaker(engine, class_=AsyncSession), handlers_of(handler), **GOOD).status().running
        )


def test_a_type_is_registered_once():
    with pytest.raises(ValueError, match="already"):
        handlers_of(print).ignore("Noted")


@pytest.mark.parametrize(
    ("url", "options", "fitted"),
    [
        (SYNC_URL, {"pool_size": 3, "max_overflow": 2}, 4),
        (SYNC_URL, {"pool_size": 1, "max_overflow": 0}, 1),
        (SYNC_URL, {}, 8),
        (SYNC_URL, {"pool_size": 0}, 8),
        (SYNC_URL, {"poolclass": NullPool}, 8),
        ("sqlite:///unopened.db", {}, 1),
    ],
)
def test_concurrency_stays_below_the_pools_limit(url, options, fitted):
    assert Consumer(create_engine(url, **options), Handlers(), **GOOD, concurrency=8)._concurrency == fitted


def test_a_mistyped_kafka_setting_fails_the_start():
    with pytest.raises(KafkaException, match=r"bootstrap\.server"):
        Consumer(create_engine(SYNC_URL), Handlers(), **GOOD | {"kafka": {"bootstrap.server": ""}}).__enter__()


@pytest.mark.parametrize(("protocol", "is_refused"), [("consumer", True), ("classic", False)])
def test_an_old_client_is_refused_only_the_new_group_protocol(monkeypatch, protocol, is_refused):
    monkeypatch.setattr("confluent_kafka.libversion", lambda: ("2.11.1", 0x020B01FF))
    consumer = Consumer(create_engine(SYNC_URL), Handlers(), **GOOD | {"kafka": {"group.protocol": protocol}})
    with pytest.raises(ValueError, match=r"confluent-kafka 2\.12") if is_refused else nullcontext(), consumer:
        pass


def test_a_consumer_starts_and_stops_while_its_servers_are_down(closed_port):
    async def run():
        async with AsyncConsumer(
            create_async_engine(ASYNC_URL), Handlers(), **GOOD | {"kafka": closed_port}
        ) as consumer:
            with pytest.raises(RuntimeError, match="already running"):
                await consumer.__aenter__()
            assert not consumer.status().running
        assert consumer.status().error == "it has stopped"

    asyncio.run(run())


def test_every_client_asks_for_its_oauth_token(closed_port):
    asked = []

    def token(_):
        asked.append(1)
        return "token", 4_000_000_000.0

    oauth = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER", "oauth_cb": token}
    with Consumer(create_engine(SYNC_URL), Handlers(), **GOOD | {"kafka": closed_port | oauth}):
        until(lambda: asked, "a token for the topics' lookup")
