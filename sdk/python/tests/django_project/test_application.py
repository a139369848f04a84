import io
import sys

import pytest
from conftest import column, committing, only_on, wide
from django.core import checks
from django.core.management import CommandError, call_command
from django.db import connection, connections, transaction
from django.db.migrations.loader import MigrationLoader
from shop.views import emit

import postrider
from postrider._schema import files
from postrider.django import Consumer, Handlers
from postrider.django.testing import written_events

handlers, for_sqlalchemy = Handlers(), postrider.Handlers()
GROUP = {"handlers": "test_application.handlers", "topics": ["t"]}


def migrate_again():
    call_command("migrate", "postrider", "zero", verbosity=0)
    call_command("migrate", "postrider", verbosity=0)


@committing
def test_migrating_keeps_the_events_in_both_directions():
    with transaction.atomic():
        emit()
    migrate_again()
    assert len(written_events()) == 1
    call_command("makemigrations", "postrider", "--check", verbosity=0)
    call_command("sqlmigrate", "postrider", "0001", stdout=(out := io.StringIO()))
    assert "CREATE TABLE IF NOT EXISTS inbox_parked" in out.getvalue()


def test_the_last_migration_has_the_newest_schema():
    loader = MigrationLoader(None)
    assert loader.get_migration(*loader.graph.leaf_nodes("postrider")[0]).operations[-1].version == files.VERSION


@wide
@committing
def test_the_setting_names_the_outbox_and_routers_are_asked(settings):
    settings.POSTRIDER = {"outbox": "Shop %s :outbox", "payload": "bytes"}
    settings.DATABASE_ROUTERS = ["shop.routers.NoOutbox"]
    migrate_again()
    assert "Shop %s :outbox" not in connection.introspection.table_names()
    settings.DATABASE_ROUTERS = []
    migrate_again()
    with transaction.atomic():
        emit(payload=b"\xff\\0")
    assert [event.payload for event in written_events()] == [b"\xff\\0"]
    assert column("SELECT count(*) FROM outbox_events") == [0]


@wide
@committing
def test_another_table_of_the_outboxs_name_needs_a_model(settings):
    settings.POSTRIDER = {"outbox": "django_migrations"}
    with pytest.raises(RuntimeError, match="django_migrations is not Postrider's"):
        migrate_again()
    settings.POSTRIDER = {"outbox": "shop_mapped"}
    migrate_again()
    with transaction.atomic():
        emit()
    assert column("SELECT count(*) FROM shop_mapped") == [1]


@committing
def test_flush_empties_the_outbox_only_after_a_yes(monkeypatch):
    with transaction.atomic():
        emit()
    for answer, left in (("no", 1), ("yes", 0)):
        monkeypatch.setattr("builtins.input", lambda _, answer=answer: answer)
        call_command("flush")
        assert len(written_events()) == left


@pytest.mark.parametrize(
    ("setting", "message"),
    [
        ([], "POSTRIDER is a list"),
        ({"consumer": {}}, "has the key 'consumer'; use only kafka, outbox, payload, consumers"),
        ({"kafka": "localhost"}, "POSTRIDER['kafka'] is a str; make it a dict"),
        ({"outbox": "a.b.c"}, "outbox is 'a.b.c'"),
        ({"consumers": {"g": GROUP}}, "a consumer needs Kafka"),
        ({"consumers": {"g": {"topics": ["t"]}}}, "needs handlers and topics"),
        ({"consumers": {"g": GROUP | {"retries": 3}}}, "has the key 'retries'; use only batch, concurrency"),
        ({"consumers": {"g": GROUP | {"handlers": "shop.nothing"}}}, "handlers cannot be imported"),
        ({"kafka": {}, "consumers": {"g": GROUP | {"handlers": for_sqlalchemy}}}, "from the same package"),
        ({"kafka": {}, "consumers": {"g": GROUP | {"topics": "t"}}}, "topics must be a list"),
        ({"kafka": {}, "consumers": {"g": GROUP | {"retry_for": 60}}}, "retry_for is 60; use one such as timedelta"),
        ({"kafka": {}, "consumers": {"g": GROUP | {"using": "third"}}}, "using is 'third'"),
    ],
)
def test_the_check_finds_a_mistake(settings, setting, message):
    settings.POSTRIDER = setting
    [error] = checks.run_checks(databases=[])
    assert message in error.msg


def test_the_check_needs_no_client_and_no_key_file(settings, monkeypatch, configure):
    monkeypatch.setitem(sys.modules, "confluent_kafka", None)
    groups = {"a": GROUP | {"key_file": "/missing"}, "b": GROUP | {"decode": "confluent_kafka.decode"}}
    settings.POSTRIDER = {"kafka": {}, "consumers": groups}
    assert checks.run_checks(databases=[]) == []
    settings.TENANT_APPS = ["postrider.django"]
    configure(AUTOCOMMIT=False)
    autocommit, tenants = checks.run_checks(databases=[])
    assert "has AUTOCOMMIT off" in autocommit.msg
    assert "SHARED_APPS" in tenants.hint


@only_on("sqlite")
@committing
def test_the_command_and_the_consumer_refuse_what_cannot_run(settings, monkeypatch):
    with pytest.raises(CommandError, match="there is no consumer to run"):
        call_command("postrider_consume")
    settings.POSTRIDER = {"kafka": {}, "consumers": {"g": GROUP}}
    with pytest.raises(CommandError, match=r"'h' is not in .*; choose from g"):
        call_command("postrider_consume", "h")
    with pytest.raises(CommandError, match="use HOST:PORT"):
        call_command("postrider_consume", listen="9090")
    monkeypatch.setitem(connections.settings["default"], "NAME", ":memory:")
    with pytest.raises(ValueError, match="the database is in memory"):
        Consumer(handlers, group="g", topics=["t"]).__enter__()
