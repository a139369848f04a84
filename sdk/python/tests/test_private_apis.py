"""Each test fails if a library has changed something that the package uses although it is not public."""

import ast
import re
import sqlite3
from pathlib import Path
from typing import get_args

import confluent_kafka
import flask
import flask_sqlalchemy
import pydantic
import pytest
from alembic.autogenerate.api import AutogenContext
from alembic.migration import MigrationContext
from pydantic_core.core_schema import CoreSchemaType
from shop import Base, Effect
from sqlalchemy import QueuePool, create_engine, event, exc
from sqlalchemy.orm import Session

from postrider._kafka.assignment import TRUNCATED
from postrider._sqlalchemy import private

# _decode/shape.py takes a kind that it does not know for a plain value, and would not look inside it.
KNOWN_KINDS = """any arguments arguments-v3 bool bytes call callable chain complex counter custom-error dataclass
    dataclass-args date datetime decimal default definition-ref definitions deque dict ellipsis enum float fraction
    frozendict frozenset function-after function-before function-plain function-wrap generator int invalid is-instance
    is-subclass json json-or-python lax-or-strict list literal missing-sentinel model model-fields multi-host-url
    named-tuple none nullable ordered-dict set str tagged-union time timedelta tuple typed-dict union url uuid"""


@pytest.fixture
def session():
    engine = create_engine("sqlite://")
    Effect.__table__.create(engine)
    with Session(engine) as made:
        yield made
    engine.dispose()


def test_the_adapter_uses_private_members_in_one_module():
    used = {
        node.attr
        for file in Path(private.__file__).parent.glob("*.py")
        for node in ast.walk(ast.parse(file.read_text()))
        if isinstance(node, ast.Attribute) and re.match("_(?!_|postrider)", node.attr) and file.name != "private.py"
    }
    ours = {"_call", "_joined", "_lent", "_open", "_own", "_require_kind", "_scoped"}
    assert used - ours == {"_get_current_object"}  # Werkzeug documents it.


def test_a_drivers_error_is_wrapped_and_an_interruption_drops_the_connection(session):
    connection = session.connection()
    for error, raised in ((sqlite3.IntegrityError(), exc.IntegrityError), (KeyboardInterrupt(), KeyboardInterrupt)):
        assert not connection.invalidated
        with pytest.raises(raised):
            try:
                raise error
            except BaseException:
                private.raise_as_own(connection, error, "SELECT 1", None)
    assert connection.invalidated


def test_an_option_can_be_removed(session):
    connection = session.connection()
    before = connection.get_execution_options()
    private.restore_options(connection.execution_options(tenant="eu"), before)
    assert "tenant" not in connection.get_execution_options()


def test_a_pool_tells_its_limit():
    assert [private.pool_limit(QueuePool(object, pool_size=3, max_overflow=n)) for n in (2, -1)] == [5, None]


def test_the_stages_of_a_flush_show(session):
    def look(*_):
        seen.append((private.is_flushing(session), private.has_flush_sent(session)))

    seen = []
    for target, hook in ((session, "before_flush"), (session.bind, "before_cursor_execute"), (session, "after_flush")):
        event.listen(target, hook, look)
    session.add(Effect(name="a"))
    session.flush()
    look()
    assert seen == [(True, False), (True, False), (True, True), (False, False)]


def test_a_transaction_shows_its_objects_and_connections(session):
    session.add_all([changed := Effect(name="a"), deleted := Effect(name="b")])
    session.commit()
    changed.name = "c"
    session.delete(deleted)
    session.add(new := Effect(name="d"))
    session.flush()
    found = [[state.obj() for state in states] for states in private.flushed(session.get_transaction())]
    assert found == [[new], [changed], [deleted]]
    assert set(private.opened(session.get_transaction())) == {session.bind, session.connection()}


def test_a_commit_can_be_taken_apart(session):
    seen = []
    for hook in ("before_commit", "after_flush", "after_commit"):
        event.listen(session, hook, lambda *_, hook=hook: seen.append(hook))
    session.add(Effect(name="a"))
    private.prepare(session.get_transaction())
    seen.append("pause")
    session.commit()
    assert seen == ["before_commit", "after_flush", "pause", "after_commit"]


def test_binds_and_mappers_can_be_listed(session):
    assert set(private.binds_of(Session(binds={Base: session.bind})).values()) == {session.bind}
    assert Effect.__mapper__ in private.all_mappers()
    app = flask.Flask(__name__)
    app.config["SQLALCHEMY_DATABASE_URI"] = "sqlite://"
    db = flask_sqlalchemy.SQLAlchemy(app)
    with app.app_context():
        assert list(private.binds_of(db.session()).values()) == [db.engine]


def test_alembic_has_a_list_of_filters(session):
    context = MigrationContext.configure(session.connection(), opts={"include_object": print})
    assert private.object_filters(AutogenContext(context)) == [print]


def test_pydantic_has_no_new_kind_of_schema_and_lists_its_serializers():
    class Model(pydantic.BaseModel):
        amount: int
        own = pydantic.field_serializer("amount")(lambda self, value: value)

    assert set(get_args(CoreSchemaType)) <= set(KNOWN_KINDS.split())
    decorators = Model.__pydantic_decorators__
    assert [each.info.fields for each in decorators.field_serializers.values()] == [("amount",)]
    assert decorators.model_serializers == {}


def test_librdkafka_names_the_end_of_a_truncated_log():
    libraries = list(Path(confluent_kafka.__file__).parents[1].glob("confluent_kafka*/**/librdkafka*"))
    if not libraries:
        pytest.skip("this build of confluent-kafka does not bundle librdkafka")
    [message] = re.findall(rb"Partition log truncation detected at [^\0]+", libraries[0].read_bytes())
    assert TRUNCATED.search(re.sub("%l+d", "42", message.decode()))[1] == "42"
