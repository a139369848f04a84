import json
import subprocess
import sys
import uuid
from dataclasses import dataclass
from decimal import Decimal
from enum import Enum, StrEnum
from types import MappingProxyType

import pytest
from conftest import ASYNC, on, once_on
from pydantic import BaseModel, Field, RootModel, Secret, SecretBytes, SecretStr, field_serializer
from shop import KEY, Base, Effect, effects
from sqlalchemy import create_engine, event, text
from sqlalchemy.ext.asyncio import AsyncSession, async_scoped_session, async_sessionmaker
from sqlalchemy.orm import Session, scoped_session, sessionmaker

from postrider import write_event, write_event_async
from postrider.testing import written_events

AWKWARD = 'C:\\new "中文" 😀 %s :x'


class Aliased(BaseModel):
    body_text: str = Field(AWKWARD, alias="bodyText")


def committed(db, body, **options):
    def run(engine):
        with Session(engine) as session, session.begin():
            return body(session)

    return db.run(run, **options)


def stored(db):
    with Session(db.observer) as session:
        return written_events(session)


@on()
def test_an_event_commits_and_rolls_back_with_the_change(db):
    def place(engine):
        for name, end in (("kept", Session.commit), ("undone", Session.rollback)):
            with Session(engine) as session:
                session.add(Effect(name=name))
                write_event(session, "T", Aliased(), **KEY, event_id=name, headers={"a": AWKWARD}, message_key="k")
                end(session)

    db.create(Base.metadata).run(place)
    [written] = stored(db)
    assert (written.id, written.type, written.key, written.headers) == ("kept", "T", "k", {"a": AWKWARD})
    assert json.loads(written.payload) == {"bodyText": AWKWARD}
    assert effects(db) == ["kept"]


@on(drivers=[ASYNC])
def test_an_async_session_writes_too(db):
    async def place(engine):
        scoped = async_scoped_session(async_sessionmaker(engine), lambda: 1)
        async with AsyncSession(engine) as session:
            with pytest.raises(TypeError, match="write_event_async"):
                write_event(session, "T", {}, **KEY)
            ids = [
                await write_event_async(session, "T", {}, **KEY),
                await session.run_sync(write_event, "T", {}, **KEY),
            ]
            await session.commit()
        ids.append(await write_event_async(scoped, "T", {}, **KEY))
        await scoped.commit()
        await scoped.remove()
        with pytest.raises(TypeError, match="use write_event"):
            await write_event_async(Session(), "T", {}, **KEY)
        return ids

    assert db.create().run_async(place) == [written.id for written in stored(db)]


@once_on("sqlite")
def test_a_scoped_session_writes_too(db):
    scoped = scoped_session(sessionmaker(db.create().observer))
    write_event(scoped, "T", {}, **KEY, headers=MappingProxyType({"a": "b"}))
    scoped.commit()
    assert stored(db)[0].headers == {"a": "b"}


@on("sqlite", drivers=[ASYNC])
def test_a_connection_or_a_sessionmaker_is_refused_by_name(db):
    async def write(engine):
        async with engine.connect() as connection:
            for given in (connection, async_sessionmaker(engine)):
                with pytest.raises(TypeError, match=f"needs an AsyncSession, and got a {type(given).__name__}"):
                    await write_event_async(given, "T", {}, **KEY)
            with pytest.raises(TypeError, match=r"got a Connection.*after_flush"):
                await connection.run_sync(write_event, "T", {}, **KEY)

    db.create().run_async(write)


@on(every=False)
def test_an_id_and_a_key_need_not_be_strings(db):
    given = uuid.uuid4()

    def write(session):
        assert write_event(session, "T", {}, **KEY, event_id=given, message_key=7) == str(given)
        write_event(session, "T", {}, **KEY, message_key=given)

    committed(db.create(), write)
    first, second = stored(db)
    assert (first.id, first.key, second.key) == (str(given), "7", str(given))


@dataclass
class Line:
    price: Decimal
    ref: uuid.UUID


