"""The shared logic runs on another adapter, in a process that cannot import SQLAlchemy."""

import subprocess
import sys
from pathlib import Path

from conftest import once_on
from shop import effects

PROGRAM = """
import runpy, sys
sys.modules["sqlalchemy"] = None
runpy.run_path(sys.argv.pop(1), run_name="__main__")
"""


def run(*arguments):
    command = [sys.executable, "-c", PROGRAM, Path(__file__).with_name("plain_sqlite.py"), *arguments]
    result = subprocess.run(command, capture_output=True, text=True, timeout=120)
    assert result.returncode == 0, result.stderr
    return result.stdout.splitlines()


def test_another_adapter_creates_the_tables_and_writes_cancels_and_delivers(tmp_path):
    shown = run("write_and_deliver", tmp_path / "plain.db")
    assert shown == ["canceled True", "delivered 1 0", "written Noted:1 Followed:now"]


@once_on("sqlite")
def test_another_adapter_consumes_with_batches_parking_and_positions(shop):
    shop.send(0, *(good := [f"a{n}" for n in range(20)]), "a0", key="a")
    shop.send(0, "bad", "behind", key="b")
    shop.send(0, "last", key="c")
    db = shop.db
    assert run("consume", db.url.database, shop.kafka["bootstrap.servers"], shop.name, "24") == ["batched True"]
    assert effects(db) == db.column("SELECT aggregate_id FROM outbox_events ORDER BY id") == [*good, "last"]
    assert sorted(db.column("SELECT event_id FROM inbox_parked")) == ["bad", "behind"]
    assert shop.dead_letter()[1]["postrider_dead_reason"] == "PermanentError: hush"
    assert shop.rows() == shop.offsets() == {0: 24}
