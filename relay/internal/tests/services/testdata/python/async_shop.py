"""The shop with AsyncConsumer. With an argument it is next_shop, and a second one shortens its retries."""

import asyncio
import importlib
import json
import logging
import os
import sys
from contextlib import asynccontextmanager
from datetime import timedelta

import uvicorn
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.orm import sessionmaker

from postrider import AsyncConsumer, Handlers
from shop.api import create_app
from shop.database import connect
from shop.schemas import NewOrder
from shop.totals import handlers as shipped

DRIVERS = {"postgresql": "postgresql+asyncpg", "mysql": "mysql+asyncmy", "sqlite": "sqlite+aiosqlite"}


def awaited(handler):
    async def run(session, event):
        await session.run_sync(handler, event)

    return run


async def stick(session, event):
    await session.run_sync(next_shop.before_sticking, event)
    while os.path.exists(os.environ.get("STUCK_FILE", "")):
        await asyncio.sleep(0.05)


next_shop = importlib.import_module("next_shop") if len(sys.argv) > 1 else None
handlers = Handlers()
for name, entry in shipped._types.items():
    if entry:
        handlers.on(name, NewOrder)(stick if name == "OrderStuck" else awaited(entry[1]))
    else:
        handlers.ignore(name)

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
engine = connect(os.environ["DATABASE_URL"])
url = engine.url.set(drivername=DRIVERS[engine.dialect.name], query={})
kafka = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
limits = {name: timedelta(seconds=int(arg)) for name in ("retry_for", "unknown_type_for") for arg in sys.argv[2:]}


@asynccontextmanager
async def lifespan(_):
    async_engine = create_async_engine(url, pool_pre_ping=True, hide_parameters=True)
    async with AsyncConsumer(
        async_engine,
        handlers,
        kafka=kafka | json.loads(os.environ.get("KAFKA_SETTINGS", "{}")),
        group=os.environ["CONSUMER_GROUP"],
        topics=[os.environ["ORDERS_TOPIC"]],
        on_failure=os.environ.get("ON_FAILURE", "dead-letter"),
        on_dead_letter=next_shop and next_shop.tell,
        **limits,
    ):
        yield
    await async_engine.dispose()


uvicorn.run(create_app(sessionmaker(engine), lifespan), port=int(os.environ["PORT"]), log_config=None)
