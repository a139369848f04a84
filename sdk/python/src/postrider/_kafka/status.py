"""What a consumer's status method returns."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Wait:
    """A record that its key waits for. It has failed, or has been in its handler for over ten seconds."""

    topic: str
    partition: int
    offset: int
    event_id: str
    attempts: int
    reason: str  # It never quotes the payload.


@dataclass(frozen=True)
class Deleted:
    """Offsets that Kafka deleted before the group read them. They may have held only markers and aborted records."""

    topic: str
    partition: int
    first_offset: int
    last_offset: int


@dataclass(frozen=True)
class Status:
    """Keep it out of readiness probes, or an outage of Kafka takes your service down too."""

    running: bool  # The consumer has started, and has subscribed to its topics.
    error: str | None  # This says why it is not running, or that it cannot reach Kafka.
    waiting: tuple[Wait, ...]  # These are at most a thousand of each partition.
    deleted: tuple[Deleted, ...]  # These are the last hundred since the start.
