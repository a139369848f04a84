"""The two consumers, which differ only in where their handlers run."""

from typing import TYPE_CHECKING, Any

from sqlalchemy import Engine, SingletonThreadPool, StaticPool
from sqlalchemy.orm import scoped_session, sessionmaker

from .._consumer import InTasks, InThreads
from .sessions import Sessions

if TYPE_CHECKING:  # It needs greenlet, which a synchronous service may lack.
    from sqlalchemy.ext.asyncio import AsyncEngine, async_scoped_session, async_sessionmaker  # noqa: F401


class Consumer(InThreads[Engine | sessionmaker[Any] | scoped_session[Any]]):
    """Applies the events of some topics in background threads, for the length of a `with` block.

    A key's records are applied one at a time. While one waits for a retry, the other keys go on.

    Args:
        engine: An engine, or your sessionmaker if the handlers need its class and hooks. A scoped session, such as
            Flask-SQLAlchemy's db.session, stands for the handler's session while that runs.
    """

    def _host_of(self, engine: object) -> Sessions:
        return _checked(Sessions.of_sync(engine))


class AsyncConsumer(InTasks["AsyncEngine | async_sessionmaker[Any] | async_scoped_session[Any]"]):
    """This is Consumer for async handlers, which run on the event loop for the length of an `async with` block.

    Its concurrency is 4 by default.
    """

    def _host_of(self, engine: object) -> Sessions:
        return _checked(Sessions.of_async(engine))


def _checked(sessions: Sessions) -> Sessions:
    engine = sessions.engine
    if isinstance(engine.pool, StaticPool | SingletonThreadPool):
        raise ValueError(
            f"the engine has a {type(engine.pool).__name__}, so a handler cannot have a transaction of its own; "
            "use a database file, or postrider.testing.deliver in a test"
        )
    level = engine.get_execution_options().get("isolation_level")
    # On SQLite, the service may send its own BEGIN.
    if sessions.database != "sqlite" and str(level).upper() == "AUTOCOMMIT":
        raise ValueError("the engine is in autocommit mode, so nothing is atomic; use one without it")
    return sessions
