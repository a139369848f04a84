"""Recognizes an ORM's own objects, which can turn up in any error or payload. An adapter registers its ORM here."""

from collections.abc import Callable, Collection
from typing import NamedTuple


class OrmError(NamedTuple):
    inner: BaseException | None = None  # The ORM has wrapped this, and added a statement and its values.
    is_drivers: bool = False
    is_disconnect: bool = False
    is_pool_timeout: bool = False
    is_repeat: bool = False  # It quotes an earlier error.
    has_stale_cause: bool = False  # That can be the error of an earlier event.


class Orm(NamedTuple):
    directory: str  # Tracebacks leave out its frames.
    expression: type  # A column's value of this class is SQL.
    read_error: Callable[[BaseException], OrmError | None]
    # It returns the attributes of a row that a read would load again, or None for any other object.
    expired: Callable[[object], Collection[str] | None]


ORMS: list[Orm] = []


def orm_error(error: BaseException) -> OrmError:
    return next(filter(None, (orm.read_error(error) for orm in ORMS)), OrmError())
