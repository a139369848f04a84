"""Inserts events' inbox rows. The server ends the wait for another member's, so that only its key waits.

The handler still runs with the session's own lock timeout.
"""

from collections.abc import Sequence

from sqlalchemy import Connection, exc

from .._base.database import database_of
from .._base.errors import LockedError, error_code
from .._base.sql import numbered, run_on_driver, session_setting
from .._position.server import POSTGRES_START
from .postgres import SET_FLAG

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


def add_rows(connection: Connection, group: str, ids: list[str], *, contested: bool) -> Sequence[object] | None:
    """Returns a row's processed_at first, or None if any is a duplicate.

    On PostgreSQL, the server's start and the transaction's id come last.
    After a SELECT instead, two members could both go on.
    """
    database = database_of(connection.dialect)
    row: dict[str, object] = {"group": group}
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
        _, rows = run_on_driver(connection, statement, row)
        return [True] if database in ("mysql", "mariadb") else next(iter(rows), None)
    except exc.DBAPIError as error:
        if error_code(error) == "MySQL 1062":
            return None
        if error_code(error) in ("SQLSTATE 55P03", "MySQL 1205"):
            raise LockedError("another member's open transaction holds its inbox row") from error
        raise
    finally:
        if shortens and not connection.invalidated:
            run_on_driver(connection, _SET_WAIT.format(own_wait), {})
