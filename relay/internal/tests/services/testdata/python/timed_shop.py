"""The shop's consumer alone. Its arguments are the seconds that its handler also waits, and the concurrency."""

import logging
import os
import sys
import threading
import time

from postrider import Consumer, Handlers
from shop.database import connect
from shop.schemas import NewOrder
from shop.totals import add_to_total

wait, concurrency = float(sys.argv[1]), int(sys.argv[2])
handlers = Handlers()


@handlers.on("OrderCreated", NewOrder)
def handle(session, event):
    add_to_total(session, event)
    if wait:
        time.sleep(wait)


logging.basicConfig(level=logging.INFO)
with Consumer(
    connect(os.environ["DATABASE_URL"]),
    handlers,
    kafka={"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]},
    group=os.environ["CONSUMER_GROUP"],
    topics=[os.environ["ORDERS_TOPIC"]],
    **({"concurrency": concurrency} if concurrency > 1 else {}),  # The released file does not know it.
):
    threading.Event().wait()
