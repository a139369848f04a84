"""librdkafka's settings for each client. The user's can override the defaults, but not what the guarantees need."""

import logging
from collections.abc import Mapping
from typing import Any, Literal

Start = Literal["earliest", "latest"]

# A dead letter has more headers than its original, and may compress worse.
DEAD_LETTER_BYTES = 16 << 20
KAFKA_TIMEOUT = 10

# Services share one dict among their clients. A client of another kind would warn of these, or refuse them.
_OF_MEMBERS = ("group.", "session.", "heartbeat.", "max.poll.", "partition.assign", "on_commit")
_OF_CONSUMERS = (
    *(*_OF_MEMBERS, "fetch.", "queued.", "max.partition.", "auto.offset.", "auto.commit.", "enable.auto."),
    *("enable.partition.", "isolation.", "check.crcs"),
)
# These suit the service's own records, and could lose, reorder or refuse a dead letter.
_OF_PRODUCERS = (
    *("acks", "request.required.", "retries", "message.send.", "transaction", "enable.idempotence", "enable.gapless."),
    *("delivery.", "on_delivery", "message.timeout.", "linger.", "queue.buffering.", "queuing.", "batch."),
    *("partitioner", "sticky."),
)
_OF_ANY_PRODUCER = ("compression.", "request.timeout.")


def _without(user: Mapping[str, Any], *prefixes: str) -> dict[str, Any]:
    given = {**user.get("default.topic.config", {}), **user}
    return {
        "logger": logging.getLogger("postrider"),
        "reconnect.backoff.ms": min(1000, int(given.get("reconnect.backoff.max.ms", 1000))),
        "topic.metadata.refresh.interval.ms": 10_000,  # A topic may be created after the start.
        **{name: value for name, value in given.items() if not name.startswith((*prefixes, "default.topic."))},
    }


def admin_settings(user: Mapping[str, Any]) -> dict[str, Any]:
    return _without(user, *_OF_CONSUMERS, *_OF_PRODUCERS, *_OF_ANY_PRODUCER)


def producer_settings(user: Mapping[str, Any]) -> dict[str, Any]:
    return {
        "compression.type": "gzip",
        "allow.auto.create.topics": False,  # The broker would give a deleted dead-letter topic its own retention.
        **_without(user, *_OF_CONSUMERS, *_OF_PRODUCERS, "max.in.flight"),
        "message.max.bytes": 1_000_000_000,  # The client would judge the size before compression.
        "linger.ms": 0,
        "enable.idempotence": True,
        "delivery.timeout.ms": KAFKA_TIMEOUT * 1000,
        "partitioner": "murmur2_random",
    }


def member_settings(user: Mapping[str, Any], group: str) -> dict[str, Any]:
    # The partitions of a killed replica move after this time. Under KIP-848, only the broker may set it.
    timeout = min(max(10_000, 3 * int(user.get("heartbeat.interval.ms", 0))), 45_000)
    session = {} if has_new_protocol(user) else {"session.timeout.ms": timeout}
    return session | _without(user, *_OF_PRODUCERS, *_OF_ANY_PRODUCER) | _fixed(group)


def fetcher_settings(user: Mapping[str, Any], group: str) -> dict[str, Any]:
    return {
        # A resumed partition waits for the fetch that is under way.
        "fetch.wait.max.ms": 50,
        # Pausing a partition discards what the client has fetched for it, so that should be little.
        "max.partition.fetch.bytes": 256 << 10,
        "queued.max.messages.kbytes": 4096,
        "fetch.queue.backoff.ms": 10,
        **_without(user, *_OF_MEMBERS, *_OF_PRODUCERS, *_OF_ANY_PRODUCER),
        **_fixed(group),
    }


def starts_at_latest(user: Mapping[str, Any], start: Start | None) -> bool:
    """A dict that the service's other clients share does not show what is meant for this one."""
    if start not in ("earliest", "latest", None):
        raise ValueError(f'start is {start!r}; use "earliest" or "latest"')
    reset = str(_without(user).get("auto.offset.reset")).lower()
    if start is None and reset in ("latest", "largest", "end"):
        raise ValueError(
            f'auto.offset.reset is {reset}, which this consumer does not follow; pass start="latest" to skip what '
            'a new group finds in its topics, or start="earliest" to apply it'
        )
    return start == "latest"


def is_cooperative(user: Mapping[str, Any]) -> bool:
    return has_new_protocol(user) or "cooperative" in str(user.get("partition.assignment.strategy"))


def has_new_protocol(user: Mapping[str, Any]) -> bool:
    return str(user.get("group.protocol")).lower() == "consumer"


def _fixed(group: str) -> dict[str, Any]:
    return {
        "group.id": group,
        "auto.offset.reset": "error",  # Otherwise the client skips deleted records without a word.
        "isolation.level": "read_committed",  # The relay publishes in Kafka transactions.
        "enable.auto.offset.store": False,
        "enable.auto.commit": False,
        "enable.partition.eof": False,
    }
