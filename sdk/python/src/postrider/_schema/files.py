"""The SQL that creates the tables. The files are copies of those that `postrider schema apply` runs."""

import hashlib
import re
from collections.abc import Collection, Iterator
from importlib.resources import files
from typing import Literal, get_args

from .._base.database import Database, TableName, quoted

Part = Literal["outbox", "inbox"]
Payload = Literal["json", "bytes"]

DEFAULT_OUTBOX = "outbox_events"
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


def check_payload(payload: Payload) -> None:
    if payload not in get_args(Payload):
        raise ValueError(f'payload is {payload!r}; use "json" or "bytes"')


def check_outbox(outbox: str) -> None:
    schema, _, table = outbox.rpartition(".")
    reserved = {VERSION_TABLE, *TABLES["outbox"], *TABLES["inbox"]} - {DEFAULT_OUTBOX}
    if not table or table.lower() in reserved or "." in schema or len(table.encode()) > 63:
        raise ValueError(f"outbox is {outbox!r}; use table or schema.table, with up to 63 bytes for a name of its own")


def statements(
    database: Database, part: Part, outbox: TableName, payload: Payload, version: int = VERSION
) -> Iterator[str]:
    """Returns one statement at a time, because some drivers take no more. Running them twice changes nothing."""
    texts = [sql for number, sql in files_of(database, part).items() if number <= version]
    if part == "outbox":
        audit = "mysql.sql" if database == "mariadb" else f"{database}.sql"
        texts.append((files(__package__) / "sql" / "audit" / audit).read_text("utf-8"))
    for sql in texts:
        code = "".join(line for line in sql.splitlines(keepends=True) if not line.lstrip().startswith("--"))
        if payload == "json":  # Only PostgreSQL has bytea, which would misread a string's backslashes.
            code = re.sub(r"^(    payload +)BYTEA,", r"\1JSON,", code, flags=re.MULTILINE)
        # Only a semicolon at the end of a line ends a statement, because comments contain others.
        for statement in re.split(r";$", code, flags=re.MULTILINE)[:-1]:
            yield relocated(statement.strip(), database, outbox) if part == "outbox" else statement.strip()


def relocated(sql: str, database: Database, outbox: TableName) -> str:
    """Renames the outbox, and moves its bookkeeping tables to its schema, as `postrider schema apply` does."""
    # An index's name must be unique in its schema, and fit 63 bytes.
    prefix = re.sub(r"^[0-9]|[^a-z0-9_]", "_", outbox.name.lower())
    if prefix != outbox.name or len(prefix) > 40:
        prefix = f"{prefix[:40]}_{hashlib.sha256(outbox.name.encode()).hexdigest()[:8]}"

    def rename(match: re.Match[str]) -> str:
        if match[0].startswith("--"):
            return match[0]
        if match[0].startswith(f"{DEFAULT_OUTBOX}_"):
            return prefix + match[0].removeprefix(DEFAULT_OUTBOX)
        renamed = match[0] == DEFAULT_OUTBOX and outbox.name != DEFAULT_OUTBOX
        name = quoted(database, outbox.name) if renamed else match[0]
        return f"{quoted(database, outbox.schema)}.{name}" if outbox.schema else name

    return re.sub(rf"--.*|\b(?:outbox_\w+|{VERSION_TABLE})\b", rename, sql)


def refuse_another_outbox(outbox: TableName, columns: Collection[str], remedy: str) -> None:
    """The files would take any existing table of this name for theirs, and record it as up to date."""
    if "kafka_offset" not in columns:
        raise RuntimeError(f"the table {outbox} is not Postrider's; to keep it, {remedy}")
