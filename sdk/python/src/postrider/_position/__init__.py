"""How far this database has got in each partition."""
