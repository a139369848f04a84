"""Checks that the consumer can use its tables, with statements that change nothing."""

from .._base.database import MYSQL
from .._base.errors import ConsumerError, stated
from .._base.port import Connection
from .._base.sql import EMPTY_WRITE, run

_NO_TABLE = ("SQLSTATE 42P01", "MySQL 1146", "SQLITE_ERROR")


def check_tables(connection: Connection, *, positions: bool) -> None:
    mysql = connection.database in MYSQL
    insert = "INSERT INTO {0} SELECT * FROM {0} p WHERE 1 = 0"
    parked = insert + (" ON DUPLICATE KEY UPDATE inbox_parked.topic = ''" if mysql else "")
    update = "UPDATE {0} SET version = version, updated_at = updated_at WHERE consumer_group = '' AND stream IS NULL"
    for table, privileges, statements in (
        ("inbox_events", "SELECT, INSERT", [insert]),
        ("inbox_horizon", "SELECT", ["SELECT horizon FROM {0} WHERE 1 = 0"]),
        ("inbox_parked", "SELECT, INSERT, DELETE" + ", UPDATE" * mysql, [parked, EMPTY_WRITE]),
        ("inbox_watermarks", "SELECT, INSERT, UPDATE", [insert, update] if positions else []),
    ):
        try:
            for statement in statements:
                run(connection, statement.format(table))
        except Exception as error:
            if not (found := stated(error)):
                raise
            connection.rollback()
            if found.code in _NO_TABLE:
                raise ConsumerError(f"the table {table} is missing; run postrider schema apply --only inbox") from error
            if found.lacks_grant:
                grant = f"GRANT {privileges} ON {table} TO {_user(connection, mysql=mysql)}"
                raise ConsumerError(f"a privilege is missing; run {grant}") from error
            raise


def _user(connection: Connection, *, mysql: bool) -> str:
    if not mysql:
        return str(connection.execute("SELECT quote_ident(current_user)").scalar())
    name, _, host = connection.execute("SELECT current_user()").scalar().rpartition("@")
    return "@".join(f"`{part.replace('`', '``')}`" for part in (name, host))
