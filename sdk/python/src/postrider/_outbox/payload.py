"""Turns a payload into a column's value. It keeps every value or fails, and its errors quote none."""

import json
import re
from typing import Any, NoReturn

from pydantic import BaseModel, Secret, SecretBytes, SecretStr, TypeAdapter
from pydantic_core import PydanticSerializationError

from .table import OutboxTable
from .values import Finding, Lost, Unloaded, findings

MAX_BYTES = 8 << 20

_ANY: TypeAdapter[Any] = TypeAdapter(Any)
# In JSON, an odd number of backslashes begins an escape.
_ESCAPED_NUL = re.compile(rb"(?<!\\)(?:\\\\)*\\u0000")


def payload_value(payload: object, table: OutboxTable) -> bytes | str | None:
    """PostgreSQL misreads the backslashes of a string in a bytea column, and a JSON column refuses bytes."""
    if payload is None:
        return None
    kind = table.types.get("payload", "")
    is_binary = kind == "bytea" or "blob" in kind or "binary" in kind
    if isinstance(payload, bytes | bytearray | memoryview):
        body = _limited(bytes(payload))
        return body if is_binary or not kind else _as_text(body, kind, table, is_json=False)
    body = _limited(_as_json(payload))
    # SQLite stores text as text in any column, which its JSON functions need.
    return body if is_binary and table.database != "sqlite" else _as_text(body, kind, table, is_json=True)


def _limited(body: bytes) -> bytes:
    if len(body) > MAX_BYTES:
        raise ValueError(f"the payload has {len(body)} bytes and the limit is {MAX_BYTES}; send a reference instead")
    return body


def _as_json(payload: object) -> bytes:
    if isinstance(payload, str):
        raise TypeError(
            "a string payload is ambiguous; pass a pydantic model or a dict, or ready JSON as text.encode()"
        )
    if not (found := _inspect(payload)):
        return _dump(payload, found)
    if unloaded := [finding.value for finding in found if isinstance(finding.value, Unloaded)]:
        for each in unloaded:
            getattr(*each)
        found = _inspect(payload)
    for path, value, config in found:
        if isinstance(value, Lost | Unloaded):
            raise TypeError(f"payload{path} {value.reason if isinstance(value, Lost) else 'cannot be loaded'}")
        if isinstance(value, float) and config is not None and "ser_json_inf_nan" not in config:
            raise ValueError(f"payload{path} is not a finite number, which JSON cannot hold; use None or a string")
    return _dump(payload, found)


def _inspect(payload: object) -> list[Finding]:
    """pydantic's warnings would quote a value."""
    if isinstance(payload, BaseModel):
        return list(findings(payload, BaseModel.model_dump(payload, by_alias=False, warnings=False), {}))
    return list(findings(payload, _ANY.dump_python(payload, by_alias=False, warnings=False), {}))


def _dump(payload: object, found: list[Finding]) -> bytes:
    try:
        if isinstance(payload, BaseModel):
            body = payload.model_dump_json(by_alias=True, warnings=False).encode()
        else:
            body = _ANY.dump_json(payload, by_alias=True, warnings=False)
    except PydanticSerializationError:
        for path, value, config in found:
            if config is not None and not (isinstance(value, bytes) and "ser_json_bytes" in config):
                _require_json(path, value)
        raise
    for path, value, _ in found:
        # A field's own serializer may reveal the secret, so only the result shows whether it was masked.
        if isinstance(value, Secret | SecretStr | SecretBytes) and value.get_secret_value():
            mask = str(SecretStr("x") if isinstance(value, SecretBytes) else value)  # Bytes would show as b'...'.
            if _ANY.dump_json(mask) in body:
                raise TypeError(
                    f"payload{path} is a secret, which would be written as a mask; "
                    "use a plain value, and see docs/write/payloads.md for sensitive data"
                )
    return body


def _require_json(path: str, value: object) -> None:
    try:
        _ANY.dump_json(value, warnings=False)
    except PydanticSerializationError:
        remedy = "use pydantic's Base64Bytes" if isinstance(value, bytes) else "convert it, or give it a serializer"
        raise ValueError(f"payload{path} is a {type(value).__name__} that JSON cannot hold; {remedy}") from None


def _as_text(body: bytes, kind: str, table: OutboxTable, *, is_json: bool) -> str:
    """Checks what the database would refuse, because on PostgreSQL that aborts the caller's transaction."""

    def refuse(what: str) -> NoReturn:
        raise ValueError(f"the payload {what}, which a {kind} column refuses; use a binary column") from None

    try:
        decoded = body.decode()
    except UnicodeDecodeError:
        refuse("is not UTF-8")
    if table.database == "postgres" and (b"\0" in body or (kind == "jsonb" and _ESCAPED_NUL.search(body))):
        refuse("contains U+0000")
    if kind.startswith("json") and not is_json:
        try:
            json.loads(decoded, parse_int=str, parse_constant=lambda _: refuse("is not JSON"))
        except (ValueError, RecursionError):
            refuse("is not JSON")
    return decoded
