"""Compares the package with the cases that all three libraries share."""

import inspect
import sqlite3
from types import SimpleNamespace

import pytest
from shop import CASES, record
from sqlalchemy import exc

from postrider import AsyncConsumer, Consumer, PermanentError
from postrider._backlog import backlog, delivery, policy
from postrider._base.errors import reason, stated
from postrider._inbox import parked_table
from postrider._kafka import dead_letter_headers, replays, reports


class DatabaseError(Exception):
    __module__ = "pymysql.err"


def error_of(case):
    message = case.get("message", "failed")
    if "code" in case:
        driver = DatabaseError(case["code"], message)
    elif "name" in case:
        driver = sqlite3.OperationalError(message)
        driver.sqlite_errorname = case["name"]
    else:
        driver = DatabaseError(f"{message}\nDETAIL: {case.get('detail')}")
        driver.sqlstate = case["sqlstate"]
        fields = {"constraint_name": "constraint", "source_function": "routine", "message_primary": "message"}
        driver.diag = SimpleNamespace(**{name: case.get(key) for name, key in fields.items()})
    return exc.DBAPIError("INSERT 'hush'", {"name": "hush"}, driver)


def test_each_code_has_its_cause():
    for case in (*CASES["postgres"], *CASES["mysql"], *CASES["sqlite"]):
        wrapped = ValueError()
        wrapped.__cause__ = error_of(case)
        assert stated(ExceptionGroup("", [wrapped])).cause == case["cause"], case


@pytest.mark.parametrize("case", CASES["reduced_errors"], ids=lambda case: case["text"])
def test_a_databases_error_is_reduced(case):
    error = error_of(case)
    assert reason(error) == f"DBAPIError {case['text']}"
    assert reason(error.orig) == f"DatabaseError {case['text']}"
    own = PermanentError(f"cannot add: {error}")
    own.__context__ = error
    assert reason(own) == f"PermanentError: cannot add: {case['text']}"


@pytest.mark.parametrize("name", ["DatabaseError", "InterfaceError", "PostgresError", "RepositoryError"])
def test_a_services_own_class_is_no_drivers_whatever_its_name(name):
    own = type(name, (Exception,), {"__module__": "shop.psycopg"})("cannot save")
    assert (stated(own), reason(own)) == (None, f"{name}: cannot save")
    own.__cause__ = error_of({"sqlstate": "55P03"})
    assert stated(own).cause == "database"


def test_keys_and_headers_are_stored_alike():
    for case in CASES["key_texts"]:
        assert record(key=bytes.fromhex(case["hex"]) * case.get("repeat", 1)).key_text == case["text"]
    failed = record()
    failed.unapplied = True
    headers = dead_letter_headers.dead_letter_headers(failed, PermanentError(), skipped=True)
    assert [name for name, _ in headers[2:]] == CASES["dead_letter_headers"]
    release = record(topic="g.replay", headers=[(name, b"1") for name in CASES["replay_headers"].values()])
    assert (release.is_discard, release.is_release) == (True, True)


def test_a_copy_of_a_database_error_is_reduced_without_its_cause():
    copied = str(exc.IntegrityError("INSERT", ("hush",), sqlite3.IntegrityError("hush")))
    assert reason(PermanentError(f"not saved: {copied}")) == "PermanentError: not saved: a database error"
    assert reason(PermanentError("no (shop.item) 7")) == "PermanentError: no (shop.item) 7"


def test_the_limits_are_the_same():
    [retry] = {inspect.signature(kind).parameters["retry_for"].default for kind in (Consumer, AsyncConsumer)}
    limits = {
        "retry_seconds": retry.total_seconds(),
        "first_pause_milliseconds": policy.FIRST_PAUSE * 1000,
        "longest_pause_seconds": policy.LONGEST_PAUSE,
        "reason_bytes": dead_letter_headers.REASON_BYTES,
        "parked_id_bytes": delivery.PARKED_ID_BYTES,
        "parked_key_characters": delivery.PARKED_KEY_CHARACTERS,
        "remembered_parked_keys": parked_table.MAX_KEYS,
        "parked_keys_reload_seconds": parked_table.RELOAD_AFTER,
        "offset_metadata_bytes": reports.METADATA_BYTES,
        "report_after_seconds": reports.REPORT_AFTER,
        "replay_check_milliseconds": backlog.REPLAY_CHECK * 1000,
        "replay_grace_seconds": replays.GRACE,
        "replay_timeout_seconds": replays.TIMEOUT,
    }
    assert limits.items() <= CASES["limits"].items()
