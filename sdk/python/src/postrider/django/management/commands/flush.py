"""Extends flush, and so TransactionTestCase, to the tables that have no model."""

from typing import Any

from django.core.management.commands import flush
from django.db import connections

from ..._tables import flushed_tables


class Command(flush.Command):
    def handle(self, **options: Any) -> None:  # noqa: ANN401
        """Adds them to Django's own list, so that they are emptied only after its question."""
        wrapper = connections[options["database"]]
        introspection: Any = wrapper.introspection
        listed, ours = introspection.django_table_names, flushed_tables(wrapper)
        introspection.django_table_names = lambda *args, **kwargs: list({*listed(*args, **kwargs), *ours})
        try:
            super().handle(**options)
        finally:
            del introspection.django_table_names
