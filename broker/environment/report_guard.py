"""Keeps a failure in a heartbeat's optional reports from stopping the heartbeat, on the broker and on the controller.

A broker without heartbeats is fenced, whereas a missing report only means that its subject is unknown.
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
        """Logs an exception of the block, at most once a minute for each `report`, instead of raising it."""
        try:
            yield
        except Exception:
            if self._log_throttle.is_due(report, self._monotonic()):
                self._logger.exception("%s is left out because of an error. Heartbeats continue.", report)
