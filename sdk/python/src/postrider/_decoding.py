"""Turns a record's value into a handler's payload."""

import json
from collections.abc import Iterator
from typing import Any, get_args

from pydantic import BaseModel, TypeAdapter, ValidationError

from ._errors import RejectedError


class Decoder:
    def __init__(self, model: type[Any]) -> None:
        """Fails for a type that pydantic cannot validate."""
        self._name = getattr(model, "__name__", "value")
        self._validate = getattr(model, "model_validate_json", None) or TypeAdapter(model).validate_json
        self._may_lose_fields = _has_one_way_alias(model, set())

    def __call__(self, value: bytes) -> object:
        try:
            payload = self._validate(value)
        except ValidationError as error:
            faults = "; ".join(f"{'.'.join(map(str, e['loc'])) or 'payload'}: {e['msg']}" for e in error.errors())
            raise RejectedError("undecodable", f"the payload is not a valid {self._name}", faults) from None
        if self._may_lose_fields and (lost := next(_lost_fields(payload, json.loads(value)), None)):
            raise RejectedError(
                "undecodable",
                f"{lost} is written under a name that it does not read, and would get its default; "
                "use alias instead of serialization_alias or validation_alias",
            )
        return payload


def _has_one_way_alias(annotation: object, seen: set[type]) -> bool:
    if not (isinstance(annotation, type) and issubclass(annotation, BaseModel)):
        return any(_has_one_way_alias(argument, seen) for argument in get_args(annotation))
    if annotation in seen:
        return False
    seen.add(annotation)
    return any(
        (field.serialization_alias or name) != (field.validation_alias or name)
        or _has_one_way_alias(field.annotation, seen)
        for name, field in annotation.model_fields.items()
    )


def _lost_fields(decoded: object, data: object) -> Iterator[str]:
    """Returns the fields that the JSON has under the name that a writer gives them, but that were not read."""
    if isinstance(decoded, BaseModel) and isinstance(data, dict):
        for name, field in type(decoded).model_fields.items():
            if (written := field.serialization_alias or name) not in data:
                continue
            if name not in decoded.model_fields_set:
                yield f"{type(decoded).__name__}.{name}"
            yield from _lost_fields(getattr(decoded, name), data[written])
    elif isinstance(decoded, dict) and isinstance(data, dict):
        yield from _lost_fields(list(decoded.values()), list(data.values()))
    elif isinstance(decoded, list | tuple) and isinstance(data, list):
        for item, item_data in zip(decoded, data, strict=False):
            yield from _lost_fields(item, item_data)
