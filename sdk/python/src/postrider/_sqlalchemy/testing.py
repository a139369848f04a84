"""The test helpers for a session."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING, Any

from sqlalchemy.exc import InvalidRequestError
from sqlalchemy.orm import Session, scoped_session

from .._handlers import Handlers
from .._testing import Deliverer, WrittenEvent, read_events
from .arguments import async_session, sync_session
from .connection import Adapter
from .routing import locate_for_test
from .scoped import current_flask, is_scoped_by_context
from .sessions import Sessions

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncSession, async_scoped_session


def written_events(session: Session | scoped_session[Any]) -> list[WrittenEvent]:
    """Returns the events that the session can see, oldest first, whether or not they are due or sent."""
    session = sync_session(session, "written_events")
    session.flush()  # A hook may write more.
    connection, outbox = locate_for_test(session)
    return read_events(Adapter(connection), outbox)


async def written_events_async(session: AsyncSession | async_scoped_session[Any]) -> list[WrittenEvent]:
    """This is written_events for an AsyncSession."""
    return await async_session(session, "written_events").run_sync(written_events)


def deliver(
    session: Session | scoped_session[Any], handlers: Handlers, *, group: str = "test", until: datetime | None = None
) -> int:
    """Passes the written events through the inbox to their handlers, and returns how many it has applied.

    It also delivers the events that those handlers write, and skips any that have no handler, are not due, or have been
    applied for the group. Each event gets a savepoint in the session's transaction, which is never committed.
    A handler's exception undoes its event, and is raised.

    Args:
        until: Also delivers the events that are scheduled up to this time, in the order in which they are due. Those
            that their handlers schedule wait for the next call.
    """
    inner, (app, db) = sync_session(session, "deliver"), current_flask()
    handlers._require_kind(is_async=False, has_decode=True)
    scoped = session if session is not inner else None
    if db and isinstance(inner, db.session.session_factory.class_):
        scoped = db.session
    options = {**scoped.session_factory.kw, "binds": None} if isinstance(scoped, scoped_session) else {}
    connection, outbox = locate_for_test(inner)
    sessions = Sessions(connection.engine, type(inner), options | _options(inner), scoped=scoped)
    # A fixture's own scoped session would be closed at the end of each event's context.
    if db and scoped is db.session and is_scoped_by_context(db.session):
        sessions = replace(sessions, context=app.app_context)
    return _deliver(inner, Deliverer(sessions, Adapter(connection), outbox, handlers, group), until)


async def deliver_async(
    session: AsyncSession | async_scoped_session[Any],
    handlers: Handlers,
    *,
    group: str = "test",
    until: datetime | None = None,
) -> int:
    """This is deliver for an AsyncSession and async handlers."""
    from sqlalchemy.ext.asyncio import AsyncEngine

    outer = async_session(session, "deliver")
    handlers._require_kind(is_async=True, has_decode=True)

    def run(inner: Session) -> int:
        connection, outbox = locate_for_test(inner)
        engine, scoped = connection.engine, session if session is not outer else None
        sessions = Sessions(engine, type(inner), _options(inner), AsyncEngine(engine), type(outer), scoped)
        return _deliver(inner, Deliverer(sessions, Adapter(connection), outbox, handlers, group), until)

    return await outer.run_sync(run)


def _options(session: Session) -> dict[str, Any]:
    return {"autoflush": session.autoflush, "expire_on_commit": session.expire_on_commit, "info": session.info}


def _deliver(session: Session, deliverer: Deliverer, until: datetime | None) -> int:
    session.flush()
    applied = deliverer.run(until)
    _refresh(session)
    return applied


def _refresh(session: Session) -> None:
    """Shows the test what the handlers changed. Only expiring its objects would make async code fail to read them."""
    for loaded in list(session):
        try:
            session.refresh(loaded)
        except InvalidRequestError:  # A handler has deleted it.
            if loaded in session:
                session.expunge(loaded)
