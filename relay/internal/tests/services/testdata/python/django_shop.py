"""The shop in Django. With an argument it has the handlers of next_shop, and a second one shortens its retries."""

import os
import sys
import threading
import time
from contextlib import suppress
from datetime import timedelta

from django.conf import settings
from django.core.management import call_command
from django.core.servers import basehttp
from django.core.wsgi import get_wsgi_application
from django.db import models, transaction
from django.http import HttpResponse
from django.urls import path
from django_totals import add, execute
from prometheus_client import CONTENT_TYPE_LATEST, generate_latest

from postrider import PermanentError, RetryAfter
from postrider.django import Handlers, write_event
from shop.schemas import NewOrder


def model(name, table, /, **fields):
    meta = type("Meta", (), {"app_label": "shop", "db_table": table})
    return type(name, (models.Model,), {"__module__": __name__, "Meta": meta, **fields})


def key():
    return models.CharField(primary_key=True, max_length=64)


Order = model("Order", "orders", order_no=key(), customer=models.TextField(), amount=models.DecimalField("", "", 12, 2))
Item = model("Item", "items", name=key(), amount=models.BigIntegerField())
Fault = model("Fault", "faults", amount=models.BigIntegerField(primary_key=True), kind=models.TextField())


@transaction.atomic
def post_order(request):
    order = NewOrder.model_validate_json(request.body)
    Order.objects.create(**dict(order))
    write_event("OrderCreated", order, aggregate_type="Order", aggregate_id=order.order_no)
    return HttpResponse(status=201)


def get_metrics(_):
    return HttpResponse(generate_latest(), content_type=CONTENT_TYPE_LATEST)


def add_to_total(event):
    add(event.payload)


def reject(event):
    add_to_total(event)
    raise PermanentError(event.payload.customer)


def crash(event):
    with transaction.atomic():
        add_to_total(event)
    sys.exit(event.payload.customer)


def muffle(event):
    add_to_total(event)
    with suppress(Exception):
        execute("SELECT * FROM no_such_table")


def undo(event):
    add_to_total(event)
    execute("ROLLBACK")


def rush(event):
    execute("COMMIT")
    add_to_total(event)


def stick(event):
    add_to_total(event)
    if statement := os.environ.get("STUCK_SQL"):
        execute(statement)
    while os.path.exists(os.environ.get("STUCK_FILE", "")):
        time.sleep(0.05)


def obeying_faults(change):
    def handle(event):
        order = event.payload
        fault = Fault.objects.filter(amount=int(order.amount)).values_list("kind", flat=True).first()
        if fault == "permanent":
            raise PermanentError("no such item")
        if fault == "later":
            raise RetryAfter(timedelta(seconds=1))
        add(order)
        change(order)

    return handle


NEXT = {
    "OrderAmended": add_to_total,
    "OrderRejected": reject,
    "OrderCrashed": crash,
    "OrderMuffled": muffle,
    "OrderUndone": undo,
    "OrderRushed": rush,
    "OrderStuck": stick,
    "ItemOrdered": obeying_faults(
        lambda o: write_event("ItemUpdated", o, aggregate_type="Item", aggregate_id=o.order_no)
    ),
    "ItemCreated": obeying_faults(lambda o: Item.objects.create(name=o.customer, amount=int(o.amount))),
    "ItemUpdated": obeying_faults(lambda o: Item.objects.filter(name=o.customer).update(amount=int(o.amount))),
    "ItemDeleted": obeying_faults(lambda o: Item.objects.filter(name=o.customer).delete()),
}

urlpatterns = [path("orders", post_order), path("metrics", get_metrics)]
handlers = Handlers()
handlers.ignore("OrderViewed")
for name, handler in {"OrderCreated": add_to_total, **(NEXT if sys.argv[1:] else {})}.items():
    handlers.on(name, NewOrder)(handler)

[options] = settings.POSTRIDER["consumers"].values()
options |= {"on_failure": os.environ.get("ON_FAILURE", "dead-letter"), "create_topics": True, "concurrency": 4}
options |= {name: timedelta(seconds=int(arg)) for name in ("retry_for", "unknown_type_for") for arg in sys.argv[2:]}
options["on_dead_letter"] = lambda *_: print("the service was told of a dead letter", flush=True)

server = "127.0.0.1", int(os.environ["PORT"]), get_wsgi_application()
threading.Thread(target=basehttp.run, args=server, kwargs={"threading": True}, daemon=True).start()
call_command("postrider_consume")
