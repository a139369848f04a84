"""Makes a scoped session, such as Flask-SQLAlchemy's db.session, stand for the handler's session while that runs."""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from sqlalchemy import Engine

from .._base.errors import UnavailableError


@dataclass
class _Loan:
    scoped: object
    engine: Engine
    session: object  # It becomes None at the end, because a task that the handler has started keeps this context.
    refused: object = None

    def end(self) -> None:
        self.session = None


_loan: ContextVar[_Loan | None] = ContextVar("postrider_loan", default=None)
_lock = threading.Lock()


class _Registry:
    """Wraps a scoped session's registry. Outside a handler it changes nothing."""

    def __init__(self, scoped: Any) -> None:  # noqa: ANN401 - It is a scoped_session or an async_scoped_session.
        self._scoped, self._own = scoped, scoped.registry

    def _lent(self) -> object:
        loan = _loan.get()
        return loan.session if loan and loan.scoped is self._scoped else None

    def __call__(self) -> object:
        if (loan := _loan.get()) and loan.refused is self._scoped and loan.session is not None:
            raise UnavailableError(
                "the handler uses db.session, whose changes would not commit with the inbox row; "
                "make the consumer inside an application context, and pass it db.session"
            )
        return self._own() if (session := self._lent()) is None else session

    def has(self) -> bool:
        return self._lent() is not None or bool(self._own.has())

    def set(self, session: object) -> None:
        if (loan := _loan.get()) and loan.scoped is None and loan.session is session:  # The handler passes it on.
            loan.scoped, loan.refused = self._scoped, None
        elif self._lent() is None:
            self._own.set(session)

    def clear(self) -> None:
        if self._lent() is None:
            self._own.clear()

    def __getattr__(self, name: str) -> object:
        return getattr(self._own, name)


@contextmanager
def lending(scoped: object, engine: Engine, session: object) -> Iterator[Callable[[], None]]:
    """Yields a function that ends the loan early.

    Without a scoped session, this only keeps the handler from using Flask's on the same engine.
    """
    if scoped is not None:
        _wrap(scoped)
    elif "flask_sqlalchemy" in sys.modules:
        sys.modules["flask"].appcontext_pushed.connect(_refuse_db_session)
    loan = _Loan(scoped, engine, session)
    token = _loan.set(loan)
    try:
        yield loan.end
    finally:
        loan.end()
        _loan.reset(token)


def current_flask() -> tuple[Any, Any]:
    """Returns the current application and its Flask-SQLAlchemy, or None for both."""
    flask, extension = sys.modules.get("flask"), sys.modules.get("flask_sqlalchemy")
    if flask and extension and flask.has_app_context():
        app = flask.current_app._get_current_object()
        if isinstance(db := app.extensions.get("sqlalchemy"), extension.SQLAlchemy):
            return app, db
    return None, None


def is_scoped_by_context(scoped: Any) -> bool:  # noqa: ANN401
    """Reports whether a scoped session has Flask-SQLAlchemy's default scope."""
    return getattr(getattr(scoped.registry, "scopefunc", None), "__module__", None) == "flask_sqlalchemy.session"


def _refuse_db_session(_: object) -> None:
    loan, (_, db) = _loan.get(), current_flask()
    if loan and db and loan.scoped is None and loan.engine in db.engines.values():
        _wrap(db.session)
        loan.refused = db.session


def _wrap(scoped: Any) -> None:  # noqa: ANN401
    with _lock:
        if not isinstance(scoped.registry, _Registry):
            scoped.registry = _Registry(scoped)
