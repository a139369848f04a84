"""What a handler's type reads at each place of a payload, from pydantic's core schema. A union's choices are merged."""

from __future__ import annotations

import dataclasses
import json
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import lru_cache
from typing import Any, cast, get_type_hints

from pydantic import PydanticSchemaGenerationError, TypeAdapter
from pydantic_core import CoreConfig, SchemaValidator

Schema = Mapping[str, Any]
Path = tuple[str | int, ...]

# These are bits. An enum's would cost more than the walk that they prune.
MEMBERS, NUMBERS, ENCRYPTED, TIMES, UNSET = 1, 2, 4, 8, 16

_NONE: Schema = {"type": "none"}
_ANY: Schema = {"type": "any"}
_IN_SECONDS = ("timedelta", "float")
_OBJECTS = ("model-fields", "dataclass-args", "typed-dict")
_TRANSPARENT = {"lax-or-strict": "lax_schema", "json-or-python": "json_schema", "call": "arguments_schema"}
_INNER_SEPARATORS = re.compile(r"(?<=.)[_. -](?=.)")


@lru_cache(maxsize=1024)
def spelling(name: str) -> str:
    """A leading separator, as in _id, makes another name."""
    return _INNER_SEPARATORS.sub("", name).lower()


@dataclass(frozen=True)
class Default:
    """A field that pydantic would silently fill if its member were missing."""

    label: str
    reads: frozenset[str]
    written: str
    spellings: frozenset[str]


@dataclass(frozen=True)
class Attribute:
    name: str
    member: str
    validator: SchemaValidator | TypeAdapter[Any] | None  # It has one if it has init=False.


@dataclass(eq=False)
class Shape:
    kinds: set[str] = field(default_factory=set)
    members: dict[str, Shape] = field(default_factory=dict)
    items: Shape | None = None  # These are a list's items, or a dict's values.
    defaults: list[Default] = field(default_factory=list)
    computed: set[str] = field(default_factory=set)  # The type writes these members, and would refuse them.
    attributes: dict[type, list[Attribute]] = field(default_factory=dict)
    guesses: str = ""  # pydantic would guess the unit of a number, to make this kind of time.
    has_validator: bool = False  # The user's code sees the JSON first, and may rename its members.
    risks: int = 0  # pydantic alone could misread these, here or below.
    odd_time: re.Pattern[bytes] | None = None  # At the root, it finds where a time may be a number.

    @property
    def has_no_fields(self) -> bool:
        return bool(self.kinds) and self.kinds <= set(_OBJECTS) and not self.members


@dataclass(frozen=True)
class _Place:
    schema: Schema
    config: Schema
    cls: type = dict
    has_validator: bool = False
    has_serializer: bool = False

    @property
    def owner(self) -> str:
        return getattr(self.schema.get("cls"), "__name__", self.cls.__name__)


def shape_of(schema: Schema) -> Shape:
    """Fails for a type that would get other values than were written."""
    builder = _Builder()
    root = builder.shape([_Place(schema, {})])
    shapes = builder.shapes.values()
    for shape in shapes:
        shape.risks = ENCRYPTED | (NUMBERS if "decimal" in shape.kinds else 0)
        shape.risks |= MEMBERS if shape.defaults or shape.computed or "json" in shape.kinds else 0
        shape.risks |= TIMES if shape.guesses else 0
        shape.risks |= UNSET if any(each.validator for found in shape.attributes.values() for each in found) else 0
    edges = [(shape, inner) for shape in shapes for inner in (shape.items, *shape.members.values()) if inner]
    while rising := [(shape, inner) for shape, inner in edges if inner.risks & ~shape.risks]:
        for shape, inner in rising:
            shape.risks |= inner.risks
    if not _holds_times(root):
        names = {name for shape in shapes for name, inner in shape.members.items() if _holds_times(inner)}
        quoted = "|".join(re.escape(json.dumps(name, ensure_ascii=False)[1:]) for name in names)
        root.odd_time = re.compile(rf'"(?:{quoted})\s*:(?!\s*(?:"\d{{4}}-|"\d\d:|"-?P|null))'.encode())
    return root


