"""Tests of what postrider.py accepts and refuses. DATABASE_URL names a PostgreSQL database with Postrider's tables."""

import asyncio
import json
import os
import unittest
from pathlib import Path
from types import MappingProxyType

from pydantic import BaseModel, Field, RootModel
from sqlalchemy import create_engine, event, text
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session

from postrider import Consumer, Handlers, write_event
from shop.database import connect

engine = connect(os.environ["DATABASE_URL"])
KEY = {"aggregate_type": "Note", "aggregate_id": 1}
COLUMNS = "event_id text, aggregate_type text, aggregate_id text, event_type text, headers json, topic text"
AWKWARD = 'C:\\new "中文" %s :x'


class Note(BaseModel):
    body_text: str = Field(AWKWARD, alias="bodyText")


class Writer(unittest.TestCase):
    def test_keeps_the_payload_in_every_column_type_with_either_driver(self):
        for driver in ("psycopg", "psycopg2"):
            for kind in ("bytea", "json", "jsonb", "text"):
                other = create_engine(engine.url.set(drivername=f"postgresql+{driver}"))
                with self.subTest(driver=driver, kind=kind), Session(other) as session:
                    session.execute(text(f'CREATE TABLE "Box" ({COLUMNS}, payload {kind})'))
                    written = write_event(
                        session, "T", Note(), **KEY, table="public.Box", headers={"a": "b"}, topic="t"
                    )
                    payload = "convert_from(payload, 'UTF8')" if kind == "bytea" else "CAST(payload AS text)"
                    row = session.execute(text(f'SELECT {payload}, event_id, headers, topic FROM "Box"')).one()
                    self.assertEqual({"bodyText": AWKWARD}, json.loads(row[0]))
                    self.assertEqual((written, {"a": "b"}, "t"), row[1:])
                other.dispose()

    def test_fills_the_table_of_the_mysql_article(self):
        ddl = Path("../e2e/testdata/article-mysql.sql").read_text()
        with Session(connect(os.environ["MYSQL_URL"])) as session:
            session.execute(text(ddl))
            more = {"topic": "t", "created_at": "2026-01-01", "updated_at": "2026-01-01"}
            write_event(session, "T", Note(), **KEY, table="outbox_event", **more)
            self.assertEqual(AWKWARD, session.scalar(text("SELECT payload ->> '$.bodyText' FROM outbox_event")))

    def test_refuses_autocommit(self):
        for each in (engine, connect(os.environ["MYSQL_URL"]), create_engine("sqlite://")):
            autocommit = each.execution_options(isolation_level="AUTOCOMMIT")
            with Session(autocommit) as session, self.assertRaisesRegex(RuntimeError, "autocommit"):
                write_event(session, "T", Note(), **KEY)

    def test_accepts_sqlite_with_an_explicit_begin(self):
        sqlite = create_engine("sqlite://", connect_args={"isolation_level": None})
        event.listen(sqlite, "begin", lambda connection: connection.exec_driver_sql("BEGIN"))
        with Session(sqlite) as session:
            session.execute(text(f"CREATE TABLE outbox_events ({COLUMNS}, payload blob)"))
            written = write_event(session, "T", Note(), **KEY)
            self.assertEqual(written, session.scalar(text("SELECT event_id FROM outbox_events")))

    def test_refuses_an_id_that_is_not_assigned_yet(self):
        with Session(engine) as session, self.assertRaisesRegex(ValueError, "flush"):
            write_event(session, "T", Note(), aggregate_type="Note", aggregate_id=None)

    def test_names_the_remedy_for_a_payload_that_is_no_model(self):
        for payload in ({"a": 1}, '{"a": 1}', None):
            with Session(engine) as session, self.assertRaisesRegex(TypeError, "pydantic model"):
                write_event(session, "T", payload, **KEY)

    def test_names_the_remedy_for_headers_as_json_text(self):
        with Session(engine) as session, self.assertRaisesRegex(TypeError, "pass a dict"):
            write_event(session, "T", Note(), **KEY, headers='{"a": "b"}')

    def test_writes_a_dict_in_a_root_model(self):
        with Session(engine) as session:
            write_event(session, "T", RootModel({"a": 1}), **KEY, headers=MappingProxyType({"a": "b"}))
            row = session.execute(text("SELECT convert_from(payload, 'UTF8'), headers FROM outbox_events")).one()
            self.assertEqual(('{"a":1}', {"a": "b"}), row)

    def test_takes_an_async_session_only_through_run_sync(self):
        async def write(driver):
            other = create_async_engine(engine.url.set(drivername=f"postgresql+{driver}", query={}))
            async with AsyncSession(other) as session:
                with self.assertRaisesRegex(TypeError, "run_sync"):
                    write_event(session, "T", Note(), **KEY)
                written = await session.run_sync(write_event, "T", Note(), **KEY, headers={"a": "b"})
                self.assertEqual(written, await session.scalar(text("SELECT event_id FROM outbox_events")))
            await other.dispose()

        for driver in ("psycopg", "asyncpg"):
            asyncio.run(write(driver))


class Setup(unittest.TestCase):
    def test_refuses_a_handler_that_would_never_run(self):
        async def never_awaited(session, event):
            pass

        handlers = Handlers()
        handlers.on("T", Note)(print)
        with self.assertRaisesRegex(TypeError, "async"):
            handlers.on("U", Note)(never_awaited)
        with self.assertRaisesRegex(ValueError, "already"):
            handlers.on("T", Note)(print)
        with self.assertRaisesRegex(ValueError, "already"):
            handlers.ignore("T")

    def test_refuses_mistyped_arguments(self):
        good = {"kafka": {}, "group": "shop.points_v2-eu", "topics": ("a", "b"), "on_failure": "hold"}
        Consumer(engine, Handlers(), **good)
        for name, value in [("group", "my group"), ("topics", "a"), ("topics", ["^a"]), ("on_failure", "skip")]:
            with self.assertRaisesRegex(ValueError, name):
                Consumer(engine, Handlers(), **{**good, name: value})


unittest.main()
