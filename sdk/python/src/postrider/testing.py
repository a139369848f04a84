"""Lets a test see the events that its code wrote, and deliver them to its handlers, without Kafka or a relay."""

from ._sqlalchemy.testing import deliver, deliver_async, written_events, written_events_async
from ._testing import WrittenEvent

__all__ = ["WrittenEvent", "deliver", "deliver_async", "written_events", "written_events_async"]
