"""Says what a partition waits for: in its offset's metadata, for the commands and the console, and in the status."""

import json
from datetime import UTC, datetime, timedelta
from typing import Any

from ._errors import error_code
from ._partition import Blocker, Snapshot
from ._position import METADATA_PREFIX
from ._status import Wait

METADATA_BYTES = 1024
REPORT_AFTER = 10
OVERDUE_AFTER = 30
# A backlog is reported before a reader can take its offset for that of a consumer that hangs.
_STANDING_AFTER = 3


def encode(fields: dict[str, Any]) -> str:
    """The client appends a NUL. In the other libraries' form, released commands would take it for part of the name."""
    return METADATA_PREFIX + json.dumps(fields, separators=(",", ":"))


def metadata(fields: dict[str, Any], snapshot: Snapshot) -> str:
    """Anyone who may describe the group can read this, so it holds no key, payload or error text."""
    now = datetime.now(UTC)
    events = [_event(b, now) for b in snapshot.blockers if b.waited >= REPORT_AFTER and b.record.kind != "behind"]
    if not events and snapshot.still_for < _STANDING_AFTER:
        return encode(fields)
    partition: dict[str, Any] = {"partition": snapshot.place[1], "keys": len(events)}
    report = {**fields, "at": _stamp(now), "partitions": [partition]}
    # The oldest event of each kind comes first, so that harmless waits do not crowd out a failure.
    oldest = list({event["kind"]: event for event in reversed(events)}.values())[::-1]
    chosen = [*oldest, *(event for event in events[:10] if event not in oldest)]
    while True:
        partition["events"] = sorted(chosen, key=lambda event: event["offset"])
        encoded = encode(report)
        if len(encoded) <= METADATA_BYTES or not chosen:
            return encoded
        if len(chosen) > len(oldest) or not (named := [event for event in chosen if "id" in event]):
            chosen.pop()
        else:  # Readers can find the names in the record.
            del named[-1]["id"], named[-1]["type"]


def waits(snapshot: Snapshot) -> list[Wait]:
    found = []
    for blocker in snapshot.blockers:
        record, took = blocker.record, blocker.running_for or 0
        if cause := f"its handler has run for {took:.0f} s" if took > REPORT_AFTER else record.last_failure:
            found.append(Wait(*snapshot.place, record.offset, record.id, record.attempts, cause))
    return found


def _event(blocker: Blocker, now: datetime) -> dict[str, Any]:
    record = blocker.record
    code = error_code(record.error) if record.error else ""
    optional = {
        "behind": blocker.behind,
        "overdue": blocker.waited >= OVERDUE_AFTER,
        "sqlstate": code.startswith("SQLSTATE ") and code.removeprefix("SQLSTATE "),
        "attempts": record.kind and record.attempts,
        "next": record.kind and _stamp(now + timedelta(seconds=min(max(blocker.due_in, 0), 1e9))),
        "origin": record.is_replay and record.origin_topic,
    }
    since = _stamp(now - timedelta(seconds=blocker.waited))
    event = {"offset": record.offset, "since": since, "kind": record.kind or "running", "id": record.id}
    return event | {"type": record.type} | {name: value for name, value in optional.items() if value}


def _stamp(at: datetime) -> str:
    return at.strftime("%Y-%m-%dT%H:%M:%SZ")
