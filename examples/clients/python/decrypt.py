"""Decrypt the fields of a Postrider payload. Requires the cryptography package, version 37 or later.

Usage: python3 decrypt.py KEY_FILE EVENT_ID < payload.json
"""

import base64
import json
import re
import sys
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESSIV

# This cannot match inside a JSON string, where quotes are escaped.
ENCRYPTED = re.compile(rb'\{\s*"\$encrypted"\s*:\s*("[^"\\]*(?:\\.[^"\\]*)*")\s*\}')


def load_keys(file: str) -> dict[bytes, bytes]:
    """Return the enabled keys of a Tink keyset by their ciphertext prefix."""
    keys = {}
    for key in json.loads(Path(file).read_bytes())["key"]:
        if key["status"] == "ENABLED":
            prefix = b"\x01" + key["keyId"].to_bytes(4, "big")
            # The value is an AesSivKey protobuf message, which ends with the key.
            keys[prefix] = base64.b64decode(key["keyData"]["value"])[-64:]
    return keys


def decrypt(keys: dict[bytes, bytes], event_id: str, payload: bytes) -> bytes:
    """Restore a payload's encrypted fields and keep all other bytes.

    To parse the result without rounding, use json.loads(result, parse_float=decimal.Decimal).
    """

    def restore(match: re.Match[bytes]) -> bytes:
        data = base64.b64decode(json.loads(match[1]), validate=True)
        prefix, ciphertext = data[:5], data[5:]
        if prefix not in keys:
            raise ValueError(f"key {int.from_bytes(prefix[1:], 'big')} is missing or disabled")
        try:
            return AESSIV(keys[prefix]).decrypt(ciphertext, [event_id.encode()])
        except InvalidTag:
            raise ValueError("a field was altered or was encrypted for another event id") from None

    json.loads(payload, parse_int=str, parse_float=str)  # reject invalid JSON
    return ENCRYPTED.sub(restore, payload)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    try:
        sys.stdout.buffer.write(decrypt(load_keys(sys.argv[1]), sys.argv[2], sys.stdin.buffer.read()))
    except (OSError, ValueError) as error:
        sys.exit(f"decrypt: {error}")
