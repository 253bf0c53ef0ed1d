"""Reports why a node is waiting, in the log and through /readyz. A node may wait at startup, or after it has lost
contact with the controllers.

Counterpart: FutureUtils.waitWithLogging.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from common.peer_errors import PeerErrorLog

CHECK_INTERVAL_S: Final = 1.0
START_REPORT_DELAY_S: Final = 5.0

A_LEADER: Final = "a controller that leads the metadata quorum"


class WaitReporter:
    def __init__(
        self, peer_errors: PeerErrorLog, what: Callable[[], str | None], is_started: Callable[[], bool]
    ) -> None:
        """Creates the reporter. The function `what` returns a description of what the node is waiting for, or None if
        the node is not waiting."""
        self._peer_errors = peer_errors
        self._what = what
        self._is_started = is_started
        self._last: str | None = None
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        self._task = asyncio.get_running_loop().create_task(self._watch())

    def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()

    def explained(self, problem: str) -> str:
        """Appends details to the error message `problem`: what the node is waiting for, and which errors it currently
        gets from other nodes.
        """
        what = self._what()
        return "; ".join([problem, *([f"it waits for {what}"] if what else []), *self._peer_errors.active_errors()])

    async def _watch(self) -> None:
        while True:
            await asyncio.sleep(CHECK_INTERVAL_S)
            self._report()

    def _report(self) -> None:
        what, last = self._what(), self._last
        if last is not None and what != last:
            self._peer_errors.resolve(_key(last), f"waits no longer for {last}")
        self._last = what
        if what is None:
            return
        causes = self._peer_errors.active_errors(without=_key(what))
        detail = f": {'; '.join(causes)}" if causes else ""
        if self._is_started():
            self._peer_errors.report(_key(what), "this node", f"waits for {what}", detail=detail)
        else:
            self._peer_errors.report(
                _key(what),
                "this node",
                f"waits for {what}",
                detail=detail,
                level=logging.INFO,
                log_after_s=START_REPORT_DELAY_S,
            )


def _key(what: str) -> tuple[str, str]:
    return "waiting", what
