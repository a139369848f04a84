"""Finds a record's id, type and payload, in any of the relay's JSON formats or with the service's own functions."""

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime
from os import PathLike
from typing import Any
from uuid import UUID

from .._backlog.delivery import TYPE_HEADERS, Delivery, sourced_id
from .._base.errors import RejectedError, reason
from .decoder import Decoder
from .inspection import parse
from .keyset import MARKER, STRING_FIELD, Keyset
from .shape import Shape
from .wrappers import cloud_event, cut_frame, header_text, is_document, unwrap, wrapped_identity

_DATAREF = "the CloudEvent is no tombstone, because its data is at its dataref, which this consumer does not fetch"


@dataclass(frozen=True)
class ConsumerRecord:
    """What identify and decode receive. A replayed dead letter has the place and time of its original."""

    topic: str
    partition: int
    offset: int
    time: datetime
    key: bytes | None
    headers: Mapping[str, bytes]
    value: bytes | None


Identify = Callable[[ConsumerRecord], tuple[str | bytes | int | UUID | None, str | bytes | None] | None]
Decode = Callable[[ConsumerRecord, Any], object]


class Reader:
    def __init__(
        self,
        key_file: str | PathLike[str] | None = None,
        identify: Identify | None = None,
        decode: Decode | None = None,
        payload_columns: bool | None = None,
    ) -> None:
        if not isinstance(payload_columns, bool | None):
            raise TypeError(f"payload_columns is a {type(payload_columns).__name__}; pass True or False")
        if inspect.iscoroutinefunction(identify) or inspect.iscoroutinefunction(decode):
            raise TypeError("identify and decode cannot be async; use a plain def")
        self._keys = None if key_file is None else Keyset(key_file)
        self._identify, self.decode, self._payload_columns = identify, decode, payload_columns

    def identify(self, record: Delivery) -> None:
        """Runs in a worker, because it can parse the value."""
        if record.is_identified or record.is_discard or record.raw_headers is None:
            return
        has_plain_type = record.type[:1].isalpha() and record.type != "null"
        if record.headers.get("event_id") and has_plain_type and not self._identify:
            record.published_id = record.id  # The relay's plain headers have said it all.
            return
        event_id, source, event_type = _find_identity(record)
        own_id = own_type = ""
        if self._identify:
            try:
                own_id, own_type = map(_as_text, self._identify(_public(record, record.value)) or (None, None))
            except Exception as error:
                record.name("", event_type)
                raise RejectedError("no-id", f"identify raised {type(error).__name__}", reason(error)) from None
        record.published_id, record.is_identified = event_id or own_id or record.id, True
        record.name(own_id or (sourced_id(source, event_id) if source else record.published_id), own_type or event_type)
        record.has_business_key = bool(own_id) and event_id not in own_id
        record.bare_id = event_id if source and not own_id and "\0" not in event_id else ""

    def payload(self, record: Delivery, decoder: Decoder) -> object:
        value = _without_cloud_event(record, decoder)
        is_plain = value and value.startswith(b"{") and b'"payload"' not in value and MARKER not in value
        if value and is_plain and not decoder.takes_bytes and not self.decode:  # Most events need no more.
            return decoder.from_json(value, framed=False, is_secret=False)
        frame, body = cut_frame(value or b"")
        framed, is_secret = bool(frame), MARKER in body
        if decoder.takes_bytes or self.decode:
            value = frame + self._decrypt(record, body, framed) if is_document(body) else value
            if self.decode and not decoder.takes_bytes:
                decoded = _call(self.decode, _public(record, value), decoder.model, is_secret)
                if not isinstance(decoded, bytes | None):
                    return self._adopt(record, decoder, decoded, encrypted=is_secret, framed=framed)
                value = decoded
            frame, body = cut_frame(value or b"")
        if value is None or decoder.takes_bytes:
            return decoder.tombstone() if value is None else value
        if frame and not is_document(body):
            message = (
                "the value has a schema id but no JSON; it is probably Avro, so give the consumer a decode function"
            )
            raise RejectedError("undecodable", message)
        body = unwrap(body, decoder.shape, self._payload_columns)
        if body.strip() == b"null":
            return decoder.tombstone()
        is_secret |= MARKER in body
        return decoder.from_json(self._decrypt(record, body, framed), framed=framed, is_secret=is_secret)

    def _decrypt(self, record: Delivery, document: bytes, framed: bool) -> bytes:
        if not self._keys or MARKER not in document:
            return document
        plain = self._keys.decrypt(document, _event_ids(record), framed=framed)
        record.is_secret |= plain != document
        return plain

    def _adopt(self, record: Delivery, decoder: Decoder, decoded: object, *, encrypted: bool, framed: bool) -> object:
        """Checks what the service's decode function has returned."""
        if isinstance(decoded, dict | list) and decoder.is_ready():
            data = self._decrypt_strings(record, decoded) if encrypted and framed else decoded
            return decoder.from_python(data, encrypted=encrypted, framed=framed)
        if encrypted and MARKER.decode() in repr(decoded):
            message = "decode has returned an encrypted field; set key_file, and return a dict, so that it is decrypted"
            raise RejectedError("undecodable", message)
        return decoded

    def _decrypt_strings(self, record: Delivery, value: object) -> object:
        if isinstance(value, dict):
            return {name: self._decrypt_strings(record, member) for name, member in value.items()}
        if isinstance(value, list):
            return [self._decrypt_strings(record, item) for item in value]
        if self._keys and isinstance(value, str) and (field := STRING_FIELD.fullmatch(value)):
            record.is_secret = True
            return parse(self._keys.decrypt_field(field[1], _event_ids(record)).decode())
        return value


