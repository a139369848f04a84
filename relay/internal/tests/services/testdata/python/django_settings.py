"""The settings of the Django shop, from the variables that every shop gets."""

import json
import os
from urllib.parse import unquote, urlsplit

url = urlsplit(os.environ["DATABASE_URL"])
if url.scheme == "sqlite":
    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": unquote(url.path), "OPTIONS": {"timeout": 10}}
else:
    database = {"NAME": url.path[1:], "HOST": url.hostname, "PORT": url.port, "USER": url.username}
    database["PASSWORD"] = unquote(url.password or "")
    if url.scheme == "mysql":
        database["ENGINE"] = "django.db.backends.mysql"
        database["OPTIONS"] = {"connect_timeout": 10, "read_timeout": 60, "write_timeout": 60}
    else:
        database["ENGINE"] = "django.db.backends.postgresql"
        database["OPTIONS"] = {"connect_timeout": 10, "keepalives_idle": 10, "tcp_user_timeout": 30_000}

DATABASES = {"default": database}
INSTALLED_APPS = ["postrider.django"]
ALLOWED_HOSTS, ROOT_URLCONF, SECRET_KEY = ["127.0.0.1"], "__main__", "test"
POSTRIDER = {
    "kafka": {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    | json.loads(os.environ.get("KAFKA_SETTINGS", "{}")),
    "consumers": {
        os.environ["CONSUMER_GROUP"]: {"handlers": "__main__.handlers", "topics": [os.environ["ORDERS_TOPIC"]]}
    },
}
