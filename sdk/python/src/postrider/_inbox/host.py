"""What an adapter provides for a consumer: connections, and a way to run a handler on one."""

from __future__ import annotations

import inspect
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Coroutine, Generator
from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING, Any, NamedTuple

from .._base.database import Database
from .._base.errors import RejectedError
from .._base.port import Connection
from .functions import GENERATOR
from .handlers import Entry, Event

if TYPE_CHECKING:
    from .batch import Batch

ADVICE = "let errors propagate, or catch them outside `with session.begin_nested():`"
ROLLED_BACK = f"the transaction was rolled back in the handler; {ADVICE}"


class Bridge(NamedTuple):
    """Lets the inbox's plain code run on an event loop, without blocking that."""

    spawn: Callable[[Callable[[], Any]], Coroutine[Any, Any, Any]]
    wait: Callable[[Awaitable[Any]], Any]  # It works only inside a function that was spawned.


class Host(ABC):
    database: Database  # Before the first connection, MariaDB can pass for MySQL.
    pool: object  # The consumers that have the same one share its connections.
    max_connections: int | None = None
    bridge: Bridge | None = None  # It has one if its handlers are async.
    context: Callable[[], AbstractContextManager[object]] = nullcontext  # The service's code runs in this.
    # These are parts of messages, in the ORM's terms.
    rolled_back, hook = ROLLED_BACK, "after_commit"
    instead_of_async = "use AsyncConsumer, or a plain def"

    @abstractmethod
    def connect(self) -> Connection: ...

    @abstractmethod
    def run(
        self,
        connection: Connection,
        entry: Entry,
        given: Event[Any],
        commit: Callable[[], None],
        restart: Callable[[], None],
    ) -> None:
        """Calls the handler in the connection's transaction, then commit, and then the hooks that follow a commit.

        If the handler has rolled that transaction back and may go on, restart begins another with the inbox row.
        """

    @abstractmethod
    def run_batch(self, connection: Connection, batch: Batch) -> Generator[None]:
        """Takes and handles one or more of the batch's events, and yields until their transaction has ended.

        The hooks that follow a commit run after that. If the batch has failed, the yield raises instead.
        """

    def can_batch(self, entry: Entry) -> bool:
        return True

    def end_thread(self) -> None:  # noqa: B027 - Most connections belong to a pool.
        """Closes the connections that belong to the calling thread or its event loop, which is about to end."""

    def finish(self, result: Any) -> None:  # noqa: ANN401 - It is whatever the handler has returned.
        """Awaits an async handler, and fails if the body of any handler has not run."""
        if self.bridge and inspect.isawaitable(result):
            result = self.bridge.wait(result)
        elif self.bridge:  # It was registered after the start, and none of its statements was awaited.
            raise RejectedError("permanent", "the handler is not async; use async def")
        elif inspect.isawaitable(result):  # A decorator has hidden that, and the body has not run.
            raise RejectedError("permanent", f"the handler is async; {self.instead_of_async}")
        if inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise RejectedError("permanent", f"the handler {GENERATOR}")
