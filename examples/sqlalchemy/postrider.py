"""Postrider's outbox and inbox for SQLAlchemy 2, on PostgreSQL, MySQL and SQLite. Copy this file unchanged.

Write an event in the transaction that changes your data:

    with sessions.begin() as session:
        session.add(order)
        write_event(session, "OrderCreated", payload, aggregate_type="Order", aggregate_id=order.id)

Apply each event once, in a background thread:

    handlers = Handlers()

    @handlers.on("OrderCreated", OrderCreated)
    def add_points(session: Session, event: Event[OrderCreated]) -> None: ...

    with Consumer(engine, handlers, kafka={"bootstrap.servers": "..."}, group="points", topics=["Order-events"]):
        serve_requests()

It needs Python 3.11, SQLAlchemy 2.0.43, pydantic 2 and confluent-kafka 2.6, or later releases.
"""

import inspect
import json
import logging
import re
import threading
import time
import traceback
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Generic, Literal, Self, TypeVar

import confluent_kafka
import sqlalchemy
from confluent_kafka import KafkaError, KafkaException, Message, Producer, TopicCollection, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from pydantic import BaseModel, ValidationError
from sqlalchemy import Connection, Engine, exc, text
from sqlalchemy.orm import Session

__all__ = ["Consumer", "Event", "Handlers", "OnFailure", "PermanentError", "write_event"]

log = logging.getLogger(__name__)

Payload = TypeVar("Payload", bound=BaseModel)
OnFailure = Literal["dead-letter", "hold"]


# Writing events


def write_event(
    session: Session,
    event_type: str,
    payload: BaseModel,
    *,
    aggregate_type: str,
    aggregate_id: str | int | uuid.UUID,
    event_id: str | None = None,
    headers: Mapping[str, str] | None = None,
    table: str = "outbox_events",
    **columns: object,
) -> str:
    """Adds an event to the session's transaction, and returns its id. The relay publishes it after the commit.

    Further keywords fill other columns, such as topic or message_key.
    """
    if inspect.iscoroutinefunction(session.flush):
        raise TypeError("write_event got an AsyncSession; call it as: await session.run_sync(write_event, ...)")
    if aggregate_id is None:
        raise ValueError("aggregate_id is None; call session.flush() first, so that the new row has its id")
    if not isinstance(payload, BaseModel):
        raise TypeError("the payload must be a pydantic model; wrap a dict as pydantic.RootModel(payload)")
    if isinstance(headers, str):
        raise TypeError('headers is a string; pass a dict, such as {"tenant": "eu"}')
    connection = session.connection()
    _require_transaction(connection)
    # Pending changes go first, because their row locks keep the events of one key in commit order.
    session.flush()

    schema, _, name = table.rpartition(".")
    outbox = sqlalchemy.table(name, schema=schema or None)
    event_id = event_id or str(uuid.uuid4())
    body = payload.model_dump_json(by_alias=True)
    row = {
        "event_id": event_id,
        "aggregate_type": aggregate_type,
        "aggregate_id": str(aggregate_id),
        "event_type": event_type,
        "payload": body.encode() if _has_bytea_payload(connection, outbox) else body,
        **({"headers": json.dumps(dict(headers))} if headers else {}),
        **columns,
    }
    for column in row:
        outbox.append_column(sqlalchemy.column(column))
    connection.execute(outbox.insert(), row)
    return event_id


def _has_bytea_payload(connection: Connection, outbox: sqlalchemy.TableClause) -> bool:
    """PostgreSQL would misread the backslashes of a string in a bytea column, and refuses bytes in a JSON column."""
    if connection.dialect.name != "postgresql":
        return False
    known: dict[str, bool] = connection.info.setdefault("postrider_bytea", {})
    table = connection.dialect.identifier_preparer.format_table(outbox)
    if table not in known:
        query = """SELECT atttypid = CAST('bytea' AS regtype) FROM pg_attribute
            WHERE attrelid = CAST(:table AS regclass) AND attname = 'payload'"""
        known[table] = connection.scalar(text(query), {"table": table})
    return known[table]


