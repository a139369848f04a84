"""Classifies the failures of an attempt, and describes them with and without what may quote the payload."""

import re

from sqlalchemy import exc


class PermanentError(Exception):
    """A handler raises this if another attempt cannot help."""


class ConsumerError(Exception):
    """An error whose message never quotes the payload, and so may be logged."""


class UnavailableError(ConsumerError):
    """The database cannot take any event now."""


class UnknownTypeError(ConsumerError):
    """The type is neither handled nor ignored."""


class RejectedError(ConsumerError):
    """The record fails at once. The detail may quote the payload, so only the dead letter has it."""

    def __init__(self, error_class: str, message: str, detail: str = "") -> None:
        super().__init__(message)
        self.error_class, self.detail = error_class, detail


# These codes mean a lost connection, a deadlock, a lock timeout, or a database that is full, read-only or restarting.
_UNAVAILABLE = re.compile(
    r"SQLSTATE (08...|40...|57P..|25006|53100|53300|55P03)"
    r"|MySQL (1020|1021|1040|1047|1053|1114|1205|1213|1290|1792|1836|1927|3101|4031)"
    r"|SQLITE_(BUSY|LOCKED|READONLY|IOERR|FULL).*"
)
# A unique or foreign key depends on other rows, so a race or a late parent cures itself.
_CONFLICT = re.compile(
    r"SQLSTATE (23001|23503|23505|23P01)"
    r"|MySQL (1022|1062|1216|1217|1451|1452|1586)"
    r"|SQLITE_CONSTRAINT_(UNIQUE|PRIMARYKEY|FOREIGNKEY)"
)
# Not every driver reports these bad values and violated checks as a DataError or an IntegrityError.
_BAD_VALUE = re.compile(r"SQLSTATE 2[23]...|MySQL (3819|4025)")


def _database_error(error: BaseException | None) -> exc.DBAPIError | None:
    """Also finds one that the handler has wrapped with "raise ... from"."""
    while error is not None and not isinstance(error, exc.DBAPIError):
        error = error.__cause__ if error.__cause__ is not error else None
    return error


def error_code(error: BaseException) -> str:
    found = _database_error(error)
    if found is None or found.orig is None:
        return ""
    # MariaDB's own driver has the number only in errno.
    for number in (*found.orig.args[:1], getattr(found.orig, "errno", None)):
        if isinstance(number, int):
            return f"MySQL {number}"
    if state := getattr(found.orig, "sqlstate", None) or getattr(found.orig, "pgcode", None):
        return f"SQLSTATE {state}"
    return getattr(found.orig, "sqlite_errorname", "")


def is_unavailable(error: BaseException) -> bool:
    return isinstance(error, UnavailableError) or bool(_UNAVAILABLE.fullmatch(error_code(error)))


def error_class(error: BaseException) -> str:
    """Returns the class of a dead letter. Only a "retriable" failure gets another attempt."""
    if isinstance(error, RejectedError):
        return error.error_class
    if isinstance(error, PermanentError):
        return "permanent"
    code = error_code(error)
    violation = isinstance(_database_error(error), exc.IntegrityError | exc.DataError) or _BAD_VALUE.fullmatch(code)
    return "permanent" if violation and not _CONFLICT.fullmatch(code) else "retriable"


def summary(error: BaseException) -> str:
    """Describes an error for the log. Handlers and databases quote values, so their messages are left out."""
    return str(error) if isinstance(error, ConsumerError) else f"{type(error).__name__} {error_code(error)}".strip()


def reason(error: BaseException) -> str:
    """Describes an error in full, but without the statement and parameters that SQLAlchemy appends."""
    if isinstance(error, ConsumerError):
        return f"{error}: {error.detail}" if isinstance(error, RejectedError) and error.detail else str(error)
    try:
        return f"{type(error).__name__}: {error.orig if isinstance(error, exc.StatementError) else error}"
    except Exception:  # The handler's own __str__ has failed.
        return type(error).__name__
