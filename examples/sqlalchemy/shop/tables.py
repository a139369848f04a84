"""The service's tables, with the outbox and the inbox."""

from decimal import Decimal

from sqlalchemy import BigInteger, Numeric, String
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

from postrider import add_tables

# By default, MySQL would take "ada" and "Ada" for the same name.
NAME = String(64).with_variant(String(64, collation="utf8mb4_bin"), "mysql")


class Base(DeclarativeBase):
    """Tables that the service creates."""


class Order(Base):
    __tablename__ = "orders"

    order_no: Mapped[str] = mapped_column(NAME, primary_key=True)
    customer: Mapped[str] = mapped_column(NAME)
    amount: Mapped[Decimal] = mapped_column(Numeric(12, 2))


class CustomerTotal(Base):
    """What the consumer has applied."""

    __tablename__ = "customer_totals"

    customer: Mapped[str] = mapped_column(NAME, primary_key=True)
    orders: Mapped[int] = mapped_column(BigInteger)
    spent: Mapped[Decimal] = mapped_column(Numeric(18, 2))


add_tables(Base.metadata)