def _require_transaction(connection: Connection) -> None:
    driver = connection.connection.dbapi_connection
    # SQLAlchemy's recipe for SQLite turns the driver's transactions off, and sends its own BEGIN.
    if driver and connection.dialect.detect_autocommit_setting(driver) and not getattr(driver, "in_transaction", False):
        raise RuntimeError("the connection is in autocommit mode, so nothing is atomic; use an engine without it")


# Handling events


@dataclass(frozen=True)
class Event(Generic[Payload]):
    """What a handler receives."""

    id: str
    key: bytes | None
    headers: Mapping[str, bytes]
    payload: Payload


Handler = Callable[[Session, Event[Payload]], None]


class PermanentError(Exception):
    """A handler raises this if another attempt cannot help."""


class Handlers:
    """The event types that a consumer knows. Any other type waits for the deploy that brings its handler."""

    def __init__(self) -> None:
        self._types: dict[str, tuple[type[BaseModel], Handler[Any]] | None] = {}

    def on(self, event_type: str, model: type[Payload]) -> Callable[[Handler[Payload]], Handler[Payload]]:
        """Registers a handler. What it changes through its session commits together with the inbox row."""

        def register(handler: Handler[Payload]) -> Handler[Payload]:
            if inspect.iscoroutinefunction(handler):
                raise TypeError(f"the handler of {event_type} is async; use a plain def, which runs in its own thread")
            self._add(event_type, (model, handler))
            return handler

        return register

    def ignore(self, *event_types: str) -> None:
        """Lists types that this consumer has no use for."""
        for event_type in event_types:
            self._add(event_type, None)

    def _add(self, event_type: str, entry: tuple[type[BaseModel], Handler[Any]] | None) -> None:
        if event_type in self._types:
            raise ValueError(f"{event_type} is already handled or ignored; register each type once")
        self._types[event_type] = entry

    def _ignores(self, event_type: str) -> bool:
        return event_type in self._types and self._types[event_type] is None

    def _call(self, session: Session, record: "_Record") -> None:
        if not record.type:
            raise _RejectedError("undecodable", "the record has no event_type header")
        if not (entry := self._types.get(record.type)):
            raise _UnknownTypeError(f"no handler for the type {record.type[:255]!r}; deploy one, or ignore the type")
        model, handler = entry
        try:
            payload = model.model_validate_json(record.message.value() or b"")
        except ValidationError as error:
            faults = "; ".join(f"{'.'.join(map(str, e['loc'])) or 'payload'}: {e['msg']}" for e in error.errors())
            raise _RejectedError("undecodable", f"the payload is not a valid {model.__name__}", faults) from None
        # A decorator can hide that a handler is async. Its body has not run then.
        if inspect.isawaitable(handler(session, Event(record.id, record.message.key(), record.headers, payload))):
            raise _RejectedError("permanent", "the handler is async; use a plain def")


class _Record:
    """A Kafka record, and how far its retries have got."""

    def __init__(self, message: Message, group: str) -> None:
        self.message = message
        self.topic, self.partition = message.topic() or "", message.partition() or 0
        self.headers = {k: v if isinstance(v, bytes) else b"" for k, v in dict(message.headers() or []).items()}
        self.is_replay = self.topic == f"{group}.replay"
        self.is_discard = self.is_replay and "postrider_replay_discard" in self.headers
        self.type = self.header("event_type", "ce_type", "eventType")
        self.id = self.earlier("postrider_dead_event_id") or self.header("event_id", "id", "ce_id")
        if len(self.id) > 255 or "\0" in self.id:  # The inbox could not store it.
            self.id = ""

        self.attempts = 0
        self.failing_for = 0.0  # These seconds leave out the waits for the database.
        self.retry_at = 0.0
        self.last_failure = ""

    def __str__(self) -> str:
        return f"event {repr(self.id)[1:-1] or 'without an id'}"

    @property
    def position(self) -> str:
        return f"{self.topic}[{self.partition}]@{self.message.offset()}"

    def header(self, *names: str) -> str:
        try:
            return next((self.headers[name].decode() for name in names if self.headers.get(name)), "")
        except UnicodeDecodeError:
            return ""

    def earlier(self, name: str) -> str:
        """Returns a header that a replay has kept from its dead letter."""
        return self.header(name) if self.is_replay else ""

    def origin_time(self) -> datetime:
        """Returns the event's earliest known time. A replay has a new timestamp, and the old one in a header."""
        times = [datetime.now(UTC)]
        if 0 <= (seconds := self.message.timestamp()[1] / 1000) < time.time():
            times.append(datetime.fromtimestamp(seconds, UTC))
        for name in ("postrider_replay_origin_time", "postrider_origin_time"):
            # Some of the relay's header formats wrap the time in JSON.
            if match := re.search(r"\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)", self.header(name)):
                with suppress(ValueError, OverflowError):
                    times.append(datetime.fromisoformat(match[0]).astimezone(UTC))
        return max(min(times), datetime.fromtimestamp(0, UTC))


