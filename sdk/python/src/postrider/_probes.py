"""Serves a worker's probes and metrics. They need no sign-in, so they name groups, and leave the causes to the log."""

import logging
import socket
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler
from importlib.util import find_spec
from socketserver import ThreadingTCPServer
from typing import Any
from urllib.parse import urlsplit

from ._consumer import BaseConsumer

log = logging.getLogger("postrider")

_TEXT = "text/plain; charset=utf-8"
_NO_METRICS = "/metrics needs prometheus-client; install it"


@contextmanager
def serving(listen: str, consumers: Sequence[BaseConsumer[Any]]) -> Iterator[None]:
    with _Server(listen, consumers) as server:
        if not find_spec("prometheus_client"):
            log.warning(_NO_METRICS)
        threading.Thread(target=server.serve_forever, args=(0.1,), name="postrider-probes", daemon=True).start()
        log.info("serving /healthz, /readyz and /metrics on port %d", server.server_address[1])
        try:
            yield
        finally:
            server.shutdown()


class _Server(ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True

    def __init__(self, listen: str, consumers: Sequence[BaseConsumer[Any]]) -> None:
        host, port = _address(listen)
        self.consumers, self.address_family = consumers, socket.AF_INET6 if ":" in host else socket.AF_INET
        try:
            super().__init__((host, port), _Handler)
        except OSError as error:
            raise OSError(f"cannot listen at {listen}: {error.strerror}; choose another address") from None

    def handle_error(self, *_: object) -> None:
        log.debug("a probe's request has failed", exc_info=True)  # Usually its client has hung up.

    def answer(self, path: str) -> tuple[int, str, bytes]:
        pollers = [(consumer._group, consumer._poller) for consumer in self.consumers]
        if path == "/healthz":  # A restart would not help while the database or Kafka is down.
            return _probe("every handler is stuck", [group for group, p in pollers if p and p.is_stuck])
        if path == "/readyz":
            return _probe("it cannot work; see the log", [group for group, p in pollers if not (p and p.is_up)])
        if path != "/metrics":
            return 404, _TEXT, b"use /healthz, /readyz or /metrics\n"
        if not find_spec("prometheus_client"):
            return 501, _TEXT, f"{_NO_METRICS}\n".encode()
        from prometheus_client import CONTENT_TYPE_LATEST, generate_latest

        return 200, CONTENT_TYPE_LATEST, generate_latest()


class _Handler(BaseHTTPRequestHandler):
    server: _Server
    timeout = 10

    def do_GET(self) -> None:
        status, content_type, body = self.server.answer(self.path.partition("?")[0])
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_HEAD = do_GET  # noqa: N815 - wget --spider asks like this.

    def log_message(self, *_: object) -> None:
        pass


def _probe(problem: str, groups: list[str]) -> tuple[int, str, bytes]:
    return 503 if groups else 200, _TEXT, ("".join(f"{group}: {problem}\n" for group in groups) or "ok\n").encode()


def _address(listen: str) -> tuple[str, int]:
    try:
        url = urlsplit(f"//{listen}")
        if url.port is not None and url.netloc == listen:
            return url.hostname or "", url.port
    except ValueError:
        pass
    raise ValueError(f'listen is {listen!r}; use HOST:PORT, such as "127.0.0.1:9090", or ":9090" for every address')
