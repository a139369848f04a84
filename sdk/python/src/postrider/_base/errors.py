"""The failures of an attempt: what each means for its event, and how to describe it."""

import os
import re
import sys
import sysconfig
import traceback
from collections.abc import Iterator
from datetime import timedelta
from typing import TypeVar

from .database_errors import DatabaseError, database_error
from .orm import ORMS, orm_error

_Error = TypeVar("_Error", bound=BaseException)
# A handler may keep the text of SQLAlchemy's error, and raise its own later.
_QUOTED_ERROR = re.compile(r"\(\w+(\.\w+)+\) .*\n\[SQL: .*", re.DOTALL)
# A deadlock ends MySQL's whole transaction, so the rollback to a savepoint then fails with this error.
_NO_SAVEPOINT = "MySQL 1305"
_PACKAGE = os.path.dirname(os.path.dirname(__file__))
_STANDARD_LIBRARY = sysconfig.get_path("stdlib") + os.sep
_INSTALLED = re.compile(r"[/\\](site|dist)-packages[/\\]")
_CODE_NAME = re.compile(r"[\w.:-]{1,80}")


class PermanentError(Exception):
    """A handler raises this if another attempt cannot help."""


class RetryAfter(Exception):  # noqa: N818 - It is a request.
    """A handler raises this to be called again after a delay. Only its key waits, and retry_for does not run."""

    def __init__(self, delay: timedelta) -> None:
        if not isinstance(delay, timedelta):
            raise TypeError("RetryAfter takes a timedelta, such as timedelta(seconds=30)")
        super().__init__(delay)
        self.delay = delay


class ConsumerError(Exception):
    """An error whose message never quotes the payload, and so may be logged. Only a dead letter has the detail."""

    detail = ""


class UnavailableError(ConsumerError):
    """The database is at fault, so the event is retried without limit."""

    is_outage = False  # The database did not answer, so a failover may have lost the last effects.


class LockedError(UnavailableError):
    """The wait for another member's inbox row has ended."""


class UnreachableError(UnavailableError):
    """The database takes no connection, so other keys need not be tried."""


class OutageError(UnreachableError):
    """The database has answered, but may have lost its last effects."""

    is_outage = True


class DisconnectedError(ConsumerError):
    """The connection was lost in the handler. If the database is down, the next attempt shows that."""


class UnknownTypeError(ConsumerError):
    """The type is neither handled nor ignored."""


class EarlyReplayError(ConsumerError):
    """The group has yet to read the replay's original. The wait uses no attempt."""

    def __init__(self, message: str, pause: float) -> None:
        super().__init__(message)
        self.pause = pause


class RejectedError(ConsumerError):
    """The record fails at once."""

    def __init__(self, error_class: str, message: str, detail: str = "") -> None:
        super().__init__(message)
        self.error_class, self.detail = error_class, detail


def _tree(error: BaseException, *, contexts: bool = False) -> Iterator[BaseException]:
    """Yields an error, its causes and the members of its groups, each once."""
    todo, seen = [error], set()
    while todo:
        if id(current := todo.pop(0)) not in seen:
            seen.add(id(current))
            yield current
            todo += current.exceptions if isinstance(current, BaseExceptionGroup) else ()
            if contexts or not orm_error(current).has_stale_cause:
                todo += filter(None, (current.__cause__, current.__context__ if contexts else None))


def find(error: BaseException, kind: type[_Error]) -> _Error | None:
    return next((inner for inner in _tree(error) if isinstance(inner, kind)), None)


def drop_tracebacks(error: BaseException) -> None:
    for inner in _tree(error, contexts=True):
        inner.__traceback__ = None


def stated(error: BaseException) -> DatabaseError | None:
    """Returns the first error of a database, also one that the handler has wrapped with "raise ... from"."""
    found = next(filter(None, map(database_error, _tree(error))), None)
    if found and found.code == _NO_SAVEPOINT:
        earlier = filter(None, map(database_error, _tree(error, contexts=True)))
        return next((each for each in earlier if each.code != _NO_SAVEPOINT), found)
    return found


def error_code(error: BaseException) -> str:
    return found.code if (found := stated(error)) else ""


