"""Something that is tried again until it succeeds: with pauses that grow, and told in the log now and then."""

from __future__ import annotations

import asyncio
import logging

from raft.peer_errors import PeerErrorLog


class RetryBackoff:
    def __init__(self, log: logging.Logger, what: str, *, first_s: float, longest_s: float) -> None:
        """`what` names what is tried, such as "the registration of controller 1"."""
        self._what = what
        self._first_s = first_s
        self._longest_s = longest_s
        self._peer_errors = PeerErrorLog(log, lambda: asyncio.get_running_loop().time())
        self._failures = 0

    def failed(self, cause: object) -> float:
        """Says that a try has failed, and returns how long to wait before the next."""
        self._peer_errors.report(self, self._what, f"fails: {cause}")
        self._failures += 1
        return min(self._first_s * 2.0 ** min(self._failures - 1, 30), self._longest_s)

    def succeeded(self) -> None:
        self._failures = 0
        self._peer_errors.resolve(self, "succeeds again")
