"""Keeps each key's deliveries in order, and lets them wait. It does no I/O."""
