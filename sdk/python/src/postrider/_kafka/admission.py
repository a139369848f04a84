"""Keeps a consumer out of a group that has read its topics with another database."""

import logging
import math
import time
from collections.abc import Callable, Mapping, Sequence

from .._base.errors import UnavailableError, reason
from .._position.position import Row, may_join
from .topics import Topics

log = logging.getLogger("postrider")

CHECK_EVERY = 3
_REPEAT = 60
_REFUSAL = """the group {0} has read its topics with another database, and this one has none of its positions
if this is another service or environment, give it another group name
to read the topics again, skipping what this inbox has, run: postrider inbox rewind --group {0} --to oldest --topics {1}
to go on from Kafka's offsets, run: postrider inbox resume --group {0}"""


class Admission:
    """Only the first join is checked, so that tests can empty the tables under a running consumer."""

    def __init__(self, group: str, topics: Sequence[str], read_positions: Callable[[], Mapping[Row, int]]) -> None:
        self._group, self._topics, self._read_positions = group, topics, read_positions
        self._has_passed = False
        self._logged = "", -math.inf

    def refusal(self, kafka: Topics) -> str | None:
        """Says why the consumer must stay out for now. It fails if Kafka does not answer."""
        if self._has_passed:
            return None
        marks = kafka.marks(self._topics)  # A member saves a position before it marks an offset, so these come first.
        try:
            rows = self._read_positions()
        except UnavailableError as error:
            return self._log(reason(error))
        # Most starts need not ask for the cluster's id.
        self._has_passed = may_join("", marks, rows) or may_join(kafka.cluster_id(), marks, rows)
        return None if self._has_passed else self._log(_REFUSAL.format(self._group, ",".join(self._topics)))

    def _log(self, refusal: str) -> str:
        if refusal != self._logged[0] or time.monotonic() - self._logged[1] >= _REPEAT:
            self._logged = refusal, time.monotonic()
            log.error("consumer %s stays out of its group: %s", self._group, refusal)
        return refusal
