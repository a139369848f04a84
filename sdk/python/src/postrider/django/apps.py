"""The application, which Django finds by this module's name."""

from django.apps import AppConfig
from django.conf import settings
from django.core import checks
from django.db.models.signals import pre_migrate, pre_save

from ._groups import check
from ._routing import note_save
from ._tables import LABEL, create_without_migrations


class PostriderConfig(AppConfig):
    name, label, verbose_name = "postrider.django", LABEL, "Postrider"

    def ready(self) -> None:
        checks.register(check)
        pre_migrate.connect(create_without_migrations, sender=self)
        if len(settings.DATABASES) > 1:
            pre_save.connect(note_save)
