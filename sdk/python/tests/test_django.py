"""Runs the tests of django_project on each database, in a process of their own because Django's settings are global."""

import json
import os
import subprocess
import sys
import time
from pathlib import Path

import pytest
from conftest import IS_WIDE, once_on, until, wide
from django.db.backends.sqlite3.base import DatabaseWrapper
from service import Shop
from sqlalchemy import create_engine

import postrider.django
from postrider import AsyncConsumer, Consumer, Handlers, write_event

PROJECT = Path(__file__).parent / "django_project"
# dev/test names a later Python, with the newest Django, for a second run.
PYTHON = os.environ.get("POSTRIDER_TEST_DJANGO_PYTHON", sys.executable)
ENGINES = {"postgres": "postgresql", "mysql": "mysql", "mariadb": "mysql", "sqlite": "sqlite3"}
CASES = [("postgres", "postgresql+psycopg")]
if IS_WIDE:
    CASES += [
        ("sqlite", "sqlite+pysqlite"),
        ("postgres", "postgresql+psycopg2"),
        ("mysql", "mysql+mysqldb"),
        ("mariadb", "mysql+mysqldb"),
    ]


def settings_of(db):
    url = db.url
    found = {"ENGINE": f"django.db.backends.{ENGINES[db.server]}", "NAME": url.database, "TEST": {"NAME": url.database}}
    return found | {"HOST": url.host or "", "PORT": url.port, "USER": url.username, "PASSWORD": url.password or ""}


def environment(default, other, **options):
    databases = {"default": settings_of(default) | options, "other": settings_of(other)}
    hidden = ["psycopg"] if default.url.drivername.endswith("psycopg2") else []
    path = os.pathsep.join(map(str, (Path(postrider.__file__).parents[1], PROJECT)))
    ours = {"SHOP_DATABASES": json.dumps(databases), "SHOP_HIDDEN": json.dumps(hidden), "PYTHONPATH": path}
    return os.environ | ours | {"PYTEST_ADDOPTS": "", "DJANGO_SETTINGS_MODULE": "settings"}


def run(env, *arguments):
    result = subprocess.run([PYTHON, "-m", *arguments], cwd=PROJECT, env=env, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout + result.stderr


def run_pytest(env, *arguments):
    run(env, "pytest", "-q", "--tb=short", "-p", "no:cacheprovider", "--reuse-db", *arguments)


@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case[0]}-{case[1].split('+')[1]}")
def test_the_project(new_database, case):
    run_pytest(environment(new_database(*case), new_database(*case)))


@wide
def test_the_helpers_work_without_migrations_and_with_djangos_runner(new_database):
    env = environment(*(new_database(*CASES[1]) for _ in range(2)), TEST={})
    run_pytest(env, "--no-migrations", "test_helpers.py")
    assert "Ran 1 test" in run(env, "django", "test", "--noinput", "test_helpers.PlainTestCase")


@wide
def test_the_project_with_server_side_binding(new_database):
    env = environment(*(new_database(*CASES[0]) for _ in range(2)), OPTIONS={"server_side_binding": True})
    run_pytest(env, "test_writing.py", "test_helpers.py", "test_consuming.py", "-k", "not last_until")


@wide
def test_django_tenants(new_database):
    db = new_database(*CASES[0])
    run_pytest(environment(db, db), "--ds", "tenants.tenant_settings", "tenants/check_tenants.py")


@wide
@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case[0]}-{case[1].split('+')[1]}")
def test_migrate_and_schema_apply_agree_in_either_order(new_database, case):
    first, second = new_database(*case), new_database(*case)
    second.postrider("schema", "apply")
    for alias in ("default", "other"):
        run(environment(first, second), "django", "migrate", "--database", alias)
    assert first.postrider("schema", "apply") == second.postrider("schema", "apply")
    assert first.column("SELECT version FROM postrider_schema ORDER BY 1") == [1, 2]


@wide
@once_on("sqlite")
def test_the_reloader_hands_the_partitions_over(db, tmp_path):
    shop, handlers = Shop(db), tmp_path / "reloaded.py"

    def save(text):
        header = "from postrider.django import Handlers\nhandlers = Handlers()\n"
        handlers.write_text(f"{header}handlers.on('Noted', dict)(lambda event: print({text}, event.id, flush=True))")

    consumers = {shop.name: {"handlers": "reloaded.handlers", "topics": [shop.name]}}
    (tmp_path / "worker.py").write_text(f"from settings import *\nPOSTRIDER['consumers'] = {consumers!r}")
    env = environment(db, db) | {"DJANGO_SETTINGS_MODULE": "worker", "PYTHONDONTWRITEBYTECODE": "1"}
    save("'old'")
    with (log := tmp_path / "log").open("w") as out:
        command = [PYTHON, "-m", "django", "postrider_consume", "--reload"]
        process = subprocess.Popen(command, cwd=tmp_path, env=env, stdout=out, stderr=out)
    try:
        shop.send(0, "a")
        until(lambda: "old a" in log.read_text() and shop.offsets())
        save("'unfinished")
        until(lambda: "SyntaxError" in log.read_text())
        assert shop.members() == 0
        # The reloader misses a change that precedes its first look at the file.
        until(
            lambda: (
                "reloaded.py changed" in log.read_text().partition("SyntaxError")[2] or save("'new'") or time.sleep(2)
            )
        )
        shop.send(0, "b")
        until(lambda: "new b" in log.read_text())
    finally:
        process.terminate()
        process.wait()
        shop.admin.delete_topics([shop.name, f"{shop.name}.dead", f"{shop.name}.replay"])[shop.name].result()
    assert "did not hand it over" not in log.read_text()
    assert log.read_text().endswith(" stopped\n")


def test_sqlalchemys_side_names_the_right_package():
    connection, options = DatabaseWrapper({}), {"kafka": {}, "group": "g", "topics": ["t"]}
    with pytest.raises(TypeError, match=r"from postrider\.django"):
        write_event(connection, "T", {}, aggregate_type="A", aggregate_id=1)
    for consumer in (Consumer, AsyncConsumer):
        with pytest.raises(TypeError, match=r"from postrider\.django"):
            consumer(connection, Handlers(), **options)
    with pytest.raises(TypeError, match="from the same package"):
        Consumer(create_engine("sqlite:///unused"), postrider.django.Handlers(), **options)
