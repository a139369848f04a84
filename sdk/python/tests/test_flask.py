"""A service whose models use db.session, with the real Flask-SQLAlchemy."""

import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import flask
import pytest
from conftest import once_on, until, wide
from flask_sqlalchemy import SQLAlchemy
from shop import KEY, Note, effects, record
from sqlalchemy import event
from sqlalchemy.orm import sessionmaker
from test_habits import handlers_of
from test_inbox import inbox_of

from postrider import Consumer, PermanentError, add_tables, write_event
from postrider._base.errors import UnavailableError
from postrider._sqlalchemy.sessions import Sessions
from postrider.testing import deliver


@pytest.fixture
def service(db, tmp_path):
    app, orm = flask.Flask("shop"), SQLAlchemy()
    app.config["SQLALCHEMY_DATABASE_URI"] = db.url
    app.config["SQLALCHEMY_BINDS"] = {"reports": f"sqlite:///{tmp_path}/reports.db"}
    orm.init_app(app)

    class Effect(orm.Model):
        __tablename__ = "effects"
        seq = orm.Column(orm.Integer, primary_key=True)
        name = orm.Column(orm.String(64))

    class Report(orm.Model):
        __bind_key__ = "reports"
        id = orm.Column(orm.Integer, primary_key=True)

    def save(_, given):
        if given.id.startswith("bad"):
            raise PermanentError
        with app.app_context():
            orm.session.add(Effect(name=given.payload.name))
            orm.session.commit()
        assert (Effect.query.count() > 0, Report.query.count()) == (True, 0)
        write_event(orm.session, "Saved", {}, **KEY)
        if failures:
            raise failures.pop()

    failures = []
    add_tables(orm.metadata)
    with app.app_context():
        orm.create_all()
    yield SimpleNamespace(app=app, orm=orm, Effect=Effect, save=save, failures=failures)
    with app.app_context():
        for engine in orm.engines.values():
            engine.dispose()


@once_on()
@pytest.mark.parametrize("given", ["session", "session.session_factory", "engine"])
def test_db_session_is_the_handlers_and_commits_once(db, service, given):
    with service.app.app_context():
        sessions = Sessions.of_sync(eval(f"orm.{given}", {"orm": service.orm}))
    commits = []
    event.listen(service.orm.session, "after_commit", lambda _: commits.append((flask.current_app.name, effects(db))))
    inbox, service.failures[:] = inbox_of(sessions, service.save), [TimeoutError] * 2
    for _ in range(2):
        with pytest.raises(TimeoutError):
            inbox.apply(record())
    assert inbox.apply(record()) == "applied"
    assert (commits, db.count("outbox_events"), db.count("inbox_events")) == ([("shop", ["e1"])], 1, 1)


@once_on("sqlite")
def test_a_consumer_that_does_not_know_the_application_refuses_only_db_session(db, service):
    with service.app.app_context():
        engine = service.orm.engine
    with pytest.raises(TypeError, match="app_context"):
        Sessions.of_sync(service.orm.session)
    for source in engine, sessionmaker(engine):
        with pytest.raises(UnavailableError, match=r"pass it db\.session"):
            inbox_of(Sessions.of_sync(source), service.save).apply(record())

    def handle(session, given):
        with service.app.app_context():
            session.add(service.Effect(name=flask.current_app.name))
        with service.app.app_context():
            service.orm.session.registry.set(session)
            service.orm.session.add(service.Effect(name="passed on"))

    assert inbox_of(engine, handle).apply(record()) == "applied"
    assert effects(db) == ["shop", "passed on"]


@once_on("postgres", "sqlite")
@pytest.mark.parametrize("called", [False, True])
def test_deliver_takes_db_session(db, service, called):
    with service.app.app_context():
        session = service.orm.session() if called else service.orm.session
        write_event(session, "Noted", Note(), **KEY)
        assert deliver(session, handlers_of(service.save)) == 1
        assert service.Effect.query.count() == 1
    assert effects(db) == []


@once_on("postgres")
def test_a_teardown_that_commits_saves_nothing_of_a_failed_attempt(db, service):
    @service.app.teardown_appcontext
    def audit(_):
        if flask.g.get("audited"):
            service.orm.session.add(service.Effect(name="audit"))
            service.orm.session.commit()

    def handle(session, given):
        assert "audited" not in flask.g
        flask.g.audited = True
        if service.failures:
            raise service.failures.pop()

    with service.app.app_context():
        inbox, service.failures[:] = inbox_of(Sessions.of_sync(service.orm.session), handle), [TimeoutError]
    with pytest.raises(TimeoutError):
        inbox.apply(record())
    assert (inbox.apply(record()), effects(db)) == ("applied", ["audit"])
    with service.app.app_context():
        for _ in range(2):
            write_event(service.orm.session, "Noted", Note(), **KEY)
        assert deliver(service.orm.session, handlers_of(handle)) == 2


@wide
@once_on("postgres")
def test_requests_keep_their_own_sessions_beside_a_running_consumer(db, service, shop):
    def handle(session, given):
        service.save(session, given)
        shop.entered.append(given.id)
        shop.release.wait()

    dead = []
    options = {"kafka": shop.kafka, "group": shop.name, "topics": [shop.name], "concurrency": 2}
    options["on_dead_letter"] = lambda *_: dead.append(flask.current_app.name)
    with service.app.app_context():
        consumer = Consumer(service.orm.session, handlers_of(handle), **options)
    with consumer:
        shop.send(0, "e1", size=1)
        shop.send(1, "e2", size=2)
        until(lambda: len(shop.entered) == 2, "both handlers")
        with service.app.app_context():
            service.orm.session.add(service.Effect(name="request"))
            service.orm.session.commit()
        assert effects(db) == ["request"]
        shop.release.set()
        shop.send(2, "bad")
        shop.await_effects("x", "xx")
        assert until(lambda: dead, "the dead letter") == ["shop"]


@wide
@once_on()
def test_the_guides_service_keeps_its_index_equal_to_concurrently_changed_posts(db, monkeypatch):
    guide = (Path(__file__).parents[3] / "docs/reference/python.md").read_text()
    monkeypatch.setenv("DATABASE_URL", db.url.render_as_string(hide_password=False))
    app = SimpleNamespace(__name__=__name__)
    exec(re.search(r"## Flask\n.*?```python\n(.*?)```", guide, re.DOTALL)[1], vars(app))

    def change(post, field):
        assert app.app.test_client().patch(f"/posts/{post}", json={field: "new"}).status_code == 200

    with ThreadPoolExecutor(2) as pool:
        for _ in range(20):
            post = app.app.test_client().post("/posts", json={"title": "old"}).json["id"]
            list(pool.map(change, [post, post], ["title", "body"]))
    with app.app.app_context():
        assert deliver(app.db.session, app.handlers) == 60
        assert [entry.text for entry in app.SearchEntry.query] == ["new new"] * 20
        engine = app.db.engine
    engine.dispose()
