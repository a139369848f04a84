"""Makes the consumers that the setting POSTRIDER lists, and checks them."""

import inspect
from collections.abc import Mapping
from typing import Any

from django.conf import settings
from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.utils.module_loading import import_string

from .._consumer import BaseConsumer
from ._consumer import Consumer
from ._settings import read_settings

_IMPORTED = ("handlers", "on_dead_letter", "identify", "decode")
_OPTIONS = {*inspect.signature(BaseConsumer.__init__).parameters, "using"} - {"self", "engine", "group"}


def consumer_of(group: str, **overrides: object) -> Consumer:
    given, where = read_settings().consumers[group], f'POSTRIDER["consumers"][{group!r}]'
    if not isinstance(given, Mapping) or not {"handlers", "topics"} <= given.keys():
        example = '{"handlers": "shop.events.handlers", "topics": ["Order-events"]}'
        raise ImproperlyConfigured(f"{where} needs handlers and topics, as in {example}")
    if unknown := sorted(map(repr, given.keys() - _OPTIONS)):
        raise ImproperlyConfigured(f"{where} has the key {unknown[0]}; use only {', '.join(sorted(_OPTIONS))}")
    options = {**given, **overrides}
    for name in _IMPORTED:
        if isinstance(path := options.get(name), str):
            try:
                options[name] = import_string(path)
            except ImportError as error:
                raise ImproperlyConfigured(f"in {where}, {name} cannot be imported: {error}") from error
    try:
        return Consumer(group=group, **options)
    except (TypeError, ValueError, OSError, ImportError) as error:
        raise ImproperlyConfigured(f"in {where}, {error}") from error


def check(**_: Any) -> list[checks.Error]:  # noqa: ANN401
    """It asks no server. A web process may lack the Kafka client and the key file, so it needs neither."""
    try:
        groups = read_settings().consumers
    except ImproperlyConfigured as error:
        return [checks.Error(str(error), id="postrider.E001")]
    errors = []
    for group in groups:
        try:
            consumer_of(group, key_file=None)
        except ImproperlyConfigured as error:
            if getattr(error.__cause__, "name", None) != "confluent_kafka":
                errors.append(checks.Error(str(error), id="postrider.E002"))
    if any(name.startswith(__package__) for name in getattr(settings, "TENANT_APPS", ())):
        message = "postrider.django is in TENANT_APPS, so each tenant would get an outbox that no relay reads"
        errors.append(checks.Error(message, hint="List it only in SHARED_APPS.", id="postrider.E003"))
    return errors
