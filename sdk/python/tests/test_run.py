"""Runs postrider.run as a process, with a consumer of each kind."""

import re
import signal
import socket
import subprocess
import sys
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from urllib.parse import urlsplit

import pytest
from conftest import IS_WIDE, once_on, until, wide
from service import Proxy
from sqlalchemy import create_engine

from postrider import Consumer, Handlers, run

WORKER = """
import asyncio, logging, os, sys, time
from datetime import timedelta
from sqlalchemy import create_engine, make_url
from sqlalchemy.ext.asyncio import create_async_engine
from postrider import AsyncConsumer, Consumer, Handlers, run

url, servers, name, hold = make_url(sys.argv[1]), *sys.argv[2:5]
plain, awaited, first, second, listen = Handlers(), Handlers(), {}, {}, "127.0.0.1:0"
exec(sys.argv[5])

@plain.on("Noted", dict)
def handle(session, event):
    os.write(1, f"plain handler of {event.id}\\n".encode())  # The words of two threads' print() can interleave.
    while event.id == "hang" and os.path.exists(hold):
        time.sleep(0.02)

@awaited.on("Noted", dict)
async def handle(session, event):
    os.write(1, f"async handler of {event.id}\\n".encode())
    while event.id == "hang" and os.path.exists(hold):
        await asyncio.sleep(0.02)

def options(group, more):
    kafka = {"bootstrap.servers": servers} | more
    return {"kafka": kafka, "group": group, "topics": [name], "shutdown_timeout": timedelta(minutes=2)}

async_engine = create_async_engine(url.set(drivername="postgresql+asyncpg"))
run(
    Consumer(create_engine(url), plain, **options(name, first)),
    AsyncConsumer(async_engine, awaited, **options(name + "-2", second)),
    listen=listen,
)
print("run has returned")
"""


class Worker(subprocess.Popen):
    def log(self):
        return self.file.read_text()

    def get(self, path):
        port = until(lambda: re.search(r"on port (\d+)", self.log()))[1]
        try:
            answer = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:{port}{path}")
        except urllib.error.HTTPError as error:
            answer = error
        with answer:
            return answer.status, answer.read().decode()

    def await_status(self, path, status):
        until(lambda: self.get(path)[0] == status, f"{status} from {path}")


@pytest.fixture
def worker(shop, tmp_path):
    @contextmanager
    def start(change="", url=shop.db.url):
        (hold := tmp_path / "hold").touch()
        arguments = url.render_as_string(hide_password=False), shop.kafka["bootstrap.servers"], shop.name, hold, change
        with (tmp_path / "log").open("w") as out:
            process = Worker([sys.executable, "-c", WORKER, *arguments], stdout=out, stderr=out)
        process.file, process.hold = tmp_path / "log", hold
        try:
            yield process
        finally:
            process.kill()
            process.wait()
            print(process.log())

    yield start
    for future in shop.admin.delete_topics([f"{shop.name}-2.dead", f"{shop.name}-2.replay"]).values():
        future.exception()


def hang(shop, process):
    shop.send(0, "hang", "later")
    until(lambda: process.log().count("handler of hang") == 2)


@once_on("postgres")
def test_a_signal_stops_all_consumers_together_after_their_handlers(shop, worker):
    with worker() as process:
        process.await_status("/readyz", 200)
        shop.send(0, "a")
        until(lambda: process.get("/metrics")[1].count('result="ok",topic') >= 4)
        assert (process.get("/healthz?verbose"), process.get("/other")[0]) == ((200, "ok\n"), 404)
        hang(shop, process)
        process.terminate()
        process.await_status("/readyz", 503)
        until(lambda: process.get("/readyz")[1].count("\n") == 2)
        process.hold.unlink()
        assert process.wait(90) == 0
    assert shop.db.count("inbox_events") == 4
    assert (shop.offsets(), shop.members()) == ({0: 2}, 0)
    assert "INFO postrider: applied event a" in process.log()
    assert process.log().endswith("run has returned\n")


@wide
@once_on("postgres")
def test_a_second_signal_ends_it_at_once(shop, worker):
    with worker() as process:
        hang(shop, process)
        process.send_signal(signal.SIGINT)
        process.await_status("/readyz", 503)
        process.send_signal(signal.SIGINT)
        assert process.wait(90) == -signal.SIGINT
    assert shop.db.count("inbox_events") == 0


@once_on("postgres")
@pytest.mark.parametrize("which", ["first", "second"] if IS_WIDE else ["first"])
def test_a_consumer_that_cannot_start_stops_the_others(worker, which):
    with worker(f"{which}['bootstrap.server'] = 'x'") as process:
        assert process.wait(90) == 1
    assert "bootstrap.server" in process.log()
    assert process.log().count(" stopped\n") == 2


@wide
@once_on("postgres")
def test_a_consumer_whose_thread_dies_stops_the_others(shop, worker):
    with worker("first['on_commit'] = lambda *_: sys.exit()") as process:
        shop.send(0, "a")
        assert process.wait(90) == 1
    assert f"a thread of the consumer {shop.name} has died" in process.log()
    assert process.log().count(" stopped\n") == 2


@wide
@once_on("postgres")
def test_an_outage_fails_only_readiness_and_the_services_logging_stays(shop, worker):
    address = urlsplit(shop.db.url.render_as_string())
    proxy = Proxy(address.hostname, address.port)
    with worker(
        "logging.basicConfig(level='INFO', format='own %(message)s')", shop.db.url.set(port=proxy.port)
    ) as process:
        process.await_status("/readyz", 200)
        proxy.cut()
        process.await_status("/readyz", 503)
        assert process.get("/healthz")[0] == 200
        proxy.is_down = False
        process.await_status("/readyz", 200)
    proxy.close()
    assert (process.log().count(" started\n"), process.log().count("own consumer") >= 2) == (2, True)


@wide
@once_on("postgres")
def test_stuck_handlers_fail_liveness_until_one_ends(shop, worker):
    with worker("first |= {'max.poll.interval.ms': 10_000}") as process:
        hang(shop, process)
        assert process.get("/healthz")[0] == 200
        process.await_status("/healthz", 503)
        assert process.get("/healthz")[1] == f"{shop.name}: every handler is stuck\n"
        process.hold.unlink()
        process.await_status("/healthz", 200)


def test_mistakes_are_refused_before_a_consumer_starts(tmp_path):
    consumer = Consumer(create_engine(f"sqlite:///{tmp_path}/a"), Handlers(), kafka={}, group="g", topics=["t"])
    before = signal.getsignal(signal.SIGTERM)
    for arguments in ((), ([consumer],)):
        with pytest.raises(TypeError, match="each as an argument of its own"):
            run(*arguments)
    for listen in ("9090", "", "host", "host:port", "host:70000", "http://host:1", "host:1/metrics", 9090):
        with pytest.raises(ValueError, match="use HOST:PORT"):
            run(consumer, listen=listen)
    with socket.create_server(("127.0.0.1", 0)) as taken, pytest.raises(OSError, match=r"cannot listen at .* in use"):
        run(consumer, listen=f"127.0.0.1:{taken.getsockname()[1]}")
    with ThreadPoolExecutor() as threads, pytest.raises(RuntimeError, match="only the main thread"):
        threads.submit(run, consumer).result()
    assert signal.getsignal(signal.SIGTERM) == before
    assert consumer.status().error == "it has not been started"
