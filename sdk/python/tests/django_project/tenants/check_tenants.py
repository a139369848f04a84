from conftest import column, committing
from django.core.management import call_command
from django.db import connection, transaction
from django_tenants.utils import schema_context
from shop.models import Article, titles
from shop.views import emit
from tenants.customers.models import Customer

from postrider.django.testing import written_events


@committing
def test_tenants_share_one_outbox_and_inbox(topic):
    def handle(event):
        with schema_context(event.id):
            emit(Article.objects.create(title=event.id).title)

    for name in ("acme", "zenith"):
        Customer(schema_name=name).save(verbosity=0)
        with schema_context(name), transaction.atomic():
            with connection.schema_editor() as editor:  # The shop has no migrations.
                editor.create_model(Article)
            emit(name)
    topic.run(handle, "acme", "zenith")
    with schema_context("zenith"):
        assert titles() == ["zenith"]
        call_command("flush", interactive=False)
    assert [event.key for event in written_events()] == ["acme", "zenith"] * 2
    assert column("SELECT schemaname FROM pg_tables WHERE tablename = 'outbox_events'") == ["public"]
