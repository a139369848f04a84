"""Runs the guide's INSERT for Django, in a process of its own because Django's settings are global."""

import json
import re
import subprocess
import sys
from pathlib import Path

from conftest import once_on, wide
from test_writer import AWKWARD, stored

PROGRAM = """
import json, sys, pymysql, django, django.conf
pymysql.install_as_MySQLdb()
django.conf.settings.configure(DATABASES={"default": json.loads(sys.argv[1])})
django.setup()
exec(sys.argv[2])
from decimal import Decimal
from django.db import migrations, transaction

with connection.schema_editor() as editor:
    migrations.RunSQL(sys.argv[4]).database_forwards("shop", editor, None, None)

def write(aggregate_id):
    write_event("T", {"text": sys.argv[3], "price": Decimal("1.10")}, aggregate_type="Order", aggregate_id=aggregate_id)

with transaction.atomic():
    write(1)
with transaction.atomic():
    write(2)
    transaction.set_rollback(True)
write(3)
"""


@wide
@once_on("postgres", "mysql", "sqlite")
def test_the_guides_insert_commits_only_with_an_atomic_block(db):
    guide = (Path(__file__).parents[3] / "docs/reference/python.md").read_text()
    snippet = re.search(r"## Django\n.*?```python\n(.*?)```", guide, re.DOTALL)[1]
    backend, url = {"postgres": "postgresql", "sqlite": "sqlite3"}.get(db.server, db.server), db.url
    settings = {"ENGINE": f"django.db.backends.{backend}", "NAME": url.database, "HOST": url.host, "PORT": url.port}
    settings |= {"USER": url.username, "PASSWORD": url.password or ""}
    command = [sys.executable, "-c", PROGRAM, json.dumps(settings), snippet, AWKWARD]
    command.append(db.postrider("schema", "print", "--dialect", db.server))
    assert "RuntimeError: call write_event inside" in subprocess.run(command, capture_output=True, text=True).stderr
    [written] = stored(db)
    assert (written.key, json.loads(written.payload)) == ("Order-1", {"text": AWKWARD, "price": "1.10"})
