"""Each brings the tables up to a version of the schema."""
