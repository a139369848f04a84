"""Sets Django up, and has the shop's upsert."""

import os

import django
from django.db import connection

os.environ["DJANGO_SETTINGS_MODULE"] = "django_settings"
django.setup()

ADD = """INSERT INTO customer_totals (customer, orders, spent) VALUES (%s, 1, %s) {}
    orders = customer_totals.orders + 1, spent = customer_totals.spent + CAST(%s AS DECIMAL(12, 2))"""
ADD = ADD.format("ON DUPLICATE KEY UPDATE" if connection.vendor == "mysql" else "ON CONFLICT (customer) DO UPDATE SET")


def execute(statement, values=None):
    with connection.cursor() as cursor:
        cursor.execute(statement, values)
        return cursor.rowcount


def add(order):
    execute(ADD, [order.customer, str(order.amount), str(order.amount)])
