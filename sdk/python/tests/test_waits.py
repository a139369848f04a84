"""No wait is endless or shared: another member's row, a Kafka that hangs, and the clients of tries that fail."""

import gc
import os
import struct
import subprocess
import sys
import threading
import time
from contextlib import closing
from datetime import timedelta

import confluent_kafka
import pytest
from conftest import SYNC, on, once_on, until, wide
from service import Proxy, warnings
from shop import Base, effects, record
from sqlalchemy import create_engine, text
from test_inbox import inbox_of, note
from test_start import GOOD, closed_port  # noqa: F401 - It is a fixture.

from postrider import Consumer, Handlers
from postrider._base.errors import LockedError
from postrider._kafka import topics

both = on("postgres", every=False)
TIMEOUT = {"postgres": "lock_timeout", "mysql": "innodb_lock_wait_timeout", "mariadb": "innodb_lock_wait_timeout"}


def client_threads():
    """librdkafka names each client's main thread."""
    names = subprocess.run(f"cat /proc/{os.getpid()}/task/*/comm", shell=True, capture_output=True, text=True).stdout
    return names.count("rdk:main")


@pytest.fixture
def no_collector():
    """A busy process seldom collects old objects, so nothing may depend on that."""
    if sys.platform != "linux":
        pytest.skip("counts threads in /proc")
    gc.collect()
    gc.disable()
    yield
    gc.enable()


@pytest.fixture
def kafka_proxy(shop):
    host, port = shop.kafka["bootstrap.servers"].split(":")
    with closing(Proxy(host, int(port))) as proxy:
        old, new = (host.encode() + struct.pack(">i", n) for n in (int(port), proxy.port))
        proxy.rewrite = lambda data: data.replace(old, new)  # The broker advertises its own port.
        proxy.kafka = {"bootstrap.servers": f"{host}:{proxy.port}"}
        yield proxy


@wide
@on("postgres", "mysql", "mariadb")
@pytest.mark.parametrize("topic", ["notes", "g.replay"])
def test_the_wait_for_an_inbox_row_is_short_and_the_handlers_own_is_not(db, topic):
    name, seen = TIMEOUT[db.server], []
    show = text(f"SHOW {name}" if db.server == "postgres" else f"SELECT @@{name}")
    given = record(topic=topic)
    given.is_contested = topic == "notes"

    def handle(session, event):
        seen.append(session.scalar(show))
        note(session, event)

    def run(engine):
        with engine.begin() as connection:
            connection.execute(text(f"SET SESSION {name} = 600000"))
            own = connection.scalar(show)
        inbox = inbox_of(engine, handle)
        if given.is_replay:
            inbox.park(given)
        with db.observer.connect() as frozen:
            frozen.execute(
                text(
                    "DELETE FROM inbox_parked WHERE consumer_group = 'g' AND event_id = 'e1'"
                    if given.is_replay
                    else "SELECT 1"
                )
            )
            frozen.execute(text("INSERT INTO inbox_events (consumer_group, event_id) VALUES ('g', 'e1')"))
            with pytest.raises(LockedError, match="another member's open transaction"):
                inbox.apply(given)
        assert [inbox.apply(given), inbox.apply(given), inbox.apply(record("e2"))][1:] == [
            "skipping duplicate",
            "applied",
        ]
        assert seen == [own, own]

    db.create(Base.metadata).run(run, pool_size=1)


@wide
@on("postgres", "mysql", drivers=[SYNC], every=False)
def test_a_frozen_members_row_holds_only_its_key(shop):
    shop.send(0, "held", "behind")
    with shop.db.observer.connect() as frozen:
        frozen.execute(text(f"INSERT INTO inbox_events (consumer_group, event_id) VALUES ('{shop.name}', 'held')"))
        with shop.consuming(concurrency=1, retry_for=timedelta(0)) as consumer:
            [wait] = until(lambda: [wait for wait in consumer.status().waiting if wait.attempts > 2])
            assert wait.reason == "another member's open transaction holds its inbox row"
            shop.send(0, "other key", key="other")
            shop.send(1, "other partition")
            shop.await_effects("other key", "other partition")
            frozen.rollback()
            shop.await_effects("behind")
    assert effects(shop.db)[2:] == ["held", "behind"]


@wide
@both
@pytest.mark.parametrize("has_partitions", [True, False])
def test_a_shutdown_ends_and_releases_its_clients_while_kafka_hangs(
    shop, kafka_proxy, no_collector, caplog, has_partitions
):
    shop.send(0, "a")
    before = client_threads()
    with shop.consuming(kafka_proxy.kafka | {"session.timeout.ms": 6000}) as consumer:
        shop.await_effects("a")
        kafka_proxy.flowing.clear()
        until(lambda: has_partitions or not consumer._poller._member._assignment.owned, "the session to end")
    assert any("were not committed" in line for line in warnings(caplog))
    until(lambda: client_threads() == before, "the clients to end")


@wide
@both
def test_leaving_the_block_releases_every_client(shop, no_collector, caplog):
    shop.send(0, "bad")
    before = client_threads()
    with shop.consuming():
        until(lambda: "is a dead letter" in caplog.text)
    assert client_threads() == before


@wide
def test_a_try_that_fails_releases_its_clients(closed_port, no_collector, monkeypatch, tmp_path):  # noqa: F811
    monkeypatch.setattr(topics, "KAFKA_TIMEOUT", 0.2)
    before = client_threads()
    with Consumer(create_engine(f"sqlite:///{tmp_path}/a"), Handlers(), **GOOD | {"kafka": closed_port}) as consumer:
        until(lambda: "cannot describe" in consumer.status().error)
        assert client_threads() == before


@wide
@once_on("postgres")
def test_a_member_that_has_been_fenced_makes_new_clients(shop, caplog):
    static = {"group.instance.id": "a"}
    with shop.consuming(static):
        until(shop.commits)
        with closing(confluent_kafka.Consumer(shop.kafka | static | {"group.id": shop.name})) as twin:
            twin.subscribe([shop.name], on_assign=lambda *_: None)
            until(lambda: twin.poll(0.1) is None and "restarts in 5 s" in caplog.text, "the restart")
        shop.send(0, "a")
        shop.await_effects("a")


@wide
def test_a_token_service_that_is_down_does_not_fail_the_start(closed_port, tmp_path):  # noqa: F811
    is_back, asked_again = threading.Event(), threading.Event()

    def token(_):
        if not is_back.is_set():
            raise ConnectionError("hush")
        asked_again.set()
        return "token", time.time() + 3600

    oauth = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER", "oauth_cb": token}
    engine = create_engine(f"sqlite:///{tmp_path}/a")
    with Consumer(engine, Handlers(), **GOOD | {"kafka": closed_port | oauth}) as consumer:
        until(lambda: consumer.status().error == "cannot get a token for Kafka: oauth_cb raised ConnectionError")
        is_back.set()
        until(asked_again.is_set, "another try")


@wide
@once_on("postgres")
def test_partitions_start_after_short_outages_of_kafka(shop, kafka_proxy):
    with shop.consuming(kafka_proxy.kafka):
        for n in range(6):
            shop.send(n % 3, f"before-{n}")
            shop.await_effects(f"before-{n}")
            kafka_proxy.cut()
            time.sleep(0.4)
            kafka_proxy.is_down = False
            with shop.consuming():
                until(lambda: shop.members() == 2, "the second member")
                shop.send(n % 3, f"during-{n}")
                shop.await_effects(f"during-{n}")
        for partition in range(3):
            shop.send(partition, f"after-{partition}")
        shop.await_effects("after-0", "after-1", "after-2")
