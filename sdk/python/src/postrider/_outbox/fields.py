"""Checks an event's names and headers against the limits of the Go writer, before an INSERT can fail."""

import json
import re
from collections.abc import Mapping
from decimal import Decimal
from enum import Enum
from uuid import UUID

from .._base.orm import ORMS
from .._base.port import Expression
from .table import OutboxTable

_MAX_HEADER_BYTES = 65_535
_RESERVED_HEADERS = ("event_id", "event_type", "aggregate_type", "aggregate_id")
# A surrogate has no form in UTF-8.
_UNPRINTABLE = re.compile("[\0-\x1f\x7f-\x9f\ud800-\udfff]")
_UNSTORABLE = re.compile("[\0\ud800-\udfff]")
TOPIC_NAME = re.compile(r"(?!\.\.?$)[A-Za-z0-9._-]{1,249}")


def expression_types() -> tuple[type, ...]:
    return Expression, *(orm.expression for orm in ORMS)


def check_id(name: str, value: object) -> None:
    """Its text is stored, so that must be the same wherever the id comes from. Decimal is what a NUMERIC column has."""
    if type(value) is str or type(value) is int:
        return
    if value is None:
        raise ValueError(
            f"{name} is None; call session.flush() first, so that the new row has its id, "
            "or in Django, read the row's pk after save() and before delete()"
        )
    if isinstance(value, Enum) and str(value) != str(value.value):
        raise TypeError(f"{name} is an enum, whose text is not its value; pass its value")
    is_whole = isinstance(value, Decimal) and value.as_tuple().exponent == 0
    if isinstance(value, bool) or not (is_whole or isinstance(value, str | int | UUID)):
        raise TypeError(f"{name} is a {type(value).__name__}; pass the id itself as a str, an int or a UUID")


def check_names(row: Mapping[str, object], table: OutboxTable) -> None:
    for column in ("event_id", "aggregate_type", "aggregate_id", "event_type", "topic", "message_key"):
        if (value := row.get(column)) is None:
            continue
        if table.is_own and type(value) is str and 0 < len(value) <= 64 and column != "topic" and value.isprintable():
            continue  # Most values need no more.
        if not isinstance(value, str):
            if table.is_own and not isinstance(value, expression_types()):
                raise TypeError(f"{column} is a {type(value).__name__}; pass a string")
            continue
        if column == "message_key":
            if _UNSTORABLE.search(value):
                raise ValueError("message_key is not UTF-8 text without U+0000; encode it, for example as hex")
        elif column == "topic":
            # In another table, the column can have a meaning of its own.
            if table.is_own and not TOPIC_NAME.fullmatch(value):
                raise ValueError("topic is not a valid name; Kafka allows 1 to 249 letters, digits and . _ -")
        elif not value:
            raise ValueError(f"{column} is empty; set it")
        elif _UNPRINTABLE.search(value):
            raise ValueError(f"{column} has a control character; use printable text")
        if (limit := table.length(column)) and len(value) > limit:
            raise ValueError(f"{column} has {len(value)} characters and the limit is {limit}; shorten it")


def headers_value(headers: Mapping[str, str] | None, table: OutboxTable, trace: Mapping[str, str]) -> str | None:
    """Returns the headers as JSON, with the current trace unless they have their own."""
    if isinstance(headers, str):
        raise TypeError('headers is a string; pass a dict, such as {"tenant": "eu"}')
    merged = dict(headers or {})
    for name, value in merged.items():
        if not name or _UNPRINTABLE.search(str(name)):
            raise ValueError("a header's name is empty or not printable; rename it")
        if table.is_own and name in _RESERVED_HEADERS:
            raise ValueError(f"the relay sets the header {name} from the row; rename yours")
        if table.types.get("headers") == "jsonb" and "\0" in str(value):
            raise ValueError(f"the header {name} contains U+0000, which a jsonb column refuses; encode it")
    if table.takes_headers and "traceparent" not in merged and trace:
        merged.pop("tracestate", None)  # It belongs to another traceparent.
        merged |= trace
    if not merged:
        return None
    encoded = json.dumps(merged, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
    if _UNSTORABLE.search(encoded):
        raise ValueError("a header's value is not UTF-8 text; encode it, for example in base64")
    if (size := len(encoded.encode())) > _MAX_HEADER_BYTES:
        raise ValueError(
            f"the headers have {size} bytes and the limit is {_MAX_HEADER_BYTES}; move data to the payload"
        )
    return encoded
