"""Gives a handler a session of the service's own class, which cannot leave or end the inbox's transaction."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from sqlalchemy import Connection, Engine, event
from sqlalchemy.orm import Session, SessionTransaction, sessionmaker
from sqlalchemy.util import await_only

from ._errors import RejectedError, UnavailableError
from ._handlers import Event, Handler

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncEngine, AsyncSession

_ESCAPES = "would not commit with the inbox row; bind everything in this database to the consumer's engine"


class _InboxSession(Session):
    """Precedes the service's class among the bases of a handler's session."""

    _postrider_connection: Connection
    # It is None while the handler runs, and then commits the inbox's transaction.
    _postrider_commit: Callable[[], None] | None = None

    def commit(self) -> None:
        """Only flushes while the handler runs, so that it cannot commit half of its work."""
        if self._postrider_commit:
            super().commit()
            return
        self.flush()
        if self.expire_on_commit:
            self.expire_all()

    def begin(self, nested: bool = False) -> SessionTransaction:
        """The end of `with session.begin()` must not commit either, and that of a subtransaction only flushes."""
        if nested or self._transaction is None:
            return super().begin(nested=nested)
        return self._transaction._begin()

    def get_bind(self, *args: Any, **kwargs: Any) -> Engine | Connection:  # noqa: ANN401
        bind, inbox = super().get_bind(*args, **kwargs), self._postrider_connection
        if bind is inbox or bind is inbox.engine:
            return inbox
        if _same_database(bind.engine, inbox.engine):
            raise UnavailableError(f"the session chose another engine, whose changes {_ESCAPES}")
        return bind


def _same_database(one: Engine, other: Engine) -> bool:
    return one.pool is other.pool or one.url == other.url


@lru_cache(maxsize=64)
def _inbox_class(base: type[Session]) -> Callable[..., _InboxSession]:
    # SQLAlchemy collects a class's listeners along its bases, so the service's hooks apply.
    combined = type(base.__name__, (_InboxSession, base), {})

    # This runs after the service's before_commit hooks and the last flush, and before its after_commit hooks.
    @event.listens_for(combined, "after_commit", insert=True)
    def commit(session: _InboxSession) -> None:
        if session._postrider_commit and not session.in_nested_transaction():
            session._postrider_commit()

    return combined


@dataclass(frozen=True)
class Sessions:
    """How to make the handlers' sessions. For async handlers, its methods must run in SQLAlchemy's greenlet."""

    engine: Engine
    sync_class: type[Session] = Session
    options: Mapping[str, Any] = field(default_factory=dict)
    async_engine: AsyncEngine | None = None
    async_class: type[AsyncSession] | None = None

    @classmethod
    def of_sync(cls, source: object) -> Sessions:
        if isinstance(source, sessionmaker):
            engine = _engine_of(source.kw)
            made = isinstance(engine, Engine) and cls(engine, source.class_, source.kw)
        else:
            made = isinstance(source, Engine) and cls(source)
        if not made:
            raise TypeError("Consumer needs an Engine or a sessionmaker; with an async engine, use AsyncConsumer")
        if made.engine.dialect.is_async:
            driver = made.engine.dialect.driver
            raise TypeError(
                f"{driver} is an async driver here; use AsyncConsumer, or a driver such as psycopg or PyMySQL"
            )
        return made

    @classmethod
    def of_async(cls, source: object) -> Sessions:
        from sqlalchemy.ext.asyncio import AsyncEngine, async_sessionmaker

        if isinstance(source, AsyncEngine):  # Reading an expired attribute would fail in async code.
            source = async_sessionmaker(source, expire_on_commit=False)
        if not isinstance(source, async_sessionmaker | sessionmaker) or not isinstance(
            engine := _engine_of(source.kw), AsyncEngine
        ):
            raise TypeError("AsyncConsumer needs an AsyncEngine or an async_sessionmaker; otherwise use Consumer")
        options = dict(source.kw)
        sync_class = options.pop("sync_session_class", None) or source.class_.sync_session_class
        if isinstance(sync_class, sessionmaker):  # SQLAlchemy's manual attaches the hooks of async sessions like this.
            sync_class, options = sync_class.class_, sync_class.kw | options
        return cls(engine.sync_engine, sync_class, options, engine, source.class_)

    def run(self, connection: Connection, handler: Handler, given: Event[Any], commit: Callable[[], None]) -> None:
        """Calls the handler, and then the session's hooks around commit."""
        with self._open(connection) as (session, for_handler):
            result = handler(for_handler, given)
            if self.async_class and inspect.isawaitable(result):
                await_only(result)
            elif self.async_class:  # It was registered after the start, and none of its statements was awaited.
                raise RejectedError("permanent", "the handler is not async; use async def")
            elif inspect.isawaitable(result):  # A decorator has hidden that, and the body has not run.
                raise RejectedError("permanent", "the handler is async; use AsyncConsumer, or a plain def")
            session._postrider_commit = commit
            session.commit()

    @contextmanager
    def _open(self, connection: Connection) -> Iterator[tuple[_InboxSession, object]]:
        options = {**self.options, "join_transaction_mode": "rollback_only"}
        session_class = _inbox_class(self.sync_class)  # type: ignore[arg-type]  # mypy takes a class for unhashable.
        session: Any
        for_handler: Any
        if self.async_engine and self.async_class:
            from sqlalchemy.ext.asyncio import AsyncConnection

            options |= {"bind": AsyncConnection(self.async_engine, connection), "sync_session_class": session_class}
            for_handler = self.async_class(**options)
            session = for_handler.sync_session
        else:
            session = for_handler = session_class(**options | {"bind": connection})
        session._postrider_connection = connection
        with closing(session):
            session.begin()
            # Joining now also covers a handler that names the engine in bind_arguments.
            session.connection(bind_arguments={"bind": connection})
            yield session, for_handler


def _engine_of(options: Mapping[str, Any]) -> object:
    """Returns the engine of a sessionmaker, which must be the only one for its database."""
    binds = list((options.get("binds") or {}).values())
    engine = options.get("bind") or (binds[0] if len(set(binds)) == 1 else None)
    if engine is None:
        raise TypeError("the sessionmaker has no engine for the inbox; pass one as its bind")
    for other in binds:
        if other is not engine and _same_database(*(getattr(e, "sync_engine", e).engine for e in (other, engine))):
            raise ValueError(f"binds has a second engine for the same database, whose changes {_ESCAPES}")
    return engine
