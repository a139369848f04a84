"""The operation that `alembic revision --autogenerate` writes into a revision."""

from ._sqlalchemy.migrations import create_postrider_tables

__all__ = ["create_postrider_tables"]
