"""Runs the consumers that the setting POSTRIDER lists."""

import os
import signal
import subprocess
import sys
import threading
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import connections
from django.utils import autoreload

from ...._worker import SIGNALS, Worker, run
from ..._consumer import Consumer
from ..._groups import consumer_of
from ..._settings import read_settings

_CHANGED = 3  # The reloader exits with this code.


class Command(BaseCommand):
    help = 'Runs the consumers in POSTRIDER["consumers"], until SIGTERM or Ctrl-C.'
    requires_system_checks = []  # noqa: RUF012 - They run later, where the reloader outlives their failure.

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("groups", nargs="*", metavar="group", help="The groups to run. The default is all.")
        parser.add_argument("--listen", metavar="HOST:PORT", help="Serves /healthz, /readyz and /metrics there.")
        parser.add_argument("--reload", action="store_true", help="Restarts when the code changes, for development.")

    def handle(self, *, groups: list[str], listen: str | None, reload: bool, **_: Any) -> None:  # noqa: ANN401
        try:
            if reload and os.environ.get(autoreload.DJANGO_AUTORELOAD_ENV) != "true":
                _restart_on_changes()
            elif reload:
                self._run_with_reloader(groups, listen)
            else:
                run(*self._consumers(groups), listen=listen)
        except (ImproperlyConfigured, ImportError, OSError, RuntimeError, ValueError) as error:
            raise CommandError(error) from error

    def _consumers(self, groups: list[str]) -> list[Consumer]:
        listed = read_settings().consumers
        if not listed:
            example = '{"points": {"handlers": "shop.events.handlers", "topics": ["Order-events"]}}'
            raise CommandError(f'there is no consumer to run; add "consumers": {example} to POSTRIDER')
        if unknown := [group for group in groups if group not in listed]:
            raise CommandError(f'{unknown[0]!r} is not in POSTRIDER["consumers"]; choose from {", ".join(listed)}')
        consumers = [consumer_of(group) for group in dict.fromkeys(groups or listed)]
        self.check()
        connections.close_all()  # The checks may have opened one, which this thread would hold for good.
        return consumers

    def _run_with_reloader(self, groups: list[str], listen: str | None) -> None:
        """The reloader takes the main thread and its signals, and exits when a file changes."""
        workers: list[Worker] = []
        running = threading.Lock()

        def work() -> None:
            workers.append(Worker(self._consumers(groups), listen))
            with running:
                workers[0].run()

        try:
            autoreload.run_with_reloader(work)
        finally:  # Unless they leave their groups, the next process waits for their partitions.
            for number in SIGNALS:  # Ctrl-C arrives twice, because the parent passes it on.
                signal.signal(number, signal.SIG_IGN)
            for worker in workers:
                worker.is_stopping = True
            running.acquire()


def _restart_on_changes() -> None:
    """Django's own parent process kills its child at a signal, before the consumers can leave their groups."""
    code = _CHANGED
    while code == _CHANGED:
        child = subprocess.Popen(
            autoreload.get_child_arguments(), env=os.environ | {autoreload.DJANGO_AUTORELOAD_ENV: "true"}
        )
        for number in SIGNALS:
            signal.signal(number, lambda *_, child=child: child.terminate())
        code = child.wait()
    sys.exit(code)