def is_outage(error: BaseException, *, connecting: bool) -> bool:
    """Tells a database that did not answer from one that is merely busy."""
    found = stated(error)
    if connecting:
        return not orm_error(error).is_pool_timeout and not (found and found.code.startswith("SQLITE_BUSY"))
    is_disconnect = any(orm_error(inner).is_disconnect for inner in _tree(error))
    return bool(find(error, OSError) or is_disconnect or (found and found.is_outage))


class independent_of_event:  # noqa: N801 - Each event passes several, and contextmanager is slower.
    """Marks work that is the same for every event, so that its failure never makes a dead letter, and quotes no row."""

    def __init__(self, kind: type[UnavailableError] = UnavailableError) -> None:
        self._kind = kind

    def __enter__(self) -> None:
        pass

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        if isinstance(error, Exception) and not isinstance(error, UnavailableError):
            cause = orm_error(error).inner or error
            failure = self._kind(f"cannot use the inbox: {' '.join(str(cause).split()) or type(cause).__name__}")
            failure.is_outage = is_outage(error, connecting=self._kind is UnreachableError)
            raise failure from error


def error_class(error: BaseException) -> str:
    """Returns the class of a dead letter. Only a "retriable" failure gets another attempt."""
    if isinstance(error, RejectedError):
        return error.error_class
    return "permanent" if find(error, PermanentError) else "retriable"


def summary(error: BaseException) -> str:
    """Describes an error for the log. Handlers and databases quote values, so their messages are left out."""
    if isinstance(error, ConsumerError):
        return str(error)
    if isinstance(error, BaseExceptionGroup):
        return f"{type(error).__name__} of {', '.join(map(summary, error.exceptions[:10]))}"
    return f"{type(error).__name__} {stated(error) or ''}".strip()


def _libraries() -> tuple[str, ...]:
    return tuple(directory + os.sep for directory in (_PACKAGE, *(orm.directory for orm in ORMS)))


def own_frames(error: BaseException) -> list[traceback.FrameSummary]:
    """The libraries' frames would bury the one that matters, which is in the handler."""
    frames, libraries = traceback.extract_tb(error.__traceback__), _libraries()
    return [f for f in frames if not f.filename.startswith(libraries) and "contextlib" not in f.filename]


def source(error: BaseException) -> tuple[str, str]:
    """Returns the class of a handler's error and its place. That is in the service's code, unless all is installed."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    if isinstance(error, ConsumerError):
        return "", ""
    frames = [(frame.f_code.co_filename, line) for frame, line in traceback.walk_tb(error.__traceback__)]
    foreign = (*_libraries(), "<")
    frames = [f for f in frames if not f[0].startswith(foreign)]
    own = [f for f in frames if not _INSTALLED.search(f[0]) and not f[0].startswith(_STANDARD_LIBRARY)]
    own = own or [f for f in frames if _INSTALLED.search(f[0])][:1]
    place = f"{os.path.basename(own[-1][0])}:{own[-1][1]}" if own else ""
    return _code_name(type(error).__name__), _code_name(place)


def _code_name(name: str) -> str:
    return sys.intern(name) if _CODE_NAME.fullmatch(name) else ""  # Thousands of waiting keys mostly have the same.


def reason(error: BaseException, *, is_secret: bool = False) -> str:
    """Describes an error in full, except that a database's text is reduced to its code, wherever it was copied."""
    if isinstance(error, ConsumerError):
        return f"{error}: {error.detail}" if error.detail else str(error)
    if is_secret:  # Any message could quote a field that was decrypted.
        return summary(error) + "".join(f" at {f.filename}:{f.lineno}" for f in own_frames(error)[-1:])
    if isinstance(error, BaseExceptionGroup):
        return "; ".join(map(reason, error.exceptions))
    if database_error(error) or orm_error(error).is_repeat:
        return summary(error)
    try:
        text = str(orm_error(error).inner or error)
        for inner in _tree(error, contexts=True):
            if found := database_error(inner):
                text = found.hide_in(text)
            elif orm_error(inner).is_repeat:
                text = text.replace(str(inner), type(inner).__name__)
    except Exception:  # The handler's own __str__ has failed.
        return type(error).__name__
    return f"{type(error).__name__}: {_QUOTED_ERROR.sub('a database error', text)}"
