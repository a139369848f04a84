"""The application, which Django finds by this module's name."""

from django.apps import AppConfig
from django.core import checks
from django.db.models.signals import pre_migrate

from ._groups import check
from ._tables import LABEL, create_without_migrations


class PostriderConfig(AppConfig):
    name, label, verbose_name = "postrider.django", LABEL, "Postrider"

    def ready(self) -> None:
        checks.register(check)
        pre_migrate.connect(create_without_migrations, sender=self)
