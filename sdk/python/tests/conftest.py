"""Gives each test a new database, on the servers that `dev/servers env` names."""

import asyncio
import logging
import os
import subprocess
import time
import uuid
from importlib.util import find_spec

import pytest
from sqlalchemy import URL, MetaData, NullPool, create_engine, make_url, text
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.util import greenlet_spawn

from postrider import add_tables
from postrider._sqlalchemy.names import DECLARED

# The first driver of each server is the one with which the tests look at the results.
SYNC = {
    "postgres": ["postgresql+psycopg", "postgresql+psycopg2"],
    "mysql": ["mysql+pymysql", "mysql+mysqldb"],
    "mariadb": ["mysql+pymysql", "mariadb+mariadbconnector"],
    "sqlite": ["sqlite+pysqlite"],
}
ASYNC = {
    "postgres": ["postgresql+asyncpg", "postgresql+psycopg_async"],
    "mysql": ["mysql+aiomysql", "mysql+asyncmy"],
    "mariadb": ["mariadb+asyncmy"],
    "sqlite": ["sqlite+aiosqlite"],
}
# These need a C compiler and MariaDB's headers.
COMPILED = {"mysql+mysqldb": "MySQLdb", "mariadb+mariadbconnector": "mariadb"}
TIER = os.environ.get("POSTRIDER_TEST_TIER")
IS_WIDE = TIER not in ("default", "oldest")
# The run with the oldest libraries has the default tier's tests, on one server more.
SHORT = ("postgres", "mysql", "sqlite") if TIER == "oldest" else ("postgres", "sqlite")


def needed(variable):
    if os.environ.get("CI") != "true" and not os.environ.get(variable):
        pytest.skip(f"{variable} is not set")
    return os.environ[variable]


def on(*servers, drivers=(SYNC, ASYNC), every=True):
    """Runs a test on these servers or on all. The default tier, and every=False, take only the first of each kind.

    To stay short, the default tier uses MySQL only for the tests that name it.
    """
    cases = [
        (server, driver)
        for server in servers or (SYNC if IS_WIDE else SHORT)
        if IS_WIDE or server != "mariadb"
        for kind in drivers
        for driver in kind[server][: None if IS_WIDE and every else 1]
    ]
    return pytest.mark.parametrize("db", cases, indirect=True, ids=lambda case: f"{case[0]}-{case[1].split('+')[1]}")


def once_on(*servers):
    return on(*servers, drivers=[SYNC], every=False)


def wide(test):
    return pytest.mark.skipif(not IS_WIDE, reason="runs in the wide tier")(test)


class Database:
    def __init__(self, server, driver, url):
        self.server, self.url = server, url.set(drivername=driver)
        self.is_async = driver in ASYNC[server]
        self.observer = create_engine(url.set(drivername=SYNC[server][0]), poolclass=NullPool)

    def create(self, metadata=None, **options):
        metadata = metadata or MetaData()
        add_tables(metadata, **options)
        metadata.create_all(self.observer)
        return self

    def execute(self, *statements):
        with self.observer.begin() as connection:
            for statement in statements:
                connection.execute(text(statement))

    def column(self, query):
        with self.observer.connect() as connection:
            return connection.scalars(text(query)).all()

    def count(self, source):
        return self.column(f"SELECT count(*) FROM {source}")[0]

    def run(self, body, **options):
        """Calls body with an engine of the driver under test, which for an async driver takes a greenlet."""
        if self.is_async:
            return self.run_async(lambda engine: greenlet_spawn(body, engine.sync_engine), **options)
        engine = create_engine(self.url, **options)
        try:
            return body(engine)
        finally:
            engine.dispose()

    def run_async(self, body, **options):
        async def main():
            engine = create_async_engine(self.url, **options)
            try:
                return await body(engine)
            finally:
                await engine.dispose()

        return asyncio.run(main())

    def postrider(self, *arguments):
        scheme = "sqlite" if self.server == "sqlite" else self.server
        url = self.url.set(drivername=scheme).render_as_string(hide_password=False).replace("sqlite:///", "sqlite:")
        command = [needed("POSTRIDER_TEST_BINARY"), *arguments, "--database-url", url]
        return subprocess.run(command, env={}, check=True, capture_output=True, text=True).stdout


@pytest.fixture(autouse=True)
def own_names():
    """A name that a test gives to add_tables would last as long as the process."""
    before = {name: metadata.copy() for name, metadata in DECLARED.items()}
    yield
    DECLARED.clear()
    DECLARED.update(before)


@pytest.fixture
def new_database(tmp_path):
    drops = []

    def create(server, driver):
        if driver in COMPILED and not find_spec(COMPILED[driver]) and os.environ.get("CI") != "true":
            pytest.skip(f"the module {COMPILED[driver]} is not installed")
        name = f"py_{uuid.uuid4().hex[:12]}"
        if server == "sqlite":
            return Database(server, driver, URL.create("sqlite", database=str(tmp_path / f"{name}.db")))
        url = make_url(needed(f"POSTRIDER_TEST_{server.upper()}")).set(drivername=SYNC[server][0], query={})
        admin = create_engine(url, poolclass=NullPool, isolation_level="AUTOCOMMIT")
        with admin.connect() as connection:
            connection.execute(text(f"CREATE DATABASE {name}"))
        drops.append((admin, f"DROP DATABASE {name}" + (" WITH (FORCE)" if server == "postgres" else "")))
        return Database(server, driver, url.set(database=name))

    yield create
    for admin, statement in drops:
        with admin.connect() as connection:
            connection.execute(text(statement))


@pytest.fixture
def db(request, new_database):
    return new_database(*request.param)


@pytest.fixture
def shop(db, caplog):
    from service import Shop  # It imports this module.

    caplog.set_level(logging.INFO, "postrider")
    made = Shop(db)
    yield made
    made.release.set()
    for future in made.admin.delete_topics([made.name, f"{made.name}.dead", f"{made.name}.replay"]).values():
        future.exception()
    assert "hush" not in "".join(line.getMessage() for line in caplog.get_records("call"))


def until(done, what="a condition"):
    deadline = time.monotonic() + 90  # This is generous, because it only matters when a test fails.
    while not (result := done()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.02)
    return result
