"""Makes the handlers' sessions from what the service has given its consumer, and runs a handler in one."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from sqlalchemy import Connection, Engine
from sqlalchemy.exc import InvalidRequestError
from sqlalchemy.orm import Session, scoped_session, sessionmaker
from sqlalchemy.util import await_only

from .._base.errors import ConsumerError, RejectedError
from .._inbox.functions import GENERATOR
from .._inbox.handlers import Entry, Event
from .handler_session import (
    ESCAPES,
    ROLLED_BACK,
    AsyncHandlerSession,
    HandlerSession,
    combined,
    handler_class,
    same_database,
)
from .scoped import current_flask, lending

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncEngine, AsyncSession


@dataclass(frozen=True)
class Sessions:
    """How to make the handlers' sessions. For async handlers, its methods must run in SQLAlchemy's greenlet."""

    engine: Engine
    sync_class: type[Session] = Session
    options: Mapping[str, Any] = field(default_factory=dict)
    async_engine: AsyncEngine | None = None
    async_class: type[AsyncSession] | None = None
    scoped: object = None  # While a handler runs, this scoped session stands for the handler's.
    context: Callable[[], AbstractContextManager[object]] = nullcontext

    @classmethod
    def of_sync(cls, source: object) -> Sessions:
        app, db = current_flask()
        if db and source in (db.session, db.session.session_factory, *db.engines.values()):
            engine, factory = source if isinstance(source, Engine) else db.engine, db.session.session_factory
            return cls(engine.engine, factory.class_, factory.kw, scoped=db.session, context=app.app_context)
        if isinstance(source, scoped_session):
            return replace(cls.of_sync(source.session_factory), scoped=source)
        if isinstance(source, sessionmaker):
            engine = _engine_of(source.kw)
            made = isinstance(engine, Engine) and cls(engine, source.class_, source.kw)
        else:
            made = isinstance(source, Engine) and cls(source)
        if not made:
            raise TypeError(
                "Consumer needs an Engine, a sessionmaker or a scoped session; with an async engine, use AsyncConsumer"
            )
        if made.engine.dialect.is_async:
            driver = made.engine.dialect.driver
            raise TypeError(
                f"{driver} is an async driver here; use AsyncConsumer, or a driver such as psycopg or PyMySQL"
            )
        return made

    @classmethod
    def of_async(cls, source: object) -> Sessions:
        from sqlalchemy.ext.asyncio import AsyncEngine, async_scoped_session, async_sessionmaker

        if isinstance(source, async_scoped_session):
            return replace(cls.of_async(source.session_factory), scoped=source)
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

    def run(
        self,
        connection: Connection,
        entry: Entry,
        given: Event[Any],
        commit: Callable[[], None],
        restart: Callable[[], None],
    ) -> None:
        """Calls the handler, and then the session's hooks around commit."""
        with self.joined(connection, entry) as (session, for_handler):
            session._postrider_restart = restart
            self.call(entry, session, for_handler, given)
            session._postrider_commit = commit

    @contextmanager
    def joined(self, connection: Connection, entry: Entry) -> Iterator[tuple[HandlerSession, object]]:
        """Yields a session and what the handler gets for it, and commits that session after the block."""
        session, for_handler = self._open(connection, entry.session_class)
        try:
            with lending(self.scoped, self.engine, for_handler) as end_loan, self.context():
                session._postrider_begin()
                try:
                    yield session, for_handler
                except BaseException:
                    session._postrider_fail()
                    raise
                session.commit()
                end_loan()  # Flask's teardown follows, which cannot use a session that has committed.
        except InvalidRequestError as error:
            if session._postrider_commit or connection.in_transaction():
                raise
            raise ConsumerError(ROLLED_BACK) from error
        finally:
            session._postrider_close()

    def has_own_commit(self, entry: Entry) -> bool:
        """Reports whether the session's class overrides commit, whose parts a batch could not take apart."""
        wanted = getattr(entry.session_class, "sync_session_class", entry.session_class)
        return not (self.sync_class.commit is getattr(wanted, "commit", Session.commit) is Session.commit)

    def call(self, entry: Entry, session: HandlerSession, for_handler: object, given: Event[Any]) -> None:
        result = entry.handler(for_handler, given)
        if result is not None or self.async_class:
            self._finish(result)
        if session._postrider_abandoned:
            raise ConsumerError(session._postrider_abandoned)

    def _finish(self, result: Any) -> None:  # noqa: ANN401 - It is whatever the handler has returned.
        if self.async_class and inspect.isawaitable(result):
            result = await_only(result)
        elif self.async_class:  # It was registered after the start, and none of its statements was awaited.
            raise RejectedError("permanent", "the handler is not async; use async def")
        elif inspect.isawaitable(result):  # A decorator has hidden that, and the body has not run.
            raise RejectedError("permanent", "the handler is async; use AsyncConsumer, or a plain def")
        if inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise RejectedError("permanent", f"the handler {GENERATOR}")

    def _open(self, connection: Connection, wanted: type | None) -> tuple[HandlerSession, object]:
        # Inside a test's savepoint, a rollback() goes back to one of the session's own.
        options = {**self.options, "join_transaction_mode": "conditional_savepoint"}
        wanted_sync = getattr(wanted, "sync_session_class", wanted)
        sync_class: Any = self.sync_class  # mypy takes a class for unhashable.
        session_class = handler_class(combined(sync_class, wanted_sync if isinstance(wanted_sync, type) else None))
        if self.async_engine and self.async_class:
            from sqlalchemy.ext.asyncio import AsyncConnection

            options |= {"bind": AsyncConnection(self.async_engine, connection), "sync_session_class": session_class}
            async_class: Any = self.async_class
            async_class = combined(async_class, None if wanted is wanted_sync else wanted)
            for_handler = combined(async_class, AsyncHandlerSession)(**options)
            session = for_handler.sync_session
        else:
            session = for_handler = session_class(**options | {"bind": connection})
        session._postrider_connection = connection
        return session, for_handler


def _engine_of(options: Mapping[str, Any]) -> object:
    """Returns the engine of a sessionmaker, which must be the only one for its database."""
    binds = list((options.get("binds") or {}).values())
    engine = options.get("bind") or (binds[0] if len(set(binds)) == 1 else None)
    if engine is None and "db" in options:
        raise TypeError("db.session has no engine here; make the consumer inside `with app.app_context():`")
    if engine is None:
        raise TypeError("the sessionmaker has no engine for the inbox; pass one as its bind")
    for other in binds:
        if other is not engine and same_database(*(getattr(e, "sync_engine", e).engine for e in (other, engine))):
            raise ValueError(f"binds has a second engine for the same database, whose changes {ESCAPES}")
    return engine