def _holds_times(shape: Shape, outer: tuple[Shape, ...] = ()) -> bool:
    return shape not in outer and bool(shape.guesses or (shape.items and _holds_times(shape.items, (*outer, shape))))


class _Builder:
    def __init__(self) -> None:
        self.shapes: dict[frozenset[tuple[int, bool, bool]], Shape] = {}
        self._definitions: dict[str, Schema] = {}
        self._paths: dict[tuple[Path, int], Schema] = {}

    def shape(self, places: list[_Place]) -> Shape:
        leaves = [leaf for place in places for leaf in self._leaves(place, ())]
        key = frozenset((id(leaf.schema), leaf.has_validator, leaf.has_serializer) for leaf in leaves)
        if known := self.shapes.get(key):
            return known
        shape = self.shapes[key] = Shape({leaf.schema["type"] for leaf in leaves})
        shape.has_validator = any(leaf.has_validator for leaf in leaves)
        members: dict[str, list[_Place]] = defaultdict(list)
        items = []
        for leaf in leaves:
            if leaf.schema["type"] in _OBJECTS:
                self._add_fields(shape, leaf, members)
            elif _guesses_unit(leaf) and not shape.kinds & {"int", "float", "decimal", "any"}:
                shape.guesses = leaf.schema["type"]
            items += [replace(leaf, schema=item) for item in _item_schemas(leaf.schema)]
        shape.members = {name: self.shape(found) for name, found in members.items()}
        shape.computed -= members.keys()
        shape.items = self.shape(items) if items else None
        return shape

    def _add_fields(self, shape: Shape, place: _Place, members: dict[str, list[_Place]]) -> None:
        schema, config = place.schema, place.config
        fields = schema["fields"] if isinstance(schema["fields"], dict) else {f["name"]: f for f in schema["fields"]}
        for name, each in (_left_out(place.cls, fields) | fields).items():
            alias = each.get("validation_alias") if config.get("validate_by_alias", True) else None
            paths = [] if not alias else [[alias]] if isinstance(alias, str) else alias
            paths = [paths] if paths and not isinstance(paths[0], list) else paths
            if not paths or config.get("populate_by_name") or config.get("validate_by_name"):
                paths = [*paths, [name]]
            for path in paths:
                members[path[0]].append(replace(place, schema=self._along(tuple(path[1:]), each["schema"])))
            validator = each.get("adapter")
            if not validator and not each.get("init", True):
                whole = {"type": "definitions", "schema": each["schema"], "definitions": [*self._definitions.values()]}
                validator = SchemaValidator(whole, cast(CoreConfig, config))
            shape.attributes.setdefault(place.cls, []).append(Attribute(name, paths[0][0], validator))
            if each["schema"]["type"] == "default" or not each.get("required", schema.get("total", True)):
                reads, written = frozenset(path[0] for path in paths), each.get("serialization_alias", name)
                shape.defaults.append(Default(f"{place.owner}.{name}", reads, written, frozenset(map(spelling, reads))))
        if "forbid" in (schema.get("extra_behavior"), config.get("extra_fields_behavior")):
            shape.computed |= {each.get("alias") or each["property_name"] for each in schema.get("computed_fields", ())}

    def _along(self, path: Path, end: Schema) -> Schema:
        """Returns a schema for the rest of an AliasPath. It is the same object each time, because ids name shapes."""
        if not path:
            return end
        inner, step = self._along(path[1:], end), path[0]
        made: Schema = {"type": "typed-dict", "fields": {step: {"schema": inner}}}
        made = made if isinstance(step, str) else {"type": "list", "items_schema": inner}
        return self._paths.setdefault((path, id(end)), made)

    def _leaves(self, place: _Place, refs: tuple[str, ...]) -> Iterator[_Place]:
        """Yields the schemas that decide which JSON is taken."""
        schema, kind = place.schema, place.schema["type"]
        self._definitions |= {each["ref"]: each for each in schema.get("definitions", ())}
        if kind in ("model", "dataclass", "typed-dict"):
            config, cls = schema.get("config", place.config), schema.get("cls") or dict
            place = replace(place, config=config, cls=cls, has_serializer=False)
        if "function" in schema.get("serialization", {}).get("type", "") and kind != "lax-or-strict":
            place = replace(place, has_serializer=True)
        if kind in ("function-before", "function-wrap", "function-plain") or schema.get("custom_init"):
            place = replace(place, has_validator=True)
        _check(place)
        if kind == "nullable":
            yield replace(place, schema=_NONE)
        if kind == "definition-ref":
            ref, refs = schema["schema_ref"], (*refs, schema["schema_ref"])
            inner = [self._definitions.get(ref, _ANY)] if refs.count(ref) == 1 else []
        elif kind in ("union", "tagged-union"):
            choices = schema["choices"].values() if kind == "tagged-union" else schema["choices"]
            inner = [choice[0] if isinstance(choice, tuple) else choice for choice in choices]
        elif kind == "chain":
            inner = schema["steps"][:1]
        elif kind != "json" and (key := _TRANSPARENT.get(kind, "schema")) in schema:
            inner = [schema[key]]
        else:
            inner = []
            yield place
        for each in inner:
            yield from self._leaves(replace(place, schema=each), refs)


