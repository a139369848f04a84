"""The adapter for SQLAlchemy. No other part of the package imports an ORM."""

from .._base.orm import ORMS
from . import version  # noqa: F401 - It must precede the others, so that its error is the one to be seen.
from .consumer import AsyncConsumer, Consumer
from .orm import SQLALCHEMY
from .tables import add_tables
from .writer import cancel_event, cancel_event_async, write_event, write_event_async, write_events, write_events_async

ORMS.append(SQLALCHEMY)

__all__ = [
    "AsyncConsumer",
    "Consumer",
    "add_tables",
    "cancel_event",
    "cancel_event_async",
    "write_event",
    "write_event_async",
    "write_events",
    "write_events_async",
]
