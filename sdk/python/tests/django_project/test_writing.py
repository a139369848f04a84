import json
from contextlib import suppress
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal

import pytest
from conftest import column, committing, only_on, rolled_back
from django import forms
from django.db import DatabaseError, connection, models, transaction
from django.db.models.functions import Now
from django.db.models.signals import post_delete, post_save
from django.test import TestCase
from shop.models import Article, Audit, Mapped, titles
from shop.views import emit

from postrider import NewEvent
from postrider.django import cancel_event, write_events
from postrider.django.testing import written_events


def keys(using="default"):
    return column("SELECT aggregate_id FROM outbox_events ORDER BY id", using)


@committing
def test_an_event_commits_and_rolls_back_with_its_request(client, configure):
    configure(ATOMIC_REQUESTS=True)
    client.get("/good")
    with pytest.raises(AssertionError):
        client.get("/bad")
    assert keys() == [str(Article.objects.get().pk)]


class TestCaseHidesNothing(TestCase):
    def test_a_view_without_atomic_fails_as_in_production(self):
        with self.assertRaisesRegex(RuntimeError, "outside a transaction, and a test's own transaction does not count"):
            self.client.get("/good")

    def test_so_does_a_hook(self):
        with self.assertRaisesRegex(RuntimeError, "outside a transaction"), self.captureOnCommitCallbacks(execute=True):  # noqa: SIM117
            with transaction.atomic():
                transaction.on_commit(emit)

    def test_an_event_is_one_query(self):
        with transaction.atomic(), self.assertNumQueries(1):
            emit()
        self.assertEqual([event.key for event in written_events()], ["1"])


@rolled_back
def test_a_receiver_writes_only_if_its_change_is_atomic():
    def receiver(instance, **_):
        emit(instance.pk)

    for signal in (post_save, post_delete):
        signal.connect(receiver, Article)
    try:
        with pytest.raises(RuntimeError, match="outside a transaction"):
            Article.objects.create(title="a")
        key = (article := Article.objects.get()).pk
        article.delete()  # Django deletes in an atomic block of its own.
    finally:
        for signal in (post_save, post_delete):
            signal.disconnect(receiver, Article)
    assert keys() == [str(key)]


@committing
def test_a_new_connection_does_not_read_the_catalog_again(monkeypatch):
    with transaction.atomic():
        emit()
    connection.close()
    monkeypatch.setattr("postrider.django._connection.Adapter.read_catalog", None)
    with transaction.atomic():
        emit(2)
    assert keys() == ["1", "2"]


@rolled_back
def test_a_deleted_row_and_a_model_are_no_ids():
    with transaction.atomic():
        article = Article.objects.create(title="a")
        with pytest.raises(TypeError, match="aggregate_id is a Article"):
            emit(article)
        with pytest.raises(TypeError, match="message_key is a Article"):
            emit(message_key=article)
        with pytest.raises(ValueError, match=r"payload\.article is a Article"):
            emit(payload={"article": article})
        article.delete()
        with pytest.raises(ValueError, match=r"aggregate_id is None.*before delete\(\)"):
            emit(article.pk)
        emit(2)
    assert keys() == ["2"]


@rolled_back
def test_values_arrive_whole():
    class Kind(models.TextChoices):
        NOTED = "noted", "A note"

    text, at = "茶 😀 %s %% :name \\ '\" \\u0041", datetime(2027, 1, 1, 1, 1, 1, 123456, UTC)
    with transaction.atomic():
        emit(text, Kind.NOTED, {"text": text, "at": at, "price": Decimal("1.10")}, headers={"h": text})
        with pytest.raises(ValueError, match="not a finite number"):
            emit(payload={"v": float("nan")})
    [event] = written_events()
    assert (event.key, event.type, event.headers) == (text, "noted", {"h": text})
    assert json.loads(event.payload) == {"text": text, "at": "2027-01-01T01:01:01.123456Z", "price": "1.10"}


@rolled_back
def test_a_forms_errors_are_refused_and_not_emptied():
    class Form(forms.Form):
        number = forms.IntegerField()

    class Tags(list):
        pass

    errors = Form({"number": "x"}).errors
    with transaction.atomic():
        with pytest.raises(TypeError, match=r"payload\.errors\.number is a ErrorList.* pass list"):
            emit(payload={"errors": errors})
        emit(payload={"number": list(errors["number"]), "tags": Tags("a")})
    assert json.loads(written_events()[0].payload) == {"number": ["Enter a whole number."], "tags": ["a"]}


