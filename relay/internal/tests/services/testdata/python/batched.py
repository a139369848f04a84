"""Runs the script or module that its arguments name, with batch=100 as the default of every consumer."""

import runpy
import sys
from functools import partialmethod

from postrider import AsyncConsumer, Consumer, django

for consumer in (Consumer, AsyncConsumer, django.Consumer):
    consumer.__init__ = partialmethod(consumer.__init__, batch=100)

if sys.argv[1] == "-m":
    runpy.run_module(sys.argv[2], run_name="__main__")
else:
    del sys.argv[0]
    runpy.run_path(sys.argv[0], run_name="__main__")
