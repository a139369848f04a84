"""Checks SQLAlchemy's version on import. An installer does that only if it was given the extra."""

import re

_REMEDY = "install this package with its extra [sqlalchemy]"

try:
    import sqlalchemy
except ModuleNotFoundError as error:
    if error.name != "sqlalchemy":
        raise
    message = f"this part of postrider needs SQLAlchemy; {_REMEDY}, or with Django, import from postrider.django"
    raise ModuleNotFoundError(message, name=error.name) from None

if not (2, 0, 43) <= tuple(map(int, re.findall(r"\d+", sqlalchemy.__version__))) < (2, 2):
    raise ImportError(f"postrider needs SQLAlchemy>=2.0.43,<2.2, and found {sqlalchemy.__version__}; {_REMEDY}")
