from contextlib import suppress
from datetime import UTC, datetime, timedelta

import pytest
from conftest import committing, rolled_back
from django.db import IntegrityError, transaction
from django.test import TestCase
from shop.models import Article, Comment, titles
from shop.views import emit

import postrider
from postrider.django import Handlers
from postrider.django.testing import deliver, written_events


def handlers_of(**functions):
    handlers = Handlers()
    for name, function in functions.items():
        handlers.on(name, dict)(function)
    return handlers


def create(event):
    Article.objects.create(title=event.payload["title"])


def deliver_once():
    handlers = handlers_of(Noted=lambda event: emit(f"{event.key.decode()}!", "Followed"), Followed=create)
    with transaction.atomic():
        emit("a")
        emit("b", "Unknown")
        emit("c", "Followed", not_before=datetime.now(UTC) + timedelta(days=1))
    assert [deliver(handlers), deliver(handlers)] == [2, 0]
    assert deliver(handlers, until=datetime.now(UTC) + timedelta(days=2)) == 1
    assert titles() == ["a!", "c"]
    assert [event.key for event in written_events()] == ["a", "b", "c", "a!"]


class PlainTestCase(TestCase):
    def test_deliver(self):
        deliver_once()


@rolled_back
def test_deliver_in_a_transaction():
    deliver_once()


@committing
@pytest.mark.parametrize("run", [1, 2])
def test_deliver_with_commits_leaves_nothing_to_the_next_test(run):
    deliver_once()


def dangle(_):
    Comment.objects.create(article_id=404)


def swallow(event):
    with suppress(IntegrityError):
        create(event)


@rolled_back
@pytest.mark.parametrize(
    ("mistake", "message"),
    [
        (dangle, "(?i)foreign key"),
        (swallow, "rolled back in the handler"),
        (lambda _: transaction.set_rollback(True), "rolled back in the handler"),
        (lambda _: transaction.atomic().__enter__(), "rolled back in the handler"),
        (lambda _: transaction.on_commit(lambda: None) or 1 / 0, "division"),
    ],
)
def test_what_would_fail_in_production_fails_and_is_undone(mistake, message, django_capture_on_commit_callbacks):
    with transaction.atomic():
        emit()
    with django_capture_on_commit_callbacks() as left, pytest.raises(Exception, match=message):
        deliver(handlers_of(Noted=lambda event: create(event) or mistake(event)))
    assert (titles(), left) == ([], [])
    assert deliver(handlers_of(Noted=create)) == 1


@rolled_back
def test_hooks_follow_their_event_and_the_tests_own_stay(django_capture_on_commit_callbacks):
    calls = []

    def handle(event):
        transaction.on_commit(lambda: transaction.on_commit(lambda: calls.append("hook")))
        calls.append(event.key)

    with django_capture_on_commit_callbacks() as own:
        with transaction.atomic():
            emit(1), emit(2)
            transaction.on_commit(print)
        deliver(handlers_of(Noted=handle))
    assert (calls, own) == ([b"1", "hook", b"2", "hook"], [print])


def test_handlers_that_could_never_run_are_refused():
    async def later(event):
        pass

    with pytest.raises(TypeError, match="is async; use a plain def, because Django has no async transactions"):
        handlers_of(Noted=later)
    with pytest.raises(TypeError, match="must take one argument"):
        handlers_of(Noted=lambda session, event: None)
    with pytest.raises(TypeError, match=r"Handlers of postrider\.django"):
        deliver(postrider.Handlers())
