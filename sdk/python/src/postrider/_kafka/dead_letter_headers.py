"""The headers of a dead letter. The commands recognize a consumer that parks keys by their order."""

from datetime import UTC, datetime

from .._backlog.delivery import Delivery
from .._base.database import rfc3339
from .._base.errors import error_class, reason

REASON_BYTES = 1024


def dead_letter_headers(
    record: Delivery, error: BaseException, *, skipped: bool
) -> list[tuple[str, str | bytes | None]]:
    now = datetime.now(UTC)
    why = reason(error, is_secret=record.is_secret)
    about = {
        "postrider_dead_group": record.group,
        "postrider_dead_topic": record.origin_topic,
        "postrider_dead_partition": str(record.origin_partition),
        "postrider_dead_offset": str(record.origin_offset),
        "postrider_dead_event_id": record.parked_id,
        "postrider_dead_class": error_class(error),
        "postrider_dead_reason": why.encode(errors="replace")[:REASON_BYTES].decode(errors="ignore"),
        "postrider_dead_attempts": str(record.attempts),
        "postrider_dead_first": rfc3339(record.first_failure or now),
        "postrider_dead_last": rfc3339(now),
        # Without this, a replay would look new and pass the inbox's horizon.
        "postrider_origin_time": rfc3339(record.origin_time()),
        "postrider_origin_unapplied": "1" if record.unapplied else "",
        "postrider_origin_skipped": "1" if skipped else "",
    }
    kept = (h for h in record.raw_headers or () if not h[0].startswith(("postrider_dead_", "postrider_origin_")))
    return [*kept, *((name, value) for name, value in about.items() if value)]
