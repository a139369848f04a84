"""Walks a payload beside pydantic's dump of it, to find the values that its JSON would not keep."""

import dataclasses
import math
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from datetime import date, datetime
from decimal import Decimal
from functools import lru_cache
from itertools import chain
from typing import Any, NamedTuple, get_type_hints
from uuid import UUID

from pydantic import BaseModel, PlainSerializer, PydanticUserError, RootModel, TypeAdapter, WrapSerializer

from .._base.orm import ORMS

_SAFE = frozenset((str, int, bool, type(None), Decimal, UUID, datetime, date))
_SERIALIZES = re.compile(r"(Plain|Wrap)Serializer\(|Encoded(Bytes|Str)\(")


class Finding(NamedTuple):
    """A value that the caller must judge. The path has no "payload" yet."""

    path: str
    value: object
    config: Mapping[str, Any] | None  # It is of the nearest model, or None if a serializer decides.


class Unloaded(NamedTuple):
    """A row's attribute that a commit or a flush has expired."""

    row: object
    name: str


class Lost(NamedTuple):
    reason: str


class _Class(NamedTuple):
    written: frozenset[str]
    excluded: frozenset[str]
    serialized: frozenset[str]  # These have a serializer of their own.
    config: Mapping[str, Any] | None
    has_serializer: bool
    is_row: bool
    has_plain_class: bool  # It or a base is no dataclass, and has a constructor that may set attributes.
    annotated: list[tuple[str, TypeAdapter[Any]]]

    def may_lose(self, dumped_fields: int) -> bool:
        """Reports whether a dump with so many fields may lack one of the object's attributes."""
        return dumped_fields < (len(self.written) or 1) or self.is_row or self.has_plain_class


@lru_cache(maxsize=1024)
def _describe(cls: Any) -> _Class | None:  # noqa: ANN401 - It is any class.
    if issubclass(cls, BaseModel):
        fields, config = cls.model_fields, cls.model_config
    elif dataclasses.is_dataclass(cls):
        fields = getattr(cls, "__pydantic_fields__", {f.name: None for f in dataclasses.fields(cls)})
        config = getattr(cls, "__pydantic_config__", None)
    else:
        return None
    excluded = frozenset(name for name, field in fields.items() if field and field.exclude)
    decorators = getattr(cls, "__pydantic_decorators__", None)
    named = {name for d in (decorators.field_serializers.values() if decorators else ()) for name in d.info.fields}
    serialized = frozenset(
        name
        for name, field in fields.items()
        if named & {name, "*"}
        or (field and any(isinstance(m, PlainSerializer | WrapSerializer) for m in field.metadata))
    )
    has_serializer = bool(decorators and decorators.model_serializers)
    is_row, bases = hasattr(cls, "__mapper__"), map(vars, () if issubclass(cls, BaseModel) else cls.__mro__[:-1])
    has_plain_class = any("__init__" in base and "__dataclass_fields__" not in base for base in bases)
    written, annotated = frozenset(fields) - excluded, [] if decorators else _annotated(cls)
    return _Class(written, excluded, serialized, config, has_serializer, is_row, has_plain_class, annotated)


def _annotated(cls: type) -> list[tuple[str, TypeAdapter[Any]]]:
    """A handler obeys the annotations of a plain dataclass, as in Base64Bytes. Only inside a model does a writer."""
    with suppress(NameError, PydanticUserError):
        hints = get_type_hints(cls, include_extras=True)
        return [(name, TypeAdapter(hint)) for name, hint in hints.items() if _SERIALIZES.search(repr(hint))]
    return []


def findings(value: object, dump: object, config: Mapping[str, Any] | None) -> Iterator[Finding]:
    """The value is None where it no longer corresponds to the dump."""
    while isinstance(value, RootModel):
        value, config = value.root, value.model_config
    if isinstance(dump, dict):
        yield from _in_object(value, dump, config)
    elif isinstance(dump, list | tuple | set | frozenset):
        if isinstance(value, list) and len(value) != list.__len__(value):  # Django's ErrorList is such a class.
            yield Finding(
                "", Lost(f"is a {type(value).__name__}, whose items would be left out; pass list() of it"), None
            )
        items = value if isinstance(value, list | tuple) and len(value) == len(dump) else (None,) * len(dump)
        for item, dumped in () if _are_flat(items, dump) else zip(items, dump, strict=True):
            if type(dumped) not in _SAFE:
                for found in findings(item, dumped, config):
                    yield found._replace(path=f"[]{found.path}")
    elif not isinstance(dump, float) or not math.isfinite(dump):
        yield Finding("", dump, config)