# Classifying failures


class _ConsumerError(Exception):
    """An error whose message never quotes the payload, and so may be logged."""


class _UnavailableError(_ConsumerError):
    """The database cannot take any event now."""


class _UnknownTypeError(_ConsumerError):
    """The type is neither handled nor ignored."""


class _RejectedError(_ConsumerError):
    """The record fails at once. The detail may quote the payload, so only the dead letter has it."""

    def __init__(self, error_class: str, message: str, detail: str = "") -> None:
        super().__init__(message)
        self.error_class, self.detail = error_class, detail


# These codes mean a lost connection, a deadlock, a lock timeout, or a database that is full, read-only or restarting.
_UNAVAILABLE = re.compile(
    r"SQLSTATE (08...|40...|57P..|25006|53100|53300|55P03)"
    r"|MySQL (1020|1021|1040|1047|1053|1114|1205|1213|1290|1792|1836|1927|3101|4031)"
    r"|SQLITE_(BUSY|LOCKED|READONLY|IOERR|FULL).*"
)
# The drivers do not report a violated CHECK on MySQL or MariaDB as an IntegrityError.
_CHECK_VIOLATED = ("MySQL 3819", "MySQL 4025")


def _database_error(error: BaseException | None) -> exc.DBAPIError | None:
    """Also finds one that the handler has wrapped with "raise ... from"."""
    while error is not None and not isinstance(error, exc.DBAPIError):
        error = error.__cause__ if error.__cause__ is not error else None
    return error


def _error_code(error: BaseException) -> str:
    found = _database_error(error)
    if found is None or found.orig is None:
        return ""
    if found.orig.args and isinstance(found.orig.args[0], int):
        return f"MySQL {found.orig.args[0]}"
    if state := getattr(found.orig, "sqlstate", None) or getattr(found.orig, "pgcode", None):
        return f"SQLSTATE {state}"
    return getattr(found.orig, "sqlite_errorname", "")


def _error_class(error: BaseException) -> str:
    if isinstance(error, _RejectedError):
        return error.error_class
    violation = isinstance(_database_error(error), exc.IntegrityError | exc.DataError)
    if violation or _error_code(error) in _CHECK_VIOLATED or isinstance(error, PermanentError):
        return "permanent"
    return "retriable"


def _summary(error: BaseException) -> str:
    """Describes an error for the log. Handlers and databases quote values, so their messages are left out."""
    return str(error) if isinstance(error, _ConsumerError) else f"{type(error).__name__} {_error_code(error)}".strip()


def _reason(error: BaseException) -> str:
    """Describes an error in full, but without the statement and parameters that SQLAlchemy appends."""
    if isinstance(error, _ConsumerError):
        return f"{error}: {error.detail}" if isinstance(error, _RejectedError) and error.detail else str(error)
    return f"{type(error).__name__}: {error.orig if isinstance(error, exc.StatementError) else error}"


@contextmanager
def _independent_of_event() -> Iterator[None]:
    """Marks work that is the same for every event, so that its failure never makes a dead letter."""
    try:
        yield
    except Exception as error:
        raise _UnavailableError(f"cannot use the inbox: {' '.join(_reason(error).split())}") from error


# The inbox