def _check(place: _Place) -> None:
    if getattr(place.schema.get("cls"), "model_config", {}).get("table"):
        raise TypeError(f"{place.owner} is a table, which SQLModel does not validate; use a model without table=True")
    written, read = (place.config.get(name, "utf8") for name in ("ser_json_bytes", "val_json_bytes"))
    if place.schema["type"] == "bytes" and written != "utf8" and read == "utf8" and not place.has_validator:
        raise TypeError(f"{place.owner} writes bytes as {written}, but would not decode them; set val_json_bytes too")


def _left_out(cls: type, fields: Schema) -> dict[str, Schema]:
    """pydantic's schema lacks a dataclass field that has init=False and no default."""
    found: dict[str, Schema] = {}
    for each in dataclasses.fields(cls) if dataclasses.is_dataclass(cls) else ():
        if each.name not in fields:
            with suppress(PydanticSchemaGenerationError):  # No writer can have written it.
                adapter = _adapter(cls, each.name)
                found[each.name] = {"schema": adapter.core_schema, "adapter": adapter}
    return found


@lru_cache(maxsize=1024)  # Ids name shapes, so a schema must be the same object each time.
def _adapter(cls: type, name: str) -> TypeAdapter[Any]:
    try:
        return TypeAdapter(get_type_hints(cls, include_extras=True)[name])
    except NameError as error:
        raise TypeError(f"{cls.__name__}.{name} has init=False, and cannot be assigned: {error}") from None


def _guesses_unit(place: _Place) -> bool:
    kind, config = place.schema["type"], place.config
    if kind not in ("datetime", "date", "time", "timedelta") or place.has_validator or place.has_serializer:
        return False
    unit = config.get("val_temporal_unit", "infer")
    if unit == "seconds" or (unit != "infer" and kind in ("datetime", "date")):
        return False
    return config.get("ser_json_temporal") != "seconds" and (kind, config.get("ser_json_timedelta")) != _IN_SECONDS


def _item_schemas(schema: Schema) -> list[Schema]:
    if schema["type"] in _OBJECTS:
        return [schema["extras_schema"]] if "extras_schema" in schema else []
    if named := schema.get("arguments_schema") or schema.get("fields"):  # It is a named tuple.
        return [each["schema"] for each in named]
    found = schema.get("items_schema") or schema.get("values_schema") or []
    return found if isinstance(found, list) else [found]
