"""Keeps a handler's work in the inbox's transaction, and finds the database of an event."""

from __future__ import annotations

from contextvars import ContextVar
from typing import Any

from django.apps import apps
from django.conf import settings
from django.db import DEFAULT_DB_ALIAS, connections, router
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.utils import ConnectionRouter

from .._base.errors import UnavailableError
from . import _private
from ._connection import Adapter

_HANDLING: ContextVar[Handling | None] = ContextVar("postrider_handling", default=None)
# This is the alias of the last save(), and the transactions that were open then.
_SAVED: ContextVar[tuple[str, list[object]]] = ContextVar("postrider_saved")


class Handling:
    """Surrounds a handler. The tasks and threads that inherit its context can outlast it."""

    def __init__(self, connection: Adapter) -> None:
        self.connection: Adapter | None = connection

    def __enter__(self) -> None:
        if not router.routers or not isinstance(router.routers[0], _HandlerRouter):  # A test can replace the routers.
            others = [each for each in router.routers if not isinstance(each, _HandlerRouter)]
            router.routers = [_HandlerRouter(others), *others]
        self._token = _HANDLING.set(self)

    def __exit__(self, *_: object) -> None:
        self.connection = None
        _HANDLING.reset(self._token)


def handlers_connection() -> Adapter | None:
    """Fails in a thread to which the handler has handed its work, because that has a connection of its own."""
    handling = _HANDLING.get()
    connection = handling.connection if handling else None
    if connection and connections[connection.wrapper.alias] is not connection.wrapper:
        raise UnavailableError(
            "the handler uses the database in another thread, which would not commit with the inbox row; "
            "call its async code with async_to_sync instead of asyncio.run, or keep the queries out of that code"
        )
    return connection


class _HandlerRouter:
    """Precedes the service's routers, and has no opinion outside a handler."""

    def __init__(self, others: list[Any]) -> None:
        self._others = ConnectionRouter(others)

    def db_for_read(self, model: Any, **hints: Any) -> str | None:  # noqa: ANN401
        """A replica would hide the last events' changes."""
        if not (connection := handlers_connection()):
            return None
        try:
            written: str = self._others.db_for_write(model, **hints)
        except Exception:  # A router may refuse to write a model.
            return None
        return written if written == connection.wrapper.alias else None

    def db_for_write(self, model: Any, **hints: Any) -> str | None:  # noqa: ANN401
        if not (connection := handlers_connection()):
            return None
        written: str = self._others.db_for_write(model, **hints)
        if written != connection.wrapper.alias and not _private.is_atomic(connections[written]):
            raise UnavailableError(
                f"the handler writes {model._meta.object_name} to the database {written!r}, which would not commit "
                f"with the inbox row in {connection.wrapper.alias!r}; give the consumer using={written!r}, or if the "
                f"change may be repeated, make it in transaction.atomic(using={written!r})"
            )
        return written


def locate(using: str | None, function: str) -> Adapter:
    """Returns the connection in whose transaction the caller makes its changes."""
    if (connection := handlers_connection()) and using in (None, connection.wrapper.alias):
        return connection
    wrapper = connections[using or only_database(function, *_just_saved())]
    if not _private.is_atomic(wrapper):
        block = (
            "transaction.atomic()" if wrapper.alias == DEFAULT_DB_ALIAS else f"transaction.atomic({wrapper.alias!r})"
        )
        hidden = ", and a test's own transaction does not count" * wrapper.in_atomic_block
        raise RuntimeError(
            f"{function} was called outside a transaction{hidden}; call it in the same `with {block}:` as your change, "
            "and not in an on_commit hook"
        )
    return Adapter(wrapper)


def note_save(*, using: str, **_: object) -> None:
    """A row can choose its own database, by its origin or through a router's hints."""
    _SAVED.set((using, _open_transactions()))


def _just_saved() -> list[str]:
    alias, then = _SAVED.get(("", []))
    return [alias] if then and any(one is other for one in then for other in _open_transactions()) else []


def _open_transactions() -> list[object]:
    return [_private.transaction_of(wrapper) for wrapper in _in_transactions()]


def _in_transactions() -> list[BaseDatabaseWrapper]:
    return [wrapper for wrapper in connections.all(initialized_only=True) if _private.is_atomic(wrapper)]


def only_database(function: str, *also: str) -> str:
    """Any database that is in a transaction, or that a router writes, could hold the caller's change."""
    if len(connections.settings) == 1:
        return DEFAULT_DB_ALIAS
    found = {wrapper.alias for wrapper in _in_transactions()}.union(also)
    remedy = "pass using= with the alias of the one that has the change and its outbox"
    try:
        found.update(map(router.db_for_write, apps.get_models() if settings.DATABASE_ROUTERS else ()))
    except Exception as error:
        raise RuntimeError(f"{function} cannot tell which databases the routers write; {remedy}") from error
    if len(found) > 1:
        raise RuntimeError(f"{function} could mean the databases {' and '.join(map(repr, sorted(found)))}; {remedy}")
    return found.pop() if found else DEFAULT_DB_ALIAS
