"""Copies the records that have been given up to the dead-letter topic. Only the polling thread calls it."""

import logging
import math
import time
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Any

import confluent_kafka
from confluent_kafka import KafkaError, KafkaException

from .._backlog.backlog import REPLAY_CHECK
from .._backlog.delivery import Delivery, Step
from .._inbox.workers import Workers
from .dead_letter_headers import dead_letter_headers
from .monitor import TopicMonitor
from .settings import DEAD_LETTER_BYTES, producer_settings

log = logging.getLogger("postrider")


class DeadLetterWriter:
    def __init__(self, kafka: Mapping[str, Any], group: str, workers: Workers, monitor: TopicMonitor) -> None:
        self._topic, self._backlog, self._skips, self._monitor = (
            f"{group}.dead",
            workers.backlog,
            workers.skips,
            monitor,
        )
        self._producer = confluent_kafka.Producer(producer_settings(kafka))
        self._last = -math.inf
        self._is_closed = False

    def serve(self) -> float:
        """Returns the seconds until the backlog needs this again."""
        records, next_due = self._backlog.tick()
        for record in records:
            self._last = time.monotonic()
            replaying = record.is_behind and not record.is_replay and self._monitor.replays.is_under_way()
            if replaying is None:
                self._backlog.resume(record, Step.COPY, 0)
            elif replaying:
                self._backlog.resume(record, Step.ATTEMPT, REPLAY_CHECK)
            elif record.error:
                self._copy(record, record.error)
        self._producer.poll(0)  # An idle producer still has log lines and token refreshes to serve.
        # Dead letters come in runs, and each would otherwise wait for two idle polls.
        return 0 if time.monotonic() - self._last < 1 else next_due

    def close(self) -> None:
        """The client ends with its last reference. Its own close would wait for Kafka, and older ones have none."""
        self._is_closed = True
        with suppress(Exception):
            self._producer.purge(blocking=False)
            self._producer.poll(0)
        del self._producer

    def _copy(self, record: Delivery, error: BaseException) -> None:
        done = partial(self._on_copied, record)
        try:
            headers = dead_letter_headers(record, error, skipped=self._skips or record.parks_nothing)
            self._producer.produce(self._topic, record.value, record.key, headers=headers, on_delivery=done)
        except KafkaException as refusal:
            if refusal.args[0].code() == KafkaError._FATAL:  # Only a new producer can help.
                raise
            done(refusal.args[0])
        except BufferError:
            done(KafkaError(KafkaError._QUEUE_FULL))

    def _on_copied(self, record: Delivery, refusal: KafkaError | None, *_: object) -> None:
        if self._is_closed:
            return
        if not refusal:
            self._backlog.copied(record)
            return
        record.last_failure = f"{self._topic} did not take it: {refusal.str()}"
        if refusal.code() == KafkaError.MSG_SIZE_TOO_LARGE:
            record.last_failure += (
                f"; {record.position} has {len(record.value or b'')} bytes before compression, so raise that topic's "
                f"max.message.bytes, which is at most {DEAD_LETTER_BYTES} if a consumer has created it"
            )
        log.error("%s waits, because %s", record, record.last_failure, extra=record.log_fields(record.last_failure))
        self._monitor.recheck()
        self._backlog.not_copied(record, maybe_written=refusal.code() == KafkaError._MSG_TIMED_OUT)
