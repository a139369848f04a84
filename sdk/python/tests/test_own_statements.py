"""The consumer's own statements, behind proxies and poolers, and on strict or read-only servers."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from conftest import SYNC, needed, on, once_on, until, wide
from opentelemetry.sdk.trace import TracerProvider
from service import warnings
from shop import Base, effects, record
from sqlalchemy import create_engine, event, make_url, text
from test_batch import Worker, add
from test_parking import event as numbered
from test_parking import inbox_of, outcome, replay
from test_surroundings import BEHIND_PGBOUNCER

from postrider._base.errors import UnavailableError
from postrider._sqlalchemy.connection import Adapter

ROWS = [("position t", str(n)) for n in range(3)]


@pytest.fixture(autouse=True)
def tables(db):
    db.create(Base.metadata)


def setting(engine, statement):
    event.listen(engine, "connect", lambda driver, _: driver.cursor().execute(statement))


def use_everything(engine):
    inbox = inbox_of(engine)
    inbox.keeps_positions = True
    inbox.check_tables()
    for rows in (ROWS[:1], ROWS):
        for rise in ((-1, 1), (1, 2), (2, 3)):
            inbox.positions.save(dict.fromkeys(rows, rise), {}, {})
    for n in (1, 2, 3):
        inbox.park(numbered(n))
    sourced = record("", headers=[("ce_id", b"c1"), ("ce_source", b"shop")], key=b"other")
    given = [numbered(4), replay(numbered(1)), replay(numbered(4), "discard", "release"), numbered(4), sourced]
    assert [outcome(inbox, each) for each in given] == ["behind", "applied", "discarded", "applied", "applied"]
    assert Worker(engine, add).apply("a1", "b1", "c1").calls == ["a1", "b1", "c1"]


@on("postgres", "mysql", "mariadb", drivers=[SYNC], every=False)
def test_no_transaction_reads_the_inbox_before_it_has_written(db):
    """A proxy sends such a read to a replica."""
    sent, transactions = [], []

    def run(engine):
        @event.listens_for(engine, "checkout")
        def record_statements(driver, *_):
            def cursor(*arguments):
                made = type(driver).cursor(driver, *arguments)
                return Recording(made, sent)

            driver.cursor = cursor

        for end in ("commit", "rollback"):
            event.listen(engine, end, lambda _: (transactions.append(sent[:]), sent.clear()))
        use_everything(engine)

    db.run(run)
    firsts = [next((s for s in statements if "inbox_" in s and "pg_class" not in s), "") for statements in transactions]
    assert [first for first in firsts if first.startswith("SELECT")] == []
    assert [s for statements in transactions for s in statements if "@" in s] == []  # ProxySQL pins such a connection.


class Recording:
    def __init__(self, cursor, sent):
        self._cursor, self._sent = cursor, sent

    def execute(self, statement, *values):
        self._sent.append(statement)
        return self._cursor.execute(statement, *values)

    def __getattr__(self, name):
        return getattr(self._cursor, name)


@wide
@on("mysql", "mariadb")
def test_safe_updates_refuse_no_statement(db):
    db.run(lambda engine: setting(engine, "SET sql_safe_updates = 1") or use_everything(engine))
    assert db.count("inbox_parked") == 0


@wide
@on("mysql", "mariadb", every=False)
@pytest.mark.parametrize("safe_updates", [0, 1])
def test_a_batch_waits_for_no_other_handlers_marker(db, safe_updates):
    def run(engine):
        setting(engine, f"SET innodb_lock_wait_timeout = 1, sql_safe_updates = {safe_updates}")
        return Worker(engine, add).apply(*ids).calls

    ids = [f"{n}-1" for n in range(100)]
    with db.observer.connect() as slow:
        inbox_of(db.observer).parked.mark(Adapter(slow), [record("slow")])
        assert db.run(run) == ids


@wide
@once_on("mysql", "mariadb")
def test_batches_do_not_deadlock_each_other(db):
    def work(name):
        worker = Worker(engine, add)
        for n in range(15):
            worker.apply(*(f"{name}-{n}-{key}-1" for key in range(50)))
        return len(worker.calls)

    engine = create_engine(db.url)
    with ThreadPoolExecutor(4) as threads:
        assert list(threads.map(work, "abcd")) == [750] * 4
    engine.dispose()


@on()
def test_an_engine_in_autocommit_mode_fails_the_check_that_precedes_joining(db):
    with pytest.raises(UnavailableError, match="autocommit mode"):
        db.run(lambda engine: inbox_of(engine).check_tables(), isolation_level="AUTOCOMMIT")


@on("mysql", "mariadb")
def test_a_round_gives_back_no_connection_in_autocommit_mode(db):
    def refuse(_, __, statement, *___):
        if statement.startswith("UPDATE"):
            raise RuntimeError

    def run(engine):
        inbox = inbox_of(engine)
        inbox.positions.save({ROWS[0]: (-1, 1)}, {}, {})
        inbox.check_tables()
        event.listen(engine, "before_cursor_execute", refuse)
        with pytest.raises(UnavailableError):
            inbox.positions.save({ROWS[0]: (1, 2)}, {}, {})
        event.remove(engine, "before_cursor_execute", refuse)
        inbox.check_tables()

    db.run(run, pool_size=1)


@on("postgres", every=False)
def test_a_connection_that_was_read_only_is_discarded(db):
    def run(engine):
        inbox = inbox_of(engine)
        inbox.keeps_positions = True
        with pytest.raises(UnavailableError, match="read-only"):
            inbox.positions.save({ROWS[0]: (-1, 1)}, {}, {})
        db.execute("SET TRANSACTION READ WRITE", f"ALTER DATABASE {db.url.database} RESET ALL")
        assert inbox.positions.save({ROWS[0]: (-1, 1)}, {}, {}).rows == {ROWS[0]: 1}
        connections = []
        event.listen(engine, "connect", lambda *_: connections.append(1))
        inbox.positions.save({ROWS[0]: (1, 2)}, {}, {})
        assert connections == []

    db.execute(f"ALTER DATABASE {db.url.database} SET default_transaction_read_only = on")
    db.run(run, pool_size=1)


@wide
@on("postgres")
def test_a_consumer_works_behind_a_pgbouncer_whose_connections_change_hands(shop, caplog):
    url = shop.db.url.set(port=make_url(needed("POSTRIDER_TEST_PGBOUNCER")).port)
    others = create_engine(url.set(drivername="postgresql+psycopg2"))
    stopping = threading.Event()

    def keep_busy():
        while not stopping.is_set():
            with others.begin() as connection:
                connection.execute(text("SELECT pg_sleep(0.001)"))

    shop.send(0, *(ids := [f"a{n}" for n in range(20)]))
    with ThreadPoolExecutor(4) as threads, ExitStack() as stack:
        stack.callback(stopping.set)
        for _ in range(4):
            threads.submit(keep_busy)
        with shop.consuming(
            url=url, engine_options={"connect_args": BEHIND_PGBOUNCER[url.get_driver_name()]}
        ) as member:
            until(lambda: warnings(caplog) or shop.offsets() == {0: 20})
            for _ in range(30):
                member._workers.start(lambda: member._steps.inbox.positions.save({}, {}, {})).result()
    others.dispose()
    assert (effects(shop.db), warnings(caplog)) == (ids, [])


@on("sqlite", every=False)
def test_rounds_make_no_spans_but_attempts_do(db):
    tracer, sampled = TracerProvider().get_tracer("instrumentation"), []

    def run(engine):
        event.listen(engine, "before_cursor_execute", lambda *_: sampled.append(tracer.start_span("").is_recording()))
        inbox = inbox_of(engine)
        inbox.positions.save({ROWS[0]: (-1, 1)}, {}, {})
        inbox.count_parked_keys(["notes"])
        assert set(sampled) == {False}
        inbox.apply(record())
        assert sampled[-1]

    db.run(run)
