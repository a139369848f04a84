"""Reads a Tink AES-SIV keyset. An error never has a cause or a context, which could quote a key."""

import base64
import json
from contextlib import suppress
from os import PathLike
from pathlib import Path
from typing import Any

_KEY_BYTES = 64
_COPY = "; copy the relay's protect.encryption_key_file"


def read_keys(file: str | PathLike[str]) -> dict[bytes, bytes]:
    """Returns the enabled keys by the prefix of their ciphertexts."""
    content = Path(file).read_bytes()
    try:
        return _enabled(_parse(content))
    except ValueError as error:
        problem = str(error)
    raise ValueError(f"key file {file}: {problem}")


def _parse(content: bytes) -> object:
    try:
        return json.loads(content)
    except json.JSONDecodeError as error:
        problem = f"it is not valid JSON at line {error.lineno}, column {error.colno}"
        if not error.doc.strip():
            problem = "it is empty"
    except (ValueError, RecursionError):
        problem = "it is not JSON in UTF-8 or UTF-16"
    if b'"keyData"' in _decode(content):
        raise ValueError("it is a keyset in base64; decode it")
    if b"google.crypto.tink" in content and b"keyData" not in content and not content.lstrip().startswith(b"{"):
        problem = "it is a binary keyset"
    raise ValueError(problem + _COPY)


def _enabled(keyset: object) -> dict[bytes, bytes]:
    if not isinstance(keyset, dict):
        raise ValueError("it is not a JSON object" + _COPY)
    if "encryptedKeyset" in keyset:
        raise ValueError("it is encrypted with a KMS key, which is not supported; use the cleartext keyset")
    if not isinstance(keys := keyset.get("key"), list) or not keys:
        raise ValueError('it has no keys under "key"' + _COPY)
    enabled, seen = {}, set()
    for index, key in enumerate(keys):
        key_id = key.get("keyId") if isinstance(key, dict) else None
        if type(key_id) is not int or not 0 <= key_id < 1 << 32:
            raise ValueError(f"key[{index}] has no valid keyId{_COPY}")
        name = f"key[{index}] (id {key_id})"
        if key_id in seen:
            raise ValueError(f"{name} has the keyId of an earlier key{_COPY}")
        seen.add(key_id)
        if key.get("status") == "ENABLED":
            enabled[b"\1" + key_id.to_bytes(4, "big")] = _secret(name, key)
        elif key.get("status") not in ("DISABLED", "DESTROYED"):
            raise ValueError(f"{name} has no valid status; set it to ENABLED or DISABLED")
    if not enabled:
        raise ValueError("no key is ENABLED" + _COPY)
    return enabled


def _secret(name: str, key: dict[str, Any]) -> bytes:
    if not isinstance(data := key.get("keyData"), dict):
        raise ValueError(f"{name} has no keyData{_COPY}")
    if str(data.get("typeUrl")).endswith(".HmacPrfKey"):
        raise ValueError(f"{name} is a hash key{_COPY}")
    if not str(data.get("typeUrl")).endswith(".AesSivKey"):
        raise ValueError(f"{name} has a keyData.typeUrl other than that of AES256_SIV{_COPY}")
    if (prefix := key.get("outputPrefixType")) != "TINK":
        found = (
            f"the outputPrefixType {prefix}" if prefix in ("RAW", "LEGACY", "CRUNCHY") else "a wrong outputPrefixType"
        )
        raise ValueError(f"{name} has {found}, which is not supported; set it to TINK in every copy of the file")
    value = _decode(str(data.get("value")))  # It is a protobuf message, whose last field is the key.
    if value[-_KEY_BYTES - 2 : -_KEY_BYTES] != b"\x12\x40":
        raise ValueError(f"{name} has keyData that is not a whole AES256_SIV key{_COPY}")
    return value[-_KEY_BYTES:]


def _decode(text: str | bytes) -> bytes:
    with suppress(ValueError):
        return base64.b64decode(text)
    return b""
