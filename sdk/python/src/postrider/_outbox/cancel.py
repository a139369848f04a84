"""Deletes a scheduled event, if it is certain that no relay will publish it. These are the rules of the Go writer."""

import re
import uuid
import zlib
from collections.abc import Callable
from datetime import UTC, datetime, timedelta, tzinfo

from .._base.database import TableName, for_text, quoted
from .._base.errors import error_code
from .._base.port import Connection
from .fields import check_names
from .table import OutboxTable, describe

_UNTRIED = "status = 'NEW' AND retry_count = 0 AND last_error IS NULL"
_DISCARD = "in log-only mode, cancel the event with: postrider events discard EVENT_ID"
# A state table in another schema counts too, unless it stands beside another outbox of this name.
_HAS_STATE = """SELECT 1 FROM pg_class s JOIN pg_class t ON t.oid = to_regclass(:outbox) WHERE s.relname = :state
    AND NOT EXISTS (SELECT 1 FROM pg_class o
        WHERE o.relname = t.relname AND o.relnamespace = s.relnamespace AND o.oid <> t.oid)"""


def cancel(
    connection: Connection,
    outbox: TableName,
    event_id: object,
    flush: Callable[[], None],
    time_zone: tzinfo | None,
    untried: str | None,
) -> bool:
    """flush sends the changes that the ORM still holds."""
    if not isinstance(event_id, str | uuid.UUID | None):
        raise TypeError(f"event_id is a {type(event_id).__name__}; pass the id that write_event has returned")
    connection.require_transaction()
    flush()
    target = describe(connection, outbox)
    if "next_retry_at" not in target.types:
        raise RuntimeError(f"{outbox} is missing or hidden, or has no next_retry_at; create or grant it")
    if not target.is_own and not untried:
        raise RuntimeError(
            f"in {outbox}, a scheduled row cannot be told from a failed one; "
            "pass untried, an SQL condition for rows that no relay has tried to send"
        )
    if not event_id or not _can_be_id(str(event_id), target):
        return False

    in_time, row = _not_due(target, time_zone), {"id": str(event_id)}
    # CASE hides these columns from the planner, whose search of their indexes would lock ranges of other writers.
    condition = f"CASE WHEN ({for_text(untried or _UNTRIED)}) AND {in_time} THEN 1 ELSE 0 END = 1"
    cancelable = f"FROM {_name(target, outbox.schema, outbox.name)} WHERE event_id = :id AND {condition}"
    if target.database == "postgres":
        with connection.begin_nested() as savepoint:  # It undoes a deletion that came too late, or an error.
            _rule_out_log_only(connection, outbox, target)
            # WHERE is evaluated before any wait for the row's lock, and RETURNING after it.
            if not (canceled := bool(connection.execute(f"DELETE {cancelable} RETURNING {in_time}", row).scalar())):
                savepoint.rollback()
            return canceled
    if target.database != "sqlite":
        _rule_out_log_only(connection, outbox, target)
        # Locking a missing id would block other writers, and locking a row in flight would block its relay. The lock
        # also precedes the DELETE, because a statement's clock stands still while it waits.
        if not all(
            connection.execute(f"SELECT 1 {cancelable} LIMIT 1{lock}", row).rows for lock in ("", " FOR UPDATE")
        ):
            return False
    return connection.execute(f"DELETE {cancelable}", row).count > 0


def _can_be_id(event_id: str, table: OutboxTable) -> bool:
    try:
        check_names({"event_id": event_id}, table)
    except ValueError:
        return False
    return table.types.get("event_id") != "uuid" or bool(re.fullmatch(r"(?i)([0-9a-f]{4}-?){7}[0-9a-f]{4}", event_id))


def _not_due(table: OutboxTable, zone: tzinfo | None) -> str:
    """Relays look for a cancellation only if a row is due after its creation. The second covers both roundings."""
    if table.database == "sqlite":
        return "julianday(next_retry_at) > julianday('now', '+1 second')"
    postgres, zone = table.database == "postgres", UTC if table.is_own else zone
    if not zone or table.types["next_retry_at"].endswith("with time zone"):
        return f"next_retry_at > {'clock_timestamp()' if postgres else 'NOW(6)'} + INTERVAL '1' SECOND"
    # Around a change of the offset, the database's clock may be on its other side.
    around = (datetime.now(UTC) + timedelta(minutes=minutes) for minutes in (-1, 1))
    offset = max(at.astimezone(zone).utcoffset() or timedelta() for at in around)
    now = "(clock_timestamp() AT TIME ZONE 'UTC')" if postgres else "UTC_TIMESTAMP(6)"
    return f"next_retry_at > {now} + INTERVAL '{int(offset.total_seconds()) + 1}' SECOND"


def _rule_out_log_only(connection: Connection, outbox: TableName, table: OutboxTable) -> None:
    """In log-only mode, relays publish from the change log, where deleting a row recalls nothing."""
    name = outbox.name.encode()
    stem = outbox.name if len(name) <= 48 else f"{name[:39].decode(errors='ignore')}_{zlib.crc32(name):08x}"
    state = f"{stem}_parked_state"
    names = {"outbox": quoted(table.database, outbox.schema, outbox.name), "state": state}
    if table.database == "postgres" and not connection.execute(_HAS_STATE, names).rows:
        return
    # MySQL's catalog hides the tables that a user has no privilege on, so only this query shows that there is none.
    try:
        log_only = connection.execute(f"SELECT 1 FROM {_name(table, outbox.schema, state)} WHERE seq > 0 LIMIT 1").rows
    except Exception as error:
        if error_code(error) == "MySQL 1146":
            return
        if not error_code(error).startswith(("MySQL 1142", "MySQL 1143", "SQLSTATE 42")):
            raise
        grant = f"grant this user SELECT on {state}, or on MySQL on its database"
        raise RuntimeError(f"log-only mode cannot be ruled out; {grant}; {_DISCARD}") from error
    if log_only:
        raise RuntimeError(f"the outbox is relayed from the change log (relay.after_send: leave); {_DISCARD}")


def _name(table: OutboxTable, schema: str | None, name: str) -> str:
    return for_text(quoted(table.database, schema, name))
