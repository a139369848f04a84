"""librdkafka's settings for each client. The user's can override the defaults, but not what the guarantees need."""

import logging
from collections.abc import Mapping
from typing import Any

# A dead letter has more headers than its original, and may compress worse.
DEAD_LETTER_BYTES = 16 << 20
KAFKA_TIMEOUT = 10

_SHARED = {"logger": logging.getLogger("postrider"), "reconnect.backoff.ms": 1000}
# The other clients would warn of these, or refuse them.
_CONSUMER_ONLY = ("group.", "session.", "heartbeat.", "max.poll.", "fetch.", "queued.", "partition.assign", "on_commit")


def admin_settings(user: Mapping[str, Any]) -> dict[str, Any]:
    return _SHARED | {name: value for name, value in user.items() if not name.startswith(_CONSUMER_ONLY)}


def producer_settings(user: Mapping[str, Any]) -> dict[str, Any]:
    return {
        "message.max.bytes": DEAD_LETTER_BYTES,
        "linger.ms": 0,
        "allow.auto.create.topics": False,  # The broker would give a deleted dead-letter topic its own retention.
        **admin_settings(user),
        "enable.idempotence": True,
        "delivery.timeout.ms": KAFKA_TIMEOUT * 1000,
        "partitioner": "murmur2_random",
    }


def consumer_settings(user: Mapping[str, Any], group: str) -> dict[str, Any]:
    # The partitions of a killed replica move after this time. Under KIP-848, only the broker may set it.
    session = {} if str(user.get("group.protocol")).lower() == "consumer" else {"session.timeout.ms": 10_000}
    return {
        **_SHARED,
        **session,
        "topic.metadata.refresh.interval.ms": 10_000,  # A topic may be created after the start.
        # A resumed partition waits for the fetch that is under way.
        "fetch.wait.max.ms": 50,
        # Pausing a partition discards what the client has fetched for it, so that should be little.
        "max.partition.fetch.bytes": 256 << 10,
        "queued.max.messages.kbytes": 4096,
        "fetch.queue.backoff.ms": 10,
        **user,
        "group.id": group,
        "auto.offset.reset": "earliest",
        "isolation.level": "read_committed",  # The relay publishes in Kafka transactions.
        "enable.auto.offset.store": False,
        "enable.auto.commit": False,
    }
