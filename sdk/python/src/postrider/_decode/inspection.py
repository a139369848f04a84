"""Walks a parsed payload beside its handler's type, to mend or find what pydantic would silently misread."""

import json
import re
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, cast

from .._base.errors import RejectedError
from .keyset import STRING_FIELD
from .shape import ENCRYPTED, Default, Shape, spelling

_MAX_NAME = 200
_DIGITS = re.compile(r"[+-]?[0-9]+\.?[0-9]*")
_PRESENT = 946_684_800, 4_102_444_800  # These are the years 2000 and 2100, in seconds.


class _Number(float):
    """pydantic reads a number with a fraction as a float, even for a Decimal. So a Decimal gets the text instead."""

    __slots__ = ("text",)
    text: str


def _number(text: str) -> _Number:
    number = _Number(text)
    number.text = text
    return number


parse = json.JSONDecoder(parse_float=_number).decode


@dataclass(frozen=True)
class Doubt:
    """A member that is lost, unless a validator reads it."""

    parent: dict[str, Any]
    member: str


class Inspection:
    def __init__(self, risks: int, *, framed: bool) -> None:
        """It looks only where the type has one of the payload's risks."""
        self._risks, self._encrypted, self._framed = risks, risks & ENCRYPTED, framed
        self.has_changed = False
        self.doubts: dict[str, Doubt] = {}  # The keys are the reasons.

    def visit(self, shape: Shape, value: object, path: str) -> object:
        """Returns what pydantic should read in the value's place."""
        if self._encrypted and shape.kinds != {"any"}:
            self._require_plain(value, path)
        if "json" in shape.kinds and not isinstance(value, str | None):  # A Json field is written parsed.
            return self._changed(json.dumps(value))
        if isinstance(value, dict):
            self._visit_object(shape, value, path)
        elif isinstance(value, list) and shape.items and shape.items.risks & self._risks:
            value[:] = [self.visit(shape.items, item, path) for item in value]
        elif isinstance(value, _Number) and "decimal" in shape.kinds:
            # Other code that expects a number gets a string only if a float would be another amount.
            is_alone = shape.kinds <= {"decimal", "none"} and not shape.has_validator
            if is_alone or Decimal(value.text) != Decimal(repr(value)):
                return self._changed(value.text)
        elif shape.guesses and (isinstance(value, int | float) or _is_quoted_number(shape, value)):
            number, (first, last) = float(cast(str, value)), _PRESENT
            if "date" not in shape.guesses or not (first <= number < last or first <= number / 1000 < last):
                message = f"{path} is a number, whose unit as a {shape.guesses} is unknown; "
                raise RejectedError("undecodable", message + "take a number, or convert it in a BeforeValidator")
        return value

    def _changed(self, value: object) -> object:
        self.has_changed = True
        return value

    def _visit_object(self, shape: Shape, value: dict[str, Any], path: str) -> None:
        for name in shape.computed & value.keys() if shape.computed else ():
            self._changed(value.pop(name))
        members, items = shape.members, shape.items
        for name, member in value.items():
            if (inner := members.get(name, items)) and inner.risks & self._risks:
                place = f"{path}.{name}" if name in members else path  # A dict's keys are data.
                if self._encrypted and name in members:
                    self._require_plain(member, place)
                value[name] = self.visit(inner, member, place)
        if shape.defaults and not value.keys() <= members.keys():
            absent = [each for each in shape.defaults if each.reads.isdisjoint(value)]
            self._find_lost(shape, value, [name for name in value if name not in members] if absent else [], absent)

    def _find_lost(self, shape: Shape, value: dict[str, Any], unread: list[str], absent: list[Default]) -> None:
        spelled = {spelling(name): name for name in unread if value[name] is not None and len(name) <= _MAX_NAME}
        for each in absent:
            if each.written in unread:
                member, reason = each.written, (
                    f"{each.label} is written under a name that it does not read, and would get its default; "
                    "use alias instead of serialization_alias or validation_alias"
                )  # fmt: skip
            elif member := next((spelled[name] for name in each.spellings if name in spelled), ""):
                reason = f"{each.label} would get its default, because the payload spells it {member!r}; "
                reason += "give it that alias"
            else:
                continue
            if not shape.has_validator:
                raise RejectedError("undecodable", reason)
            self.doubts.setdefault(reason, Doubt(value, member))

    def _require_plain(self, value: object, path: str) -> None:
        is_string_field = self._framed and isinstance(value, str) and STRING_FIELD.fullmatch(value)
        if is_string_field or (isinstance(value, dict) and "$encrypted" in value):
            raise RejectedError("undecodable", f"{path} is encrypted; give the consumer the relay's key_file")


def _is_quoted_number(shape: Shape, value: object) -> bool:
    return isinstance(value, str) and bool(_DIGITS.fullmatch(value)) and "str" not in shape.kinds
