"""The database's own record of how far it has got: what it must catch, and what it must leave alone."""

import json
import sqlite3
from contextlib import closing
from pathlib import Path

import confluent_kafka
import pytest
from confluent_kafka import KafkaError
from confluent_kafka.admin import NewTopic
from conftest import on, once_on, until, wide
from prometheus_client import REGISTRY
from service import Proxy, warnings
from shop import Base, effects
from sqlalchemy import event, text
from test_inbox import inbox_of

from postrider._base.errors import UnavailableError
from postrider._kafka.assignment import Assignment
from postrider._kafka.offsets import Offsets
from postrider._position.position import (
    NONE,
    PartitionOffsets,
    TopicMarks,
    after_round,
    fields_of,
    mark_of,
    may_join,
    row_of,
    skipped_by,
    start_of,
)

CASES = json.loads((Path(__file__).parents[2] / "position-cases.json").read_text())
MARKS = {"none": "unmarked", "other-offset": "unmarked", "matching": "saved", "other-topic": "stale"}
both = on("postgres", every=False)


def test_the_rules_are_those_of_the_other_libraries():
    for case in CASES["rows"]:
        topic_id = case["topic_id"] if int(case["topic_id"], 16) else ""
        assert row_of(case["topic"], topic_id, case["partition"]) == (case["stream"], case["key"])
    for case in CASES["marks"]:
        assert mark_of(fields_of(case["metadata"]), case["offset"], case["topic_id"]) == MARKS[case["mark"]], case
    for case in CASES["starts"]:
        offset, row = (NONE if case[name] is None else case[name] for name in ("offset", "row"))
        facts = PartitionOffsets(
            offset, MARKS[case["mark"]], case["log_start"], case["log_end"], assigned=case.get("assigned", 0)
        )
        skipped = skipped_by(facts, row)
        assert ([skipped[0], skipped[-1]] if skipped else None) == case.get("skipped"), case
        start, row = start_of(facts, row, case.get("since", 0))
        assert (start if row >= case["log_start"] else None, row) == (case["start"], case["row_after"]), case
    for case in CASES["joins"]:
        topics = [
            TopicMarks(t["topic"], t["topic_id"] if int(t["topic_id"], 16) else "", [MARKS[m] for m in t["marks"]])
            for t in case["topics"]
        ]
        assert may_join(case["cluster_id"], topics, [tuple(row) for row in case["rows"]]) == case["joins"], case
    for case in CASES["rounds"]:
        facts = {name: value for name, value in case.items() if name not in ("name", "then")}
        assert after_round(**facts) == case["then"], case


@pytest.mark.parametrize(("mark", "log_start", "row"), [("unmarked", 5, 5), ("unmarked", 6, 4), ("saved", 5, 4)])
def test_only_a_gap_of_one_after_an_unmarked_offset_is_forgiven(mark, log_start, row):
    assert start_of(PartitionOffsets(4, mark, log_start, 9), NONE)[1] == row


def test_metadata_that_is_too_long_loses_the_mark_last():
    class Client:
        def commit(self, offsets, **_):
            sent.extend(offsets)

    sent, offsets, owned = [], Offsets("g"), [Assignment(("t", 0), has_row=True, saved=7, assigned=5)]
    for _ in range(3):
        offsets.commit(Client(), owned, [])
        offsets.on_commit(KafkaError(KafkaError.OFFSET_METADATA_TOO_LARGE), sent[-1:])
    assert [len(fields_of(p.metadata or "")) for p in sent] == [4, 2, 0]
    assert fields_of(sent[1].metadata) == {"position": 7, "assigned": 5}


@on()
def test_a_round_inserts_and_raises_rows_but_not_past_a_restore(db):
    rows = [("position t", str(n)) for n in range(250)]

    def run(engine):
        inbox = inbox_of(engine)
        assert inbox.positions.save(dict.fromkeys(rows, (NONE, 3)), {}, {}).missing == set(rows)
        saved = inbox.positions.save(dict.fromkeys(rows, (3, 1 << 40)) | {rows[0]: (1, 2)}, {}, {})
        assert (list(map(saved.rows.get, rows)), saved.missing) == ([3, *[1 << 40] * 249], set())
        restored = inbox.positions.save({rows[0]: (4, 9), rows[1]: (1 << 40, 1 << 41)}, {}, {})
        assert (restored.rows, restored.outages) == (saved.rows, 1)
        with engine.connect() as connection:  # The service gets its connection back with transactions.
            connection.execute(text("DELETE FROM inbox_watermarks"))

    db.create().run(run, pool_size=1)
    assert db.count("inbox_watermarks") == 251  # One says since when.


