"""Keeps a broker's heartbeats working when an optional report in a heartbeat causes an error.

The error may occur on the broker, which builds the report, or on the controller, which reads it. A broker whose
heartbeats stop is fenced. A missing report does much less harm: the controller merely lacks that information.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from common.log_throttle import LogThrottle

LOG_INTERVAL_S: Final = 60.0


class ReportGuard:
    def __init__(self, logger: logging.Logger, monotonic: Callable[[], float]) -> None:
        self._logger = logger
        self._monotonic = monotonic
        self._log_throttle = LogThrottle(LOG_INTERVAL_S)

    @contextmanager
    def optional(self, report: str) -> Iterator[None]:
        """A context manager that logs an exception in its block instead of raising it.

        The block builds or reads an optional part of a broker's heartbeat, and `report` names that part. Errors with
        the same `report` are logged at most once a minute.
        """
        try:
            yield
        except Exception:
            if self._log_throttle.is_due(report, self._monotonic()):
                self._logger.exception("%s is left out because of an error. Heartbeats continue.", report)