def _are_flat(items: Sequence[object], dumps: Collection[Any]) -> bool:
    """Clears a list of simple objects, such as an order's lines, without a step in Python for each."""
    if len(kinds := set(map(type, items))) != 1 or set(map(type, dumps)) != {dict}:
        return False
    if isinstance(items[0], RootModel):
        return False
    cls = _describe(kinds.pop())
    if cls and (cls.annotated or cls.may_lose(min(map(len, dumps)))):
        return False
    values = list(chain.from_iterable(map(dict.values, dumps)))
    types = set(map(type, values))
    floats = filter(float.__instancecheck__, values) if float in types else ()
    return types - _SAFE <= {float} and all(map(math.isfinite, floats))


def _in_object(value: object, dump: dict[Any, Any], config: Mapping[str, Any] | None) -> Iterator[Finding]:
    kind: type = type(value)
    cls = None if value is None or kind is dict else _describe(kind)
    if cls and cls.has_serializer:
        value = cls = config = None
    elif cls:
        config = config if cls.config is None else cls.config
        for name, adapter in cls.annotated:
            if name in dump and dump[name] != adapter.dump_python(getattr(value, name), warnings=False):
                reason = "has a serializer that is ignored in a plain dataclass; use pydantic.dataclasses.dataclass"
                yield Finding(f".{name}", Lost(reason), None)
        if cls.may_lose(len(dump)):
            yield from _missing(value, dump, cls)
    for name, dumped in dump.items():
        if type(dumped) in _SAFE or (type(dumped) is float and math.isfinite(dumped)):
            continue
        if cls and name in cls.serialized:
            inner = findings(None, dumped, None)
        elif cls:
            inner = findings(getattr(value, name, None) if name in cls.written else None, dumped, config)
        else:
            inner = findings(value.get(name) if isinstance(value, dict) else None, dumped, config)
        for found in inner:
            yield found._replace(path=f".{name}{found.path}")


def _missing(value: object, dump: dict[Any, Any], cls: _Class) -> Iterator[Finding]:
    name, held = type(value).__name__, getattr(value, "__dict__", {})
    if isinstance(value, BaseModel):
        expired = [names for orm in ORMS if (names := orm.expired(value)) is not None]
        for field in sorted(cls.written - held.keys()):
            if expired and field in expired[0]:
                yield Finding(f".{field}", Unloaded(value, field), None)
            else:
                remedy = "refresh the row in a session" if expired else "set it"
                yield Finding(f".{field}", Lost(f"is not loaded or not set, and would be left out; {remedy}"), None)
        if not dump and value.model_dump(warnings=False):
            yield Finding("", _empty(name), None)
    elif not dump and cls.written:
        yield Finding("", _empty(name), None)
    elif lost := _not_derived(value, dump):
        yield Finding(f".{lost}", Lost("has init=False and no default, so pydantic leaves it out; give it one"), None)
    elif not dump or cls.has_plain_class:
        for each in sorted(held.keys() - cls.excluded - cls.written):
            if not each.startswith("_") and not hasattr(getattr(type(value), each, None), "__get__"):
                yield Finding(
                    f".{each}", Lost(f"is no field of {name}, and would be left out; declare it as one"), None
                )


def _not_derived(value: Any, dump: dict[Any, Any]) -> str:  # noqa: ANN401 - It is any dataclass.
    """Returns a field that is left out, and for which a reader's __post_init__ would find another value."""
    names = [f.name for f in dataclasses.fields(value) if not f.init and f.compare and f.name not in dump]
    with suppress(ValueError, TypeError):  # It has an InitVar.
        # __post_init__ runs again, and must not change the caller's lists.
        again = dataclasses.replace(deepcopy(value)) if names else value
        return next((name for name in names if getattr(again, name, None) != getattr(value, name, None)), "")
    return ""


def _empty(name: str) -> Lost:
    return Lost(
        f"is a {name}, which would be written as {{}}, because its declared type has none of its fields; "
        "declare its own type, or use SerializeAsAny to write all of them"
    )
