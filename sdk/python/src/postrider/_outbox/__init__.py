"""Writes and cancels events in the caller's transaction."""