@on()
def test_objects_are_written_as_json_and_bytes_as_they_are(db):
    binary = bytes(range(256))
    cases = [
        ({"n": 2**70, "s": "\0"}, b'{"n":1180591620717411303424,"s":"\\u0000"}'),
        ([1], b"[1]"),
        (RootModel({"a": 1}), b'{"a":1}'),
        (Line(Decimal("1.10"), uuid.UUID(int=0)), b'{"price":"1.10","ref":"00000000-0000-0000-0000-000000000000"}'),
        (binary, binary),
        (b"", b""),
    ]
    db.create(payload="bytes")
    committed(db, lambda session: [write_event(session, "T", payload, **KEY) for payload, _ in cases])
    assert [written.payload for written in stored(db)] == [want for _, want in cases]


@on("postgres", "mysql")
def test_the_payload_survives_every_type_of_column(db):
    for kind in ("bytea", "json", "jsonb", "text") if db.server == "postgres" else ("longblob", "json", "text"):
        names = "event_id text, aggregate_type text, aggregate_id text, event_type text, headers json"
        db.execute(f"CREATE TABLE box_{kind} ({names}, payload {kind})")
        table = f"{'public' if db.server == 'postgres' else db.url.database}.box_{kind}"
        for payload in (Aliased(), json.dumps({"bodyText": AWKWARD}).encode()):
            committed(db, lambda s: write_event(s, "T", payload, **KEY, table=table, headers={"a": "b"}))  # noqa: B023
        for value in db.column(f"SELECT payload FROM box_{kind}"):
            assert (value if isinstance(value, dict) else json.loads(value)) == {"bodyText": AWKWARD}, kind


class Invitation(BaseModel):
    codes: list[SecretStr]


class Revealed(BaseModel):
    code: SecretStr
    hidden: SecretStr = Field(SecretStr("x"), exclude=True)
    empty: SecretStr = SecretStr("")

    @field_serializer("code", when_used="json")
    def reveal(self, code):
        return code.get_secret_value()


class Birthday(Secret[str]):
    def _display(self):
        return "****/**/**"


class Person(BaseModel):
    born: Birthday


class Upload(BaseModel):
    key: SecretBytes


REFUSED = [
    ({"payload": '{"a": 1}'}, "ambiguous"),
    ({"payload": Invitation(codes=["hush"])}, r"payload\.codes\[\] is a secret.*payloads\.md"),
    ({"payload": {"nested": Invitation(codes=["hush"])}}, "is a secret"),
    ({"payload": Person(born="hush")}, "is a secret"),
    ({"payload": Upload(key=b"hush")}, "is a secret"),
    ({"payload": {"n": float("nan")}}, "not a finite number"),
    ({"payload": b"x" * ((8 << 20) + 1)}, "limit is 8388608"),
    ({"aggregate_id": None}, "flush"),
    ({"aggregate_id": id}, "the id itself"),
    ({"aggregate_id": Effect.seq}, "the id itself"),
    ({"aggregate_id": Effect()}, "the id itself"),
    *(({"aggregate_id": value}, "the id itself") for value in ((42,), b"42", 42.0, True, Decimal("42.0"))),
    ({"event_id": b"42"}, "event_id is a bytes"),
    ({"aggregate_id": Enum("Sku", {"A": "a"}, type=str).A}, "pass its value"),
    ({"aggregate_id": ""}, "aggregate_id is empty"),
    ({"aggregate_id": "é" * 256}, "256 characters"),
    ({"aggregate_id": "hush\0"}, "control character"),
    ({"event_id": "x" * 65}, "limit is 64"),
    ({"event_type": "T\n"}, "control character"),
    ({"topic": "my topic"}, "not a valid name"),
    ({"topic": ".."}, "not a valid name"),
    ({"topic": 5}, "topic is a int"),
    ({"aggregate_type": Effect}, "pass a string"),
    ({"key": "hush"}, "key is not a column.*message_key"),
    ({"message_key": "k" * 513}, "limit is 512"),
    ({"message_key": "hush\0"}, "U\\+0000"),
    ({"headers": '{"a": "b"}'}, "pass a dict"),
    ({"headers": {"event_id": "hush"}}, "the relay sets"),
    ({"headers": {"": "hush"}}, "name is empty"),
    ({"headers": {"a": "hush\ud800"}}, "not UTF-8"),
    ({"headers": {"a": "x" * 65_528}}, "65536 bytes"),
]
ACCEPTED = [
    {"payload": Revealed(code="shown")},
    {"payload": {"stars": "**********"}},
    {"payload": b"x" * (7 << 20)},  # PyMySQL doubles bytes, and MariaDB takes 16 MiB by default.
    {"aggregate_id": "é" * 255, "event_id": "x" * 64, "topic": "a.b_c-1", "message_key": "k" * 512},
    *({"aggregate_id": value} for value in (uuid.uuid4(), Decimal(1), StrEnum("Sku", "a").a)),
    {"aggregate_id": 0, "message_key": "", "topic": None},
    {"headers": {"a": "x" * 65_527}},
]


