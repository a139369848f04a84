"""The supported databases, and their forms of names and times."""

from datetime import UTC, datetime
from typing import Literal, NamedTuple

Database = Literal["postgres", "mysql", "mariadb", "sqlite"]
MYSQL = ("mysql", "mariadb")


class TableName(NamedTuple):
    name: str
    schema: str | None = None

    def __str__(self) -> str:
        return f"{self.schema}.{self.name}" if self.schema else self.name


def quoted(database: Database, *parts: str | None) -> str:
    """Leaves a percent sign for the adapter to escape."""
    mark = "`" if database in MYSQL else '"'
    return ".".join(mark + part.replace(mark, mark * 2) + mark for part in parts if part)


def for_text(sql: str) -> str:
    """Keeps a statement from taking a colon for a value's name."""
    return sql.replace(":", r"\:")


def rfc3339(at: datetime) -> str:
    """This is the form of the times in headers, and in the tables on SQLite."""
    return at.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def stored_time(database: Database, at: datetime) -> datetime | str:
    """Converts a time with a zone for Postrider's tables. MySQL's drivers would drop the zone."""
    if database == "sqlite":
        return rfc3339(at)
    return at if database == "postgres" else at.astimezone(UTC).replace(tzinfo=None)
