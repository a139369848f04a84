import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from conftest import ASYNC, needed, on, once_on, until, wide
from shop import KEY
from sqlalchemy import NullPool, create_engine, text
from sqlalchemy.ext.asyncio import AsyncSession
from sqlalchemy.orm import Session
from test_schedule import NAMES, in_shanghai
from test_writer import committed

from postrider import cancel_event, cancel_event_async, write_event


def schedule(session, event_id="e", seconds=3600, **options):
    due = datetime.now(UTC) + timedelta(seconds=seconds)
    write_event(session, "T", {}, **KEY, event_id=event_id, not_before=due, **options)


@on()
def test_only_an_untried_event_that_is_not_due_is_canceled(db):
    tried = {"sending": {"status": "SENDING"}, "retried": {"retry_count": 1}, "failed": {"last_error": "x"}}

    def write(session):
        for name, columns in tried.items():
            schedule(session, name, **columns)
        for name, seconds in ("due", 0), ("soon", 0.9), ("later", 60):
            schedule(session, name, seconds)

    def cancel(session):
        in_shanghai(db, session)
        for name in (*tried, "due", "soon", "missing", "LATER", "", None, "a\0", "x" * 65):
            assert not cancel_event(session, name), name
        assert [cancel_event(session, "later"), cancel_event(session, "later")] == [True, False]
        schedule(session, "later")

    committed(db.create(), write)
    committed(db, cancel)
    assert db.count("outbox_events") == 6


@on(drivers=[ASYNC], every=False)
def test_a_cancellation_commits_and_rolls_back_with_its_transaction(db):
    async def run(engine):
        for end, left in (AsyncSession.rollback, 1), (AsyncSession.commit, 0):
            async with AsyncSession(engine) as session:
                assert await cancel_event_async(session, "e")
                await end(session)
            assert db.count("outbox_events") == left

    committed(db.create(), schedule)
    db.run_async(run)


@wide
@once_on("postgres", "mysql", "mariadb")
def test_an_event_that_becomes_due_while_the_cancellation_waits_stays(db):
    waiting = "pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
    if db.server != "postgres":
        waiting = "information_schema.processlist WHERE db = DATABASE() AND info LIKE 'SELECT 1 FROM%FOR UPDATE'"
    began = time.monotonic()
    committed(db.create(), lambda session: schedule(session, seconds=3))
    with ThreadPoolExecutor() as pool, db.observer.begin() as holder:
        holder.execute(text("SELECT 1 FROM outbox_events FOR UPDATE"))
        canceled = pool.submit(committed, db, lambda session: cancel_event(session, "e"))
        until(lambda: canceled.done() or db.count(waiting), "the wait for the lock")
        time.sleep(max(0, began + 3 - time.monotonic()))
    assert (canceled.result(), db.count("outbox_events")) == (False, 1)


@once_on("postgres", "mysql", "mariadb")
def test_log_only_mode_is_refused_and_the_transaction_goes_on(db):
    def cancel(session):
        schedule(session)
        with pytest.raises(RuntimeError, match=r"change log.*events discard"):
            cancel_event(session, "e")
        session.execute(text("UPDATE outbox_events_parked_state SET seq = 0"))
        assert cancel_event(session, "e")

    db.create().execute("CREATE TABLE outbox_events_parked_state AS SELECT 1 AS seq")
    committed(db, cancel)


@wide
@once_on("mysql")
def test_the_log_only_mode_of_a_real_relay_is_recognized_under_a_long_name(db):
    table, name = "outbox_" + "x" * 45, db.url.database
    settings = [f"--set=outbox.table={table}", f"--set=outbox.name={name}", "--set=relay.after_send=leave"]
    settings += ["--set=relay.source=tail", f"--set=kafka.bootstrap.servers={needed('POSTRIDER_TEST_KAFKA')}"]
    db.postrider("schema", "apply", *settings)
    db.postrider("run", "--until-drained", "--set=http.listen=127.0.0.1:0", *settings)
    with pytest.raises(RuntimeError, match="change log"):
        committed(db, lambda session: cancel_event(session, "e", table=table))


@wide
@once_on("postgres", "mysql", "mariadb")
def test_a_mode_that_the_user_cannot_see_is_refused(db):
    user = db.url.database
    db.create().execute(
        "CREATE TABLE outbox_events_parked_state (seq int)",
        f"CREATE USER {user} {'PASSWORD' if db.server == 'postgres' else 'IDENTIFIED BY'} 'p'",
        f"GRANT SELECT, INSERT, DELETE ON outbox_events TO {user}",
    )
    try:
        with Session(create_engine(db.url.set(username=user, password="p"), poolclass=NullPool)) as session:
            with pytest.raises(RuntimeError, match="cannot be ruled out; grant"):
                cancel_event(session, "e")
            schedule(session)
    finally:
        db.execute(f"DROP OWNED BY {user}" if db.server == "postgres" else "DO 0", f"DROP USER {user}")


@wide
@once_on("postgres", "mysql", "mariadb")
@pytest.mark.parametrize("zone", [None, ZoneInfo("America/New_York"), ZoneInfo("Pacific/Auckland")])
def test_a_mapped_table_needs_a_condition_and_follows_its_zone(db, zone):
    kind = "timestamp" if db.server == "postgres" else "datetime"
    db.execute(f"CREATE TABLE box ({NAMES}, state varchar(9) DEFAULT 'a:b', next_retry_at {kind})")
    options = {"table": "box", "time_zone": zone}

    def run(session):
        in_shanghai(db, session)
        for name in "due", "later":
            schedule(session, name, 600, **options)
        session.execute(
            text("UPDATE box SET next_retry_at = next_retry_at - INTERVAL '11' MINUTE WHERE event_id = 'due'")
        )
        with pytest.raises(RuntimeError, match="pass untried"):
            cancel_event(session, "later", **options)
        return [cancel_event(session, name, **options, untried="state LIKE 'a:b%'") for name in ("due", "later")]

    assert committed(db, run) == [False, True]
