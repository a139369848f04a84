"""Opens what the relay's record settings put around a JSON payload. The JSON keeps its bytes, and so its digits."""

import base64
import binascii
import json
import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Literal

from .._base.errors import RejectedError
from .shape import Shape

_MAX_LAYERS = 6  # The relay adds at most three.
_FRAME_BYTES = 5
_SKIM = json.JSONDecoder(parse_int=str, parse_float=str)
_NEXT = re.compile(r"\s*([{,:}])\s*")
_ENVELOPE = {"eventId", "eventType", "aggregateId", "payload"}
# A text or binary column can become text in these ways.
_ENCODINGS: tuple[Callable[[bytes], bytes], ...] = (bytes, binascii.unhexlify, base64.urlsafe_b64decode)

# An application's own payload can have the shape "fields" too.
Kind = Literal["envelope", "eventuate", "schema", "fields"]


@dataclass(frozen=True)
class CloudEvent:
    id: str
    source: str
    type: str
    data: bytes | None
    has_dataref: bool


def members(value: bytes) -> dict[str, bytes]:
    """Returns nothing unless the value is a JSON object."""
    found, at = {}, 0
    with suppress(ValueError, RecursionError):
        document = value.decode()
        while (mark := _NEXT.match(document, at)) and mark[1] == ("," if at else "{"):
            name, at = _SKIM.raw_decode(document, mark.end())
            if document[mark.end()] != '"' or not (colon := _NEXT.match(document, at)) or colon[1] != ":":
                return {}
            _, at = _SKIM.raw_decode(document, colon.end())
            found[name] = document[colon.end() : at].encode()
        if mark and mark[1] == "}" and mark.end() == len(document):
            return found
    return {}


def text_of(value: bytes | None) -> str:
    """Returns the content of a string or the digits of a number, and otherwise nothing."""
    with suppress(ValueError, RecursionError):
        if isinstance(text := _SKIM.decode((value or b"").decode()), str):
            return text.encode().decode()  # Half of a surrogate pair is no text.
    return ""


def header_text(header: str) -> str:
    """Undoes the header formats json and json-with-schema."""
    kind, outer = _open(value := header.encode())
    if kind == "schema":
        return text_of(outer["payload"])
    return "" if header == "null" else (header.startswith('"') and text_of(value)) or header


def cut_frame(value: bytes) -> tuple[bytes, bytes]:
    """Splits off the zero byte and the schema id of a registry's wire format."""
    size = _FRAME_BYTES if len(value) >= _FRAME_BYTES and value[0] == 0 else 0
    return value[:size], value[size:]


def is_document(value: bytes) -> bool:
    return value.lstrip()[:1] in (b"{", b"[")


def cloud_event(value: bytes) -> CloudEvent | None:
    found = members(_plain(cut_frame(value)[1]))
    if not text_of(found.get("specversion")) or not text_of(found.get("id")):
        return None
    data, media = found.get("data"), text_of(found.get("datacontenttype")).partition(";")[0].strip().lower()
    try:
        if encoded := text_of(found.get("data_base64")):
            data = base64.b64decode(encoded, validate=True)
        elif data and data.startswith(b'"') and media and not media.endswith(("/json", "+json")):
            data = json.loads(data).encode()
    except ValueError:
        return None
    return CloudEvent(
        text_of(found["id"]),
        text_of(found.get("source")),
        text_of(found.get("type")),
        data,
        bool(text_of(found.get("dataref"))),
    )


def wrapped_identity(value: bytes, type_names: tuple[str, ...]) -> tuple[str, str]:
    """Returns the id and the type that the wrappers name."""
    event_type = ""
    for _ in range(_MAX_LAYERS):
        kind, outer = _open(_plain(cut_frame(value)[1]))
        if kind == "envelope":
            return text_of(outer["eventId"]), event_type or text_of(outer["eventType"])
        if kind == "eventuate":
            return "", event_type or text_of(members(outer["headers"]).get("event-type"))
        if not kind:
            break
        event_type = event_type or next((text_of(outer[name]) for name in type_names if name in outer), "")
        value = outer["payload"]
    return "", event_type


def unwrap(value: bytes, shape: Shape, columns: bool | None) -> bytes:
    """Returns the payload, or the wrapper if the handler's type describes that."""
    for _ in range(_MAX_LAYERS):
        value = value if shape.kinds & {"str", "any"} else _plain(value)
        kind, outer = _open(value)
        if not kind or shape.kinds & {"dict", "any"} or not _is_inside(kind, outer, shape, columns):
            break
        # The relay adds columns once, and around its envelope.
        value, columns = outer["payload"], columns if kind == "schema" else False
    return value


def _is_inside(kind: Kind, outer: dict[str, bytes], shape: Shape, columns: bool | None) -> bool:
    reads = shape.members.keys()
    if kind != "fields" and "payload" not in reads:
        return True
    inner = _plain(outer["payload"])
    if kind == "fields" and not columns:
        if columns is False or "payload" in reads or shape.has_no_fields or not _may_be_event(inner):
            return False
        message = (
            "the value has members beside payload, which may be the relay's columns or the event's own fields; "
            "set payload_columns to True if the relay has record.value.fields, and otherwise to False"
        )
        raise RejectedError("undecodable", message)
    beside, inside = reads & outer.keys(), reads & members(inner).keys()
    if beside <= inside:
        return _may_be_event(inner)
    if not inside or ("payload" in beside and inside <= beside):
        return False
    message = "the handler's type has fields both beside and inside the member payload; describe only one of the two"
    raise RejectedError("undecodable", message)


def _may_be_event(value: bytes) -> bool:
    return is_document(value) or value == b"null"


def _open(value: bytes) -> tuple[Kind | None, dict[str, bytes]]:
    if b'"payload"' not in value or "payload" not in (outer := members(value)):
        return None, {}
    if outer.keys() - {"occurredAt"} == _ENVELOPE:
        return "envelope", outer
    if len(outer) == 2 and "ID" in members(outer.get("headers", b"")):
        return "eventuate", outer
    if len(outer) == 2 and (outer.get("schema") == b"null" or "type" in members(outer.get("schema", b""))):
        return "schema", outer
    first, *columns = outer  # The relay writes the payload first, and no column becomes an object.
    return "fields" if first == "payload" and columns and not any(
        outer[n].startswith(b"{") for n in columns
    ) else None, outer


def _plain(value: bytes) -> bytes:
    """Returns the object or array that a value holds as text. Scalars stay, because hex digits can read as a number."""
    if is_document(value):
        return value
    text = text_of(value).encode() if value.lstrip().startswith(b'"') else value
    for decode in _ENCODINGS:
        with suppress(ValueError, RecursionError):
            if is_document(document := decode(text)):
                _SKIM.decode(document.decode())
                return document
    return value
