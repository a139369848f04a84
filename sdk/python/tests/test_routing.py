"""An event goes through the connection and schema of the changes beside it, or is refused."""

import pytest
from conftest import ASYNC, on, once_on, wide
from shop import KEY, Base, Effect
from sqlalchemy import Delete, MetaData, NullPool, Update, create_engine, insert, select, text
from sqlalchemy.ext.asyncio import AsyncSession
from sqlalchemy.ext.horizontal_shard import ShardedSession
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

from postrider import add_tables, write_event, write_event_async
from postrider._sqlalchemy.names import DECLARED
from postrider.testing import written_events


class Elsewhere(DeclarativeBase):
    pass


class Report(Elsewhere):
    __tablename__ = "reports"

    id: Mapped[int] = mapped_column(primary_key=True)


CHANGES = {
    "pending": lambda session: session.add(Effect(name="a")),
    "flushed and forgotten": lambda session: (session.add(Effect(name="a")), session.flush()),
    "statement": lambda session: session.execute(Update(Effect).values(name="a")),
    "none yet": lambda session: None,
}
changes = pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)


@pytest.fixture
def other(db, new_database):
    made = new_database(db.server, db.observer.url.drivername)
    Elsewhere.metadata.create_all(made.observer)
    db.create(Base.metadata)
    return made


def write(session, **options):
    return write_event(session, "T", {}, **KEY, **options)


@once_on("postgres")
@changes
def test_the_routing_session_of_sqlalchemys_manual_writes_to_the_primary(db, change):
    reader = create_engine(db.create(Base.metadata).url, poolclass=NullPool).execution_options(postgresql_readonly=True)

    class Routing(Session):
        def get_bind(self, mapper=None, clause=None):
            return db.observer if self._flushing or isinstance(clause, Update | Delete) else reader

    with Routing() as session, session.begin():
        session.scalar(select(Effect))
        change(session)
        write(session)
        assert len(written_events(session)) == 1
    assert db.count("outbox_events") == 1


@wide
@once_on("postgres")
@changes
@pytest.mark.parametrize("has_default", [False, True])
def test_the_event_follows_the_bind_of_the_models(db, other, change, has_default):
    with Session(other.create().observer if has_default else None, binds={Base: db.observer}) as session:
        change(session)
        write(session)
        session.commit()
        assert len(written_events(session)) == 1
    assert (db.count("outbox_events"), other.create().count("outbox_events")) == (1, 0)


@once_on("sqlite")
def test_a_change_in_a_database_without_an_outbox_gets_no_event_elsewhere(db, other):
    with Session(db.observer, binds={Elsewhere: other.observer}) as session:
        session.add(Report())
        with pytest.raises(Exception, match="no such table"):
            write(session)
        session.rollback()
        session.execute(insert(Report).values(id=1))
        with pytest.raises(RuntimeError, match="bind"):
            write(session)
        session.add_all([Effect(name="a"), Report()])
        write(session)
        session.commit()
    assert db.count("outbox_events") == 1


@once_on("sqlite")
def test_changes_in_two_databases_with_outboxes_need_a_choice(db, other):
    with Session(db.observer, binds={Elsewhere: other.create().observer}) as session, session.begin():
        session.scalar(select(Effect))
        session.add(report := Report())
        write(session)
        session.add(Effect(name=str(report.id)))
        with pytest.raises(RuntimeError, match=r"several databases.*bind"):
            write(session)
        write(session, bind=other.observer)
    assert (db.count("outbox_events"), other.count("outbox_events")) == (0, 2)


@once_on("sqlite")
def test_a_sharded_session_writes_to_the_shard_of_its_change(db, other):
    choosers = {"identity_chooser": lambda *_, **__: ["a"], "execute_chooser": lambda _: ["a"]}
    shards = {"a": db.observer, "b": other.create(Base.metadata).observer}
    with ShardedSession(lambda _, row, **__: row.name if row else "a", **choosers, shards=shards) as session:
        with pytest.raises(RuntimeError, match="bind"):
            write(session)
        session.add(Effect(name="b"))
        write(session)
        session.commit()
    assert (db.count("outbox_events"), other.count("outbox_events")) == (0, 1)


