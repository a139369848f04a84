"""Inserts an event's inbox row. The server ends the wait for another member's, so that only its key waits.

The handler still runs with the session's own lock timeout.
"""

from collections.abc import Sequence

from sqlalchemy import Connection, exc

from ._database import database_of
from ._errors import LockedError, error_code
from ._inbox_sql import run
from ._record import Record

_INTO = "INSERT INTO inbox_events (consumer_group, event_id)"
_INSERT = f"{_INTO} VALUES (:group, :id)"
_INSERTS = {
    "postgres": f"WITH own AS MATERIALIZED (SELECT current_setting('lock_timeout') AS timeout) {_INTO} "
    "SELECT :group, :id FROM own WHERE set_config('lock_timeout', '1s', true) || timeout IS NOT NULL "
    "ON CONFLICT DO NOTHING RETURNING processed_at, set_config('lock_timeout', (SELECT timeout FROM own), true), "
    "CAST(pg_current_xact_id() AS text)",
    "mariadb": f"SET STATEMENT innodb_lock_wait_timeout = 1 FOR {_INSERT}",
    "mysql": _INSERT,
    "sqlite": f"{_INSERT} ON CONFLICT DO NOTHING RETURNING processed_at",
}
_SHORTEN = "SET @postrider_lock_wait = @@SESSION.innodb_lock_wait_timeout, SESSION innodb_lock_wait_timeout = 1"
_RESTORE = "SET SESSION innodb_lock_wait_timeout = @postrider_lock_wait"


def add_row(connection: Connection, record: Record) -> Sequence[object] | None:
    """Returns processed_at first, and on PostgreSQL the transaction's id last, or None for a duplicate.

    After a SELECT instead, two members could both go on.
    """
    database, row = database_of(connection.dialect), {"group": record.group, "id": record.id}
    # MySQL takes two more statements, so only where a predecessor can hold the row.
    shortens = database == "mysql" and (record.is_contested or record.is_replay or record.attempts > 1)
    if shortens:
        connection.exec_driver_sql(_SHORTEN)
    try:
        result = run(connection, _INSERTS[database], row)
        return [True] if database in ("mysql", "mariadb") else result.first()
    except exc.DBAPIError as error:
        if error_code(error) == "MySQL 1062":
            return None
        if error_code(error) in ("SQLSTATE 55P03", "MySQL 1205"):
            raise LockedError("another member's open transaction holds its inbox row") from error
        raise
    finally:
        if shortens and not connection.invalidated:
            connection.exec_driver_sql(_RESTORE)