class _Inbox:
    """Commits an event's inbox row and its handler's changes together, or neither."""

    _INSERT = "INSERT INTO inbox_events (consumer_group, event_id) VALUES (:group, :id)"
    _FIND = text("SELECT 1 FROM inbox_events WHERE consumer_group = :group AND event_id = :id")
    _PRUNED = text("SELECT 1 FROM inbox_horizon WHERE consumer_group = :group AND horizon > :time")

    def __init__(self, engine: Engine, handlers: Handlers, group: str) -> None:
        self._engine, self._handlers, self._group = engine, handlers, group
        self._mysql = engine.dialect.name in ("mysql", "mariadb")
        self._insert = text(self._INSERT if self._mysql else f"{self._INSERT} ON CONFLICT DO NOTHING")
        self._has_read_horizon = False

    def apply(self, record: _Record) -> str:
        """Returns what became of the record, for the log."""
        if not record.is_discard and self._handlers._ignores(record.type):
            return "ignoring"
        if not record.id:
            if record.is_discard:
                return "discarded"
            raise _RejectedError("no-id", "the event_id header is missing, or is not text of up to 255 characters")

        row = {"group": self._group, "id": record.id}
        with self._transaction() as connection:
            with _independent_of_event():
                _require_transaction(connection)
                if not self._add(connection, row):
                    return "skipping duplicate"
                if record.is_discard:  # The row makes a redelivery of the original a duplicate.
                    return "discarded"
                pruned = self._before_horizon(connection, record.origin_time())
            if pruned:
                raise _RejectedError("permanent", "the event is older than the inbox's horizon, and may be a duplicate")

            # In this mode session.commit() only flushes, so a handler that calls it cannot commit half of its work.
            with Session(connection, join_transaction_mode="rollback_only") as session:
                self._handlers._call(session, record)
                session.commit()
            # If the handler has swallowed an error that ended the transaction, COMMIT would succeed and save nothing.
            if connection.scalar(self._FIND, row) is None:
                raise _ConsumerError("the transaction was rolled back in the handler; let database errors propagate")
        return "applied"

    @contextmanager
    def _transaction(self) -> Iterator[Connection]:
        with _independent_of_event():
            connection = self._engine.connect()
        with connection:
            try:
                with connection.begin():
                    yield connection
            except Exception as error:
                own = isinstance(error, _UnavailableError)
                if own or connection.invalidated or _UNAVAILABLE.fullmatch(_error_code(error)):
                    # After a failover, this connection may lead to the former primary.
                    connection.invalidate()
                    # A COMMIT without an answer may have succeeded. The next attempt then finds the inbox row.
                    raise _UnavailableError(f"waiting for the database: {_summary(error)}") from error
                raise

    def _add(self, connection: Connection, row: Mapping[str, str]) -> bool:
        """Returns False for a duplicate. A SELECT would not do, because two consumers could both find nothing."""
        try:
            return connection.execute(self._insert, row).rowcount != 0
        except exc.IntegrityError as error:
            if _error_code(error) == "MySQL 1062":
                return False
            raise

    def _before_horizon(self, connection: Connection, written: datetime) -> bool:
        """Reports whether `postrider inbox prune` may have deleted the event's row."""
        # A prune keeps at least the last hour. The first event asks anyway, so that a missing grant shows early.
        if self._has_read_horizon and datetime.now(UTC) - written < timedelta(minutes=30):
            return False
        # The margin allows for a producer whose clock is ahead of the database's.
        earliest = _rfc3339(written - timedelta(minutes=5))
        row = {"group": self._group, "time": earliest.removesuffix("Z") if self._mysql else earliest}
        pruned = connection.scalar(self._PRUNED, row) is not None
        self._has_read_horizon = True
        return pruned


def _rfc3339(utc: datetime) -> str:
    return utc.isoformat(timespec="milliseconds").replace("+00:00", "Z")


# Topics and dead letters

# A dead letter has more headers than its original, and may compress worse.
_DEAD_LETTER_BYTES = 16 << 20
_KAFKA_TIMEOUT = 10


