"""Decrypts the fields that the relay's rules have encrypted. docs/reference/payloads.md has the format."""

import base64
import re
from collections.abc import Sequence
from importlib.util import find_spec
from os import PathLike

from .._base.errors import RejectedError
from .key_file import read_keys
from .wrappers import text_of

MARKER = b"$encrypted"
# The relay writes this text where a schema requires a string.
STRING_FIELD = re.compile(r'\{"\$encrypted":"([^"\\]*)"\}')

_STRING = rb'"(?:[^"\\]++|\\.)*+"?'
# This is an encrypted field, or any string, with the colon that would make it a member's name.
_TOKEN = re.compile(rb'\{\s*"\$encrypted"\s*:\s*(%s)\s*\}|(%s)(\s*:)?' % (_STRING, _STRING), re.DOTALL)


class Keyset:
    """The enabled keys of a Tink AES-SIV keyset, by the prefix of their ciphertexts."""

    def __init__(self, file: str | PathLike[str]) -> None:
        if not find_spec("cryptography"):
            raise ImportError("key_file needs cryptography; install it, or this package with its extra [encryption]")
        self._keys = read_keys(file)

    def decrypt(self, document: bytes, event_ids: Sequence[str], *, framed: bool) -> bytes:
        """Without a schema registry's frame, a string that fails to decrypt may be text that an end user typed."""

        def restore(token: re.Match[bytes]) -> bytes:
            if token[1]:
                return self.decrypt_field(text_of(token[1]), event_ids)
            if not token[3] and MARKER in token[0] and (field := STRING_FIELD.fullmatch(text_of(token[2]))):
                try:
                    return self.decrypt_field(field[1], event_ids)
                except RejectedError:
                    if framed:
                        raise
            return token[0]

        return _TOKEN.sub(restore, document)

    def decrypt_field(self, encoded: str, event_ids: Sequence[str]) -> bytes:
        from cryptography.exceptions import InvalidTag
        from cryptography.hazmat.primitives.ciphers.aead import AESSIV

        try:
            data = base64.b64decode(encoded, validate=True)
        except ValueError:
            data = b""
        if len(data) <= 5 + 16:
            raise RejectedError("undecodable", "an encrypted field is malformed")
        if not (key := self._keys.get(data[:5])):
            message = f"key {int.from_bytes(data[1:5], 'big')} is missing or disabled; deploy the current key file"
            raise RejectedError("undecodable", message)
        for event_id in event_ids:
            try:
                return AESSIV(key).decrypt(data[5:], [event_id.encode()])
            except InvalidTag:
                continue
        raise RejectedError("undecodable", "a field was altered or was encrypted for another event id")
