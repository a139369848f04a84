"""Says what a partition waits for: in its offset's metadata, for the commands and the console, and in the status."""

import json
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from typing import Any

from .._backlog.partition import Snapshot
from .._backlog.waits import OVERDUE_AFTER, REPORT_AFTER, Blocker
from .._position.position import METADATA_PREFIX
from .status import Wait

METADATA_BYTES = 1024
# A backlog is reported before a reader can take its offset for that of a consumer that hangs.
_STANDING_AFTER = 3


def encode(fields: dict[str, Any]) -> str:
    """The client appends a NUL. In the other libraries' form, released commands would take it for part of the name."""
    return METADATA_PREFIX + json.dumps(fields, separators=(",", ":"))


def metadata(fields: dict[str, Any], snapshot: Snapshot) -> str:
    """Anyone who may describe the group can read this, so it holds no key, payload or error text."""
    now, summary = datetime.now(UTC), snapshot.waits
    if not summary.keys and snapshot.still_for < _STANDING_AFTER:
        return encode(fields)
    partition: dict[str, Any] = {"partition": snapshot.place[1], "keys": summary.keys}
    if summary.awaits_original:  # It waits for the group's members, so they must not wait for it.
        partition["awaits_original"] = True
    report = {**fields, "at": _stamp(now), "partitions": [partition]}
    # The oldest event of each kind comes first, so that harmless waits do not crowd out a failure.
    oldest = summary.oldest_of_kinds
    chosen = [_event(b, now) for b in (*oldest, *(b for b in summary.oldest if b not in oldest))]
    while True:
        partition["events"] = sorted(chosen, key=lambda event: event["offset"])
        encoded = encode(report)
        if len(encoded) <= METADATA_BYTES or not chosen:
            return encoded
        # Readers can find the id and the type in the record, so those go first.
        spare = [(e, name) for name in ("class", "place", "type", "id") for e in chosen if name in e]
        if len(chosen) > len(oldest) or not spare:
            chosen.pop()
        else:
            del spare[-1][0][spare[-1][1]]


def waits(blockers: Iterable[Blocker]) -> list[Wait]:
    found = []
    for blocker in blockers:
        record, took = blocker.record, blocker.running_for or 0
        if cause := f"its handler has run for {took:.0f} s" if took > REPORT_AFTER else record.last_failure:
            found.append(Wait(record.topic, record.partition, record.offset, record.id, record.attempts, cause))
    return found


def _event(blocker: Blocker, now: datetime) -> dict[str, Any]:
    record, code = blocker.record, blocker.record.error_code
    optional = {
        "behind": blocker.behind,
        "overdue": blocker.waited >= OVERDUE_AFTER,
        "sqlstate": code.startswith("SQLSTATE ") and code.removeprefix("SQLSTATE "),
        "attempts": record.kind and record.attempts,
        "next": record.kind and _stamp(now + timedelta(seconds=min(max(blocker.due_in, 0), 1e9))),
        "class": record.error_source[0],
        "place": record.error_source[1],
        "origin": record.is_replay and record.origin_topic,
    }
    since = _stamp(now - timedelta(seconds=blocker.waited))
    event = {"offset": record.offset, "since": since, "kind": record.kind or "running", "id": record.id}
    return event | {"type": record.type} | {name: value for name, value in optional.items() if value}


def _stamp(at: datetime) -> str:
    return at.strftime("%Y-%m-%dT%H:%M:%SZ")
