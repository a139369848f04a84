"""One round in the database: it finds out whether that can have lost effects, and only then saves the positions."""

import logging
from collections.abc import Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Protocol

from .._base.errors import independent_of_event
from .._base.port import Connection
from .._base.tracing import untraced
from .._schema.grants import check_tables
from .position import (
    NONE,
    SINCE,
    Found,
    PartitionOffsets,
    Row,
    after_round,
    is_missed,
    now_in_milliseconds,
    skipped_by,
    start_of,
)
from .position_table import PositionTable, Rises
from .server import Server

log = logging.getLogger("postrider")


@dataclass(frozen=True)
class Round:
    rows: dict[Row, int]
    missing: set[Row]  # The round has inserted these, because the tables are new or were emptied.
    started: Mapping[Row, PartitionOffsets]
    outages: int  # So many came before it, or were found by it.
    server: Server
    table: object


class Connections(Protocol):
    """The inbox's connections, which let no handler run until a round has settled their outages."""

    outages: int
    settled_outages: int
    server: Server | None

    def connect(self) -> AbstractContextManager[Connection]: ...


class Positions:
    def __init__(self, connections: Connections, group: str) -> None:
        self._connections, self._group = connections, group
        self._tables: dict[str, object] = {}  # Each node of a cluster has created the table at a time of its own.
        self.known_streams: set[str] = set()  # The database had positions of these before the first join.
        self.is_stopped = False

    def read(self) -> dict[Row, int]:
        """Precedes the first join."""
        with untraced(), self._connections.connect() as connection, independent_of_event():
            table = PositionTable(connection, self._group)
            with table.round():
                rows, server, identity = table.inspect()
        self.known_streams, self._tables = {stream for stream, _ in rows}, {server.node: identity}
        self._connections.server = server
        return rows

    def save(
        self,
        rises: Rises,
        starts: Mapping[Row, PartitionOffsets],
        assigned: Mapping[Row, int],
        *,
        key_waits: bool = False,
    ) -> Round:
        connections = self._connections
        with untraced(), connections.connect() as connection, independent_of_event():
            outages, known = connections.outages, connections.server
            if outages != connections.settled_outages:  # A round uses only some of the tables.
                check_tables(connection, positions=True)
                connection.rollback()
            table = PositionTable(connection, self._group)
            with table.round():
                rows, server, identity = table.inspect()
                same_server = not known or known.is_same(server)
                missing = {row for row in rises if row not in rows}
                restored = {r for r in missing if not same_server or is_missed(rows.get(SINCE, 0), assigned.get(r, 0))}
                verdict = after_round(
                    same_server=same_server,
                    same_database=not known or known.database == server.database,
                    same_table=self._tables.get(server.node, identity) == identity,
                    positions=_compare(rises, rows, restored),
                    key_waits=key_waits,
                )
                if verdict != "go-on":
                    connections.outages, outages = connections.outages + 1, outages + 1
                if verdict == "stop":
                    self.is_stopped = True
                    return Round({}, set(), {}, outages, server, identity)
                if not same_server:
                    log.warning("the database of %s is another server now, or has restarted", self._group)
                changes = {row: (NONE, 0 if row in restored else rises[row][1]) for row in missing}
                if outages == connections.settled_outages:
                    changes |= {row: rise for row, rise in rises.items() if row in rows and rise[0] < rise[1]}
                missing |= starts.keys() - rows.keys()
                rows = self._write(table, rows, changes, starts)
            return Round(rows, missing - restored, starts, outages, server, identity)

    def settle(self, result: Round) -> None:
        """Lets handlers run again, once the partitions that must go back have been halted."""
        self._tables[result.server.node] = result.table
        self._connections.server, self._connections.settled_outages = result.server, result.outages

    def _write(
        self, table: PositionTable, rows: dict[Row, int], changes: Rises, starts: Mapping[Row, PartitionOffsets]
    ) -> dict[Row, int]:
        """Returns the positions as they are afterwards."""
        changes = dict(changes) if SINCE in rows else {**changes, SINCE: (NONE, now_in_milliseconds())}
        for row, facts in starts.items():
            self._warn_of_omissions(row, facts, rows)
            if (stored := rows.get(row, NONE)) < (needed := start_of(facts, stored, rows.get(SINCE, 0))[1]):
                changes[row] = stored, needed
        table.insert({row: rise for row, rise in changes.items() if row not in rows})
        table.lift({row: rise for row, rise in changes.items() if row in rows})
        return {row: at for row, at in (table.read() if changes else rows).items() if row != SINCE}

    def _warn_of_omissions(self, row: Row, facts: PartitionOffsets, rows: Mapping[Row, int]) -> None:
        """Precedes the write that removes the evidence."""
        topic, partition = row[0].removeprefix("position "), row[1].rpartition(":")[2]
        if skipped := skipped_by(facts, rows.get(row, NONE)):
            log.warning(
                "the group %s was moved past the offsets %d to %d of %s[%s], so this database will never get them, "
                "unless a member without positions has applied them",
                *(self._group, skipped[0], skipped[-1], topic, partition),
            )
        if row in rows or not facts.topic_id:
            return
        if earlier := [at for (stream, key), at in rows.items() if stream == row[0] and key.endswith(f":{partition}")]:
            log.warning(
                "the topic %s was recreated, and this database had reached offset %d of the old %s[%s]; "
                "the group %s will never get what followed there",
                *(topic, earlier[-1], topic, partition, self._group),
            )


def _compare(rises: Rises, rows: Mapping[Row, int], restored: set[Row]) -> Found:
    if rises and not rows.keys() - {SINCE}:
        return "none"
    return "older" if restored or any(rows.get(row, last) < last for row, (last, _) in rises.items()) else "current"
