from django.http import HttpResponse
from django.urls import path

from postrider.django import write_event

from .models import Article


def emit(key=1, event_type="Noted", payload=None, **more):
    payload = {"title": str(key)} if payload is None else payload
    return write_event(event_type, payload, aggregate_type="Article", aggregate_id=key, **more)


def create(_, title):
    emit(Article.objects.create(title=title).pk)
    assert title != "bad"
    return HttpResponse()


urlpatterns = [path("<title>", create)]
