from django.db import models


class Article(models.Model):
    title = models.CharField(max_length=64, unique=True)


class Comment(models.Model):
    article = models.ForeignKey(Article, models.CASCADE)


class Audit(models.Model):
    title = models.CharField(max_length=64)


class Mapped(models.Model):
    """An outbox of the project's own."""

    event_id = models.CharField(max_length=64)
    aggregate_type = models.CharField(max_length=64)
    aggregate_id = models.CharField(max_length=64)
    event_type = models.CharField(max_length=64)
    payload = models.JSONField()
    created = models.DateTimeField(null=True)
    due = models.DateTimeField(null=True)


def titles():
    return list(Article.objects.using("default").order_by("id").values_list("title", flat=True))
