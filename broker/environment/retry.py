"""Exponential backoff for an operation that is retried until it succeeds, with rate-limited logging."""

from __future__ import annotations

import asyncio
import logging

from common.backoff import Backoff
from common.peer_errors import PeerErrorLog


class RetryBackoff:
    def __init__(self, log: logging.Logger, what: str, *, first_s: float, longest_s: float) -> None:
        """Creates a backoff whose delay grows from `first_s` to `longest_s`. `what` names the operation in log
        messages, such as "the registration of controller 1".
        """
        self._what = what
        self._backoff = Backoff(first_s, longest_s)
        self._peer_errors = PeerErrorLog(log, lambda: asyncio.get_running_loop().time())

    def failed(self, cause: object) -> float:
        """Records a failed attempt, and returns the delay before the next one."""
        self._peer_errors.report(self, self._what, f"fails: {cause}")
        return self._backoff.next_delay()

    def succeeded(self) -> None:
        self._backoff.reset()
        self._peer_errors.resolve(self, "succeeds again")
