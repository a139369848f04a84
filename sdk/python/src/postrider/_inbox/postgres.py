"""Finds out whether a handler has ended the inbox's transaction on PostgreSQL, mostly without a query.

A driver's status is not enough, because it can begin another transaction unasked. So the inbox's INSERT also sets a
flag: a setting that means nothing to a running transaction, ends with it, and is reported to the driver from
PostgreSQL 14 on.
"""

from collections.abc import Callable

from .._base.port import Connection
from .._base.sql import run_on_driver

_FLAG = "default_transaction_read_only"
SET_FLAG = f"set_config('{_FLAG}', 'on', true)"
_IDLE, _IN_TRANSACTION = 0, 2
# This needs no table, for which a handler's SET LOCAL ROLE could have taken the privilege.
_NOT_ABORTED = "SELECT pg_catalog.pg_xact_status(CAST(CAST(:transaction AS text) AS xid8)) <> 'aborted'"
# A COMMIT has to read such a cursor, and so fails.
FORBID_COMMIT = "DECLARE postrider_batch CURSOR WITH HOLD FOR SELECT 1 / CAST(floor(random()) AS int)"
ALLOW_COMMIT = "CLOSE postrider_batch"


def flag(connection: Connection) -> str | None:
    """Returns "on" or "off", or None if the driver or the server does not say."""
    driver = connection.driver
    if hasattr(driver, "get_settings"):  # It is asyncpg.
        return getattr(driver.get_settings(), _FLAG, None)
    info = getattr(driver, "info", None)
    return info.parameter_status(_FLAG) if info else None


def has_ended(connection: Connection, flag_before: str | None) -> bool:
    """This can miss an end, so only is_intact proves that there was none."""
    now = flag(connection) if flag_before == "off" else None
    return now == "off" if now else _status(connection.driver) == _IDLE


def is_intact(connection: Connection, flag_before: str | None, transaction: object) -> bool:
    """Reports whether the inbox row has been committed, or will be by a COMMIT."""
    if flag_before == "off" and flag(connection) == "on" and _status(connection.driver) == _IN_TRANSACTION:
        return True
    return bool(run_on_driver(connection, _NOT_ABORTED, {"transaction": transaction}).scalar())


def keep_in_transaction(driver: object, rollback: Callable[[], object]) -> None:
    """Precedes a handler's statement.

    psycopg2 and asyncpg miss a handler's own ROLLBACK or COMMIT, and would let each later statement commit by itself.
    After their own rollback, they begin another transaction.
    """
    if _status(driver) == _IDLE:
        rollback()


def _status(driver: object) -> int | None:
    """asyncpg does not tell a failed transaction from a sound one."""
    if hasattr(driver, "is_in_transaction"):
        return None if driver.is_in_transaction() else _IDLE
    return getattr(getattr(driver, "info", None), "transaction_status", None)
