"""Applies each event once, together with its inbox row."""
