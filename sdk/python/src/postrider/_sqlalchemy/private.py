"""The private members of SQLAlchemy and its extensions that have no public way. test_private_apis.py checks each."""

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from itertools import chain
from typing import Any, NoReturn

from sqlalchemy import Connection, Engine, Pool, QueuePool
from sqlalchemy.orm import Mapper, Session, SessionTransaction, SessionTransactionOrigin
from sqlalchemy.orm.mapper import _all_registries


def raise_as_own(connection: Connection, error: BaseException, sql: str, cursor: Any) -> NoReturn:  # noqa: ANN401
    """Wraps a driver's error, and drops a connection that is lost or was interrupted.

    exec_driver_sql would too, but it is slower, and would show every event's inbox statements to the service's hooks.
    """
    connection._handle_dbapi_exception(error, sql, None, cursor, None)


def restore_options(connection: Connection, options: Any) -> None:  # noqa: ANN401 - get_execution_options returned it.
    """execution_options can overwrite an option, but not remove it."""
    connection._execution_options = options


def pool_limit(pool: Pool) -> int | None:
    return pool.size() + pool._max_overflow if isinstance(pool, QueuePool) and pool._max_overflow >= 0 else None


def is_flushing(session: Session) -> bool:
    return session._flushing


def has_flush_sent(session: Session) -> bool:
    """A flush calls before_flush, begins a subtransaction, sends its statements, and then calls after_flush."""
    origin = session._transaction and session._transaction.origin
    return origin is SessionTransactionOrigin.SUBTRANSACTION and not session._warn_on_events


def swap_flushing(session: Session, flushing: bool) -> bool:
    """A session that reads from a replica chooses the primary by this attribute, as in SQLAlchemy's manual."""
    before, session._flushing = session._flushing, flushing
    return before


@contextmanager
def as_in_flush(session: Session) -> Iterator[None]:
    before = swap_flushing(session, True)
    try:
        yield
    finally:
        swap_flushing(session, before)


def flushed(transaction: SessionTransaction) -> tuple[Collection[Any], ...]:
    """Returns the states of what it has inserted, updated and deleted. A hook would have to precede any flush."""
    return transaction._new, transaction._dirty, transaction._deleted


def opened(transaction: SessionTransaction) -> Collection[Engine | Connection]:
    """Returns each of its connections, and the engine of each."""
    return transaction._connections.keys()


def prepare(transaction: SessionTransaction) -> None:
    """Runs the before_commit hooks and the last flush. The public prepare needs two-phase mode."""
    transaction._prepare_impl()


def binds_of(session: Session) -> Mapping[Any, Engine | Connection]:
    """They are public from SQLAlchemy 2.1 on, except for those of Flask-SQLAlchemy."""
    own = vars(session)
    return getattr(own.get("_db"), "engines", None) or own.get("binds") or own.get("_Session__binds") or {}


def all_mappers() -> Iterator[Mapper[Any]]:
    return chain.from_iterable(registry.mappers for registry in _all_registries())


def object_filters(autogen_context: object) -> list[Any] | None:
    """Returns the list that has Alembic's include_object."""
    filters = getattr(autogen_context, "_object_filters", None)
    return filters if isinstance(filters, list) else None
