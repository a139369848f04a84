"""Lets a test see the events that its code wrote, and deliver them to its handlers, without Kafka or a relay."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import Any, cast

from django.db import connections

from .._base import port
from .._inbox.handlers import Entry, Event
from .._testing import Deliverer, WrittenEvent, read_events
from . import _private
from ._connection import Adapter
from ._consumer import Handlers
from ._host import Alias, run_hooks
from ._routing import only_database
from ._settings import read_settings

__all__ = ["WrittenEvent", "deliver", "written_events"]


def written_events(*, using: str | None = None) -> list[WrittenEvent]:
    """Returns the events in the outbox, oldest first, whether or not they are due or sent."""
    return read_events(Adapter(connections[using or only_database("written_events")]), read_settings().outbox)


def deliver(handlers: Handlers, *, using: str | None = None, group: str = "test", until: datetime | None = None) -> int:
    """Passes the written events through the inbox to their handlers, and returns how many it has applied.

    It also delivers the events that those handlers write, and skips any that have no handler, are not due, or have been
    applied for the group. Each event gets an atomic block, after which its on_commit hooks run.
    A handler's exception undoes its event, and is raised.

    Args:
        until: Also delivers the events that are scheduled up to this time, in the order in which they are due. Those
            that their handlers schedule wait for the next call.
    """
    if not isinstance(handlers, Handlers):
        raise TypeError("deliver needs the Handlers of postrider.django; import that class from there")
    handlers._require_kind(is_async=False, has_decode=True)
    host = _InTest(using or only_database("deliver"))
    return Deliverer(host, Adapter(connections[host.alias]), read_settings().outbox, handlers, group).run(until)


class _InTest(Alias):
    """Does what a commit would, because a TestCase never makes one."""

    def run(
        self,
        connection: port.Connection,
        entry: Entry,
        given: Event[Any],
        commit: Callable[[], None],
        restart: Callable[[], None],
    ) -> None:
        wrapper = cast(Adapter, connection).wrapper
        hooks = self._call(cast(Adapter, connection), entry, given)
        # Django's foreign keys are deferred, except on MySQL.
        if wrapper.vendor != "mysql" and not wrapper.needs_rollback:
            wrapper.check_constraints()
        commit()
        while hooks:
            earlier = _private.count_hooks(wrapper)
            run_hooks(hooks)
            hooks = _private.take_hooks(wrapper, earlier)
