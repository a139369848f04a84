"""Settings, drivers and processes that a plain Kafka consumer would work with."""

import subprocess
import sys
from contextlib import closing
from types import SimpleNamespace
from uuid import uuid4

import confluent_kafka
import pytest
from conftest import needed, on, once_on, until, wide
from service import warnings
from shop import effects
from sqlalchemy import create_engine, exc, make_url, text
from test_start import GOOD, SYNC_URL

from postrider import Consumer, Handlers
from postrider._kafka.settings import member_settings


def timeouts(driver, seconds):
    """The connect_args that the guide gives, with this limit on a statement's answer where the driver has one."""
    libpq = {"connect_timeout": 10, "keepalives_idle": 10, "keepalives_interval": 5, "tcp_user_timeout": 30_000}
    mysql = {"connect_timeout": 10, "read_timeout": seconds, "write_timeout": seconds}
    return {
        **dict.fromkeys(("psycopg", "psycopg_async", "psycopg2"), libpq),
        **dict.fromkeys(("pymysql", "mysqldb", "mariadbconnector"), mysql),
        **dict.fromkeys(("pysqlite", "aiosqlite"), {"timeout": 10}),  # noqa: RUF024
        "asyncpg": {"timeout": 10, "command_timeout": seconds},
        "asyncmy": {"connect_timeout": 10, "read_timeout": seconds},
        "aiomysql": {"connect_timeout": 10},
    }[driver]


BEHIND_PGBOUNCER = {
    "psycopg": {"prepare_threshold": None},
    "psycopg_async": {"prepare_threshold": None},
    "psycopg2": {},
    "asyncpg": {
        "statement_cache_size": 0,
        "prepared_statement_cache_size": 0,
        "prepared_statement_name_func": lambda: f"__asyncpg_{uuid4()}__",
    },
}


@wide
@on()
def test_each_driver_takes_its_timeouts(db):
    arguments = timeouts(db.url.get_driver_name(), 2)

    def run(engine):
        with engine.connect() as connection:
            assert connection.scalar(text("SELECT 1")) == 1
            if 2 in arguments.values():
                with pytest.raises((exc.DBAPIError, TimeoutError)):
                    connection.execute(text(f"SELECT {'pg_sleep' if db.server == 'postgres' else 'sleep'}(20)"))

    db.run(run, connect_args=arguments)


@wide
@on("postgres")
def test_no_attempt_fails_behind_pgbouncer_in_transaction_mode(shop, caplog):
    url = shop.db.url.set(port=make_url(needed("POSTRIDER_TEST_PGBOUNCER")).port)
    options = {"connect_args": BEHIND_PGBOUNCER[url.get_driver_name()]}
    for partition in range(3):
        shop.send(partition, *(f"{partition}-{n}" for n in range(60)))
    with shop.consuming(url=url, engine_options=options, concurrency=3):
        until(lambda: shop.offsets() == dict.fromkeys(range(3), 60))
    assert (len(effects(shop.db)), warnings(caplog)) == (180, [])


@wide
@once_on("postgres")
def test_settings_that_the_service_shares_with_its_own_clients_work(shop, caplog):
    shared = {
        **{"acks": 1, "retries": 0, "max.in.flight.requests.per.connection": 10, "transactional.id": shop.name},
        **{"linger.ms": 20_000, "delivery.report.only.error": True, "compression.type": "lz4", "on_delivery": print},
        **{"heartbeat.interval.ms": 15_000, "enable.partition.eof": True, "auto.offset.reset": "earliest"},
        **{"reconnect.backoff.max.ms": 500, "default.topic.config": {"acks": 1}},
    }
    shop.send(0, "bad")
    with shop.consuming(shared) as consumer:
        until(lambda: shop.offsets() == {0: 1})
        assert consumer.status().error is None
    assert [line for line in warnings(caplog) if "event bad" not in line] == []


@pytest.mark.parametrize(("heartbeat", "session"), [(None, 10_000), (3000, 10_000), (15_000, 45_000), (30_000, 45_000)])
def test_the_session_outlasts_the_services_heartbeat(heartbeat, session):
    assert (
        member_settings({"heartbeat.interval.ms": heartbeat} if heartbeat else {}, "g")["session.timeout.ms"] == session
    )


@wide
@once_on("postgres")
def test_a_group_with_another_assignor_is_answered_with_the_setting(shop):
    sticky = {"group.id": shop.name, "partition.assignment.strategy": "cooperative-sticky"}
    with closing(confluent_kafka.Consumer(shop.kafka | sticky)) as other:
        other.subscribe([shop.name])
        until(lambda: other.poll(0.1) is None and other.assignment())
        with shop.consuming() as consumer:
            until(lambda: "partition.assignment.strategy" in (consumer.status().error or ""))


@pytest.mark.parametrize(
    ("module", "check"), [("gevent.monkey", "is_module_patched"), ("eventlet.patcher", "is_monkey_patched")]
)
def test_green_threads_are_refused_but_not_a_mere_import(monkeypatch, module, check):
    consumer = Consumer(create_engine(SYNC_URL), Handlers(), **GOOD)
    monkeypatch.setitem(sys.modules, module, SimpleNamespace(**{check: lambda _: False}))
    consumer._check_start()
    monkeypatch.setitem(sys.modules, module, SimpleNamespace(**{check: lambda _: True}))
    with pytest.raises(RuntimeError, match="needs real threads"):
        consumer.__enter__()


FORKING = """
import os, sys, time, sqlalchemy, postrider
options = {"kafka": {"bootstrap.servers": sys.argv[2]}, "group": sys.argv[3], "topics": [sys.argv[3]]}
with postrider.Consumer(sqlalchemy.create_engine(sys.argv[1]), postrider.Handlers(), **options) as consumer:
    while not consumer.status().running:
        time.sleep(0.01)
    if os.fork():
        assert os.wait()[1] == 0
    print(consumer.status().running, consumer.status().error, flush=True)
"""


@wide
@once_on("sqlite")
def test_a_forked_process_knows_that_the_consumer_is_not_its_own(shop):
    command = [sys.executable, "-c", FORKING, str(shop.db.url), shop.kafka["bootstrap.servers"], shop.name]
    child, parent = subprocess.run(command, check=True, capture_output=True, text=True, timeout=60).stdout.splitlines()
    assert (child.startswith("False"), "after the fork" in child, parent) == (True, True, "True None")
