"""The headers of a dead letter, in the format of `postrider deadletters`."""

from datetime import UTC, datetime

from ._database import rfc3339
from ._errors import error_class, reason
from ._record import Record


def dead_letter_headers(record: Record, error: BaseException) -> list[tuple[str, str | bytes | None]]:
    about = {
        "postrider_dead_group": record.group,
        "postrider_dead_topic": record.earlier("postrider_dead_topic") or record.topic,
        "postrider_dead_partition": record.earlier("postrider_dead_partition") or str(record.partition),
        "postrider_dead_offset": record.earlier("postrider_dead_offset") or str(record.offset),
        "postrider_dead_class": error_class(error),
        "postrider_dead_reason": reason(error).encode(errors="replace")[:1024].decode(errors="ignore"),
        "postrider_dead_event_id": record.id,
        "postrider_dead_attempts": str(record.attempts),
        "postrider_dead_last": rfc3339(datetime.now(UTC)),
        # Without this, a replay would look new and pass the inbox's horizon.
        "postrider_origin_time": rfc3339(record.origin_time()),
    }
    # A replay has the headers of an earlier failure, some of which only the Go consumer may write.
    kept = (h for h in record.raw_headers or () if not h[0].startswith(("postrider_dead_", "postrider_origin_")))
    return [*kept, *((name, value) for name, value in about.items() if value)]
