"""Tells the shared code what Django's errors and expressions look like."""

import django
from django.db import Error, InterfaceError, OperationalError
from django.db.models.expressions import BaseExpression
from django.db.transaction import TransactionManagementError

from .._base.database_errors import database_error
from .._base.orm import Orm, OrmError

# The drivers of PostgreSQL have no code for a lost connection.
_DISCONNECTS = ("", "MySQL 0", "MySQL 2002", "MySQL 2003", "MySQL 2014", "MySQL 2055")


def _read_error(error: BaseException) -> OrmError | None:
    if isinstance(error, TransactionManagementError):
        return OrmError(has_stale_cause=True)
    # Django copies the arguments of the driver's error. On MySQL, it can leave that as only the context.
    inner = error.__cause__ or error.__context__
    if not isinstance(error, Error) or not inner or isinstance(inner, Error) or inner.args != error.args:
        return None
    if type(inner).__name__ in ("PoolTimeout", "TooManyRequests"):
        return OrmError(inner, is_drivers=True, is_pool_timeout=True)
    found = database_error(inner)
    is_disconnect = isinstance(error, OperationalError | InterfaceError) and found and found.code in _DISCONNECTS
    return OrmError(inner, is_drivers=True, is_disconnect=bool(is_disconnect))


DJANGO = Orm(django.__path__[0], BaseExpression, _read_error, lambda _: None)
