"""Runs the HTTP server, with the consumer beside it. The run script sets the variables."""

import logging
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import cast

import uvicorn
from fastapi import FastAPI
from sqlalchemy.orm import sessionmaker

from postrider import Consumer, OnFailure

from .api import create_app
from .database import connect
from .tables import Base
from .totals import handlers


def main() -> None:
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
    engine = connect(os.environ["DATABASE_URL"])
    Base.metadata.create_all(engine)
    sessions = sessionmaker(engine)
    consumer = Consumer(
        sessions,
        handlers,
        kafka={"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]},
        group=os.environ["CONSUMER_GROUP"],
        topics=[os.environ["ORDERS_TOPIC"]],
        on_failure=cast(OnFailure, os.environ.get("ON_FAILURE", "dead-letter")),
        create_topics=True,
        concurrency=4,
    )

    @asynccontextmanager
    async def lifespan(_: FastAPI) -> AsyncIterator[None]:
        with consumer:
            yield

    uvicorn.run(create_app(sessions, lifespan), port=int(os.environ["PORT"]), log_config=None)


if __name__ == "__main__":
    main()
