"""Finds a record's id, type and payload."""
