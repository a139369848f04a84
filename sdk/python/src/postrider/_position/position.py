"""Names a partition's row, reads an offset's mark, and decides where the partition starts. It does no I/O.

The row has the offset before which this database has finished everything. Kafka's only says what some member has read.
"""

import json
import time
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Literal

NONE = -1  # It stands for an offset or a row that does not exist.
METADATA_PREFIX = "postrider waiting="

Row = tuple[str, str]  # These are its stream and its key.
# A member has "saved" the offset in its database, which need not be this one. A "stale" one is of an earlier topic.
Mark = Literal["unmarked", "saved", "stale"]
Found = Literal["current", "older", "none"]  # A round compares a member's rows with those that it has last read.
Verdict = Literal["go-on", "go-back", "stop"]
# It holds the time at which this database began to keep the group's positions. No topic has such a name.
SINCE: Row = ("position *", "since")


@dataclass(frozen=True)
class PartitionOffsets:
    """What Kafka says of a partition."""

    offset: int
    mark: Mark
    log_start: int
    log_end: int
    topic_id: str = ""  # It is in hex, and empty if Kafka has no ids.
    leader_epoch: int = -1
    abandoned: bool = False  # The offset's owner did not hand the partition over.
    assigned: int = 0  # The offset's owner got the partition at this time.


@dataclass(frozen=True)
class TopicMarks:
    name: str
    topic_id: str
    marks: Collection[Mark]  # These are of the group's offsets in it.


def row_of(topic: str, topic_id: str, partition: int) -> Row:
    return f"position {topic}"[:255], f"{topic_id}:{partition}" if topic_id else str(partition)


def fields_of(metadata: str) -> dict[str, Any]:
    """Ignores what follows the JSON: the client appends a NUL, and can read past the end of metadata that has none."""
    with suppress(ValueError, RecursionError):
        if metadata.startswith(METADATA_PREFIX + "{"):
            return dict(json.JSONDecoder().raw_decode(metadata, len(METADATA_PREFIX))[0])
    return {}


def mark_of(fields: dict[str, Any], offset: int, topic_id: str) -> Mark:
    if type(fields.get("position")) is not int or fields["position"] != offset:
        return "unmarked"
    return "stale" if topic_id and (fields.get("topic_id") or topic_id) != topic_id else "saved"


def now_in_milliseconds() -> int:
    return time.time_ns() // 1_000_000


def is_missed(since: int, assigned: int) -> bool:
    """Tells a missing row that this database would have got from one of tables that are new, or were emptied."""
    return 0 < since < assigned


def start_of(facts: PartitionOffsets, row: int, since: int = 0) -> tuple[int, int]:
    """Returns where to read from, and the value to which the row must first be raised.

    If that is below the log's start, unread records are gone. A start beyond its end means that it was truncated.
    """
    missed = facts.mark == "saved" and row == NONE and is_missed(since, facts.assigned)
    offset = NONE if facts.mark == "stale" or missed else facts.offset
    # Members without positions stop before the last transaction marker.
    if facts.mark == "unmarked" and 0 <= offset == facts.log_start - 1:
        offset += 1
    if missed:  # This database needs all of it, so a log that no longer starts at 0 has a gap.
        row = 0
    if offset <= facts.log_end and (facts.mark == "unmarked" or row == NONE):
        row = max(row, offset)
    if row == NONE:
        return max(facts.log_start, offset), facts.log_start
    return max(facts.log_start, row if offset == NONE else min(offset, row)), row


def skipped_by(facts: PartitionOffsets, row: int) -> range:
    """Returns the offsets that an operator, or a member without positions, has moved the group past."""
    return (
        range(row, facts.offset)
        if facts.mark == "unmarked" and NONE < row < facts.offset <= facts.log_end
        else range(0)
    )


def may_join(cluster_id: str, topics: Collection[TopicMarks], rows: Collection[Row]) -> bool:
    """A database without positions must not take over a group that has them. The broker of dev outlives databases."""
    if cluster_id == "postrider-dev" or not any("saved" in topic.marks for topic in topics):
        return True
    wanted = {(row_of(topic.name, "", 0)[0], topic.topic_id) for topic in topics}
    return any((stream, key.rpartition(":")[0]) in wanted for stream, key in rows)


def after_round(
    *, same_server: bool, same_database: bool, same_table: bool, positions: Found, key_waits: bool
) -> Verdict:
    """A dump replaces one table after another, so events that were applied again meanwhile would lose their effects."""
    if positions == "none":  # Tests empty their tables, but keep their server and their database.
        return "go-on" if same_server and same_database else "stop"
    if same_server and not same_table and (positions == "older" or key_waits):
        return "stop"
    return "go-on" if same_server and same_table and positions == "current" else "go-back"


def replay_waits(offset: int, position: int, log_end: int) -> bool:
    """Reports whether the group has yet to read this offset. One beyond the log's end was in an earlier topic."""
    return position <= offset < log_end
