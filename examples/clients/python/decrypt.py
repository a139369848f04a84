"""Decrypt the fields of a Postrider payload. Requires the cryptography package, version 37 or later.

Usage: python3 decrypt.py KEY_FILE EVENT_ID < payload.json
"""

import base64
import binascii
import json
import re
import sys
from collections.abc import Callable
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESSIV

STRING = rb'"[^"\\]*(?:\\.[^"\\]*)*"'
# An encrypted field, or any string with the colon that would make it a member's name.
TOKEN = re.compile(rb'\{\s*"\$encrypted"\s*:\s*(%s)\s*\}|(%s)(\s*:)?' % (STRING, STRING))
# An encrypted field that was written where a schema requires a string.
STRING_FIELD = re.compile(r'\{"\$encrypted":"([^"\\]*)"\}')
CIPHERTEXT = re.compile(rb"\$encrypted.{1,16}A[Q-Za-f][A-Za-z0-9+/]{26}", re.DOTALL)
# The ways in which a text or binary column becomes a string, as pairs of decoder and encoder.
ENCODINGS: list[tuple[Callable[[bytes], bytes], Callable[[bytes], bytes]]] = [
    (bytes, bytes),
    (binascii.unhexlify, binascii.hexlify),
    (lambda text: base64.b64decode(text, validate=True), base64.b64encode),
    (base64.urlsafe_b64decode, base64.urlsafe_b64encode),
]


def load_keys(file: str) -> dict[bytes, bytes]:
    """Return the enabled keys of a Tink keyset by their ciphertext prefix."""
    keys = {}
    for key in json.loads(Path(file).read_bytes())["key"]:
        if key["status"] == "ENABLED":
            prefix = b"\x01" + key["keyId"].to_bytes(4, "big")
            # The value is an AesSivKey protobuf message, which ends with the key.
            keys[prefix] = base64.b64decode(key["keyData"]["value"])[-64:]
    return keys


def decrypt_field(keys: dict[bytes, bytes], event_id: str, encoded: str) -> bytes:
    data = base64.b64decode(encoded, validate=True)
    prefix, ciphertext = data[:5], data[5:]
    if prefix not in keys:
        raise ValueError(f"key {int.from_bytes(prefix[1:], 'big')} is missing or disabled")
    try:
        return AESSIV(keys[prefix]).decrypt(ciphertext, [event_id.encode()])
    except InvalidTag:
        raise ValueError("a field was altered or was encrypted for another event id") from None


def parse(text: bytes) -> object:
    return json.loads(text, parse_int=float)  # Only the shape matters, and int() limits its digits.


def wrapped_text(value: object) -> object:
    """Return the innermost member in which the relay's envelopes and formats would hold the payload."""
    while isinstance(value, dict):
        if "specversion" in value:
            value = value.get("data_base64", value.get("data"))
        elif next(iter(value), None) in ("payload", "schema", "headers"):
            value = value.get("payload")
        else:
            return None
    return value


def decrypt_text(keys: dict[bytes, bytes], event_id: str, text: bytes) -> bytes | None:
    """Decrypt the JSON that text holds and encode it as before. Return None if it has no encrypted fields."""
    for decode, encode in ENCODINGS:
        try:
            document = decode(text)
            parse(document)
        except ValueError:
            continue
        if CIPHERTEXT.search(document):
            return encode(decrypt(keys, event_id, document))
    return None


def decrypt(keys: dict[bytes, bytes], event_id: str, payload: bytes) -> bytes:
    """Restore the encrypted fields of a JSON value, and keep its envelope, format and schema id.

    To parse the result without rounding, use json.loads(result, parse_float=decimal.Decimal).
    """
    frame = payload[:5] if payload.startswith(b"\0") else b""
    payload = payload[len(frame) :]
    root = parse(payload)  # This rejects invalid JSON, such as binary Avro.
    wrapped = wrapped_text(root)

    def restore(match: re.Match[bytes]) -> bytes:
        if match[1]:
            return decrypt_field(keys, event_id, json.loads(match[1]))
        if match[3]:
            return match[0]
        text = json.loads(match[2])
        if field := STRING_FIELD.fullmatch(text):
            try:
                return decrypt_field(keys, event_id, field[1])
            except ValueError:
                if frame:  # Elsewhere, it may be text that an end user typed.
                    raise
        if text == wrapped and (plain := decrypt_text(keys, event_id, text.encode(errors="replace"))):
            return json.dumps(plain.decode(), ensure_ascii=False).encode()
        return match[0]

    return frame + TOKEN.sub(restore, payload)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    try:
        sys.stdout.buffer.write(decrypt(load_keys(sys.argv[1]), sys.argv[2], sys.stdin.buffer.read()))
    except (OSError, ValueError) as error:
        sys.exit(f"decrypt: {error}")