def _create_topics(admin: AdminClient, group: str, event_topics: Sequence[str]) -> None:
    """Creates only what is missing, so that existing topics need no Create ACL."""
    copies = [f"{group}.dead", f"{group}.replay"]
    partitions = -1  # This stands for the broker's default.
    missing = []
    described = admin.describe_topics(TopicCollection([*event_topics, *copies]), request_timeout=_KAFKA_TIMEOUT)
    for topic, future in described.items():
        try:
            description = future.result()
            if topic in copies:  # These two must have the same number of partitions.
                partitions = len(description.partitions)
        except KafkaException as error:
            if error.args[0].code() != KafkaError.UNKNOWN_TOPIC_OR_PART:
                raise _ConsumerError(f"cannot describe the topic {topic}: {error.args[0].str()}") from error
            missing.append(topic)

    # Compaction would keep only a key's last dead letter. A managed cluster may refuse a large size.
    kept = {"cleanup.policy": "delete"}
    configs = [*({**kept, "max.message.bytes": str(size)} for size in (_DEAD_LETTER_BYTES, 2 << 20)), kept]
    for topic in missing:
        choices = [NewTopic(topic, partitions, config=c) for c in configs] if topic in copies else [NewTopic(topic)]
        _create_first_allowed(admin, choices)


def _create_first_allowed(admin: AdminClient, choices: Sequence[NewTopic]) -> None:
    for choice in choices:
        try:
            admin.create_topics([choice], request_timeout=_KAFKA_TIMEOUT)[choice.topic].result()
            log.info("created topic %s", choice.topic)
            return
        except KafkaException as error:
            refusal = error.args[0]
        if refusal.code() == KafkaError.TOPIC_ALREADY_EXISTS:  # Another replica was quicker.
            return
        if refusal.code() not in (KafkaError.POLICY_VIOLATION, KafkaError.INVALID_CONFIG, KafkaError.INVALID_REQUEST):
            break
    raise _ConsumerError(f"cannot create the topic {choice.topic}, so create it yourself: {refusal.str()}")


def _send_dead_letter(producer: Producer, group: str, record: _Record, error: BaseException) -> None:
    """Copies the record in the format of `postrider deadletters`, and waits for Kafka's acknowledgement."""
    message = record.message
    about = {
        "postrider_dead_group": group,
        "postrider_dead_topic": record.earlier("postrider_dead_topic") or record.topic,
        "postrider_dead_partition": record.earlier("postrider_dead_partition") or str(record.partition),
        "postrider_dead_offset": record.earlier("postrider_dead_offset") or str(message.offset()),
        "postrider_dead_class": _error_class(error),
        "postrider_dead_reason": _reason(error).encode(errors="replace")[:1024].decode(errors="ignore"),
        "postrider_dead_event_id": record.id,
        "postrider_dead_attempts": str(record.attempts),
        "postrider_dead_last": _rfc3339(datetime.now(UTC)),
        # Without this, a replay would look new and pass the inbox's horizon.
        "postrider_origin_time": _rfc3339(record.origin_time()),
    }
    original = message.headers()
    headers = [header for header in original if header[0] not in about] if isinstance(original, list) else []
    headers += [(name, value) for name, value in about.items() if value]

    results: list[KafkaError | None] = []
    producer.produce(
        f"{group}.dead", message.value(), message.key(), headers=headers, on_delivery=lambda e, _: results.append(e)
    )
    while not results:  # The delivery timeout ends this.
        producer.poll(1)
    if results[0] is not None:
        raise KafkaException(results[0])


# The consumer