@once_on()
def test_a_refused_event_names_its_fault_and_leaves_the_transaction_usable(db):
    def write(session):
        ordinary = {"event_type": "T", "payload": {}, **KEY}
        for change, message in REFUSED:
            with pytest.raises((TypeError, ValueError), match=message) as refusal:
                write_event(session, **ordinary | change)
            assert "hush" not in str(refusal.value)
        for change in ACCEPTED:
            write_event(session, **ordinary | change)

    committed(db.create(payload="bytes"), write)
    assert len(stored(db)) == len(ACCEPTED)
    assert stored(db)[0].payload == b'{"code":"shown","empty":""}'


@once_on("postgres")
def test_another_tables_own_limits_apply(db):
    names = "event_id varchar(100), aggregate_type text, aggregate_id varchar(3), event_type text, time_zone text"
    db.execute(f"CREATE TABLE box ({names}, payload jsonb)")

    def write(session):
        ordinary = {"event_type": "T", "payload": {}, "table": "box", **KEY}
        for change, message in [
            ({"aggregate_id": "long"}, "limit is 3"),
            ({"payload": {"a": "\0"}}, "U\\+0000"),
            ({"payload": b"NaN"}, "not JSON"),
            ({"payload": b"{"}, "not JSON"),
            ({"payload": b'"\xff"'}, "not UTF-8"),
        ]:
            with pytest.raises(ValueError, match=message):
                write_event(session, **ordinary | change)
        write_event(session, **ordinary | {"payload": {"a": "\\u0000"}}, event_id="x" * 100, time_zone="CET")

    committed(db, write)
    assert db.column("SELECT time_zone FROM box") == ["CET"]


@on()
def test_autocommit_is_refused(db):
    def write(engine):
        with Session(engine) as session, pytest.raises(RuntimeError, match="autocommit"):
            write_event(session, "T", {}, **KEY)

    db.create().run(write, isolation_level="AUTOCOMMIT")


@on("sqlite")
def test_sqlalchemys_recipe_for_sqlite_transactions_is_accepted(db):
    def write(engine):
        event.listen(engine, "connect", lambda driver, _: setattr(driver, "isolation_level", None))
        event.listen(engine, "begin", lambda connection: connection.exec_driver_sql("BEGIN"))
        for name, end in (("kept", Session.commit), ("undone", Session.rollback)):
            with Session(engine) as session:
                write_event(session, "T", {}, **KEY, event_id=name)
                end(session)

    db.create().run(write)
    assert [written.id for written in stored(db)] == ["kept"]


