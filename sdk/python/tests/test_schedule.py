"""The database's own clock judges when an event is due."""

from datetime import UTC, datetime, timedelta, timezone
from zoneinfo import ZoneInfo

import pytest
from conftest import on, once_on
from shop import KEY
from sqlalchemy import NullPool, create_engine, text
from sqlalchemy.orm import Session
from test_writer import committed

from postrider import write_event

WEST = timezone(timedelta(hours=-8))
NAMES = "event_id varchar(64), aggregate_type text, aggregate_id text, event_type text, payload text"
SET_ZONE = {"postgres": "SET TIME ZONE 'Asia/Shanghai'", "sqlite": "SELECT 1"}
MINUTES_LEFT = {
    "postgres": "extract(epoch FROM next_retry_at - now()) / 60",
    "sqlite": "(julianday(next_retry_at) - julianday('now')) * 1440",
}


def in_shanghai(db, session):
    session.execute(text(SET_ZONE.get(db.server, "SET time_zone = '+08:00'")))


def minutes_left(db):
    left = MINUTES_LEFT.get(db.server, "TIMESTAMPDIFF(SECOND, UTC_TIMESTAMP(), next_retry_at) / 60")
    return [round(float(minutes) / 10) * 10 for minutes in db.column(f"SELECT {left} FROM outbox_events")]


@on()
def test_a_time_with_a_zone_is_due_at_that_instant(db):
    def write(session):
        in_shanghai(db, session)
        for argument in ("not_before", "next_retry_at"):
            write_event(session, "T", {}, **KEY, **{argument: datetime.now(WEST) + timedelta(hours=1)})

    committed(db.create(), write)
    assert minutes_left(db) == [60, 60]


@once_on("postgres", "mysql", "mariadb")
def test_a_writer_with_column_privileges_schedules_in_utc(db):
    user, columns = db.url.database, "event_id, aggregate_type, aggregate_id, event_type, payload, next_retry_at"
    db.create().execute(
        f"CREATE USER {user} {'PASSWORD' if db.server == 'postgres' else 'IDENTIFIED BY'} 'p'",
        f"GRANT INSERT ({columns}) ON outbox_events TO {user}",
    )
    try:
        with (
            Session(create_engine(db.url.set(username=user, password="p"), poolclass=NullPool)) as session,
            session.begin(),
        ):
            in_shanghai(db, session)
            write_event(session, "T", {}, **KEY, not_before=datetime.now(WEST) + timedelta(hours=1))
    finally:
        db.execute(
            f"REVOKE ALL ON outbox_events FROM {user}" if db.server == "postgres" else "DO 0", f"DROP USER {user}"
        )
    assert minutes_left(db) == [60]


@once_on("sqlite")
def test_a_due_time_is_rounded_up_and_a_past_one_left_out(db):
    def write(session):
        write_event(session, "T", {}, **KEY, not_before=datetime(2999, 1, 1, 0, 0, 0, 1, WEST))
        write_event(session, "T", {}, **KEY, not_before=datetime.now(UTC))
        for change, message in [
            ({"not_before": datetime(2999, 1, 1)}, "with a zone"),
            ({"not_before": "2999-01-01"}, "with a zone"),
            ({"not_before": datetime(9999, 1, 2, tzinfo=UTC)}, "is after"),
            ({"not_before": datetime(2999, 1, 1, tzinfo=UTC), "next_retry_at": None}, "only not_before"),
        ]:
            with pytest.raises(ValueError, match=message):
                write_event(session, "T", {}, **KEY, **change)

    committed(db.create(), write)
    assert db.column("SELECT next_retry_at FROM outbox_events ORDER BY id") == ["2999-01-01T08:00:00.001Z", None]


@on("postgres", "mysql", "mariadb")
def test_another_tables_local_times_follow_the_session_or_the_given_zone(db):
    local = "timestamp" if db.server == "postgres" else "datetime"
    db.execute(f"CREATE TABLE outbox_events ({NAMES}, next_retry_at {local}, created_at {local})")
    at, berlin = datetime(2037, 6, 1, 12, 0, 0, 1, UTC), ZoneInfo("Europe/Berlin")
    second_pass = datetime(2037, 10, 25, 2, 30, fold=1, tzinfo=berlin)

    def write(session):
        in_shanghai(db, session)
        write_event(session, "T", {}, **KEY, event_id="1", not_before=at, created_at=datetime(2030, 1, 1, 9))
        write_event(session, "T", {}, **KEY, event_id="2", not_before=at, time_zone=berlin)
        write_event(session, "T", {}, **KEY, event_id="3", not_before=second_pass, time_zone=berlin)

    committed(db, write)
    due = db.column("SELECT next_retry_at FROM outbox_events ORDER BY event_id")
    assert due == [datetime(2037, 6, 1, 20, 0, 1), datetime(2037, 6, 1, 14, 0, 1), datetime(2037, 10, 25, 3)]
    assert db.column("SELECT created_at FROM outbox_events WHERE event_id = '1'") == [datetime(2030, 1, 1, 9)]


@once_on("mysql")
def test_another_tables_columns_pass_as_they_are(db):
    db.execute(f"CREATE TABLE outbox_events ({NAMES}, created_at datetime)")

    def write(session):
        write_event(session, "T", {}, **KEY, created_at=datetime(2030, 1, 1, 9, tzinfo=WEST))
        with pytest.raises(ValueError, match="next_retry_at"):
            write_event(session, "T", {}, **KEY, not_before=datetime(2037, 1, 1, tzinfo=UTC))

    committed(db, write)
    assert db.column("SELECT created_at FROM outbox_events") == [datetime(2030, 1, 1, 9)]
