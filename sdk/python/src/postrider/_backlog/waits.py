"""Sums up what a partition's keys wait for, in a form whose size does not depend on their number."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from heapq import nsmallest
from typing import NamedTuple

from .delivery import Delivery

REPORT_AFTER = 10
OVERDUE_AFTER = 30


class Blocker(NamedTuple):
    """A record that has failed or is running, and so holds up its key."""

    record: Delivery
    waited: float
    running_for: float | None
    due_in: float
    behind: int


@dataclass(frozen=True)
class Waits:
    keys: int = 0  # These have waited long enough to be reported.
    overdue: int = 0
    oldest_of_kinds: Sequence[Blocker] = ()
    oldest: Sequence[Blocker] = ()
    awaits_original: bool = False  # A replay does.


def summarize(blockers: Iterable[Blocker]) -> Waits:
    blockers = list(blockers)
    waiting = [blocker for blocker in blockers if blocker.waited >= REPORT_AFTER]
    reported = [blocker for blocker in waiting if blocker.record.kind != "behind"]
    kinds: dict[str, Blocker] = {}
    for blocker in reported:
        if _offset(blocker) < _offset(kinds.setdefault(blocker.record.kind, blocker)):
            kinds[blocker.record.kind] = blocker
    overdue = sum(blocker.waited >= OVERDUE_AFTER for blocker in waiting)
    awaits_original = any(blocker.record.is_replay and blocker.record.kind == "behind" for blocker in blockers)
    oldest = nsmallest(10, reported, key=_offset)
    return Waits(len(reported), overdue, sorted(kinds.values(), key=_offset), oldest, awaits_original)


def _offset(blocker: Blocker) -> int:
    return blocker.record.offset
