"""Tells the shared code what SQLAlchemy's errors, expressions and rows look like."""

from collections.abc import Collection
from typing import Any

import sqlalchemy
from sqlalchemy import ColumnElement, exc

from .._base.orm import Orm, OrmError


def _read_error(error: BaseException) -> OrmError | None:
    if isinstance(error, exc.DBAPIError):
        return OrmError(error.orig, is_drivers=True, is_disconnect=error.connection_invalidated)
    if isinstance(error, exc.StatementError):
        return OrmError(error.orig)
    if isinstance(error, exc.TimeoutError):
        return OrmError(is_pool_timeout=True)
    return OrmError(is_repeat=True) if isinstance(error, exc.PendingRollbackError) else None


def _expired(value: object) -> Collection[str] | None:
    state: Any = sqlalchemy.inspect(value, raiseerr=False)
    if not state:
        return None
    return set(state.expired_attributes) if state.persistent else ()


SQLALCHEMY = Orm(sqlalchemy.__path__[0], ColumnElement, _read_error, _expired)
