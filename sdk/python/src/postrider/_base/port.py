"""The database as the library's own statements see it. An adapter provides this on its ORM's connections."""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Any, Protocol

from .database import Database, TableName


@dataclass(slots=True)
class Result:
    count: int  # A statement that returns no rows has found so many.
    rows: Sequence[Sequence[Any]]

    def first(self) -> Sequence[Any] | None:
        return self.rows[0] if self.rows else None

    def scalar(self) -> Any:  # noqa: ANN401 - It is whatever the driver makes of the column.
        return self.rows[0][0] if self.rows else None

    def scalars(self) -> list[Any]:
        return [row[0] for row in self.rows]


@dataclass(frozen=True)
class Expression:
    """A column's value that the server computes. Its SQL calls the argument :value."""

    sql: str
    value: object


class Transaction(Protocol):
    """Its block ends with a commit, or with a rollback for an exception, unless it has ended before."""

    @property
    def is_active(self) -> bool: ...

    def commit(self) -> None: ...

    def rollback(self) -> None: ...


class Connection(ABC):
    """Statements name their values as :name, and escape any other colon with a backslash. Errors are the ORM's."""

    database: Database
    source: object  # It has come from this engine or pool, which is the key to what all of those connections share.

    @property
    @abstractmethod
    def driver(self) -> Any:  # noqa: ANN401
        """Returns the driver's own connection."""

    @property
    @abstractmethod
    def info(self) -> dict[Any, Any]:
        """Returns a dict that lasts as long as the driver's connection."""

    @property
    def catalog(self) -> dict[str, Any]:
        """Returns a dict for what is known of the tables. Connections that see the same tables may share it."""
        known: dict[str, Any] = self.info.setdefault("postrider_tables", {})
        return known

    @property
    @abstractmethod
    def is_lost(self) -> bool:
        """Reports whether it has been disconnected or discarded."""

    @abstractmethod
    def execute(self, statement: str, values: Mapping[str, object] | None = None) -> Result:
        """Ignores the values that the statement does not name."""

    def execute_on_driver(self, statement: str, values: Mapping[str, object]) -> Result:
        """May bypass the ORM, to save time. It is for the statements of every event, inside its transaction."""
        return self.execute(statement, values)

    def read_catalog(self, statement: str, values: Mapping[str, object]) -> Result:
        return self.execute(statement, values)

    @abstractmethod
    def insert(
        self, table: TableName, rows: list[dict[str, object]], computed: Mapping[str, object], *, unless_taken: bool
    ) -> bool:
        """Inserts rows with the same columns, as the service's own statement would, and reports whether any is new.

        computed has the further columns, each with an Expression or one of the ORM's. unless_taken is PostgreSQL's
        ON CONFLICT DO NOTHING.
        """

    @abstractmethod
    def outboxes(self) -> list[TableName]:
        """Returns the tables to which a handler may write events."""

    @abstractmethod
    def begin(self) -> AbstractContextManager[Transaction]: ...

    @abstractmethod
    def begin_nested(self) -> AbstractContextManager[Transaction]:
        """Sets a savepoint."""

    @abstractmethod
    def autocommit(self) -> AbstractContextManager[object]:
        """Lets each statement of a block commit by itself. Only MySQL and MariaDB need this."""

    @abstractmethod
    def require_transaction(self) -> None:
        """Fails unless the next statement will commit or roll back with the connection's transaction."""

    @abstractmethod
    def rollback(self) -> None:
        """Ends whatever transaction is still open."""

    @abstractmethod
    def discard(self) -> None:
        """Disconnects, so that the pool makes a new connection."""

    @abstractmethod
    def close(self) -> None:
        """Gives the connection back."""
