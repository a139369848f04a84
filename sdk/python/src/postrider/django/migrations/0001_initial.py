"""Creates the outbox and the inbox."""

from django.db import migrations

from .._tables import CreateTables


class Migration(migrations.Migration):
    initial = True
    operations = (CreateTables(version=2),)
