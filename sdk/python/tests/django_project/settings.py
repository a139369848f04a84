"""A project with two databases, on the server that ../test_django.py has chosen."""

import json
import os

import environment  # noqa: F401

DATABASES = json.loads(os.environ["SHOP_DATABASES"])
INSTALLED_APPS = ["postrider.django", "shop"]
POSTRIDER = {"kafka": {"bootstrap.servers": os.environ.get("POSTRIDER_TEST_KAFKA", "")}}
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
ROOT_URLCONF, SECRET_KEY, TIME_ZONE = "shop.views", "test", "Asia/Shanghai"
