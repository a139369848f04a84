"""Runs the script or module that its further arguments name. The first has JSON with options for every consumer."""

import json
import runpy
import sys
from functools import partialmethod

from postrider import AsyncConsumer, Consumer, django

options = json.loads(sys.argv.pop(1))
for consumer in (Consumer, AsyncConsumer, django.Consumer):
    consumer.__init__ = partialmethod(consumer.__init__, **options)

if sys.argv[1] == "-m":
    runpy.run_module(sys.argv[2], run_name="__main__")
else:
    del sys.argv[0]
    runpy.run_path(sys.argv[0], run_name="__main__")
