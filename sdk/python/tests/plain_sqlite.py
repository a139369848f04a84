"""A second adapter, on sqlite3 alone, and the scenarios that test_port.py runs on it without SQLAlchemy."""

import sqlite3
import sys
import time
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta

from postrider import Handlers, NewEvent, PermanentError
from postrider._base.database import TableName, quoted
from postrider._base.port import Connection, Result
from postrider._consumer import InThreads
from postrider._inbox.host import Host
from postrider._outbox.cancel import cancel
from postrider._outbox.writer import write
from postrider._schema.files import TABLES, statements
from postrider._testing import Deliverer, read_events

OUTBOX = TableName("outbox_events")


class Transaction:
    def __init__(self, driver, begin, commit, rollback):
        self._driver, self._commit, self._rollback, self._is_open = driver, commit, rollback, True
        driver.execute(begin)

    @property
    def is_active(self):
        return self._is_open and self._driver.in_transaction

    def commit(self):
        self._driver.execute(self._commit)
        self._is_open = False

    def rollback(self):
        self._driver.execute(self._rollback)
        self._is_open = False


class Plain(Connection):
    database, driver, info, is_lost = "sqlite", None, None, False

    def __init__(self, host):
        self.source, self.info = host, {}
        self.driver = sqlite3.connect(host.file, timeout=60, isolation_level=None)

    def execute(self, statement, values=None):
        cursor = self.driver.execute(statement.replace(r"\:", ":"), values or {})
        return Result(cursor.rowcount, cursor.fetchall())

    def insert(self, table, rows, computed, *, unless_taken):
        names, values = ", ".join(rows[0]), ", ".join(f":{name}" for name in rows[0])
        insert = f"INSERT INTO {quoted('sqlite', table.schema, table.name)} ({names}) VALUES ({values})"
        return self.driver.executemany(insert, rows).rowcount > 0

    def outboxes(self):
        return [OUTBOX]

    def begin(self):
        return self._block("BEGIN IMMEDIATE", "COMMIT", "ROLLBACK")

    def begin_nested(self):
        return self._block("SAVEPOINT s", "RELEASE s", "ROLLBACK TO s")

    @contextmanager
    def _block(self, *statements):
        transaction = Transaction(self.driver, *statements)
        try:
            yield transaction
            if transaction.is_active:
                transaction.commit()
        finally:
            if transaction.is_active:
                transaction.rollback()

    autocommit = None

    def require_transaction(self):
        if not self.driver.in_transaction:
            raise RuntimeError("there is no transaction")

    def rollback(self):
        self.driver.rollback()

    def discard(self):
        self.is_lost = True

    def close(self):
        self.driver.close()


class File(Host):
    database = "sqlite"

    def __init__(self, file):
        self.file, self.pool = file, self

    def connect(self):
        return Plain(self)

    def run(self, connection, entry, given, commit, restart):
        self.finish(entry.handler(connection, given))
        commit()

    def run_batch(self, connection, batch):
        entry, given = batch.take()
        with batch.handling():
            self.finish(entry.handler(connection, given))
        yield


class Consumer(InThreads):
    def _host_of(self, engine):
        return File(engine)


handlers, connections = Handlers(), []


@handlers.on("Noted", dict)
def handle(connection, given):
    connections.append(connection)
    connection.execute("INSERT INTO effects (name) VALUES (:name)", {"name": given.id})
    emit(connection, "Followed", given.id)
    if given.id.startswith("bad"):
        raise PermanentError("hush")


def emit(connection, kind, key, **more):
    event = NewEvent(kind, {}, aggregate_type="Note", aggregate_id=key, **more)
    return write(connection, OUTBOX, [event], lambda: None, None, "write_event")[0]


def write_and_deliver(connection, file):
    for part in TABLES:
        for statement in statements("sqlite", part, OUTBOX, "json"):
            connection.driver.execute(statement)
    connection.execute("CREATE TABLE effects (name text)")
    with connection.begin():
        emit(connection, "Noted", 1, event_id="now")
        later = emit(connection, "Noted", 2, not_before=datetime.now(UTC) + timedelta(days=1))
        print("canceled", cancel(connection, OUTBOX, later, lambda: None, None, None))
        deliverer = Deliverer(File(file), connection, OUTBOX, handlers, "test")
        print("delivered", deliverer.run(None), deliverer.run(None))
        print("written", *(f"{event.type}:{event.key}" for event in read_events(connection, OUTBOX)))


def consume(connection, file, servers, name, end):
    kafka, deadline = {"bootstrap.servers": servers}, time.monotonic() + 90
    with Consumer(file, handlers, kafka=kafka, group=name, topics=[name], batch=100):
        while not connection.execute("SELECT 1 FROM inbox_watermarks WHERE version = :end", {"end": int(end)}).rows:
            assert time.monotonic() < deadline
            time.sleep(0.02)
    print("batched", len(set(connections)) < len(connections))


if __name__ == "__main__":
    with closing(File(sys.argv[2]).connect()) as opened:
        globals()[sys.argv[1]](opened, *sys.argv[2:])
