"""A service keeps the Alembic revisions that any release has generated, and runs them with every later one."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from alembic import command
from conftest import IS_WIDE, once_on
from sqlalchemy import inspect
from test_alembic import INSERT, Project, tables

RELEASED = Path(__file__).parents[3] / "dev" / "released"
FIRST_WITH_REVISIONS = "4d692a09"

GENERATE = """
import sys
import postrider
from alembic import command
from alembic.config import Config
from sqlalchemy import Column, Integer, MetaData, Table

source, directory, url, *models = sys.argv[1:]
assert postrider.__file__.startswith(source)
config = Config(f"{directory}/alembic.ini")
config.set_main_option("script_location", f"{directory}/migrations")
config.set_main_option("sqlalchemy.url", url)
metadata = config.attributes["models"] = MetaData()
for name in models:
    Table(name, metadata, Column("id", Integer, primary_key=True))
postrider.add_tables(metadata)
command.revision(config, autogenerate=True)
command.upgrade(config, "head")
"""


def output(*arguments, **options):
    return subprocess.run(arguments, check=True, stdout=subprocess.PIPE, text=True, **options).stdout.strip()


def releases():
    commits = output(RELEASED).split()
    return commits[commits.index(FIRST_WITH_REVISIONS) :] if IS_WIDE else commits[-1:]


def columns(db):
    inspector = inspect(db.observer)
    return {(table, c["name"], str(c["type"])) for table in tables(db) for c in inspector.get_columns(table)}


@once_on()
@pytest.mark.parametrize("model", ["orders", pytest.param("outbox_events", id="only the inbox")])
@pytest.mark.parametrize("release", releases())
def test_a_released_revision_makes_the_same_tables_and_keeps_their_rows(db, new_database, tmp_path, release, model):
    project = Project(tmp_path, db)
    source = f"{output(RELEASED, release)}/sdk/python/src"
    url = db.url.render_as_string(hide_password=False).replace("%", "%%")
    output(sys.executable, "-c", GENERATE, source, tmp_path, url, model, env={**os.environ, "PYTHONPATH": source})
    db.execute("INSERT INTO inbox_events (consumer_group, event_id) VALUES ('g', 'e')")
    if model == "orders":
        db.execute(INSERT)
    released = columns(db)

    project.models(model)
    fresh = new_database(db.server, db.url.drivername)
    project.use(fresh)
    command.upgrade(project.config, "head")
    assert columns(fresh) == released

    project.use(db)
    assert "drop_" not in project.migrate()
    command.check(project.config)
    command.downgrade(project.config, "base")
    assert db.count("inbox_events") == 1
    assert model != "orders" or db.count("outbox_events") == 1
