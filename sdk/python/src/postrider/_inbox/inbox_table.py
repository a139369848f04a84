"""The table inbox_events, which has a row for each event that the group has applied."""

import time
from collections.abc import Sequence
from datetime import UTC, datetime

from .._backlog.delivery import Delivery
from .._base.database import MYSQL, stored_time
from .._base.errors import LockedError, error_code
from .._base.port import Connection
from .._base.sql import numbered, on_primary, run, run_on_driver, session_setting
from .._position.server import POSTGRES_START
from .parked_table import ParkedTable
from .postgres import SET_FLAG

FIND = "SELECT processed_at FROM inbox_events WHERE consumer_group = :group AND event_id = :id"
_PRUNED = "SELECT 1 FROM inbox_horizon WHERE consumer_group = :group AND horizon > :time"
_INTO = "INSERT INTO inbox_events (consumer_group, event_id)"
_OWN = "WITH own AS MATERIALIZED (SELECT current_setting('lock_timeout') AS timeout)"
_BRIEFLY = "WHERE set_config('lock_timeout', '1s', true) || timeout IS NOT NULL ON CONFLICT DO NOTHING"
_THEN = (
    f"set_config('lock_timeout', (SELECT timeout FROM own), true), {SET_FLAG}, {POSTGRES_START}, "
    "CAST(pg_current_xact_id() AS text)"
)
_POSTGRES_ONE = f"{_OWN} {_INTO} SELECT :group, :id FROM own {_BRIEFLY} RETURNING processed_at, {_THEN}"
_POSTGRES_MANY = (
    f"{_OWN}, added AS ({_INTO} SELECT :group, id FROM own, unnest(CAST(:ids AS text[])) AS id {_BRIEFLY} "
    f"RETURNING processed_at) SELECT max(processed_at), {_THEN} FROM added HAVING count(*) = :count"
)
_OTHERS = {
    "mariadb": f"SET STATEMENT innodb_lock_wait_timeout = 1 FOR {_INTO} VALUES {{}}",
    "mysql": f"{_INTO} VALUES {{}}",
    "sqlite": f"{_INTO} VALUES {{}} ON CONFLICT DO NOTHING RETURNING processed_at",
}
_SET_WAIT = "SET SESSION innodb_lock_wait_timeout = {}"


class InboxTable:
    def __init__(self, group: str, parked: ParkedTable) -> None:
        self._group, self.parked = group, parked

    def add(self, connection: Connection, ids: list[str], *, contested: bool) -> Sequence[object] | None:
        """Returns a row's processed_at first, or None if any is a duplicate.

        On PostgreSQL, the server's start and the transaction's id come last.
        After a SELECT instead, two members could both go on. The server ends the wait for another member's row, so
        that only its key waits. The handler still runs with the session's own lock timeout.
        """
        database = connection.database
        row: dict[str, object] = {"group": self._group}
        if database != "postgres":
            values, parameters = numbered("(:group, {})", ids)
            statement, row = _OTHERS[database].format(values), row | parameters
        elif len(ids) == 1:
            statement, row["id"] = _POSTGRES_ONE, ids[0]
        else:
            statement, row["ids"], row["count"] = _POSTGRES_MANY, ids, len(ids)
        # MySQL takes two more statements, so only where a predecessor can hold a row.
        if shortens := database == "mysql" and contested:
            own_wait = int(session_setting(connection, "innodb_lock_wait_timeout"))
            run_on_driver(connection, _SET_WAIT.format(1), {})
        try:
            result = run_on_driver(connection, statement, row)
            return [True] if database in MYSQL else result.first()
        except Exception as error:
            if error_code(error) == "MySQL 1062":
                return None
            if error_code(error) in ("SQLSTATE 55P03", "MySQL 1205"):
                raise LockedError("another member's open transaction holds its inbox row") from error
            raise
        finally:
            if shortens and not connection.is_lost:
                run_on_driver(connection, _SET_WAIT.format(own_wait), {})

    def has(self, connection: Connection, event_id: str) -> bool:
        """Asks in a transaction of its own, because the read must not start a handler's snapshot."""
        with on_primary(connection):
            return bool(run(connection, FIND, {"group": self._group, "id": event_id}).rows)

    def has_any(self, connection: Connection, event_ids: Sequence[str]) -> bool:
        if not event_ids:
            return False
        listed, row = numbered("{}", event_ids)
        # The subquery hides the name from the planner, which would scan a group that its statistics lack.
        group = "(SELECT CAST(:group AS text))" if connection.database == "postgres" else ":group"
        find = f"SELECT 1 FROM inbox_events WHERE consumer_group = {group} AND event_id IN ({listed})"
        with on_primary(connection):
            return bool(run_on_driver(connection, find, row | {"group": self._group}).rows)

    def is_unfinished(self, connection: Connection, record: Delivery) -> bool:
        """Reports whether there is a row that an unfinished attempt inserted."""
        if connection.database in MYSQL:
            return self.parked.is_unfinished(connection, record)
        row = {"group": self._group, "id": record.id}
        return record.inbox_row is not None and bool(run(connection, FIND, row).scalar() == record.inbox_row)

    def before_horizon(self, connection: Connection, written: float) -> bool:
        """Reports whether `postrider inbox prune` may have deleted the row of an event from this Unix time."""
        if time.time() - written < 30 * 60:  # A prune keeps at least the last hour.
            return False
        # The margin allows for a producer whose clock is ahead of the database's.
        earliest = stored_time(connection.database, datetime.fromtimestamp(written - 5 * 60, UTC))
        # A plain read would use or start the handler's snapshot. This lock needs only the SELECT privilege.
        query = f"{_PRUNED} LOCK IN SHARE MODE" if connection.database in MYSQL else _PRUNED
        return bool(run_on_driver(connection, query, {"group": self._group, "time": earliest}).rows)