@on(every=False)
def test_an_event_in_the_first_savepoint_follows_the_whole_transaction(db):
    def write(engine):
        for name, end in (("undone", Session.rollback), ("kept", Session.commit)):
            with Session(engine) as session:
                with session.begin_nested():
                    write_event(session, "T", {}, **KEY, event_id=name)
                savepoint = session.begin_nested()
                write_event(session, "T", {}, **KEY, event_id=f"{name} alone")
                savepoint.rollback()
                end(session)

    db.create().run(write)
    assert [written.id for written in stored(db)] == ["kept"]


@once_on("sqlite")
def test_pending_changes_are_flushed_before_the_event(db):
    sent = []
    event.listen(db.create(Base.metadata).observer, "before_cursor_execute", lambda *call: sent.append(call[2]))
    with Session(db.observer, autoflush=False) as session:
        session.add(Effect(name="a"))
        write_event(session, "T", {}, **KEY)
    assert [statement.split()[2] for statement in sent if statement.startswith("INSERT")] == [
        "effects",
        "outbox_events",
    ]


@on("postgres", "sqlite", every=False)
@pytest.mark.parametrize("hook", ["after_flush", "after_flush_postexec", "before_commit"])
def test_a_hook_may_write_once_the_flush_has_sent_its_statements(db, hook):
    def write(session):
        event.listen(session, hook, lambda *_: write_event(session, "T", {}, **KEY))
        session.add(Effect(name="a"))

    committed(db.create(Base.metadata), write)
    assert len(stored(db)) == 1


@once_on("sqlite")
@pytest.mark.parametrize("hook", ["before_flush", "before_insert", "after_insert"])
def test_a_hook_that_writes_earlier_in_the_flush_is_told_of_after_flush(db, hook):
    def write(*_):
        write_event(session, "T", {}, **KEY)

    with Session(db.create(Base.metadata).observer) as session:
        target = session if hook == "before_flush" else Effect
        event.listen(target, hook, write)
        session.add(Effect(name="a"))
        try:
            with pytest.raises(RuntimeError, match="after_flush"):
                session.commit()
        finally:
            event.remove(target, hook, write)


@once_on()
def test_an_unknown_column_is_refused_before_the_flush_and_a_new_one_is_found(db):
    engine = create_engine(db.create(Base.metadata).url)
    with Session(engine) as session:
        session.add(Effect(name="a"))
        with pytest.raises(TypeError, match="tenant is not a column"):
            write_event(session, "T", {}, **KEY, tenant="eu")
        assert session.new
    db.execute("ALTER TABLE outbox_events ADD tenant text")
    with Session(engine) as session, session.begin():
        write_event(session, "T", {}, **KEY, tenant="eu")
    engine.dispose()
    assert db.column("SELECT tenant FROM outbox_events") == ["eu"]


@once_on("sqlite")
def test_a_missing_table_is_not_remembered(db):
    engine = create_engine(db.url)
    with Session(engine) as session, pytest.raises(Exception, match="no such table"):
        write_event(session, "T", {}, **KEY)
    db.create()
    with Session(engine) as session, pytest.raises(ValueError, match="limit is 64"):
        session.execute(text("SELECT 1"))
        write_event(session, "T", {}, **KEY, event_id="x" * 65)
    engine.dispose()


def test_writing_needs_only_sqlalchemy_and_pydantic():
    program = """
import sys
sys.modules.update(dict.fromkeys(["confluent_kafka", "alembic", "opentelemetry", "greenlet"]))
import sqlalchemy, sqlalchemy.orm, postrider, postrider.testing
metadata, engine = sqlalchemy.MetaData(), sqlalchemy.create_engine("sqlite://")
postrider.add_tables(metadata)
metadata.create_all(engine)
session = sqlalchemy.orm.Session(engine)
postrider.write_event(session, "T", {}, aggregate_type="A", aggregate_id=1)
print(len(postrider.testing.written_events(session)))
engine = sqlalchemy.create_engine("sqlite:///unused")
postrider.Consumer(engine, postrider.Handlers(), kafka={}, group="g", topics=["t"]).__enter__()
"""
    result = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert result.stdout == "1\n", result.stderr
    assert "a consumer needs confluent-kafka" in result.stderr