@wide
@on("mysql", "mariadb")
def test_a_member_that_freezes_in_a_round_holds_no_lock(db):
    def run(engine):
        @event.listens_for(engine, "after_cursor_execute")
        def look(_, __, statement, *___):
            if statement.startswith("UPDATE"):
                seen.extend(db.column("SELECT version FROM inbox_watermarks WHERE version < 9 FOR UPDATE NOWAIT"))

        for rise in ((NONE, 1), (1, 2)):
            inbox_of(engine).positions.save({("position t", "0"): rise}, {}, {})

    seen = []
    db.create().run(run)
    assert seen == [1, 2][-len(seen) :]


@wide
@on("postgres", every=False)
def test_postgres_ends_the_round_of_a_member_that_freezes(db):
    def run(engine):
        @event.listens_for(engine, "after_cursor_execute")
        def freeze(_, __, statement, *___):
            if statement.startswith("UPDATE"):
                db.execute("SET lock_timeout = '60s'", "UPDATE inbox_watermarks SET version = 7")

        with pytest.raises(UnavailableError):
            inbox_of(engine).positions.save({("position t", "0"): (1, 2)}, {}, {})

    inbox_of(db.create().observer).positions.save({("position t", "0"): (NONE, 1)}, {}, {})
    db.run(run)


@wide
@on(every=False)
def test_a_restored_database_catches_up_whether_or_not_the_consumer_runs(shop, caplog):
    shop.send(0, "a", "b", "c")
    with shop.consuming():
        shop.await_effects("c")
    assert (shop.rows(), warnings(caplog)) == ({0: 3}, [])
    shop.restore(1, "b", "c")
    shop.send(0, "d")
    with shop.consuming():
        until(lambda: shop.offsets() == {0: 4})
        assert effects(shop.db) == ["a", "b", "c", "d"]
        shop.restore(2, "c", "d")
        shop.await_effects("d")
    assert effects(shop.db) == ["a", "b", "c", "d"]
    assert ["so it goes back" in line for line in warnings(caplog)] == [True, True]


@once_on("sqlite")
def test_a_stray_member_with_a_copy_of_the_database_costs_nothing(shop, new_database):
    stray = new_database("sqlite", "sqlite+pysqlite")
    with shop.consuming():
        until(lambda: len(shop.commits()) == 3, "the idle partitions' offsets")
    with closing(sqlite3.connect(shop.db.url.database)) as own, closing(sqlite3.connect(stray.url.database)) as copy:
        own.backup(copy)
    shop.send(0, "a")
    with shop.consuming(url=stray.url):
        until(lambda: effects(stray))
    assert shop.offsets() == {0: 1}
    with shop.consuming():
        shop.await_effects("a")


@wide
@both
@pytest.mark.parametrize("offsets_expired", [False, True])
def test_a_gap_stops_only_its_partition_until_the_loss_is_accepted(shop, caplog, offsets_expired):
    shop.send(0, "a")
    with shop.consuming():
        shop.await_effects("a")
    shop.send(0, "lost", "c")
    shop.delete_before(0, 2)
    if offsets_expired:
        shop.admin.delete_consumer_groups([shop.name])[shop.name].result()
    shop.send(1, "other")
    with shop.consuming() as consumer:
        until(lambda: shop.offsets().get(1))
        status = consumer.status()
        assert (shop.entered, shop.offsets().get(0)) == (["a", "other"], None if offsets_expired else 1)
        assert f"offsets 1 to 1 of {shop.name}[0]" in status.error
        assert f"postrider inbox resume --group {shop.name}" in status.error
        assert ([(gap.first_offset, gap.last_offset) for gap in status.deleted], warnings(caplog)) == (
            [(1, 1)],
            [status.error],
        )
        assert REGISTRY.get_sample_value("inbox_up", {"group": shop.name}) == 0
        shop.db.execute("UPDATE inbox_watermarks SET version = 2 WHERE record_key LIKE '%0'")
        shop.await_effects("c")
        assert consumer.status().error is None


