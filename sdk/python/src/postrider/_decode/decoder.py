"""Turns JSON into a handler's payload. The handler gets what was written, or the event fails."""

import json
from collections.abc import Callable
from contextlib import suppress
from functools import cached_property
from types import NoneType, UnionType
from typing import Any, Union, get_args, get_origin

from pydantic import PydanticUndefinedAnnotation, PydanticUserError, TypeAdapter, ValidationError
from pydantic_core import from_json

from .._base.errors import RejectedError
from .assigning import assign
from .inspection import Inspection, parse
from .keyset import MARKER
from .shape import ENCRYPTED, MEMBERS, NUMBERS, TIMES, UNSET, Shape, shape_of

_SKELETON = bytes.maketrans(b":[]}eE", b",,,,..")


class Decoder:
    def __init__(self, model: object) -> None:
        self.model: Any = model
        self._name = getattr(model, "__name__", "value")
        choices = set(get_args(model)) if get_origin(model) in (Union, UnionType) else {model}
        self.takes_bytes, self._allows_none = choices - {NoneType} == {bytes}, NoneType in choices
        self.is_ready()

    def is_ready(self) -> bool:
        """A type may refer to one that is defined later, or be meant for the consumer's decode function."""
        with suppress(PydanticUserError, PydanticUndefinedAnnotation):
            return bool(self.shape)
        return False

    @cached_property
    def shape(self) -> Shape:
        return shape_of(self._adapter.core_schema)

    @cached_property
    def _adapter(self) -> TypeAdapter[Any]:
        return TypeAdapter(self.model)

    @cached_property
    def _validate_json(self) -> Callable[[bytes | str], object]:
        return getattr(self.model, "model_validate_json", None) or self._adapter.validate_json

    def tombstone(self) -> object:
        if self._allows_none or (self.is_ready() and self.shape.kinds & {"none", "any"}):
            return self._adapter.validate_python(None) if self.is_ready() else None
        if self.is_ready() and self.shape.has_no_fields:
            return self._validate_json("{}")
        message = f"the event is a tombstone, which has no payload; to receive those, take {self._name} | None"
        raise RejectedError("undecodable", message)

    def from_json(self, value: bytes, *, framed: bool, is_secret: bool) -> object:
        risks = self.shape.risks & (MEMBERS | UNSET | (ENCRYPTED if MARKER in value else 0))
        if self.shape.risks & NUMBERS and _may_have_fraction(value):
            risks |= NUMBERS
        if self.shape.risks & TIMES and (not (odd := self.shape.odd_time) or b"\\u" in value or odd.search(value)):
            risks |= TIMES
        try:
            if not risks:
                return self._validate_json(value)
            inspection = Inspection(risks, framed=framed)
            try:
                data = parse(value.decode()) if risks & NUMBERS else from_json(value)
                data = inspection.visit(self.shape, data, "payload")
            except (ValueError, ArithmeticError, RecursionError):
                raise RejectedError(
                    "undecodable", "the payload is not JSON, or is beyond the parser's limits"
                ) from None
            payload = self._validate_json(json.dumps(data) if inspection.has_changed else value)
            _settle(inspection, payload, lambda: self._validate_json(json.dumps(data)))
            assign(self.shape, payload, data)
        except ValidationError as error:
            raise self._refusal(error, is_secret) from None
        return payload

    def from_python(self, data: object, *, encrypted: bool, framed: bool) -> object:
        inspection = Inspection(MEMBERS | NUMBERS | TIMES | (ENCRYPTED if encrypted else 0), framed=framed)
        data = inspection.visit(self.shape, data, "payload")
        try:
            payload = self._adapter.validate_python(data)
            _settle(inspection, payload, lambda: self._adapter.validate_python(data))
            assign(self.shape, payload, data)
        except ValidationError as error:
            raise self._refusal(error, encrypted) from None
        return payload

    def _refusal(self, error: ValidationError, is_secret: bool) -> RejectedError:
        """A dead letter must not reveal what was decrypted, as a validator's message or a dict's key could."""
        faults = []
        for fault in error.errors():
            path = [part for part in fault["loc"] if not is_secret or part in self.shape.members]
            faults.append(f"{'.'.join(map(str, path)) or 'payload'}: {fault['type'] if is_secret else fault['msg']}")
        return RejectedError("undecodable", f"the payload is not a valid {self._name}", "; ".join(faults))


def _may_have_fraction(value: bytes) -> bool:
    """Without its digits, a number that pydantic reads as a float is dots between commas. A regex is far slower."""
    skeleton = b",%s," % value.translate(_SKELETON, b"0123456789+- \t\r\n")
    return b",.," in skeleton or b",..," in skeleton


def _settle(inspection: Inspection, payload: object, validate: Callable[[], object]) -> None:
    """No validator has read a member if the result is the same without it."""
    for reason, doubt in inspection.doubts.items():
        value = doubt.parent.pop(doubt.member, None)
        try:
            is_lost = validate() == payload
        except Exception:
            is_lost = False
        if is_lost:
            raise RejectedError("undecodable", reason)
        doubt.parent[doubt.member] = value