@on("sqlite", drivers=[ASYNC])
def test_an_async_session_can_name_its_bind(db):
    async def run(engine):
        async with AsyncSession() as session, session.begin():
            await write_event_async(session, "T", {}, **KEY, bind=engine, topic="t", message_key=1)

    db.create().run_async(run)
    assert db.column("SELECT topic || message_key FROM outbox_events") == ["t1"]


@once_on("sqlite")
def test_two_names_in_one_database_go_by_the_changed_models(db):
    class Billing(DeclarativeBase):
        pass

    class Bill(Billing):
        __tablename__ = "bills"
        id: Mapped[int] = mapped_column(primary_key=True)

    add_tables(Billing.metadata, outbox="billing_outbox")
    Billing.metadata.create_all(db.create(Base.metadata).observer)
    with Session(db.observer) as session:
        with pytest.raises(RuntimeError, match="pass one as table"):
            write(session)
        session.add(Bill())
        write(session)
        session.commit()
    assert (db.count("billing_outbox"), db.count("outbox_events")) == (1, 0)


@pytest.fixture
def tenant(db, new_database):
    if db.server != "postgres":
        return new_database(db.server, db.observer.url.drivername).url.database
    db.execute("CREATE SCHEMA acme")
    return "acme"


@wide
@once_on("postgres", "mysql")
def test_each_tenant_of_a_schema_map_has_its_own_outbox(db, tenant):
    engine = db.create(Base.metadata).observer.execution_options(schema_translate_map={None: tenant})
    with Session(engine) as session, pytest.raises(RuntimeError, match=rf"{tenant}\.outbox_events, which is missing"):
        write(session)
    for _ in range(2):
        Base.metadata.create_all(engine)
    with Session(engine) as session, session.begin():
        session.add(Effect(name="a"))
        write(session)
        assert len(written_events(session)) == 1
    assert [db.count(name) for name in (f"{tenant}.effects", f"{tenant}.outbox_events", "outbox_events")] == [1, 1, 0]


@once_on("postgres")
def test_tenants_can_share_an_outbox_that_is_named_with_its_schema(db, tenant):
    DECLARED.clear()
    add_tables(metadata := MetaData(), outbox="public.outbox_events")
    engine = db.observer.execution_options(schema_translate_map={None: tenant})
    metadata.create_all(engine)
    with Session(engine) as session, session.begin():
        write(session)
    assert db.count("public.outbox_events") == 1


@once_on("postgres")
def test_a_placeholder_schema_is_refused_only_if_it_hides_an_outbox(db, tenant):
    engine = db.create().observer.execution_options(schema_translate_map={"tenant": tenant})
    with Session(engine) as session, session.begin():
        write(session)
        session.execute(text("CREATE TABLE acme.outbox_events (LIKE outbox_events INCLUDING ALL)"))
        with pytest.raises(RuntimeError, match=r'outbox="tenant\.outbox_events"'):
            write(session)
        write(session, table="tenant.outbox_events")
    assert (db.count("outbox_events"), db.count("acme.outbox_events")) == (1, 1)


@once_on("sqlite")
def test_tables_without_models_have_binds_too(db, other):
    DECLARED.clear()
    add_tables(metadata := MetaData())
    effects, reports = Effect.__table__.to_metadata(metadata), Report.__table__.to_metadata(MetaData())
    binds = {effects: db.observer, reports: other.observer}
    with Session(other.create().observer, binds=binds) as session:
        session.execute(insert(reports).values(id=1))
        with pytest.raises(RuntimeError, match="bind"):
            write(session)
        session.execute(insert(effects).values(name="a"))
        write(session)
        session.commit()
    assert (db.count("outbox_events"), other.count("outbox_events")) == (1, 0)
