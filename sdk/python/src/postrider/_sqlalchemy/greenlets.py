"""Runs the inbox's plain code on an async driver, as SQLAlchemy runs its own."""

from sqlalchemy import util
from sqlalchemy.ext.asyncio import AsyncSession

from .._inbox.host import Bridge

_session = AsyncSession()  # Its run_sync is the public way into a greenlet that needs no connection.

GREENLETS = Bridge(
    spawn=lambda function: _session.run_sync(lambda _: function()),
    wait=getattr(util, "await_", None) or util.await_only,  # That is its name before SQLAlchemy 2.1.
)
