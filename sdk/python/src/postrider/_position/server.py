"""Tells one run of a database server from another, and a table from one that has replaced it."""

import time
from dataclasses import dataclass

from .._base.database import for_text
from .._base.errors import OutageError
from .._base.port import Connection
from .._base.sql import as_text, quoted_schema, run

# Each event asks for this. EXTRACT would compute it as a numeric, which is slower.
POSTGRES_START = "CAST(date_part('epoch', pg_postmaster_start_time()) * 1000 AS bigint)"
# A dump adds the key after the rows. Until then, the table looks as if a test had emptied it.
_POSTGRES = (
    f"SELECT {POSTGRES_START}, (SELECT oid FROM pg_database WHERE datname = current_database()), oid FROM pg_class "
    "WHERE oid = to_regclass(:table) AND (relhasindex OR relkind <> 'r')"
)
_VARIABLES = (
    "SHOW GLOBAL VARIABLES WHERE Variable_name IN "
    "('wsrep_on', 'group_replication_group_name', 'server_uuid', 'server_id', 'hostname', 'port')"
)
_STATUS = "SHOW GLOBAL STATUS WHERE Variable_name IN ('Uptime', 'wsrep_cluster_state_uuid')"
_CREATE_TIME = 11  # This is its column in SHOW TABLE STATUS.
_TOLERANCE = 2


@dataclass(frozen=True)
class Server:
    name: str  # The nodes of a cluster that replicates synchronously have one name, and no start.
    node: str = ""
    started: float = 0
    uncertainty: float = 0  # It may have started so many seconds earlier.
    database: object = None  # Only PostgreSQL tells a recreated one.

    def is_same(self, other: "Server") -> bool:
        earlier, later = (self, other) if self.started < other.started else (other, self)
        return self.name == other.name and later.started - later.uncertainty - earlier.started <= _TOLERANCE


def server_and_table(connection: Connection) -> tuple[Server, object]:
    """Returns the server, and a value that changes when inbox_watermarks is created again."""
    if connection.database == "sqlite":
        return Server(""), None
    schema = quoted_schema(connection)
    if connection.database == "postgres":
        if found := run(connection, _POSTGRES, {"table": f"{schema}.inbox_watermarks"}).first():
            return Server(str(found[0]), database=found[1]), found[2]
        raise OutageError("inbox_watermarks has no primary key, as while a dump is being loaded")
    [status] = connection.execute(f"SHOW TABLE STATUS FROM {for_text(schema)} LIKE 'inbox_watermarks'").rows
    # The time is shown in the session's zone, which can differ among the pool's connections.
    created = run(connection, "SELECT UNIX_TIMESTAMP(:time)", {"time": status[_CREATE_TIME]}).scalar()
    return mysql_server(connection), created


def mysql_server(connection: Connection) -> Server:
    facts = {name: as_text(value) for name, value in run(connection, _VARIABLES).rows}
    began = time.monotonic()
    facts |= {name: as_text(value) for name, value in run(connection, _STATUS).rows}
    now = run(connection, "SELECT UNIX_TIMESTAMP()").scalar()
    return server_from(facts, int(now), time.monotonic() - began)


def server_from(facts: dict[str, str], now: int, took: float) -> Server:
    node = facts.get("server_uuid") or " ".join(facts.get(name, "") for name in ("server_id", "hostname", "port"))
    galera = facts.get("wsrep_on") == "ON" and facts.get("wsrep_cluster_state_uuid")
    if cluster := galera or facts.get("group_replication_group_name"):
        return Server(cluster, node)
    return Server(node, node, now - int(facts["Uptime"]), took)
