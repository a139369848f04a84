"""Under MySQL's REPEATABLE READ, the first plain read fixes what all later ones see. That must be the handler's."""

import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from conftest import needed, on, once_on, until
from shop import KEY, Base, record
from sqlalchemy import create_engine, text
from test_inbox import inbox_of, note

from postrider import write_event

HORIZON = "INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('g', UTC_TIMESTAMP() - INTERVAL 30 DAY)"


@pytest.fixture(autouse=True)
def tables(db):
    db.create(Base.metadata)


@pytest.fixture
def topic():
    admin, name = AdminClient({"bootstrap.servers": needed("POSTRIDER_TEST_KAFKA")}), f"py_{uuid.uuid4().hex[:12]}"
    admin.create_topics([NewTopic(name, 1, config={"retention.ms": "3600000", "segment.ms": "3600000"})])[name].result()
    yield name
    admin.delete_topics([name])[name].result()


def aged(event_id, age):
    given = record(event_id)
    given.timestamp = (given.origin_time() - age).timestamp()
    return given


@on("mysql", "mariadb")
@pytest.mark.parametrize("pruned", [False, True])
@pytest.mark.parametrize("writes", [False, True])
def test_a_handler_sees_what_was_committed_while_it_waited_for_its_lock(db, pruned, writes):
    def handle(session, given):
        if writes:
            write_event(session, "Changed", {}, **KEY)
        db.execute(f"INSERT INTO effects (name) VALUES ('{given.id}')")  # Another member commits.
        seen.append(session.scalar(text("SELECT count(*) FROM effects")))

    def run(engine):
        inbox = inbox_of(engine, handle)
        for given in record("first"), aged("old", timedelta(hours=1)), record("new"):
            assert inbox.apply(given) == "applied"

    seen = []
    if pruned:
        db.execute(HORIZON)
    db.run(run)
    assert seen == [1, 2, 3]


@once_on("mysql", "mariadb")
def test_an_old_event_needs_only_the_documented_grants(db):
    user = f"py_{uuid.uuid4().hex[:12]}"
    account = f"{user}@'{db.url.host}'"
    db.execute(f"CREATE USER {account}")
    engine = create_engine(db.url.set(username=user))
    try:
        db.execute(
            HORIZON,
            f"GRANT SELECT, INSERT ON inbox_events TO {account}",
            f"GRANT SELECT ON inbox_horizon TO {account}",
            f"GRANT SELECT, INSERT, UPDATE, DELETE ON inbox_parked TO {account}",
        )
        assert inbox_of(engine, lambda *_: None).apply(aged("old", timedelta(hours=1))) == "applied"
    finally:
        engine.dispose()
        db.execute(f"DROP USER {account}")


@once_on("mysql", "mariadb")
@pytest.mark.parametrize("pruned", [False, True])
def test_a_prune_and_the_next_event_only_wait_for_the_handler_of_an_old_one(db, topic, pruned):
    def waits_in(statement):
        return db.count(f"information_schema.processlist WHERE db = DATABASE() AND info LIKE '{statement}%'")

    def handle(session, given):
        others.append(pool.submit(db.postrider, *prune))
        until(lambda: others[0].done() or waits_in("INSERT INTO `inbox_horizon`"), "the prune")
        others.append(pool.submit(inbox_of(db.observer).apply, aged("next", timedelta(hours=1))))
        until(lambda: others[1].done() or waits_in("SELECT 1 FROM %inbox_horizon"), "the next event")
        note(session, given)

    prune = ["inbox", "prune", "--group=g", "--older-than=7d", "--yes", f"--topics={topic}"]
    prune.append(f"--set=kafka.bootstrap.servers={needed('POSTRIDER_TEST_KAFKA')}")
    db.execute("INSERT INTO inbox_events VALUES ('g', 'gone', UTC_TIMESTAMP() - INTERVAL 8 DAY)")
    if pruned:
        db.execute(HORIZON)
    others = []
    with ThreadPoolExecutor() as pool:
        assert inbox_of(db.observer, handle).apply(aged("old", timedelta(hours=1))) == "applied"
    others[0].result()
    assert others[1].result() == "applied"
    assert db.column("SELECT event_id FROM inbox_events ORDER BY 1") == ["next", "old"]