class Consumer:
    """Applies the events of some topics in a background thread, for the length of a `with` block.

    A partition's records are applied one at a time. While one waits for a retry, the other partitions go on.

    Args:
        kafka: librdkafka's settings, such as bootstrap.servers and sasl.username.
        on_failure: With "dead-letter", a failed record goes to the topic `<group>.dead`, and its key's later events
            go on. With "hold", its partition waits until the cause is fixed, which keeps the order.
        retry_for: How long a failing handler is retried. An unavailable database is retried without limit.
        unknown_type_for: How long a type without a handler is retried. This should outlast a deploy.
        create_topics: Whether to create missing `topics` too. The dead-letter and replay topics always are.
    """

    def __init__(
        self,
        engine: Engine,
        handlers: Handlers,
        *,
        kafka: Mapping[str, Any],
        group: str,
        topics: Sequence[str],
        on_failure: OnFailure = "dead-letter",
        retry_for: timedelta = timedelta(seconds=20),
        unknown_type_for: timedelta = timedelta(minutes=15),
        create_topics: bool = False,
    ) -> None:
        if not isinstance(engine, Engine):
            raise TypeError("the consumer needs an Engine from create_engine, also in an async service")
        if not re.fullmatch(r"[A-Za-z0-9._-]{1,242}", group):
            raise ValueError(f"the group {group!r} cannot be part of a topic's name; use letters, digits and . _ -")
        if isinstance(topics, str) or not topics or any(topic.startswith("^") for topic in topics):
            raise ValueError('topics must be a list of names, such as ["Order-events"]')
        if on_failure not in ("dead-letter", "hold"):
            raise ValueError(f'on_failure is {on_failure!r}; use "dead-letter" or "hold"')
        self._inbox = _Inbox(engine, handlers, group)
        self._kafka: dict[str, Any] = {"logger": log, "reconnect.backoff.ms": 1000, **kafka}
        self._group, self._topics = group, list(topics)
        self._holds, self._creates_topics = on_failure == "hold", create_topics
        self._retry_for, self._unknown_type_for = retry_for.total_seconds(), unknown_type_for.total_seconds()

        self._stopping = threading.Event()
        self._waiting: dict[tuple[str, int], _Record] = {}  # These partitions are paused.
        self._unknown_since: dict[str, float] = {}

    def __enter__(self) -> Self:
        # Connecting here makes a mistyped setting fail the start. It does not wait for Kafka.
        self._connect()
        self._stopping.clear()
        self._thread = threading.Thread(target=self._run, name=f"consumer-{self._group}", daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        """Finishes the current record, commits the offsets and leaves the group."""
        self._stopping.set()
        self._thread.join()

    def _connect(self) -> None:
        """The user's settings can override those before them, but not those that the guarantees need."""
        self._producer = Producer(
            {
                "message.max.bytes": _DEAD_LETTER_BYTES,
                "linger.ms": 0,
                **self._kafka,
                "enable.idempotence": True,
                "delivery.timeout.ms": _KAFKA_TIMEOUT * 1000,
                "partitioner": "murmur2_random",
            }
        )
        self._consumer = confluent_kafka.Consumer(
            {
                "session.timeout.ms": 10_000,  # The partitions of a killed replica move after this time.
                "topic.metadata.refresh.interval.ms": 10_000,  # A topic may be created after the start.
                **self._kafka,
                "group.id": self._group,
                "auto.offset.reset": "earliest",
                "isolation.level": "read_committed",  # The relay publishes in Kafka transactions.
                # Only the offsets that this class stores are committed, in the background and at a rebalance.
                "enable.auto.offset.store": False,
                "enable.auto.commit": True,
                "auto.commit.interval.ms": 1000,
            }
        )

    def _run(self) -> None:
        """Never gives up, because the service must keep taking requests while Kafka is down."""
        connected = True
        while connected or not self._stopping.wait(5):
            try:
                if not connected:
                    self._connect()
                with closing(self._consumer):
                    self._consume()
            except Exception as error:
                log.error("consumer %s restarts in 5 s: %s", self._group, _reason(error))
            connected = False
        log.info("consumer %s stopped", self._group)

    def _consume(self) -> None:
        self._waiting.clear()
        _create_topics(AdminClient(self._kafka), self._group, self._topics if self._creates_topics else [])
        self._consumer.subscribe([*self._topics, f"{self._group}.replay"], on_revoke=self._on_revoke)
        next_retry = 0.0
        while not self._stopping.is_set():
            self._poll()
            record = min(self._waiting.values(), key=lambda r: r.retry_at, default=None)
            began = time.monotonic()
            if record and began >= max(record.retry_at, next_retry) and not self._stopping.is_set():
                if self._attempt(record):
                    self._resume(record.topic, record.partition)
                # Slow retries get at most half of the time, so that they cannot starve the other partitions.
                next_retry = time.monotonic() + (time.monotonic() - began)

    def _poll(self) -> None:
        self._producer.poll(0)  # An idle producer still has log lines and token refreshes to serve.
        message = self._consumer.poll(0.1)
        if message is None:
            return
        if error := message.error():
            # A record that the client could not decode would otherwise be skipped.
            if error.fatal() or error.code() in (KafkaError._BAD_COMPRESSION, KafkaError._NOT_IMPLEMENTED):
                raise KafkaException(error)
            log.warning("cannot fetch: %s", error.str())
            return
        record = _Record(message, self._group)
        if not self._attempt(record):
            # Pausing drops the partition's prefetched records. They are fetched again when it resumes.
            self._consumer.pause([TopicPartition(record.topic, record.partition)])
            self._waiting[record.topic, record.partition] = record
            # The console finds a waiting event by the group's offset, and this partition may have none yet.
            with suppress(KafkaException):
                here = TopicPartition(record.topic, record.partition, message.offset() or 0)
                self._consumer.store_offsets(offsets=[here])

    def _on_revoke(self, _: object, partitions: list[TopicPartition]) -> None:
        """The next owner reads a waiting record again. That may be this member, and a pause outlives a rebalance."""
        for partition in partitions:
            self._resume(partition.topic, partition.partition)

    def _resume(self, topic: str, partition: int) -> None:
        if self._waiting.pop((topic, partition), None):
            self._consumer.resume([TopicPartition(topic, partition)])

    def _attempt(self, record: _Record) -> bool:
        """Returns False if the record must be tried again."""
        record.attempts += 1
        began = time.monotonic()
        try:
            log.info("%s %s", self._inbox.apply(record), record)
        except BaseException as error:  # Not even sys.exit() in a handler may end this thread.
            self._log_failure(record, error)
            if not (self._gives_up(record, error) and self._dead_letter(record, error)):
                last_due = record.retry_at or began
                record.retry_at = time.monotonic() + min(0.1 * 2 ** min(record.attempts, 6), 5)
                if not isinstance(error, _UnavailableError):
                    record.failing_for += record.retry_at - last_due
                return False
        try:
            self._consumer.store_offsets(record.message)
        except KafkaException as error:  # The partition has moved, and the inbox will skip the redelivery.
            log.warning("cannot store the offset of %s: %s", record, error.args[0].str())
        return True

    def _gives_up(self, record: _Record, error: BaseException) -> bool:
        if self._holds or isinstance(error, _UnavailableError):
            return False
        if isinstance(error, _UnknownTypeError):
            # The time counts once for each type, or every record of it would stop its partition again.
            now = time.monotonic()
            return now - self._unknown_since.setdefault(record.type, now) >= self._unknown_type_for
        return _error_class(error) != "retriable" or record.failing_for >= self._retry_for

    def _dead_letter(self, record: _Record, error: BaseException) -> bool:
        try:
            _send_dead_letter(self._producer, self._group, record, error)
        except KafkaException as refusal:
            if refusal.args[0].code() == KafkaError._FATAL:  # Only a new producer can help.
                raise
            log.error("%s waits, because %s.dead did not take it: %s", record, self._group, refusal.args[0].str())
            return False
        log.error("%s is a dead letter; see: postrider deadletters list --group %s", record, self._group)
        return True

    def _log_failure(self, record: _Record, error: BaseException) -> None:
        summary, stack = _summary(error), ""
        if summary != record.last_failure and not isinstance(error, _ConsumerError):
            # The libraries' frames would bury the one that matters, which is in the handler.
            frames = traceback.extract_tb(error.__traceback__)
            own = [f for f in frames if f.filename != __file__ and not f.filename.startswith(sqlalchemy.__path__[0])]
            stack = "".join(f"\n  at {f.name} ({f.filename}:{f.lineno})" for f in own)
        record.last_failure = summary
        log.warning("%s failed, attempt %d, at %s: %s%s", record, record.attempts, record.position, summary, stack)
        # A held event has no dead letter to carry the message. It can quote the payload, so the user must ask for it.
        if self._holds:
            if record.attempts == 1:
                log.warning("%s holds its partition; for the error's message, set this logger to DEBUG", record)
            log.debug("%s: %r", record, _reason(error))
