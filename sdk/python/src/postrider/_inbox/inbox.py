"""One group's inbox: its tables, its handlers, and what the attempts of a consumer share."""

from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial

from .._backlog.delivery import Delivery
from .._backlog.partition import Place
from .._backlog.policy import OnFailure
from .._base.database import MYSQL
from .._base.errors import RejectedError, independent_of_event
from .._base.port import Connection
from .._base.tracing import untraced
from .._decode.reader import Reader
from .._position.round import Positions
from .._schema.grants import check_tables
from .attempt import IGNORED, Attempt
from .connections import Connections
from .handlers import HandlerSet
from .host import Host
from .inbox_table import InboxTable
from .originals import Originals
from .parked_table import ParkedTable


class Inbox:
    def __init__(
        self,
        host: Host,
        handlers: HandlerSet,
        group: str,
        topics: Sequence[str] = (),
        on_failure: OnFailure = "dead-letter",
        *,
        keeps_positions: bool = False,
        reader: Reader | None = None,
    ) -> None:
        self.host, self.handlers, self.topics, self.reader = host, handlers, topics, reader or Reader()
        self.parked = ParkedTable(group, on_failure, mysql=host.database in MYSQL)
        self.table = InboxTable(group, self.parked)
        self.keeps_positions = keeps_positions
        self.connections = Connections(host, keeps_positions=keeps_positions)
        self.positions = Positions(self.connections, group)
        self.originals = Originals(topics if keeps_positions else ())
        # A record before this offset may have killed the partition's last owner.
        self.suspects: dict[Place, int] = {}
        self.applied: Counter[Place] = Counter()  # These are the events since each partition's start.

    def check_tables(self) -> None:
        with self.connections.connect() as connection, independent_of_event():
            with connection.begin():
                connection.require_transaction()
            check_tables(connection, positions=self.keeps_positions)

    def count_parked_keys(self, topics: Sequence[str]) -> dict[str, int]:
        with untraced(), self.connections.connect() as connection, independent_of_event():
            counts = {topic: self.parked.count_keys(connection, topic) for topic in topics}
            connection.execute("SELECT 1")
            return counts

    def park(self, record: Delivery) -> None:
        """A row's time is its place in its key's order. So it waits for whatever an attempt would wait for."""
        with self.connections.connect_for(record) as connection:
            if record.is_replay and not record.parks_nothing:
                with independent_of_event():
                    is_parked, _ = self.parked.look_up(connection, record)
                if self.originals.may_hold(record, is_parked=is_parked):
                    self.look_up_after_original(connection, record)
            with independent_of_event():
                self.parked.park(connection, record, partial(self.connections.admit, record))

    def apply(self, record: Delivery, before_commit: Callable[[], None] = lambda: None) -> str:
        """Makes one attempt, and returns what became of the record, for the log."""
        unidentified = self.identify(record)
        ignored = not record.is_discard and self.handlers._ignores(record.type)
        if ignored and not record.is_repair:
            return IGNORED
        with self.connections.connect_for(record) as connection:
            return Attempt(self, connection, record, before_commit).run(unidentified, ignored=ignored)

    def identify(self, record: Delivery) -> RejectedError | None:
        """The error waits until the record is known not to be parked already."""
        try:
            self.reader.identify(record)
        except RejectedError as error:
            return error
        return None

    def is_foreign(self, record: Delivery) -> bool:
        """Reports whether this is the replay of an event from a topic that this member does not read."""
        return record.is_replay and record.origin_topic not in (record.topic, *self.topics)

    def look_up_after_original(self, connection: Connection, record: Delivery) -> tuple[bool, bool]:
        """The events before the original may have been parked since the last lookup."""
        with independent_of_event():
            if not (early := self.originals.reason_to_wait(connection, record)):
                return self.parked.look_up(connection, record)
        raise early
