"""Asks for the group's committed offsets, with a client and a thread of its own.

A consumer's client admits one caller at a time, so the fetcher's would stop fetching while the coordinator is slow.
An admin client can hang for good or abort the process, once it has lost the coordinator.
"""

import queue
import threading
import time
from concurrent.futures import Future
from contextlib import suppress
from typing import Any

import confluent_kafka
from confluent_kafka import TopicPartition

Answer = Future[list[TopicPartition]]


class CommittedOffsets:
    def __init__(self, settings: dict[str, Any]) -> None:
        self._client = confluent_kafka.Consumer(settings)
        self._questions: queue.SimpleQueue[tuple[list[TopicPartition], float, Answer] | None] = queue.SimpleQueue()
        self._is_closed = False
        self._thread = threading.Thread(target=self._run, name="offsets", daemon=True)
        self._thread.start()

    def ask(self, partitions: list[TopicPartition], timeout: float) -> Answer:
        """Any thread may call this. The time counts from now, so that unanswered questions cannot pile up."""
        self._questions.put((partitions, time.monotonic() + timeout, answer := Answer()))
        return answer

    def close(self) -> None:
        self._is_closed = True
        self._questions.put(None)
        self._thread.join(0.2)

    def _run(self) -> None:
        while not self._is_closed:
            with suppress(queue.Empty):
                if question := self._questions.get(timeout=0.2):
                    self._answer(*question)
            # An idle client still has log lines and token refreshes to serve. The others report a callback's error.
            with suppress(Exception):
                self._client.poll(0)
        del self._client

    def _answer(self, partitions: list[TopicPartition], deadline: float, answer: Answer) -> None:
        try:
            answer.set_result(self._client.committed(partitions, timeout=max(deadline - time.monotonic(), 0.001)))
        except Exception as error:
            answer.set_exception(error.with_traceback(None))
