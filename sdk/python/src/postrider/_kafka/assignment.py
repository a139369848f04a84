"""A member's partitions: where each starts, when it goes back or stops, and which offset it may commit.

Only the polling thread calls it, except for its error.
"""

import logging
import math
import re
import time
from collections import defaultdict
from collections.abc import Callable, Iterable
from concurrent.futures import wait
from dataclasses import dataclass, field, replace
from functools import partial

from confluent_kafka import KafkaError, Message

from .._backlog.partition import Place
from .._inbox.workers import Workers
from .._position.position import NONE, PartitionOffsets, Row, now_in_milliseconds, row_of, start_of
from .._position.round import Round
from .checkpoint import Checkpoint
from .fetcher import Fetcher, record_of
from .partition_offsets import Lookups
from .status import Deleted
from .topics import Topics

log = logging.getLogger("postrider")

_LAST_ROUND = 2
_SLOW_START = 10
_REPEAT = 60
_GAP = "Kafka deleted the offsets {0.first_offset} to {0.last_offset} of {0.topic}[{0.partition}] before the group {1} "
_REPLACED = (
    "the inbox's tables were replaced, as when a dump is loaded; restart this consumer when the restore is complete"
)
TRUNCATED = re.compile(r"truncation.* end offset is (\d+)")  # Only the error's text has this offset.
_OUT_OF_RANGE = (KafkaError._AUTO_OFFSET_RESET, KafkaError._LOG_TRUNCATION)
# The client would skip such a record, or unpack it again and again.
_UNREADABLE = (
    *(KafkaError._BAD_COMPRESSION, KafkaError._BAD_MSG, KafkaError._NOT_IMPLEMENTED),
    *(KafkaError._CRIT_SYS_RESOURCE, KafkaError.MSG_SIZE_TOO_LARGE),
)


@dataclass(eq=False)
class Assignment:
    place: Place
    has_row: bool
    is_recreated: bool = False
    since: float = field(default_factory=time.monotonic)
    assigned: int = field(default_factory=now_in_milliseconds)
    topic_id: str = ""
    next: int = NONE  # This is the first unread offset, once the partition has started.
    saved: int = NONE  # Only this may be committed.
    stored: int = NONE  # This is the row as it was last read.
    log_end: int = 0
    contested: int = 0  # An earlier owner may hold the inbox row of a record before this offset.
    ask_at: float = 0
    facts: PartitionOffsets | None = None  # They wait for the row.
    is_going_back: bool = False
    gap_end: int = NONE
    problem: str = ""
    log_at: float = 0

    @property
    def row(self) -> Row:
        return row_of(self.place[0], self.topic_id, self.place[1])


