"""Gives each of a consumer's threads its connection, and runs handlers and their on_commit hooks."""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import contextmanager, nullcontext, suppress
from functools import cache, cached_property
from typing import Any, cast

from django.db import Error, connections

from .._base import port
from .._base.errors import ConsumerError, summary
from .._base.port import Result
from .._inbox import postgres
from .._inbox.batch import Batch
from .._inbox.handlers import Entry, Event
from .._inbox.host import Host
from . import _private
from ._connection import ROLLED_BACK, Adapter, disconnect, vendor_of
from ._routing import Handling

log = logging.getLogger("postrider")

INSTEAD_OF_ASYNC = "use a plain def, because Django has no async transactions"


class _Pool:
    """Stands for an alias's pool, which Django makes only when it is needed."""


@cache
def _pool_of(alias: str) -> _Pool:
    return _Pool()


class Alias(Host):
    """One of the databases in the settings."""

    rolled_back, hook, instead_of_async = ROLLED_BACK, "on_commit", INSTEAD_OF_ASYNC

    def __init__(self, alias: str) -> None:
        if alias not in connections.settings:
            raise ValueError(f"using is {alias!r}; use one of the aliases in DATABASES")
        self.alias, self.database, self.pool = alias, vendor_of(connections[alias]), _pool_of(alias)
        if pool := connections.settings[alias]["OPTIONS"].get("pool"):
            sizes = pool if isinstance(pool, dict) else {}
            self.max_connections = sizes.get("max_size") or sizes.get("min_size", 4)  # 4 is psycopg's default.
        self._thread, self.context = threading.local(), self._in_autocommit

    def connect(self) -> Adapter:
        """Keeps a thread's connection, where Django's default would open one for each event."""
        self._close_others()
        wrapper = connections[self.alias]
        connection: _Kept | None = getattr(self._thread, "connection", None)
        try:
            if wrapper.settings_dict["CONN_MAX_AGE"] and wrapper.close_at and wrapper.close_at <= time.monotonic():
                wrapper.close()
            _private.check_health(wrapper)
            if not connection or connection.wrapper is not wrapper or connection.is_lost:
                connection = self._thread.connection = _Kept(wrapper, self)
            if wrapper.autocommit:
                wrapper.set_autocommit(False)
        except BaseException:
            disconnect(wrapper)  # Django would keep one whose role or time zone is not set yet.
            raise
        return connection

    def _close_others(self) -> None:
        """Does for the other databases what Django does around a request."""
        if len(connections.settings) > 1:
            for wrapper in connections.all(initialized_only=True):
                if wrapper.alias != self.alias:
                    wrapper.queries_log.clear()
                    with suppress(Error):
                        wrapper.close_if_unusable_or_obsolete()

    @contextmanager
    def _in_autocommit(self) -> Iterator[None]:
        """Gives the service's code outside a handler the connection that it expects, and takes it back afterwards."""
        if connection := getattr(self._thread, "connection", None):
            connection.restore_autocommit()
        try:
            yield
        finally:
            wrapper = connections[self.alias]
            if wrapper.in_atomic_block or wrapper.errors_occurred:
                disconnect(wrapper)
            elif self.max_connections:
                wrapper.close()
            self._close_others()

    def end_thread(self) -> None:
        with suppress(Error):
            connections.close_all()

    def run(
        self,
        connection: port.Connection,
        entry: Entry,
        given: Event[Any],
        commit: Callable[[], None],
        restart: Callable[[], None],
    ) -> None:
        hooks = self._call(cast(Adapter, connection), entry, given)
        commit()
        self._after_commit(hooks)

    def run_batch(self, connection: port.Connection, batch: Batch) -> Generator[None]:
        entry, given = batch.take()
        with batch.handling():
            hooks = self._call(cast(Adapter, connection), entry, given)
        yield
        self._after_commit(hooks)

    def _call(self, connection: Adapter, entry: Entry, given: Event[Any]) -> list[_private.Hook]:
        """Takes the event's hooks from Django, where the failure of one would drop those of a whole batch."""
        wrapper = connection.wrapper
        earlier = _private.count_hooks(wrapper)
        is_psycopg2 = type(connection.driver).__module__.startswith("psycopg2")
        with Handling(connection), wrapper.execute_wrapper(_in_a_transaction) if is_psycopg2 else nullcontext():
            if (result := entry.handler(given)) is not None:
                self.finish(result)
        if wrapper.closed_in_transaction:
            raise ConsumerError("the handler has closed its connection; remove close_old_connections() and the like")
        return _private.take_hooks(wrapper, earlier)

    def _after_commit(self, hooks: list[_private.Hook]) -> None:
        if hooks:
            with self._in_autocommit():
                run_hooks(hooks)


def _in_a_transaction(execute: Callable[..., object], sql: str, values: object, many: bool, context: Any) -> object:  # noqa: ANN401
    driver = context["connection"].connection
    postgres.keep_in_transaction(driver, driver.rollback)
    return execute(sql, values, many, context)


def run_hooks(hooks: list[_private.Hook]) -> None:
    """Follows Django's rules, but logs no error's message, which could quote the payload."""
    for hook, is_robust in hooks:
        try:
            hook()
        except Exception as error:
            if not is_robust:
                raise
            log.error("a robust on_commit hook failed: %s", summary(error))


class _Kept(Adapter):
    source: Alias

    def execute_on_driver(self, statement: str, values: Mapping[str, object]) -> Result:
        """A cursor of psycopg remembers how to convert a statement's values. These statements name their schema."""
        if self.database != "postgres":
            return super().execute_on_driver(statement, values)
        self._use()
        return self._execute_on(self._own_cursor, statement, values)

    @cached_property
    def _own_cursor(self) -> object:
        with self.wrapper.wrap_database_errors:
            return self.driver.cursor()

    def restore_autocommit(self) -> None:
        try:
            if not self.is_lost and not self.wrapper.autocommit:
                self.wrapper.set_autocommit(True)
        except Error:
            self.discard()

    def close(self) -> None:
        super().close()
        self.wrapper.queries_log.clear()
        # Autocommit stays off to save time, except for a pool, and for PostgreSQL's health check, which is a query.
        if self.source.max_connections or (
            self.database == "postgres" and self.wrapper.settings_dict["CONN_HEALTH_CHECKS"]
        ):
            self.restore_autocommit()
        if self.source.max_connections:
            self.wrapper.close()
        self.source._close_others()
