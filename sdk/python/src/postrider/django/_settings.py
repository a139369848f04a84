"""Reads the setting POSTRIDER."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

from .._base.database import TableName
from .._schema import files


class Settings(NamedTuple):
    kafka: Mapping[str, Any] | None
    outbox: TableName
    payload: files.Payload
    consumers: Mapping[str, Mapping[str, Any]]


def table_named(name: str) -> TableName:
    schema, _, table = name.rpartition(".")
    return TableName(table, schema or None)


def read_settings() -> Settings:
    """Reads it each time, so that override_settings works."""
    given = getattr(settings, "POSTRIDER", {})
    if not isinstance(given, Mapping):
        raise ImproperlyConfigured(f"POSTRIDER is a {type(given).__name__}; make it a dict")
    for name, value in given.items():
        if name not in Settings._fields:
            raise ImproperlyConfigured(f"POSTRIDER has the key {name!r}; use only {', '.join(Settings._fields)}")
        kind, word = (str, "string") if name in ("outbox", "payload") else (Mapping, "dict")
        if not isinstance(value, kind):
            raise ImproperlyConfigured(f"POSTRIDER[{name!r}] is a {type(value).__name__}; make it a {word}")
    outbox, payload = given.get("outbox", files.DEFAULT_OUTBOX), given.get("payload", "json")
    try:
        files.check_outbox(outbox)
        files.check_payload(payload)
    except ValueError as error:
        raise ImproperlyConfigured(f"in POSTRIDER, {error}") from None
    return Settings(given.get("kafka"), table_named(outbox), payload, given.get("consumers", {}))