class Assignments:
    def __init__(
        self, group: str, workers: Workers, fetcher: Fetcher, topics: Topics, on_deleted: Callable[[Deleted], None]
    ) -> None:
        self._group, self._fetcher, self._on_deleted = group, fetcher, on_deleted
        self._backlog, self._inbox = workers.backlog, workers.steps.inbox
        self._lookups, self._rounds = Lookups(topics, self._on_recreated), Checkpoint(workers, group)
        self._wanted: dict[Assignment, int] = {}
        self._log_stop_at = 0.0
        self._event_topics: set[str] = set()
        self.owned: dict[Place, Assignment] = {}

    @property
    def error(self) -> str | None:
        if self._inbox.positions.is_stopped:
            return _REPLACED
        problems = [owned.problem for owned in list(self.owned.values()) if owned.problem]
        return "; ".join(filter(None, (self._rounds.error, *problems[:10]))) or None

    @property
    def expects_answer(self) -> bool:
        return self._lookups.is_asking or bool(self._rounds.running and time.monotonic() - self._rounds.began < 0.1)

    def add(self, places: Iterable[Place], *, is_recreated: bool = False) -> None:
        for place in places:
            self._inbox.parked.forget(place[0])
            has_row = self._inbox.keeps_positions and place[0] != f"{self._group}.replay"
            self.owned[place] = Assignment(place, has_row, is_recreated)
        self._event_topics = {topic for topic, _ in self.owned} - {f"{self._group}.replay"}

    def remove(self, places: list[Place]) -> None:
        self._backlog.revoke(places)
        for place in places:
            self._fetcher.stop(place)
            self._inbox.suspects.pop(place, None)
            if owned := self.owned.pop(place, None):
                self._wanted.pop(owned, None)
        self.add([])

    def serve(self) -> bool:
        """Reports whether it is time to commit."""
        if not self._inbox.positions.is_stopped:
            self._lookups.check_ids(self._event_topics, for_record=False)
        ended = bool(self._rounds.running and self._rounds.running.done())
        if ended:
            self._end_round()
        if self._inbox.positions.is_stopped:
            self._stop()
            return False
        now, is_starting = time.monotonic(), False
        questions: dict[str, dict[int, Callable[[PartitionOffsets], None]]] = defaultdict(dict)
        for owned in self.owned.values():
            is_starting |= owned.facts is not None
            if owned.is_going_back:
                self._inbox.parked.forget(owned.place[0])
                self._fetch(owned)
            elif owned.ask_at <= now:
                owned.ask_at = now + 1
                questions[owned.place[0]][owned.place[1]] = partial(self._on_facts, owned, owned.next)
            if owned.next == NONE and now - owned.since > _SLOW_START:
                cause = "it waits for the database" if owned.facts or self._rounds.error else self._lookups.error
                owned.problem = "{}[{}] cannot start: {}".format(*owned.place, cause or "Kafka does not answer")
            if owned.problem and owned.log_at <= now:
                owned.log_at = now + _REPEAT
                log.error("%s", owned.problem)
        for topic, receivers in questions.items():
            self._lookups.ask(topic, receivers)
        if not self._rounds.running and (is_starting or now - self._rounds.began >= 1):
            self._begin_round()
            return ended or not self._rounds.running
        return ended

    def save(self) -> None:
        """Makes a last round before partitions are handed over, if the database answers soon."""
        deadline = time.monotonic() + _LAST_ROUND
        for is_last in (False, True):
            if is_last and not self._inbox.positions.is_stopped:
                self._begin_round()
            if self._rounds.running:
                if wait([self._rounds.running], deadline - time.monotonic()).not_done:
                    return
                self._end_round()

    def receive(self, message: Message, *, is_first: bool) -> bool:
        """Returns False for an error that stops no partition."""
        place, error = (message.topic() or "", message.partition() or 0), message.error()
        if error and error.code() not in (*_OUT_OF_RANGE, *_UNREADABLE):
            return False
        if place not in self._fetcher.places:
            return bool(not error or place[0])
        if is_first:
            places = self._fetcher.places
            self._lookups.check_ids(self._event_topics, for_record=True)
            if places is not self._fetcher.places:  # The client has been renewed.
                return True
        owned = self.owned[place]
        if error:
            self._on_fetch_error(owned, error, message.offset() or 0)
            return True
        record = record_of(message, place, self._group)
        record.is_contested = record.offset < owned.contested
        self._fetcher.add(record)
        owned.next, owned.problem = record.offset + 1, ""
        return True

    def stop_ahead(self) -> None:
        """After an exception, the client can have passed a record that never reached the backlog."""
        for place, position in self._fetcher.positions().items():
            if position > self.owned[place].next:
                self._fetcher.stop(place)

    def lags(self) -> dict[Place, int]:
        ends = {owned: max(owned.log_end, self._fetcher.log_end(place)) for place, owned in self.owned.items()}
        return {owned.place: max(0, ends[owned] - offset) for owned, offset in self._finished().items()}

    def _finished(self) -> dict[Assignment, int]:
        for place, position in self._fetcher.positions().items():
            self.owned[place].next = max(self.owned[place].next, position)
        unfinished = {snapshot.place: snapshot.offset for snapshot in self._backlog.snapshots() if not snapshot.idle}
        return {o: min(o.next, unfinished.get(o.place, o.next)) for o in self.owned.values() if o.next != NONE}

    def _begin_round(self) -> None:
        self._wanted = {}
        for owned, offset in self._finished().items():
            if owned.has_row:
                self._wanted[owned] = offset
            elif owned.saved != NONE or offset != owned.contested or owned.place[0] in self._event_topics:
                owned.saved = offset  # A replay partition in which nothing happens needs no offset.
        if self._inbox.keeps_positions:
            rises = {owned.row: (owned.stored, offset) for owned, offset in self._wanted.items()}
            starts = {owned.row: owned.facts for owned in self.owned.values() if owned.facts}
            self._rounds.begin(rises, starts, {owned.row: owned.assigned for owned in self._wanted})
        else:
            self._rounds.began = time.monotonic()

    def _end_round(self) -> None:
        result = self._rounds.take()
        if self._inbox.positions.is_stopped:
            self._stop()
            return
        for owned in [owned for owned in self.owned.values() if owned.facts]:
            if not result:  # The log's start may have moved by the time that the database answers.
                owned.facts, owned.ask_at = None, time.monotonic() + 0.5
            elif owned.facts and result.started.get(owned.row) is owned.facts:
                self._start(owned, owned.facts, result.rows.get(owned.row, NONE))
        if result:
            for owned, wanted in self._wanted.items():
                if owned.row in result.rows:
                    self._on_row(owned, wanted, result)
            if result.outages != self._inbox.connections.settled_outages:
                self._inbox.parked.forget_all()
            self._inbox.positions.settle(result)

    def _stop(self) -> None:
        """Keeps the partitions, or another member would apply their events in the middle of the restore."""
        if self._log_stop_at <= time.monotonic():
            self._log_stop_at = time.monotonic() + _REPEAT
            log.error("consumer %s has stopped: %s", self._group, _REPLACED)
        self._backlog.revoke(self.owned)
        for owned in self.owned.values():
            self._fetcher.stop(owned.place)
            owned.saved = NONE

    def _on_row(self, owned: Assignment, wanted: int, result: Round) -> None:
        row, after_outage = result.rows[owned.row], result.outages != self._inbox.connections.settled_outages
        was_missing = owned.row in result.missing
        is_restored = not was_missing and row < (owned.stored if after_outage else max(owned.stored, wanted))
        if is_restored:
            self._warn_of_going_back(owned, max(owned.stored, wanted), row)
        owned.stored = row
        if is_restored or (after_outage and not was_missing):  # A failover can have lost the last effects.
            self._go_back(owned, row)
        elif owned.gap_end == NONE:
            owned.saved = min(wanted, row)
        elif row >= owned.gap_end:
            log.info("the loss in %s[%d] has been accepted, so it goes on at offset %d", *owned.place, owned.gap_end)
            owned.next, owned.problem = owned.gap_end, ""
            self._fetch(owned)

    def _on_facts(self, owned: Assignment, asked_at: int, facts: PartitionOffsets) -> None:
        if self.owned.get(owned.place) is not owned or owned.next != asked_at or owned.ask_at == math.inf:
            return
        owned.ask_at, owned.log_end = math.inf, facts.log_end
        if owned.next != NONE:
            self._go_on(owned, facts)
            return
        owned.topic_id = facts.topic_id
        if owned.is_recreated and facts.mark == "unmarked":  # This member may have committed it for the old topic.
            facts = replace(facts, mark="stale")
        if owned.has_row:
            owned.facts = facts
        else:
            self._start(owned, facts, start_of(facts, NONE)[1])
            self._rounds.began = -math.inf

    def _start(self, owned: Assignment, facts: PartitionOffsets, row: int) -> None:
        start, needed = start_of(facts, row)
        if needed != row:  # Another member has inserted it meanwhile, so the next round raises it.
            return
        if facts.mark == "saved" and row < facts.offset <= facts.log_end:
            self._warn_of_going_back(owned, facts.offset, row)
        owned.facts, owned.problem, owned.log_at, owned.stored, owned.next = None, "", 0, row, min(start, row)
        owned.contested = facts.log_end
        self._inbox.applied.pop(owned.place, None)
        if owned.has_row and row >= facts.log_start:
            owned.saved = owned.next
        if facts.abandoned and facts.log_start <= owned.next < facts.log_end:
            self._inbox.suspects[owned.place] = facts.log_end
            log.warning(
                "the last owner of %s[%d] did not hand it over, so the offsets %d to %d are read next; "
                "if the process keeps dying, one of them may be the cause",
                *(*owned.place, owned.next, facts.log_end - 1),
            )
        self._go_on(owned, facts)

    def _go_on(self, owned: Assignment, facts: PartitionOffsets) -> None:
        """Fetches from the next unread offset, if the log has it."""
        gap = Deleted(*owned.place, max(owned.next, owned.stored if owned.has_row else NONE), facts.log_start - 1)
        if owned.next > facts.log_end:
            self._on_truncated(owned, facts.log_start)
            return
        if owned.has_row and gap.first_offset <= gap.last_offset:
            self._on_deleted(gap)
            owned.gap_end, owned.log_at = facts.log_start, 0
            owned.problem = _GAP.format(gap, self._group) + (
                "read them, so that partition waits; to get their events from the outbox, run with the relay's "
                f"configuration: postrider inbox backfill --inbox {self._group}=URL; to accept the loss, run: "
                f"postrider inbox resume --group {self._group}; see docs/operate/recipes.md#closing-a-gap"
            )
            return
        if gap.first_offset < gap.last_offset:  # A gap of one offset is usually a transaction's marker.
            self._on_deleted(gap)
            log.error(
                "%sread them; unless they held only markers and aborted records, events are lost; "
                "see docs/runbook.md#when-kafka-deletes-unread-records",
                _GAP.format(gap, self._group),
            )
        owned.next = max(owned.next, facts.log_start)
        self._fetch(owned, facts.leader_epoch if owned.next == facts.offset and facts.mark != "stale" else -1)

    def _fetch(self, owned: Assignment, leader_epoch: int = -1) -> None:
        owned.is_going_back, owned.gap_end, owned.ask_at = False, NONE, math.inf
        self._fetcher.start(owned.place, owned.next, leader_epoch)

    def _go_back(self, owned: Assignment, offset: int) -> None:
        """Drops unfinished dead letters too. Their rows would precede those of the events that are read again."""
        self._backlog.halt(owned.place)
        self._fetcher.stop(owned.place)
        owned.next = min(offset, owned.next, self._backlog.oldest(owned.place, owned.next))
        self._backlog.revoke([owned.place])
        owned.saved, owned.is_going_back = min(owned.saved, owned.next), True
        owned.ask_at, owned.problem = math.inf, ""
        if owned in self._wanted:
            self._wanted[owned] = min(self._wanted[owned], owned.next)

    def _on_fetch_error(self, owned: Assignment, error: KafkaError, offset: int) -> None:
        owned.next = max(owned.next, self._fetcher.positions()[owned.place])
        self._fetcher.stop(owned.place)
        if error.code() in _UNREADABLE:
            self._pause_unreadable(owned, max(offset, owned.next), error.str())
        elif truncated := TRUNCATED.search(error.str()):
            self._on_truncated(owned, int(truncated[1]))
        else:
            owned.ask_at = time.monotonic() + 0.1

    def _pause_unreadable(self, owned: Assignment, offset: int, cause: str) -> None:
        owned.ask_at, owned.log_at = time.monotonic() + _REPEAT, 0
        owned.problem = (
            "cannot fetch {0}[{1}]@{2}, so that partition waits: {3}; to skip that batch, stop the group and run this "
            "with the batch's last offset: postrider inbox skip --group {4} --past {0}:{1}:{2}"
        ).format(*owned.place, offset, cause, self._group)

    def _on_truncated(self, owned: Assignment, offset: int) -> None:
        log.warning("Kafka has truncated %s[%d], so it is read again from offset %d", *owned.place, offset)
        self._go_back(owned, offset)

    def _on_recreated(self, topic: str) -> None:
        log.warning("the topic %s has been recreated, so it is read from its start", topic)
        self.remove(places := [place for place in self.owned if place[0] == topic])
        self.add(places, is_recreated=True)
        self._fetcher.renew({place: owned.next for place, owned in self.owned.items()})

    def _warn_of_going_back(self, owned: Assignment, offset: int, row: int) -> None:
        log.warning(
            "the group %s had reached offset %d of %s[%d], but this database only %d, so it goes back; "
            "the database was restored, or a member with another database was in the group",
            *(self._group, offset, *owned.place, row),
        )
