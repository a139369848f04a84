import json
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from conftest import on, once_on, wide
from shop import KEY, Base
from sqlalchemy import Column, Integer, MetaData, Table, create_mock_engine, inspect
from sqlalchemy.orm import Session

import postrider
from postrider import Handlers, add_tables, cancel_event, write_event
from postrider._schema.files import VERSION
from postrider.testing import deliver, written_events

CATALOG = {
    "sqlite": ["SELECT sql FROM sqlite_master WHERE sql IS NOT NULL ORDER BY name"],
    "postgres": [
        """SELECT concat_ws(' ', table_name, column_name, data_type, is_nullable, column_default, collation_name,
            identity_generation) FROM information_schema.columns WHERE table_schema = 'public' ORDER BY 1""",
        "SELECT indexdef FROM pg_indexes WHERE schemaname = 'public' ORDER BY 1",
        "SELECT concat(relname, reloptions) FROM pg_class WHERE relnamespace = 'public'::regnamespace ORDER BY 1",
    ],
}


def catalog(db):
    if db.server in CATALOG:
        return [db.column(query) for query in CATALOG[db.server]]
    with db.observer.connect() as connection:
        return [
            connection.exec_driver_sql(f"SHOW CREATE TABLE `{name}`".replace("%", "%%")).one()[1] for name in tables(db)
        ]


def tables(db):
    return sorted(inspect(db.observer).get_table_names())


def test_the_package_has_the_schema_files_of_the_checkout():
    def files(root):
        return {path.relative_to(root): path.read_bytes() for path in root.glob("*/*.sql")}

    shipped = files(Path(postrider.__file__).parent / "_schema" / "sql")
    assert shipped == files(Path(__file__).parents[3] / "schema"), "copy schema/*/*.sql to src/postrider/_schema/sql"
    assert max(int(path.name[:4]) for path in shipped if path.name[0] == "0") == VERSION


@on()
def test_create_all_makes_what_schema_apply_makes(db, new_database):
    metadata = MetaData()
    add_tables(metadata)
    add_tables(metadata)
    db.run(metadata.create_all)
    db.run(metadata.create_all)
    applied = new_database(db.server, db.observer.url.drivername)
    applied.postrider("schema", "apply")
    assert catalog(db) == catalog(applied)
    status = json.loads(db.postrider("schema", "status", "-o", "json"))
    assert (status["installed"], status["missing"]) == (VERSION, [])


@on(every=False)
def test_a_fixture_can_empty_drop_and_create_the_tables_again(db):
    def use(engine):
        Base.metadata.create_all(engine)
        with Session(engine) as session:
            write_event(session, "T", {}, **KEY)
            session.commit()

    def empty(engine):
        with engine.begin() as connection:
            for table in reversed(Base.metadata.sorted_tables):
                connection.execute(table.delete())

    db.run(use)
    db.run(empty)
    assert (db.count("outbox_events"), db.count("postrider_schema")) == (0, 2)
    db.run(Base.metadata.drop_all)
    assert tables(db) == []
    db.run(use)
    assert db.count("outbox_events") == 1


@once_on("sqlite")
def test_other_tables_are_created_and_dropped_without_ours(db):
    effects = [Base.metadata.tables["effects"]]
    Base.metadata.create_all(db.observer, tables=effects)
    assert tables(db) == ["effects"]
    Base.metadata.create_all(db.observer)
    Base.metadata.drop_all(db.observer, tables=effects)
    assert {"outbox_events", "inbox_horizon"} <= set(tables(db))


@once_on("sqlite")
def test_an_outbox_that_the_service_defines_stays_its_own(db):
    metadata = MetaData()
    Table("outbox_events", metadata, Column("own", Integer))
    db.create(metadata)
    assert [column["name"] for column in inspect(db.observer).get_columns("outbox_events")] == ["own"]
    assert db.column("SELECT version FROM postrider_schema") == [2]


@once_on("postgres")
def test_the_tables_are_where_the_writer_looks_whatever_schema_the_metadata_has(db):
    db.create(MetaData(schema="app"))
    assert db.count("outbox_events") == 0


def test_a_mock_engine_prints_the_real_tables():
    printed = []
    engine = create_mock_engine(
        "postgresql://", lambda sql, *_: printed.append(str(sql.compile(dialect=engine.dialect)))
    )
    Base.metadata.create_all(engine, checkfirst=False)
    assert any("kafka_offset" in statement for statement in printed)


def test_another_database_is_refused():
    with pytest.raises(ValueError, match="mssql is not supported"):
        Base.metadata.create_all(create_mock_engine("mssql://", lambda *_: None), checkfirst=False)


@once_on()
@pytest.mark.parametrize("name", ["shop_outbox", "Shop-100%"])
def test_a_named_outbox_is_what_schema_apply_makes_and_needs_its_name_only_once(db, new_database, name):
    metadata, handlers = MetaData(), Handlers()
    add_tables(metadata, outbox=name)
    metadata.create_all(db.observer)
    applied = new_database(db.server, db.observer.url.drivername)
    applied.postrider("schema", "apply", "--set", f"outbox.table={name}")
    assert catalog(db) == catalog(applied)

    handlers.on("T", dict)(lambda *_: None)
    with Session(db.observer) as session:
        written = write_event(session, "T", {}, **KEY, not_before=datetime.now(UTC) + timedelta(hours=1))
        assert cancel_event(session, written)
        write_event(session, "T", {}, **KEY)
        assert (len(written_events(session)), deliver(session, handlers)) == (1, 1)
    metadata.drop_all(db.observer)
    assert tables(db) == []


@pytest.mark.parametrize("name", ["", "a.", "a.b.c", "inbox_events", "x" * 64, "shop_outbox"])
def test_an_impossible_or_second_name_is_refused(name):
    with pytest.raises(ValueError, match="once" if name == "shop_outbox" else "use table or schema"):
        add_tables(Base.metadata, outbox=name)


@wide
@pytest.mark.parametrize("files", [[], ["__init__.py"]])
def test_a_directory_of_migrations_is_not_taken_for_alembic(tmp_path, files):
    (tmp_path / "alembic").mkdir()
    for name in ("env.py", *files):
        (tmp_path / "alembic" / name).touch()
    program = """
import importlib.machinery, sys, types
def find_spec(name, *_):
    return importlib.machinery.PathFinder.find_spec(name, sys.argv[1:]) if name == "alembic" else None
sys.meta_path.insert(0, types.SimpleNamespace(find_spec=find_spec))
import postrider, sqlalchemy
postrider.add_tables(sqlalchemy.MetaData())
"""
    subprocess.run([sys.executable, "-c", program, tmp_path], check=True)