@wide
@once_on("postgres")
@pytest.mark.parametrize("is_fetched", [True, False])
def test_a_running_member_stops_only_for_records_that_it_has_not_fetched(shop, monkeypatch, is_fetched):
    if not is_fetched:
        monkeypatch.setattr("postrider._kafka.fetcher._PARTITION_BYTES", 1)
    shop.send(0, "hang", "b", "c", "d")
    with shop.consuming() as consumer:
        until(lambda: shop.entered and consumer._poller._member._assignment.owned[shop.name, 0].next > 3 * is_fetched)
        shop.delete_before(0, 4)
        shop.send(0, "e")
        shop.release.set()
        until(lambda: consumer.status().error or "e" in effects(shop.db))
        assert ("e" in shop.entered, bool(consumer.status().deleted)) == (is_fetched, not is_fetched)


@wide
@once_on("postgres")
def test_markers_and_aborted_records_that_expire_are_no_gap(shop, caplog):
    shop.producer = confluent_kafka.Producer(shop.kafka | {"transactional.id": shop.name})
    shop.producer.init_transactions()
    for name, end in (("a", shop.producer.commit_transaction), ("aborted", shop.producer.abort_transaction)):
        shop.producer.begin_transaction()
        shop.send(0, name)
        end()
    with shop.consuming():
        until(lambda: shop.rows() == {0: 4})
    shop.delete_before(0, 4)
    shop.producer.begin_transaction()
    shop.send(0, "b")
    shop.producer.commit_transaction()
    with shop.consuming():
        shop.await_effects("b")
    assert (shop.entered, warnings(caplog)) == (["a", "b"], [])


@wide
@once_on("postgres")
def test_an_operator_can_rewind_and_skip(shop, caplog):
    shop.send(0, "a", "b")
    with shop.consuming():
        shop.await_effects("b")
    shop.move_offset(0, 1)
    with shop.consuming():
        until(lambda: "skipping duplicate event b" in caplog.text)
    shop.send(0, "skipped", "d")
    shop.move_offset(0, 3)
    with shop.consuming():
        shop.await_effects("d")
    assert (shop.entered, shop.rows()) == (["a", "b", "d"], {0: 4})
    [warning] = warnings(caplog)
    assert f"offsets 2 to 2 of {shop.name}[0], so this database will never get them" in warning


@wide
@once_on("postgres")
def test_a_group_whose_offsets_have_expired_starts_at_its_positions(shop):
    shop.send(0, "applied without an inbox", "a")
    shop.move_offset(0, 1)
    with shop.consuming():
        shop.await_effects("a")
    shop.admin.delete_consumer_groups([shop.name])[shop.name].result()
    shop.send(0, "b")
    with shop.consuming():
        shop.await_effects("b")
    assert shop.entered == ["a", "b"]


@wide
@once_on("postgres")
def test_a_partition_that_is_newer_than_the_backup_waits_if_its_first_records_are_gone(shop):
    with shop.consuming():
        until(lambda: len(shop.commits()) == 3)
    shop.send(0, "lost", "b")
    with shop.consuming():
        shop.await_effects("b")
    shop.restore(0, "lost", "b")
    shop.db.execute("DELETE FROM inbox_watermarks WHERE record_key LIKE '%0'")
    shop.delete_before(0, 1)
    with shop.consuming() as consumer:
        until(lambda: consumer.status().deleted or effects(shop.db))
        assert f"offsets 0 to 0 of {shop.name}[0]" in until(lambda: consumer.status().error or effects(shop.db))


@once_on("sqlite")
def test_a_start_in_a_recreated_topic_names_the_old_position(db, caplog):
    inbox = inbox_of(db.create().observer)
    inbox.positions.save({row_of("t", "aa", 1): (NONE, 7), row_of("other", "cc", 2): (NONE, 9)}, {}, {})
    for partition in (1, 1, 2, 11):
        inbox.positions.save({}, {row_of("t", "bb", partition): PartitionOffsets(NONE, "unmarked", 0, 0, "bb")}, {})
    [warning] = warnings(caplog)
    assert "was recreated, and this database had reached offset 7 of the old t[1]" in warning


