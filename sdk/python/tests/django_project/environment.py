"""Hides SQLAlchemy, and the drivers that are not under test."""

import json
import os
import sys

sys.modules.update(dict.fromkeys(["sqlalchemy", *json.loads(os.environ.get("SHOP_HIDDEN", "[]"))]))
