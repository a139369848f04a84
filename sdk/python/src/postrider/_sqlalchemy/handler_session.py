"""A session of the service's own class, which cannot leave or end the inbox's transaction."""

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Self, cast

from sqlalchemy import Connection, Engine, event
from sqlalchemy.exc import InvalidRequestError
from sqlalchemy.orm import Session, SessionTransaction

from .._base.errors import UnavailableError
from .._inbox import postgres
from .._inbox.host import ADVICE, ROLLED_BACK
from . import private
from .connection import keep_savepoints

ESCAPES = "would not commit with the inbox row; bind everything in this database to the consumer's engine"


class HandlerSession(Session):
    """Precedes the service's class among the bases of a handler's session.

    A handler's commit() ends only the session's transaction. The next one is a savepoint, if it sends any statement.
    """

    _postrider_connection: Connection
    # It is None while the handler runs, and then commits the inbox's transaction.
    _postrider_commit: Callable[[], None] | None = None
    # It begins the inbox's transaction again, after a rollback() that had no savepoint to go back to.
    _postrider_restart: Callable[[], None] | None = None
    _postrider_changed = False  # Statements have followed the handler's last commit().
    _postrider_has_committed = False
    _postrider_can_undo = True  # A rollback would go back no further than to the handler's last commit().
    _postrider_prepared: SessionTransaction | None = None  # Its hooks have run, so it no longer counts as active.
    _postrider_abandoned = ""  # This says why the attempt must fail, whatever the handler has caught.

    def commit(self) -> None:
        """Leaves the real commit and the after_commit hooks to the handler's end, so that all of its work is atomic."""
        if self._postrider_commit:
            with self._postrider_muted("before_commit") if self._postrider_is_saved() else nullcontext():
                super().commit()
        elif self.in_nested_transaction():  # The session could not go on inside `with session.begin_nested():`.
            self.dispatch.before_commit(self)
            self.flush()
            self._postrider_changed = self._postrider_can_undo = False
            if self.expire_on_commit:
                self.expire_all()
        else:
            self._postrider_save()

    def rollback(self) -> None:
        """Undoes the work since the handler's last commit()."""
        if not self._postrider_can_undo:
            self._postrider_abandoned = ROLLED_BACK
        super().rollback()
        if self._postrider_commit:
            return
        if self._postrider_restart and not self._postrider_has_committed:
            self._postrider_restart()
        with suppress(InvalidRequestError):  # If the handler cannot go on, its next statement says so.
            self._postrider_begin()

    def _postrider_begin(self) -> None:
        super().begin()
        if not self._postrider_has_committed:  # Afterwards, joining would send a SAVEPOINT.
            super().connection(bind_arguments={"bind": self._postrider_connection})
        self._postrider_changed = False

    def _postrider_save(self) -> None:
        if transaction := self._postrider_run_hooks():
            with self._postrider_muted("after_commit", "after_transaction_end", "after_transaction_create"):
                transaction.commit()
                super().begin()
        if self._postrider_connection.dialect.name in ("mysql", "mariadb"):  # DDL would end a savepoint unasked.
            keep_savepoints(self._postrider_connection)
        self.join_transaction_mode = "create_savepoint"
        self._postrider_changed, self._postrider_has_committed, self._postrider_can_undo = False, True, True

    def _postrider_run_hooks(self) -> SessionTransaction | None:
        if transaction := self.get_transaction():
            with self._postrider_muted("before_commit") if self._postrider_is_saved() else nullcontext():
                private.prepare(transaction)
            self._postrider_prepared = transaction
        return transaction

    def _postrider_is_saved(self) -> bool:
        """A hook that notes the changes for after_commit would overwrite them if it ran again."""
        if not self._postrider_has_committed or getattr(super().commit, "__func__", None) is not Session.commit:
            return False
        return not (self._postrider_changed or self.new or self.deleted or self.dirty)

    @contextmanager
    def _postrider_muted(self, *names: str) -> Iterator[None]:
        hooks = {name: getattr(self.dispatch, name) for name in names}
        for name in names:
            setattr(self.dispatch, name, lambda *_: None)
        try:
            yield
        finally:
            for name, hook in hooks.items():
                setattr(self.dispatch, name, hook)

    def _postrider_prepare(self) -> None:
        """Runs the before_commit hooks and the last flush. A later commit() runs only the after_commit hooks."""
        if self._postrider_has_committed:  # The batch's next event must not run inside this one's savepoint.
            self._postrider_save()
        self._postrider_commit = lambda: None
        self._postrider_run_hooks()

    def _postrider_state(self, wrapper: object) -> object:
        """Returns what a handler could leave behind, or None if it has objects or a hook follows its transaction."""
        if self._postrider_has_committed:
            return None
        self._postrider_changed, hooks = False, self.dispatch
        if hooks.before_commit or len(hooks.after_commit) > 1 or hooks.after_begin or hooks.after_transaction_end:
            return None
        transaction = self.get_nested_transaction() or self.get_transaction()
        if not transaction or any(private.flushed(transaction)):
            return None
        if self.identity_map or self.new or hooks.after_transaction_create:
            return None
        options = self._postrider_connection.get_execution_options()
        return options, dict(self.info), dict(vars(self)), wrapper is self or dict(vars(wrapper))

    def _postrider_fail(self) -> None:
        """Runs the hooks of a rollback, which the inbox is about to make, unless the session has made it itself."""
        self._postrider_restart = None
        if (transaction := self.get_transaction()) and (
            transaction.is_active or transaction is self._postrider_prepared
        ):
            with suppress(Exception):
                self.dispatch.after_rollback(self)
                self.dispatch.after_soft_rollback(self, transaction)

    def begin(self, nested: bool = False) -> SessionTransaction:
        """The end of `with session.begin()` must not commit either."""
        if nested:
            return super().begin(nested=True)
        if not self.in_transaction():
            self._postrider_begin()
        if self._postrider_changed or self.new or self.deleted or self.dirty:  # The block's failure must not undo it.
            self.commit()
        return cast(SessionTransaction, _Block(self))

    def close(self) -> None:
        """Keeps the changes, because the handler may go on. Those that an exception has cut short must not commit."""
        if sys.exception() and (self._postrider_changed or self.new or self.deleted or self.dirty):
            self._postrider_abandoned = f"the session was closed by an exception, amid its changes; {ADVICE}"

    reset = close

    def _postrider_close(self) -> None:
        self._postrider_prepared = None  # It refers to this session, and only the collector would free the two.
        super().close()

    def connection(self, bind_arguments: dict[str, Any] | None = None, *args: Any, **kwargs: Any) -> Connection:  # noqa: ANN401
        self._postrider_changed = True
        if bind_arguments and bind_arguments.get("bind") is self._postrider_connection.engine:
            bind_arguments = {"bind": self._postrider_connection}
        return super().connection(bind_arguments, *args, **kwargs)

    def get_bind(self, *args: Any, **kwargs: Any) -> Engine | Connection:  # noqa: ANN401
        # A replica would hide the last events' changes, and take no lock. This is as_in_flush, but quicker.
        flushing = private.swap_flushing(self, True)
        try:
            clause = kwargs.get("clause")
            self._postrider_changed |= flushing or (clause is not None and not clause.is_select)
            bind, inbox = super().get_bind(*args, **kwargs), self._postrider_connection
        finally:
            private.swap_flushing(self, flushing)
        if bind is inbox or bind is inbox.engine:
            if inbox.dialect.driver in ("psycopg2", "asyncpg") and not (inbox.invalidated or inbox.closed):
                postgres.keep_in_transaction(inbox.connection.driver_connection, inbox.connection.rollback)
            return inbox
        if same_database(bind.engine, inbox.engine):
            raise UnavailableError(f"the session chose another engine, whose changes {ESCAPES}")
        return bind


@dataclass(eq=False)
class _Block:
    """Is what session.begin() returns in a handler, whose session is in a transaction already."""

    session: HandlerSession

    def commit(self) -> None:
        self.session.commit()

    def rollback(self) -> None:
        self.session.rollback()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        if error:
            self.rollback()
            return
        try:
            self.commit()
        except BaseException:
            self.rollback()
            raise

    def __getattr__(self, name: str) -> object:
        return getattr(self.session.get_transaction(), name)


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