def _find_identity(record: Delivery) -> tuple[str, str, str]:
    """Returns the id, the source if it is another producer's CloudEvent, and the type."""
    event_id, event_type = record.header("event_id", "id", "ce_id"), record.header(*TYPE_HEADERS)
    if event_type.startswith(('"', "{", "null")):
        event_type = header_text(event_type)
    is_foreign = not record.headers.get("event_id") and not record.headers.get("id")
    source = record.header("ce_source") if is_foreign and event_id else ""
    if not record.value or (event_id and event_type and (source or not is_foreign)):
        return event_id, source, event_type
    if _is_structured(record) and (event := cloud_event(record.value)):
        inner_id, inner_type, source = event.id, event.type, source or (event.source if is_foreign else "")
    else:
        inner_id, inner_type = wrapped_identity(record.value, TYPE_HEADERS)
    return event_id or (inner_id if is_foreign else ""), source, event_type or inner_type


def _is_structured(record: Delivery) -> bool:
    return record.headers.get("content-type", b"").lower().startswith(b"application/cloudevents+json")


def _without_cloud_event(record: Delivery, decoder: Decoder) -> bytes | None:
    if record.value is None and "ce_dataref" in record.headers:
        raise RejectedError("undecodable", _DATAREF)
    if record.value is None or not _is_structured(record):
        return record.value
    shape = decoder.shape if decoder.is_ready() else Shape()
    # With an id in a header and no mark of the relay's, the CloudEvent itself is what somebody wrote.
    is_payload = "postrider_wrapped" not in record.headers and bool(record.header("event_id", "id", "ce_id"))
    takes_all = decoder.takes_bytes or bool(shape.kinds & {"dict", "any"}) or "data" in shape.members
    if "specversion" in shape.members or (is_payload and takes_all):
        return record.value
    if not (event := cloud_event(record.value)):
        raise RejectedError("undecodable", "the value is not a CloudEvent in JSON format")
    if event.has_dataref and event.data in (None, b"null"):
        raise RejectedError("undecodable", _DATAREF)
    return event.data


def _event_ids(record: Delivery) -> tuple[str, ...]:
    """An id from a JSON header keeps its quotes, because inboxes hold it so. Fields are encrypted for the id inside."""
    return tuple(dict.fromkeys((header_text(record.published_id), record.published_id)))


def _public(record: Delivery, value: bytes | None) -> ConsumerRecord:
    place = record.origin_topic, record.origin_partition, record.origin_offset
    return ConsumerRecord(*place, record.time(), record.key, record.headers, value)


def _as_text(value: object) -> str:
    if isinstance(value, bytes | None):
        return (value or b"").decode()
    if not isinstance(value, str | int | UUID):
        raise TypeError(f"it returned a {type(value).__name__}; return the id and the type as text")
    return str(value).encode().decode()


def _call(decode: Decode, record: ConsumerRecord, model: object, is_secret: bool) -> object:
    """Any other error is retried as a handler's is, because a registry may be down."""
    try:
        return decode(record, model)
    except ValueError as error:
        detail = "" if is_secret else reason(error)  # It can quote what was decrypted.
        raise RejectedError("undecodable", f"decode raised {type(error).__name__}", detail) from None