@once_on("sqlite")
def test_a_database_without_positions_stays_out_of_a_group_that_has_them(shop, new_database, caplog, monkeypatch):
    monkeypatch.setattr("postrider._kafka.poller.CHECK_EVERY", 0.05, raising=False)
    shop.send(0, "a")
    with shop.consuming():
        shop.await_effects("a")
    shop.db.execute(
        "ALTER TABLE inbox_watermarks RENAME TO kept", "CREATE TABLE inbox_watermarks AS SELECT * FROM kept LIMIT 0"
    )
    shop.send(0, "b")
    with shop.consuming() as consumer:
        until(lambda: consumer.status().running or "another database" in consumer.status().error)
        error = consumer.status().error or ""
        assert f"postrider inbox rewind --group {shop.name} --to oldest --topics {shop.name}\n" in error
        assert (shop.members(), REGISTRY.get_sample_value("inbox_up", {"group": shop.name})) == (0, 0)
        shop.db.execute("INSERT INTO inbox_watermarks SELECT * FROM kept")
        shop.await_effects("b")
    assert [error in line for line in warnings(caplog)] == [True]


@wide
@once_on("sqlite")
def test_a_consumer_without_positions_joins_a_group_that_has_them(shop):
    shop.send(0, "a")
    with shop.consuming():
        shop.await_effects("a")
    shop.db.execute("DELETE FROM inbox_watermarks")
    shop.send(0, "b")
    with shop.consuming(continue_on_loss=True):
        shop.await_effects("b")


@wide
@once_on("postgres")
@pytest.mark.parametrize(("count", "options"), [(6, {}), (3, {}), (1, {}), (6, {"continue_on_loss": True})], ids=str)
def test_a_recreated_topic_is_read_from_its_start(shop, count, options):
    shop.send(0, "a", "b", "c")
    with shop.consuming(**options):
        until(lambda: shop.offsets() == {0: 3})
        shop.admin.delete_topics([shop.name])[shop.name].result()
        until(lambda: not shop.admin.create_topics([NewTopic(shop.name, 3)])[shop.name].exception())
        shop.producer = confluent_kafka.Producer(shop.kafka | {"enable.idempotence": True})
        shop.send(0, *(ids := [f"new{n}" for n in range(count)]))
        shop.await_effects(*ids)
    assert effects(shop.db) == ["a", "b", "c", *ids]


@wide
@on("postgres", "sqlite", every=False)
def test_fixtures_that_empty_or_drop_the_tables_cause_no_repeat(shop):
    with shop.consuming() as consumer:
        shop.send(0, "a")
        shop.await_effects("a")
        shop.db.execute(*(f"DELETE FROM {name}" for name in (*Base.metadata.tables, "inbox_watermarks")))
        shop.send(0, "b")
        shop.await_effects("b")
        Base.metadata.drop_all(shop.db.observer)
        until(lambda: consumer._steps.inbox.connections.outages)
        Base.metadata.create_all(shop.db.observer)
        shop.send(0, "c")
        shop.await_effects("c")
    assert (shop.entered, shop.rows()) == (["a", "b", "c"], {0: 3})


@wide
@on("postgres", "mysql", "mariadb")
def test_effects_that_a_failover_has_lost_are_applied_again_before_later_ones(shop):
    with closing(Proxy(shop.db.url.host, shop.db.url.port)) as proxy:
        with shop.consuming(url=shop.db.url.set(port=proxy.port)) as consumer:
            shop.send(0, "a")
            until(lambda: shop.offsets() == {0: 1})
            shop.send(0, "b")
            until(lambda: consumer._workers.backlog.oldest((shop.name, 0), 2) == 2 and "b" in effects(shop.db))
            proxy.cut()
            shop.restore(1, "b")
            shop.send(0, "c")
            until(lambda: any(wait.attempts > 1 for wait in consumer.status().waiting), "the report of the wait")
            proxy.is_down = False
            shop.await_effects("c")
        assert effects(shop.db) == ["a", "b", "c"]


@wide
@on("postgres", "sqlite", every=False)
def test_positions_are_saved_between_events_on_a_single_connection(shop):
    ids = [f"a{n}" for n in range(2000)]
    shop.send(0, *ids)
    with shop.consuming(concurrency=1, engine_options={"pool_size": 1, "max_overflow": 0}):
        assert 0 < until(shop.offsets)[0] < len(ids)
    assert shop.rows() == shop.offsets() == {0: len(effects(shop.db))}
