"""The group's member, its offsets and its dead letters."""
