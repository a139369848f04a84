"""Failovers that a pool or a proxy hides, and dumps that are loaded under a running consumer."""

from dataclasses import replace
from datetime import timedelta

import pytest
from conftest import Database, needed, on, once_on, until, wide
from prometheus_client import REGISTRY
from service import warnings
from shop import Base, Note, effects, record
from sqlalchemy import NullPool, create_engine, event, make_url, text
from test_batch import Worker, add
from test_inbox import note

from postrider import Handlers, RetryAfter
from postrider._base.errors import UnreachableError
from postrider._inbox.inbox import Inbox
from postrider._position.server import server_from
from postrider._sqlalchemy.sessions import Sessions

ROW = ("position t", "0")
REPLACED = "the inbox's tables were replaced"


def started(engine):
    handlers = Handlers()
    handlers.on("Noted", Note)(note)
    inbox = Inbox(Sessions(engine), handlers, "g", keeps_positions=True)
    inbox.positions.read()
    inbox.positions.settle(inbox.positions.save({ROW: (-1, 5)}, {}, {}))
    return inbox


def pretend_restart(inbox):
    known = inbox.connections.server
    change = {"started": known.started - 60} if known.started else {"name": "earlier"}
    inbox.connections.server = replace(known, **change)


def reload_positions(db, change=""):
    """Does to inbox_watermarks what a dump does."""
    if db.server != "postgres":  # Its time of creation has only seconds.
        now = db.column("SELECT UNIX_TIMESTAMP()")
        until(lambda: db.column("SELECT UNIX_TIMESTAMP()") > now)
    like = "(LIKE inbox_watermarks INCLUDING ALL)" if db.server == "postgres" else "LIKE inbox_watermarks"
    db.execute(
        f"CREATE TABLE loaded {like}",
        "INSERT INTO loaded SELECT * FROM inbox_watermarks",
        change or "SELECT 1",
        "DROP TABLE inbox_watermarks",
        "ALTER TABLE loaded RENAME TO inbox_watermarks",
    )


def test_a_server_is_known_by_its_name_and_start_and_a_cluster_by_its_name():
    def server(now=1000, took=0, **facts):
        return server_from({"server_id": "1", "hostname": "a", "port": "3306", "Uptime": "100"} | facts, now, took)

    assert [server().is_same(server(now)) for now in (998, 1002, 1003)] == [True, True, False]
    assert server().is_same(server(1009, took=9))  # The member was slow to ask for the time.
    assert not server().is_same(server(hostname="b"))
    assert not server(server_uuid="x").is_same(server(server_uuid="y"))
    assert not server(wsrep_cluster_state_uuid="c").is_same(server(wsrep_cluster_state_uuid="c", hostname="b"))
    for cluster in ({"wsrep_on": "ON", "wsrep_cluster_state_uuid": "c"}, {"group_replication_group_name": "c"}):
        assert server(**cluster).is_same(server(5000, hostname="b", **cluster))


@on("postgres", "mysql", "mariadb")
def test_on_another_server_no_handler_runs_and_no_position_rises_until_a_round_has_seen_it(db):
    def run(engine):
        inbox = started(engine)
        assert inbox.apply(record("a")) == "applied"
        pretend_restart(inbox)
        with pytest.raises(UnreachableError, match="another server"):
            inbox.apply(record("b"))
        result = inbox.positions.save({ROW: (5, 9)}, {}, {})
        with pytest.raises(UnreachableError):
            inbox.apply(record("b"))
        inbox.positions.settle(result)
        assert (result.rows, inbox.apply(record("b"))) == ({ROW: 5}, "applied")
        pretend_restart(inbox)
        assert inbox.positions.save({ROW: (5, 9)}, {}, {}).rows == {ROW: 5}

    db.create(Base.metadata).run(run)


@once_on("postgres")
def test_a_batch_checks_the_server_too(db):
    worker = Worker(db.create(Base.metadata).observer, add)
    worker.inbox.positions.read()
    pretend_restart(worker.inbox)
    assert worker.apply("a1", "b1").calls == []


