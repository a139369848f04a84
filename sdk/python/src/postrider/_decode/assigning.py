"""Gives dataclass fields with init=False their written values, which pydantic ignores."""

import json
from collections.abc import Collection, Mapping

from pydantic import RootModel

from .._base.errors import RejectedError
from .shape import UNSET, Shape


def assign(shape: Shape | None, made: object, data: object, *, is_item: bool = False) -> None:
    """Walks a validated payload beside its JSON. It runs last, so that __post_init__ cannot replace a value."""
    if not shape or not shape.risks & UNSET:
        return
    while isinstance(made, RootModel):
        made = made.root
    if isinstance(data, dict) and isinstance(made, Mapping) and shape.members:  # It is a TypedDict.
        for name in data.keys() & made.keys():
            assign(shape.members.get(name), made[name], data[name])
    elif isinstance(data, dict) and (cls := next((cls for cls in shape.attributes if type(made) is cls), None)):
        _assign_fields(shape, cls, made, data, is_item)
    elif isinstance(data, dict | list) and isinstance(made, Collection):
        items = made.values() if isinstance(made, Mapping) else made
        for item, written in zip(items, data.values() if isinstance(data, dict) else data, strict=False):
            assign(shape.items, item, written, is_item=True)


def _assign_fields(shape: Shape, cls: type, made: object, data: dict[str, object], is_item: bool) -> None:
    present = [each for each in shape.attributes[cls] if each.member in data]
    # A set, or code that sorts or filters, pairs an item with another's JSON.
    is_other = is_item and any(
        type(own := getattr(made, each.name, None)) is type(data[each.member]) in (str, int)
        and own != data[each.member]
        for each in present
        if not each.validator
    )
    for each in present:
        if each.validator:
            value = each.validator.validate_json(json.dumps(data[each.member], default=str))
            if is_other and value != getattr(made, each.name, None):
                message = f"{cls.__name__}.{each.name} has init=False, and cannot be assigned, because its item has "
                raise RejectedError("undecodable", message + "moved or changed; remove init=False")
            object.__setattr__(made, each.name, value)
        assign(shape.members[each.member], getattr(made, each.name, None), data[each.member], is_item=is_other)
