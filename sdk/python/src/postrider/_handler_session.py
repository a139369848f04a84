"""A session of the service's own class, which cannot leave or end the inbox's transaction."""

import sys
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from typing import Any

from sqlalchemy import Connection, Engine, event
from sqlalchemy.orm import Session, SessionTransaction

from ._errors import UnavailableError

ESCAPES = "would not commit with the inbox row; bind everything in this database to the consumer's engine"


class HandlerSession(Session):
    """Precedes the service's class among the bases of a handler's session."""

    _postrider_connection: Connection
    # It is None while the handler runs, and then commits the inbox's transaction.
    _postrider_commit: Callable[[], None] | None = None
    _postrider_changed = False  # Statements have followed the handler's last commit().
    _postrider_abandoned = False

    def commit(self) -> None:
        """Only flushes while the handler runs, so that it cannot commit half of its work."""
        if self._postrider_commit:
            super().commit()
            return
        self.flush()
        self._postrider_changed = False
        if self.expire_on_commit:
            self.expire_all()

    def _postrider_prepare(self) -> None:
        """Runs the before_commit hooks and the last flush. A later commit() runs only the after_commit hooks."""
        self._postrider_commit = lambda: None
        if transaction := self.get_transaction():
            transaction._prepare_impl()

    def _postrider_state(self, wrapper: object) -> object:
        """Returns what a handler could leave behind, or None if it has objects or a hook follows its transaction."""
        self._postrider_changed, hooks, transaction = False, self.dispatch, self._transaction
        if hooks.before_commit or len(hooks.after_commit) > 1 or hooks.after_begin or hooks.after_transaction_end:
            return None
        if not transaction or transaction._new or transaction._dirty or transaction._deleted:
            return None
        if self.identity_map or self._new or hooks.after_transaction_create:
            return None
        options = self._postrider_connection.get_execution_options()
        return options, dict(self.info), dict(vars(self)), wrapper is self or dict(vars(wrapper))

    def _postrider_fail(self) -> None:
        """Runs the hooks of a rollback, which the inbox is about to make, unless the session has made it itself."""
        if (transaction := self.get_transaction()) and transaction._state.name in ("ACTIVE", "PREPARED"):
            with suppress(Exception):
                self.dispatch.after_rollback(self)
                self.dispatch.after_soft_rollback(self, transaction)

    def begin(self, nested: bool = False) -> SessionTransaction:
        """The end of `with session.begin()` must not commit either, and that of a subtransaction only flushes."""
        if nested or self._transaction is None:
            return super().begin(nested=nested)
        return self._transaction._begin()

    def close(self) -> None:
        """Keeps the changes, because the handler may go on. Those that an exception has cut short must not commit."""
        if sys.exception() and (self._postrider_changed or self.new or self.deleted or self.dirty):
            self._postrider_abandoned = True

    reset = close

    def _postrider_close(self) -> None:
        super().close()

    def connection(self, *args: Any, **kwargs: Any) -> Connection:  # noqa: ANN401
        self._postrider_changed = True
        return super().connection(*args, **kwargs)

    def get_bind(self, *args: Any, **kwargs: Any) -> Engine | Connection:  # noqa: ANN401
        clause = kwargs.get("clause")
        self._postrider_changed |= self._flushing or (clause is not None and not clause.is_select)
        # A replica would hide the last events' changes, and take no lock. This is as_in_flush, but quicker.
        flushing, self._flushing = self._flushing, True
        try:
            bind, inbox = super().get_bind(*args, **kwargs), self._postrider_connection
        finally:
            self._flushing = flushing
        if bind is inbox or bind is inbox.engine:
            return inbox
        if same_database(bind.engine, inbox.engine):
            raise UnavailableError(f"the session chose another engine, whose changes {ESCAPES}")
        return bind


class AsyncHandlerSession:
    """Closes in the handler's own task, where an exception that is under way can be seen."""

    sync_session: Session

    async def close(self) -> None:
        self.sync_session.close()

    async def __aexit__(self, *_: object) -> None:
        await self.close()


def same_database(one: Engine, other: Engine) -> bool:
    return one.pool is other.pool or one.url == other.url


@lru_cache(maxsize=64)
def combined(base: type, other: type | None) -> type:
    """Returns a class that is both, such as a sessionmaker's and the one that a handler's annotation names."""
    if other is None or issubclass(base, other):
        return base
    return other if issubclass(other, base) else type(base.__name__, (other, base), {})


@lru_cache(maxsize=64)
def handler_class(base: type) -> Callable[..., HandlerSession]:
    # SQLAlchemy collects a class's listeners along its bases, so the service's hooks apply.
    made = type(base.__name__, (HandlerSession, base), {})

    # This runs after the service's before_commit hooks and the last flush, and before its after_commit hooks.
    @event.listens_for(made, "after_commit", insert=True)
    def commit(session: HandlerSession) -> None:
        if session._postrider_commit and not session.in_nested_transaction():
            session._postrider_commit()

    return made