@only_on("mysql", "sqlite")
@rolled_back
def test_bytes_stay_bytes():
    with transaction.atomic():
        emit(payload=bytes(range(256)))
    assert written_events()[0].payload == bytes(range(256))


@rolled_back
def test_many_events_keep_their_order_in_few_queries(django_assert_max_num_queries):
    events = [NewEvent("Noted", {"n": "x" * 200}, aggregate_type="A", aggregate_id=n) for n in range(7000)]
    with transaction.atomic(), django_assert_max_num_queries(4):
        ids = write_events(events)
    assert column("SELECT event_id FROM outbox_events ORDER BY id") == ids


@committing
def test_a_caught_failure_of_the_insert_does_not_commit_the_change():
    with transaction.atomic():
        emit(event_id="taken")
    with transaction.atomic():
        Article.objects.create(title="a")
        with suppress(DatabaseError):
            emit(event_id="taken")
    assert titles() == []


@committing
@pytest.mark.parametrize("use_tz", [True, False])
def test_scheduling_and_canceling(settings, use_tz):
    settings.USE_TZ, later = use_tz, datetime.now(timezone(timedelta(hours=-7))) + timedelta(hours=1)
    with transaction.atomic():
        due, scheduled, _ = emit(1), emit(2, not_before=later), emit(3, not_before=later)
    with transaction.atomic():
        assert [cancel_event(each) for each in (due, scheduled, scheduled, None)] == [False, True, False, False]
    with pytest.raises(RuntimeError, match="cancel_event was called outside a transaction"):
        cancel_event(due)
    assert keys() == ["1", "3"]
    [stored] = column("SELECT next_retry_at FROM outbox_events WHERE aggregate_id = '3'")
    stored = datetime.fromisoformat(stored) if isinstance(stored, str) else stored
    stored = (
        stored
        if stored.tzinfo
        else stored.astimezone()
        if connection.vendor == "postgresql"
        else stored.replace(tzinfo=UTC)
    )
    assert abs(stored - later) <= timedelta(milliseconds=1)


@rolled_back
def test_a_mapped_table_takes_times_and_expressions_as_its_model_would():
    at = datetime(2030, 1, 1, 8, tzinfo=timezone(timedelta(hours=8)))
    with transaction.atomic():
        emit(table="shop_mapped", due=at, created=Now())
    row = Mapped.objects.get()
    assert (row.payload, row.due) == ({"title": "1"}, at)
    assert row.created


@committing
def test_it_does_not_guess_between_databases(settings):
    with transaction.atomic(), suppress(ZeroDivisionError), transaction.atomic("other"):
        with pytest.raises(RuntimeError, match="could mean the databases 'default' and 'other'; pass using="):
            emit(1)
        emit(2, using="other")
        raise ZeroDivisionError
    with transaction.atomic("other"):
        emit(3)
        with pytest.raises(RuntimeError, match="outside a transaction"):
            emit(4, using="default")
    settings.DATABASE_ROUTERS = ["shop.routers.Audits"]
    with transaction.atomic():
        Audit.objects.create()
        with pytest.raises(RuntimeError, match="could mean"):
            emit(5)
    settings.DATABASE_ROUTERS = ["shop.routers.Shards"]
    with transaction.atomic(), pytest.raises(RuntimeError, match="cannot tell which databases"):
        emit(6)
    settings.DATABASE_ROUTERS = ["shop.routers.Replica"]
    with transaction.atomic():
        emit(7)
    assert (keys(), keys("other")) == (["7"], ["3"])


@committing
def test_a_row_that_was_just_saved_elsewhere_needs_using():
    with transaction.atomic():
        Audit().save(using="other")
        with pytest.raises(RuntimeError, match="could mean the databases 'default' and 'other'"):
            emit(1)
        Article.objects.create(title="a")
        emit(2)
        Audit().save(using="other")
    with transaction.atomic():  # The save was part of an earlier transaction.
        emit(3)
    assert keys() == ["2", "3"]
