"""Reads the errors of every driver: their code, what they point to, and the part of them that is safe to show."""

import re
from dataclasses import dataclass
from typing import Literal

from .orm import orm_error

# An event is retried without limit only for "database". Either side can cause a "timeout".
Cause = Literal["database", "timeout", "disconnect", "event"]

_CAUSES: dict[Cause, str] = {
    "database": r"SQLSTATE (4000[13]|40P01|55P03|53100|53300|57P03|58030|25006)"
    r"|MySQL (1020|1021|1040|1047|1053|1114|1203|1205|1213|1226|1792|1836|3101|3572)"
    r"|SQLITE_(BUSY|LOCKED|READONLY|IOERR|FULL).*",
    "timeout": r"SQLSTATE (57014|25P0[34]|26000|42P05|08...|53...|58...)"
    r"|MySQL (1037|1038|1041|1180|1317|1412|1615|1969|3024|3100)",
    "disconnect": r"SQLSTATE 57...|MySQL (1927|4031)",
}
# The server is going down, is read-only, or lacks the table.
_OUTAGES = (
    r"SQLSTATE (08...|57P0.|25006|42P01)|MySQL (1047|1049|1053|1146|1290|1792|1836|1927|2006|2013|4031)"
    r"|SQLITE_(ERROR|READONLY.*|CANTOPEN.*)"
)
# The routines tell errors with one code apart in any language of the server.
_GRANT_CHECKS = ("aclcheck_error", "aclcheck_error_col", "nextval_internal", "currval_oid", "lastval", "do_setval")
_CONSTRAINTS = {
    "MySQL 1062": r"for key '([^']+)'\Z",
    "MySQL 1451": r", CONSTRAINT `([^`]+)`",
    "MySQL 1452": r", CONSTRAINT `([^`]+)`",
    "MySQL 3819": r"Check constraint '([^']+)'",
    "MySQL 4025": r"CONSTRAINT `([^`]+)` failed",
    **{
        f"SQLITE_CONSTRAINT_{kind}": r"constraint failed: (.+)" for kind in ("CHECK", "NOTNULL", "PRIMARYKEY", "UNIQUE")
    },
}
_DRIVERS = re.compile(
    r"(psycopg2?|asyncpg|pg8000|pymysql|MySQLdb|asyncmy|mysql\.connector|mariadb|mariadb_shared|sqlite3)(\..+)?"
    r"|sqlalchemy\.dialects\..+"
)
# Every driver has one of these among the bases of its errors. A service can have classes of the same names.
_DRIVER_BASES = frozenset({"DatabaseError", "InterfaceError", "PostgresError"})


@dataclass(frozen=True)
class DatabaseError:
    code: str  # It is empty if the driver failed without an answer from the server.
    message: str = ""
    constraint: str = ""
    routine: str = ""
    texts: tuple[str, ...] = ()  # These are the forms in which a handler may have copied it.

    @property
    def lacks_grant(self) -> bool:
        if self.code == "SQLSTATE 42501" and "must be owner of " not in self.message:  # Row security has this code too.
            return self.routine in _GRANT_CHECKS or "permission denied for " in self.message
        return self.code in ("MySQL 1142", "MySQL 1143")

    @property
    def is_outage(self) -> bool:
        return bool(re.fullmatch(_OUTAGES, self.code))

    @property
    def cause(self) -> Cause:
        if self.lacks_grant or (self.code == "MySQL 1290" and re.search("(?i)read.only", self.message)):
            return "database"
        if self.code == "SQLSTATE 0A000" and (self.routine == "RevalidateCachedQuery" or "cached plan" in self.message):
            return "timeout"
        return next((cause for cause, codes in _CAUSES.items() if re.fullmatch(codes, self.code)), "event")

    def __str__(self) -> str:
        if self.lacks_grant:  # Its message names only the table.
            return f"{self.code}, {self.message}"
        named = re.search(_CONSTRAINTS[self.code], self.message) if self.code in _CONSTRAINTS else None
        constraint = named[1] if named else self.constraint
        return f"{self.code}, constraint {constraint}" if constraint else self.code

    def hide_in(self, text: str) -> str:
        for copy in sorted(filter(None, self.texts), key=len, reverse=True):
            text = text.replace(copy, "\0")
        return text.replace("\0", str(self) or "a database error")


def database_error(error: BaseException) -> DatabaseError | None:
    """Reads a driver's error, or an ORM's wrapper around one."""
    wrapper = orm_error(error)
    driver = wrapper.inner if wrapper.is_drivers and wrapper.inner else error
    if driver is error and not any(map(_is_drivers, type(error).__mro__)):
        return None
    # SQLAlchemy's adapter for asyncpg has the server's fields only in its cause.
    server = driver.__cause__ if driver.__cause__ and hasattr(driver.__cause__, "sqlstate") else driver

    def field(*names: str) -> str:
        found = (getattr(source, name, None) for source in (getattr(server, "diag", None), server) for name in names)
        return next((value for value in found if value and isinstance(value, str)), "")

    # MariaDB's own driver has the number only in errno.
    numbers = [n for n in (*driver.args[:1], getattr(driver, "errno", None)) if isinstance(n, int)]
    state = field("sqlstate", "pgcode")
    code = f"MySQL {numbers[0]}" if numbers else f"SQLSTATE {state}" if state else field("sqlite_errorname")
    message = field("message_primary", "message") or str(driver.args[-1] if driver.args else "")
    texts = [form(each) for each in (error, driver, server) for form in (str, repr)]
    texts += [message, field("message_detail", "detail")]
    routine = field("source_function", "server_source_function")
    return DatabaseError(code, message, field("constraint_name"), routine, tuple(texts))


def _is_drivers(base: type) -> bool:
    return base.__name__ in _DRIVER_BASES and bool(_DRIVERS.fullmatch(base.__module__))
