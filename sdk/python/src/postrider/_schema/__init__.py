"""The tables' SQL, and the check that they can be used."""
