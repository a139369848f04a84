"""The SQL that creates the tables. The files are copies of those that `postrider schema apply` runs."""

import re
from collections.abc import Iterator
from importlib.resources import files
from typing import Literal

from sqlalchemy import DDL, Connection, inspect

from ._database import Database

Part = Literal["outbox", "inbox"]

VERSION = 2
VERSION_TABLE = "postrider_schema"
# The first table of each part is the one that holds its events.
TABLES: dict[Part, tuple[str, ...]] = {
    "outbox": ("outbox_events", "outbox_cursor", "outbox_audit"),
    "inbox": ("inbox_events", "inbox_horizon", "inbox_parked", "inbox_watermarks"),
}


def files_of(database: Database, part: Part) -> dict[int, str]:
    """Returns the part's SQL by version, oldest first."""
    directory = files(__package__) / "sql" / database
    named = ((re.match(rf"(\d+)_{part}\b", file.name), file) for file in directory.iterdir())
    return dict(sorted((int(match[1]), file.read_text("utf-8")) for match, file in named if match))


def statements(database: Database, part: Part, version: int = VERSION) -> Iterator[DDL]:
    """Returns one statement at a time, because some drivers take no more. Running them twice changes nothing."""
    texts = [sql for number, sql in files_of(database, part).items() if number <= version]
    if part == "outbox":
        audit = "mysql.sql" if database == "mariadb" else f"{database}.sql"
        texts.append((files(__package__) / "sql" / "audit" / audit).read_text("utf-8"))
    for sql in texts:
        code = "".join(line for line in sql.splitlines(keepends=True) if not line.lstrip().startswith("--"))
        # Only a semicolon at the end of a line ends a statement, because comments contain others.
        for statement in re.split(r";$", code, flags=re.MULTILINE)[:-1]:
            yield DDL(statement.strip().replace("%", "%%"))  # type: ignore[no-untyped-call]


def refuse_another_outbox(connection: Connection) -> None:
    """The files would take any table of this name for theirs, and record it as up to date."""
    inspector = inspect(connection)
    name = TABLES["outbox"][0]
    if inspector.has_table(name) and "kafka_offset" not in (column["name"] for column in inspector.get_columns(name)):
        raise RuntimeError(f"the table {name} is not Postrider's; to keep it, define its model before add_tables")
