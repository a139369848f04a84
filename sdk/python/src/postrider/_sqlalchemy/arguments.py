"""Finds the session behind what a caller has passed, or names the call or the hook that fits it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from sqlalchemy.orm import Session, scoped_session

from . import private

if TYPE_CHECKING:  # It needs greenlet, which a synchronous service may lack.
    from sqlalchemy.ext.asyncio import AsyncSession, async_scoped_session


def sync_session(given: Session | scoped_session[Any], function: str) -> Session:
    session = _current(given)
    if isinstance(session, Session):
        return session
    refuse_django(given)
    if hasattr(session, "sync_session"):
        raise TypeError(f"{function} got an AsyncSession; use await {function}_async(session, ...), or run_sync")
    raise TypeError(
        f"{function} needs a Session, and got a {type(given).__name__}; "
        "instead of a mapper's hook, use the session's after_flush"
    )


def async_session(given: AsyncSession | async_scoped_session[Any], function: str) -> AsyncSession:
    session: AsyncSession = _current(given)
    if not hasattr(session, "sync_session"):
        refuse_django(given)
        raise TypeError(
            f"{function}_async needs an AsyncSession, and got a {type(given).__name__}; with a Session, use {function}"
        )
    return session


def refuse_django(given: object) -> None:
    if hasattr(given, "in_atomic_block"):
        raise TypeError("this is a connection of Django; import the same name from postrider.django, which takes none")


def _current(given: Any) -> Any:  # noqa: ANN401 - The callers check it.
    """Calling a scoped session returns the current one. Calling a sessionmaker would make one that nobody commits."""
    return given() if hasattr(given, "registry") and callable(given) else given


def is_after_flush(session: Session, function: str) -> bool:
    """Reports whether a flush is under way, and fails unless it has already sent its statements."""
    if not private.is_flushing(session):
        return False
    if not private.has_flush_sent(session):
        raise RuntimeError(
            f"{function} was called before the flush has locked its rows, which could reorder the key's events; "
            "call it from an after_flush hook, where session.new and session.dirty still list the changes"
        )
    return True
