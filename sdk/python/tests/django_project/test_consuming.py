import asyncio
import time
from contextlib import suppress
from datetime import timedelta

import pytest
from asgiref.sync import async_to_sync
from conftest import column, committing, only_on, until, wide
from django.db import DatabaseError, IntegrityError, close_old_connections, connection, connections, transaction
from django.db.backends.signals import connection_created
from shop.models import Article, Audit, Comment, titles
from shop.views import emit

from postrider import PermanentError
from postrider.django.testing import written_events

pytestmark = committing
with_batches = pytest.mark.parametrize("batch", [1, 100])


def create(event):
    Article.objects.create(title=event.id)


def committed_titles():
    """Asks on a connection of its own."""
    other = connections.create_connection("default")
    with other.temporary_connection() as cursor:
        cursor.execute("SELECT title FROM shop_article")
        return {title for (title,) in cursor.fetchall()}


def swallow(_):
    with suppress(IntegrityError):
        Article.objects.create(title="first")


def go_on_after_a_rollback(_):
    column("ROLLBACK")
    Article.objects.create(title="escaped")


def catch_outside_atomic(_):
    with suppress(IntegrityError), transaction.atomic():
        Article.objects.create(title="first")


MISTAKES = {
    "set_rollback": lambda _: transaction.set_rollback(True),
    "swallow": swallow,
    "rollback": go_on_after_a_rollback,
    "dangle": lambda _: Comment.objects.create(article_id=404),
    "open_block": lambda _: transaction.atomic().__enter__(),
    "commit": lambda _: transaction.commit(),
    "close": lambda _: close_old_connections(),
    "durable": transaction.atomic(durable=True)(lambda _: None),
    "raise": lambda event: int(event.payload["title"]),
}


@with_batches
def test_an_event_is_applied_whole_or_not_at_all(topic, batch):
    hooks = []

    def handle(event):
        create(event)
        emit(event.id)
        transaction.on_commit(lambda: hooks.append(event.id))
        MISTAKES.get(event.id, catch_outside_atomic)(event)

    good = ["first", *(f"after {name}" for name in MISTAKES)]
    topic.run(handle, "first", *(each for name in MISTAKES for each in (name, f"after {name}")), batch=batch)
    assert topic.dead.keys() == MISTAKES.keys()
    assert titles() == hooks == [event.key for event in written_events()] == good
    assert "wrap a statement that may fail in `with transaction.atomic():`" in str(topic.dead["swallow"])


@with_batches
def test_hooks_run_after_the_commit_and_only_fail_their_own_event(topic, batch, caplog):
    seen, follow_ups = {}, []

    def announce():
        with transaction.atomic():
            follow_ups.append(emit())

    def handle(event):
        create(event)
        if event.id in ("fails", "robust"):
            transaction.on_commit(lambda: int(event.payload["title"]), robust=event.id == "robust")
        transaction.on_commit(lambda: Audit.objects.create(title=event.id))
        transaction.on_commit(lambda: seen.update({event.id: event.id in committed_titles()}))
        transaction.on_commit(announce)

    topic.run(handle, "a", "fails", "robust", "b", batch=batch)
    assert seen == {"a": True, "robust": True, "b": True}
    assert [audit.title for audit in Audit.objects.order_by("id")] == list(seen)
    assert titles() == ["a", "fails", "robust", "b"]
    assert [each[14] for each in follow_ups] == ["4"] * 3  # They are random, and no event's follow-ups.
    assert "event fails is applied, but an on_commit hook failed: ValueError" in caplog.text


def test_a_follow_up_is_written_once_and_a_dead_letters_hook_commits(topic):
    def handle(event):
        emit(event.id)
        if event.id == "bad":
            raise PermanentError

    def note(event, error):
        Audit.objects.create(title=event.id)
        topic.dead[event.id] = error

    topic.send("a", "bad", "b")
    with topic.consuming(handle, on_dead_letter=note):
        topic.settle("a", "bad", "b")
        column("DELETE FROM inbox_events")
        topic.send("a")
        topic.settle("a")
    assert [event.key for event in written_events()] == ["a", "b"]
    assert [audit.title for audit in Audit.objects.all()] == ["bad"]


def test_a_handler_reads_no_replica(topic, settings):
    settings.DATABASE_ROUTERS = ["shop.routers.Replica"]
    topic.run(lambda event: Article.objects.create(title=f"{event.id}{Article.objects.count()}"), "a", "b")
    assert titles() == ["a0", "b1"]
    assert Article.objects.count() == 0  # Outside a handler, the router decides.


