"""The models and events of a small service."""

import json
from pathlib import Path

from pydantic import BaseModel
from sqlalchemy import String
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

from postrider import add_tables
from postrider._backlog.delivery import Delivery

KEY = {"aggregate_type": "Order", "aggregate_id": 1}

CASES = json.loads((Path(__file__).parents[2] / "failure-cases.json").read_text())


class Base(DeclarativeBase):
    pass


class Effect(Base):
    __tablename__ = "effects"

    seq: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(String(64))


add_tables(Base.metadata)


class Note(BaseModel):
    name: str = "a"


def record(event_id="e1", kind="Noted", partition=0, offset=0, headers=(), key=b"k", topic="notes"):
    named = [("event_id", event_id.encode()), ("event_type", kind.encode()), *headers]
    return Delivery("g", topic, partition, offset, key, json.dumps({"name": event_id}).encode(), named)


def effects(db):
    return db.column("SELECT name FROM effects ORDER BY seq")
