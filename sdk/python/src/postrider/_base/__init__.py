"""Errors, and what every part needs to talk to a database."""
