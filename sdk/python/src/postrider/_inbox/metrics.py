"""The inbox_* metrics, in prometheus_client's default registry if the service has that library."""

import logging
import threading
from collections.abc import Mapping
from functools import cache, lru_cache
from importlib import import_module
from importlib.util import find_spec
from typing import Any

from .._backlog.delivery import Delivery
from .._backlog.partition import Place

log = logging.getLogger("postrider")

_BUCKETS = (0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)
_lock = threading.Lock()
_running: dict[str, dict["Metrics", bool]] = {}  # These say whether each consumer of a group is up.


@cache
def _families() -> dict[str, Any]:
    if not find_spec("prometheus_client"):
        return {}
    client, by_topic = import_module("prometheus_client"), ("group", "topic")
    try:
        return {
            "processed": client.Counter("inbox_processed_total", "Attempts, by result.", (*by_topic, "result")),
            "duration": client.Histogram(
                "inbox_process_duration_seconds", "Duration of each attempt.", by_topic, buckets=_BUCKETS
            ),
            "dead": client.Counter("inbox_dead_letter_total", "Dead letters, by class.", (*by_topic, "class")),
            "lag": client.Gauge(
                "inbox_consumer_lag", "Records up to the end.", (*by_topic, "partition"), multiprocess_mode="livemax"
            ),
            "blocked": client.Gauge("inbox_blocked_keys", "Keys that wait.", by_topic, multiprocess_mode="livemax"),
            "up": client.Gauge("inbox_up", "1 while the consumer can work.", ("group",), multiprocess_mode="livemin"),
        }
    except ValueError as error:
        log.warning("the consumer's metrics are off, because the service has its own of these names: %s", error)
        return {}


@lru_cache(maxsize=1024)
def _series(family: str, *labels: str) -> Any:  # noqa: ANN401 - The library is optional.
    return _families()[family].labels(*labels)


class Metrics:
    def __init__(self, group: str) -> None:
        with _lock:
            self._group, self._families = group, _families()
        self.enabled = bool(self._families)
        self._lags: set[Place] = set()

    def attempted(self, record: Delivery, result: str, seconds: float) -> None:
        if self.enabled:
            _series("processed", self._group, record.origin_topic, result).inc()
            _series("duration", self._group, record.origin_topic).observe(seconds)

    def gave_up(self, record: Delivery, error_class: str) -> None:
        if self.enabled:
            self._families["processed"].labels(self._group, record.origin_topic, "dead").inc()
            self._families["dead"].labels(self._group, record.origin_topic, error_class).inc()

    def show(self, *, up: bool | None, lags: Mapping[Place, int], blocked: Mapping[str, int]) -> None:
        """up is None once the consumer has stopped."""
        if not self.enabled:
            return
        with _lock:
            consumers = _running.setdefault(self._group, {})
            consumers[self] = bool(up)
            if up is None:
                del consumers[self]
            self._families["up"].labels(self._group).set(bool(consumers) and all(consumers.values()))
            for place in self._lags - lags.keys():
                self._families["lag"].labels(self._group, *place).set(0)  # Several processes cannot remove a series.
            self._lags = set(lags)
            for place, lag in lags.items():
                self._families["lag"].labels(self._group, *place).set(lag)
            for topic, keys in blocked.items():
                self._families["blocked"].labels(self._group, topic).set(keys)