@wide
@on("postgres", "mysql", "mariadb", every=False)
def test_new_connections_and_other_time_zones_are_the_same_server_and_table(db):
    def run(engine):
        zones = iter(range(1, 12))
        statement = "SET TIME ZONE {}" if db.server == "postgres" else "SET time_zone = '+0{}:00'"
        event.listen(engine, "connect", lambda driver, _: driver.cursor().execute(statement.format(next(zones))))
        inbox = started(engine)
        assert inbox.apply(record()) == "applied"
        result = inbox.positions.save({ROW: (5, 9)}, {}, {}, key_waits=True)
        assert (result.rows, result.outages) == ({ROW: 9}, 0)

    db.create(Base.metadata).run(run, poolclass=NullPool)


@wide
@once_on("postgres", "mysql", "mariadb")
@pytest.mark.parametrize(
    ("change", "key_waits", "then"),
    [
        ("", False, (False, 1, [5])),
        ("", True, (True, 1, [5])),
        ("UPDATE loaded SET version = 2", False, (True, 1, [2])),
        ("DELETE FROM loaded", True, (False, 0, [9])),
    ],
)
def test_a_new_table_stops_the_member_only_if_it_may_be_part_of_a_dump(db, change, key_waits, then):
    inbox = started(db.create().observer)
    reload_positions(db, change)
    result = inbox.positions.save({ROW: (5, 9)}, {}, {}, key_waits=key_waits)
    rows = db.column("SELECT version FROM inbox_watermarks WHERE record_key = '0'")
    assert (inbox.positions.is_stopped, result.outages, rows) == then


@wide
@on("postgres", "mysql", every=False)
def test_a_consumer_keeps_its_partitions_and_does_nothing_once_a_dump_is_being_loaded(shop, caplog):
    shop.send(0, "a", "b")
    with shop.consuming() as consumer:
        until(lambda: shop.offsets() == {0: 2})
        shop.db.execute("DELETE FROM inbox_events WHERE event_id = 'b'", "DELETE FROM effects WHERE name = 'b'")
        reload_positions(shop.db, "UPDATE loaded SET version = 1 WHERE version = 2")
        until(lambda: REPLACED in (consumer.status().error or "") or len(shop.entered) > 2)
        shop.send(1, "c")
        until(lambda: REGISTRY.get_sample_value("inbox_up", {"group": shop.name}) == 0 or len(shop.entered) > 2)
        assert (shop.entered, shop.members()) == (["a", "b"], 1)
    assert (shop.rows(), shop.offsets()) == ({0: 1}, {0: 2})
    assert sum(REPLACED in line for line in warnings(caplog)) == 1
    with shop.consuming():
        shop.await_effects("b", "c")


@pytest.fixture
def standby(shop):
    """Is a database of the same name on another server."""
    url = make_url(needed("POSTRIDER_TEST_POSTGRES_NEWEST")).set(drivername="postgresql+psycopg", query={})
    admin, name = create_engine(url, poolclass=NullPool, isolation_level="AUTOCOMMIT"), shop.db.url.database
    with admin.connect() as connection:
        connection.execute(text(f"CREATE DATABASE {name}"))
        yield Database("postgres", url.drivername, url.set(database=name)).create(Base.metadata)
        connection.execute(text(f"DROP DATABASE {name} WITH (FORCE)"))


@wide
@on("postgres", every=False)
def test_a_hidden_failover_loses_nothing_while_a_key_holds_the_position(shop, standby):
    def wait(*_):
        raise RetryAfter(timedelta(hours=1))

    async def wait_async(*_):
        wait()

    def route(_, __, ___, arguments):
        arguments.update(promoted)

    promoted = {}
    shop.handlers.on("Held", Note)(wait_async if shop.db.is_async else wait)
    shop.producer.produce(shop.name, "{}", "held", partition=0, headers={"event_id": "held", "event_type": "Held"})
    shop.send(0, "lost")
    with shop.consuming(engine_options={"poolclass": NullPool}) as consumer:
        event.listen(consumer._steps.inbox.host.engine, "do_connect", route)
        shop.await_effects("lost")
        with shop.db.observer.connect() as connection, standby.observer.begin() as copy:
            rows = connection.execute(text("SELECT * FROM inbox_watermarks")).mappings().all()
            copy.execute(text(f"INSERT INTO inbox_watermarks VALUES (:{', :'.join(rows[0])})"), rows)
        promoted["port"] = standby.url.port
        shop.send(0, "later")
        until(lambda: "later" in effects(standby))
    assert effects(standby) == ["lost", "later"]
