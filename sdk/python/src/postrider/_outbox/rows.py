"""Turns events into rows of an outbox, and inserts those. All values are checked before the first INSERT."""

import uuid
from collections.abc import Iterator, Mapping
from dataclasses import KW_ONLY, dataclass, field
from datetime import datetime, tzinfo
from itertools import groupby

from .._base.database import TableName, stored_time
from .._base.port import Connection
from .fields import check_id, check_names, expression_types, headers_value
from .payload import payload_value
from .schedule import due_value
from .table import OutboxTable, require_columns

Row = dict[str, object]

_ARGUMENTS = frozenset(("event_id", "event_type", "payload", "aggregate_type", "aggregate_id", "headers"))
_PACKET_LENGTH = 1_000_000
_NULL_BY_DEFAULT = frozenset(("headers", "topic", "message_key", "next_retry_at"))


@dataclass(slots=True)
class NewEvent:
    """An event for write_events. Its fields are the arguments of write_event, with any other columns in a mapping."""

    event_type: str
    payload: object = field(repr=False)
    _: KW_ONLY
    aggregate_type: str
    aggregate_id: str | int | uuid.UUID
    event_id: str | uuid.UUID | None = None
    topic: str | None = None
    message_key: str | int | uuid.UUID | None = None
    headers: Mapping[str, str] | None = field(default=None, repr=False)
    not_before: datetime | None = None
    columns: Mapping[str, object] = field(default_factory=dict, repr=False)

    def __post_init__(self) -> None:
        check_id("aggregate_id", self.aggregate_id)
        if self.event_id is not None:
            check_id("event_id", self.event_id)
        if self.columns and (repeated := _ARGUMENTS.intersection(self.columns)):
            raise TypeError(f"columns has {min(repeated)}, which is an argument of its own; pass it only as that")


def row_of(event: NewEvent, table: OutboxTable, zone: tzinfo | None, trace: Mapping[str, str]) -> Row:
    row: Row = {
        "event_id": str(event.event_id or uuid.uuid4()),
        "aggregate_type": event.aggregate_type,
        "aggregate_id": str(event.aggregate_id),
        "event_type": event.event_type,
        "payload": payload_value(event.payload, table),
    }
    if (event.headers or trace) and (encoded := headers_value(event.headers, table, trace)):
        row["headers"] = encoded
    if event.topic is not None:
        row["topic"] = event.topic
    if (key := event.message_key) is not None:
        row["message_key"] = str(key) if table.is_own and isinstance(key, int | uuid.UUID) else key
    for name, value in event.columns.items():
        # The times of another table may be local ones, so they pass as they are.
        if table.is_own and isinstance(value, datetime) and value.utcoffset() is not None:
            value = stored_time(table.database, value)
        row[name] = value
    if event.not_before is not None:
        if "next_retry_at" in event.columns:
            raise ValueError("not_before and next_retry_at fill the same column; pass only not_before")
        if (due := due_value(event.not_before, zone, table)) is not None:
            row["next_retry_at"] = due
    check_names(row, table)
    return row


def insert(
    connection: Connection, outbox: TableName, table: OutboxTable, rows: list[Row], *, unless_taken: bool = False
) -> bool:
    """Reports whether it has inserted any. Neighbours with the same columns share a statement."""
    names = {name for row in rows for name in row}
    require_columns(connection, outbox, names)
    if table.is_own and (optional := dict.fromkeys(names & _NULL_BY_DEFAULT)):
        rows = [optional | row for row in rows]
    sql = expression_types()
    computes = any(issubclass(kind, sql) for kind in {type(value) for row in rows for value in row.values()})

    def computed_in(row: Row) -> Row:
        return {name: value for name, value in row.items() if isinstance(value, sql)} if computes else {}

    has_inserted = False
    for _, neighbours in groupby(
        rows, lambda row: id(row) if computes and computed_in(row) else (row.keys(), type(row["payload"]))
    ):
        part = list(neighbours)
        if computed := computed_in(part[0]):
            part = [{name: value for name, value in part[0].items() if name not in computed}]
        has_inserted |= connection.insert(outbox, part, computed, unless_taken=unless_taken)
    return has_inserted


def packets(rows: list[Row]) -> Iterator[list[Row]]:
    """Splits rows for an adapter that would send them all at once, beyond MySQL's max_allowed_packet."""
    packet, size = list[Row](), 0
    for row in rows:
        length = sum(len(value) if isinstance(value, str | bytes) else 16 for value in row.values())
        if packet and size + length > _PACKET_LENGTH:
            yield packet
            packet, size = [], 0
        packet.append(row)
        size += length
    yield packet
