"""Checks Django's version on import. An installer does that only if it was given the extra."""

import django

if django.VERSION < (5, 2):
    raise ImportError(f"postrider.django needs Django 5.2 or later, and found {django.__version__}; upgrade it")
