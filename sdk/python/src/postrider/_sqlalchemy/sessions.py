"""Makes the handlers' sessions from what the service has given its consumer, and runs a handler in one."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import copy_context
from dataclasses import dataclass, field, replace
from functools import lru_cache
from typing import TYPE_CHECKING, Any, cast

from sqlalchemy import Connection, Engine
from sqlalchemy.exc import InvalidRequestError
from sqlalchemy.orm import Session, scoped_session, sessionmaker

from .._base import port
from .._base.errors import ConsumerError
from .._inbox.batch import Batch
from .._inbox.handlers import Entry, Event
from .._inbox.host import ROLLED_BACK, Host
from . import private
from .arguments import refuse_django
from .connection import Adapter, database_of
from .handler_session import (
    ESCAPES,
    AsyncHandlerSession,
    HandlerSession,
    combined,
    handler_class,
    same_database,
)
from .scoped import current_flask, lending

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncEngine, AsyncSession


@dataclass
class Sessions(Host):
    """How to make the handlers' sessions. For async handlers, its methods must run in SQLAlchemy's greenlet."""

    engine: Engine
    sync_class: type[Session] = Session
    options: Mapping[str, Any] = field(default_factory=dict)
    async_engine: AsyncEngine | None = None
    async_class: type[AsyncSession] | None = None
    scoped: object = None  # While a handler runs, this scoped session stands for the handler's.
    context: Callable[[], AbstractContextManager[object]] = nullcontext

    def __post_init__(self) -> None:
        self.database = database_of(self.engine.dialect)
        self.pool, self.max_connections = self.engine.pool, private.pool_limit(self.engine.pool)
        if self.async_class:
            from .greenlets import GREENLETS  # It needs greenlet, which a synchronous service may lack.

            self.bridge = GREENLETS

    @classmethod
    def of_sync(cls, source: object) -> Sessions:
        refuse_django(source)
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

        refuse_django(source)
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

    def connect(self) -> Adapter:
        return Adapter(self.engine.connect())

    def end_thread(self) -> None:
        if self.async_engine:
            self.engine.dispose()

    def run(
        self,
        connection: port.Connection,
        entry: Entry,
        given: Event[Any],
        commit: Callable[[], None],
        restart: Callable[[], None],
    ) -> None:
        with self._joined(cast(Adapter, connection).inner, entry) as (session, for_handler):
            session._postrider_restart = restart
            self._call(entry, session, for_handler, given)
            session._postrider_commit = commit

    def run_batch(self, connection: port.Connection, batch: Batch) -> Generator[None]:
        """A new session costs as much as a statement, so the next event gets this one if nothing tells them apart."""
        inner, (entry, given) = cast(Adapter, connection).inner, batch.take()
        options = inner.get_execution_options()
        with self._joined(inner, entry) as (session, for_handler):
            state = self.context is nullcontext and session._postrider_state(for_handler)
            while True:
                with batch.handling():
                    context = copy_context()
                    self._call(entry, session, for_handler, given)
                    is_same = state and batch.has_next_of_its_type() and context == copy_context()
                    if not is_same or session._postrider_state(for_handler) != state:
                        session._postrider_prepare()
                        break
                entry, given = batch.take()
            private.restore_options(inner, options)  # A handler may have chosen a schema_translate_map.
            yield

    @contextmanager
    def _joined(self, connection: Connection, entry: Entry) -> Iterator[tuple[HandlerSession, object]]:
        """Yields a session and what the handler gets for it, and commits that session after the block."""
        session, for_handler = self._open(connection, entry.annotation)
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

    def can_batch(self, entry: Entry) -> bool:
        """If the session's class overrides commit, a batch cannot take its parts apart."""
        wanted = _wanted_classes(entry.annotation)[0] or Session
        return self.sync_class.commit is wanted.commit is Session.commit

    def _call(self, entry: Entry, session: HandlerSession, for_handler: object, given: Event[Any]) -> None:
        result = entry.handler(for_handler, given)
        if result is not None or self.async_class:
            self.finish(result)
        if session._postrider_abandoned:
            raise ConsumerError(session._postrider_abandoned)

    def _open(self, connection: Connection, annotation: Any) -> tuple[HandlerSession, object]:  # noqa: ANN401
        # Inside a test's savepoint, a rollback() goes back to one of the session's own.
        options = {**self.options, "join_transaction_mode": "conditional_savepoint"}
        wanted_sync, wanted_async = _wanted_classes(annotation)
        sync_class: Any = self.sync_class  # mypy takes a class for unhashable.
        session_class = handler_class(combined(sync_class, wanted_sync))
        if self.async_engine and self.async_class:
            from sqlalchemy.ext.asyncio import AsyncConnection

            options |= {"bind": AsyncConnection(self.async_engine, connection), "sync_session_class": session_class}
            async_class: Any = self.async_class
            async_class = combined(async_class, wanted_async)
            for_handler = combined(async_class, AsyncHandlerSession)(**options)
            session = for_handler.sync_session
        else:
            session = for_handler = session_class(**options | {"bind": connection})
        session._postrider_connection = connection
        return session, for_handler


@lru_cache(maxsize=256)
def _wanted_classes(annotation: Any) -> tuple[Any, Any]:  # noqa: ANN401 - mypy takes a class for unhashable.
    """Returns the classes of Session and of AsyncSession that a handler names, such as SQLModel's, or None for each."""
    if hasattr(annotation, "sync_session_class"):
        inner = annotation.sync_session_class
        return inner if isinstance(inner, type) else None, annotation
    return annotation if annotation and issubclass(annotation, Session) else None, None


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
