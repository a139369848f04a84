"""On PostgreSQL, a string that another program inserts must arrive unchanged."""

import pytest
from conftest import once_on
from sqlalchemy import MetaData
from test_alembic import Project

from postrider import add_tables

TYPE = "SELECT data_type FROM information_schema.columns WHERE table_name = 'outbox_events' AND column_name = 'payload'"


@once_on("postgres")
@pytest.mark.parametrize("by_revision", [False, True])
@pytest.mark.parametrize(("options", "column"), [({}, "json"), ({"payload": "bytes"}, "bytea")])
def test_a_new_outbox_has_json_unless_bytes_are_chosen(db, tmp_path, by_revision, options, column):
    if by_revision:
        project = Project(tmp_path, db)
        project.models(**options)
        project.migrate()
    else:
        add_tables(metadata := MetaData(), **options)
        db.run(metadata.create_all)
    assert db.column(TYPE) == [column]


def test_an_unknown_payload_type_is_refused():
    with pytest.raises(ValueError, match='use "json" or "bytes"'):
        add_tables(MetaData(), payload="bytea")