def test_work_on_another_connection_is_refused_unless_it_is_explicit(topic, settings):
    settings.DATABASE_ROUTERS = ["shop.routers.Audits"]

    async def create_later(title):
        await Article.objects.acreate(title=title)

    work = {
        "routed": lambda: Audit.objects.create(title="routed"),
        "asyncio": lambda: asyncio.run(create_later("asyncio")),
        "thread": lambda: asyncio.run(asyncio.to_thread(emit)),
        "read": lambda: Audit.objects.count(),
        "using": lambda: Audit.objects.using("other").create(title="using"),
        "atomic": transaction.atomic("other")(lambda: Audit.objects.create(title="atomic")),
        "async_to_sync": lambda: async_to_sync(create_later)("async_to_sync"),
    }
    topic.send(*work)
    with topic.consuming(lambda event: work[event.id]()) as consumer:
        topic.settle(*list(work)[3:])
        reasons = {wait.event_id: wait.reason for wait in consumer.status().waiting}
    assert reasons.keys() == {"routed", "asyncio", "thread"}
    assert "writes Audit to the database 'other'" in reasons["routed"]
    assert "in another thread" in reasons["asyncio"]
    assert (titles(), topic.dead) == (["async_to_sync"], {})
    assert [audit.title for audit in Audit.objects.order_by("id")] == ["using", "atomic"]


def test_a_consumer_of_another_database_writes_its_events_there(topic):
    topic.send("a")
    with topic.consuming(lambda _: emit(), using="other"):
        until(lambda: written_events(using="other"))
    assert (column("SELECT event_id FROM inbox_events", "other"), written_events()) == (["a"], [])


@only_on("postgresql")
def test_an_earlier_error_does_not_blame_the_database(topic):
    def handle(event):
        with suppress(DatabaseError), transaction.atomic(), transaction.mark_for_rollback_on_error():
            column("DO $$ BEGIN RAISE deadlock_detected; END $$")
        transaction.set_rollback(True)
        create(event)

    topic.run(handle, "a")
    assert isinstance(topic.dead["a"], transaction.TransactionManagementError)


@pytest.fixture
def opened():
    made = []

    def note(connection, **_):
        made.append(connection)

    connection.ensure_connection()
    connection_created.connect(note)
    yield made
    connection_created.disconnect(note)


@wide
@pytest.mark.parametrize("max_age", [0, None, 600])
def test_connections_last_until_the_consumer_stops(topic, opened, configure, settings, max_age):
    configure(CONN_MAX_AGE=max_age)
    settings.DEBUG, logged = True, []
    with topic.consuming(lambda event: logged.append(len(connection.queries)) or create(event)):
        for n in range(30):
            topic.send(str(n))
            time.sleep(0.1)
        topic.settle("29")
    assert 1 <= len(opened) <= 3
    assert max(logged) < 15
    until(lambda: all(wrapper.connection is None for wrapper in opened))


@wide
def test_a_positive_max_age_renews_the_connection(topic, configure):
    configure(CONN_MAX_AGE=0.2)
    drivers = []
    topic.run(lambda _: drivers.append(connection.connection) or time.sleep(0.3), "a", "b")
    assert drivers[0] is not drivers[1]


@only_on("postgresql", "mysql")
@pytest.mark.parametrize("checks", [False, pytest.param(True, marks=wide)])
def test_a_connection_that_ends_while_idle_makes_no_dead_letter(topic, configure, caplog, checks):
    configure(CONN_HEALTH_CHECKS=checks)
    is_mysql, sessions = connection.vendor == "mysql", []

    def handle(event):
        create(event)
        sessions.extend(column("SELECT connection_id()" if is_mysql else "SELECT pg_backend_pid()"))

    topic.send("a")
    with topic.consuming(handle):
        topic.settle("a")
        column(f"KILL {sessions[0]}" if is_mysql else f"SELECT pg_terminate_backend({sessions[0]}, 10000)")
        topic.send("b")
        topic.settle("b")
    assert (titles(), topic.dead) == (["a", "b"], {})
    assert ("event b failed" in caplog.text) != checks


@wide
@only_on("postgresql")
@with_batches
def test_a_pool_gets_its_connections_back(topic, configure, batch, caplog):
    pytest.importorskip("psycopg")

    def handle(event):
        create(event)
        transaction.on_commit(titles)
        MISTAKES.get(event.id, repr)(event)

    connection.close()
    configure(OPTIONS={"pool": {"min_size": 1, "max_size": 3, "timeout": 20}})
    try:
        ids = ["a", "close", "b", "open_block", "raise", *map(str, range(20))]
        topic.send(*ids)
        with topic.consuming(handle, concurrency=5, batch=batch, shutdown_timeout=timedelta(seconds=30)):
            topic.settle(*ids)
        assert (len(titles()), topic.dead.keys()) == (22, {"close", "open_block", "raise"})
        connection.close()
        until(lambda: (stats := connection.pool.get_stats())["pool_available"] == stats["pool_size"])
    finally:
        connection.close()
        connection.close_pool()
    assert "concurrency is 2 instead of 5" in caplog.text
