"""The active controller's periodic tasks, driven by one timer for the next due task.

The tasks are:

- Fence brokers whose sessions have expired.
- Give leadership back to preferred replicas.
- Elect unclean leaders where topics allow it.
- Remove expired delegation tokens.
- Write a NoOpRecord when the log is idle.

Counterpart: PeriodicTaskControlManager (KIP-835).
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable
from typing import Final, NamedTuple

from broker.controller import leadership
from broker.controller.broker_sessions import BrokerSessions
from broker.controller.event_queue import Steps
from broker.controller.view import ActiveController, ControllerResult
from broker.environment.environment import Clock
from protocol.errors import ApiError, ErrorCode
from protocol.metadata.log import NoOpRecord

logger = logging.getLogger(__name__)

STALL_THRESHOLD_S: Final = 1.0
"""If the timer fires this many seconds late, the whole process is assumed to have stalled. Brokers' heartbeats may then
be waiting unread."""
TIMER_MARGIN_S: Final = 0.001
"""How long after a broker session's deadline the timer fires. At the deadline itself, the session would not count as
expired yet."""


class TaskIntervals(NamedTuple):
    """The timing of the controller's periodic tasks, in seconds. An interval of None disables its task."""

    broker_session_timeout_s: float = 9.0
    max_idle_interval_s: float | None = 0.5
    leader_imbalance_check_interval_s: float | None = 300.0
    unclean_election_interval_s: float | None = 300.0
    token_check_interval_s: float | None = None
    is_disk_full: Callable[[], bool] = lambda: False
    """Returns whether the metadata log's disk is full. If so, the controller stops writing NoOpRecords, because they
    would use up the disk's reserved space within days."""


class PeriodicTasks:
    def __init__(
        self, controller: ActiveController, sessions: BrokerSessions, timing: TaskIntervals, clock: Clock
    ) -> None:
        self._controller = controller
        self._sessions = sessions
        self._timing = timing
        self._clock = clock
        self._is_running = False
        """Whether the timer has fired, and the tasks that it started have not finished yet."""
        self._timer: asyncio.TimerHandle | None = None
        self._timer_due_s = 0.0
        self._last_append_s = 0.0
        self._next_balance_s = 0.0
        self._next_unclean_election_s = 0.0
        self._next_token_check_s = 0.0

    def on_append(self) -> None:
        """Notes that the controller has appended records. This postpones the NoOpRecord that is written when the log is
        idle."""
        self._last_append_s = self._clock.monotonic()

    def begin(self) -> None:
        """Schedules the periodic tasks, when the controller becomes active."""
        now_s = self._clock.monotonic()
        self._next_balance_s = now_s + (self._timing.leader_imbalance_check_interval_s or math.inf)
        self._next_unclean_election_s = now_s + (self._timing.unclean_election_interval_s or math.inf)
        self._next_token_check_s = now_s + (self._timing.token_check_interval_s or math.inf)
        self.schedule()

    def end(self) -> None:
        """Stops the periodic tasks, when the controller stops being active."""
        self._is_running = False
        self._cancel_timer()

    def _due_s(self) -> float:
        idle = self._timing.max_idle_interval_s
        expiry_s = self._sessions.next_expiry_s()
        return min(
            math.inf if idle is None else self._last_append_s + idle,
            math.inf if expiry_s is None else expiry_s + TIMER_MARGIN_S,
            self._next_balance_s,
            self._next_unclean_election_s,
            self._next_token_check_s,
        )

    def schedule(self) -> None:
        """Sets the timer for the next task that is due. If the timer is already set for an earlier time, it is left
        alone, because firing early is harmless."""
        due_s = self._due_s()
        if self._is_running or due_s == math.inf or (self._timer is not None and self._timer_due_s <= due_s):
            return
        self._cancel_timer()
        delay_s = max(0.0, due_s - self._clock.monotonic())
        self._timer_due_s = due_s
        self._timer = asyncio.get_running_loop().call_later(delay_s, self._on_timer)

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _on_timer(self) -> None:
        self._timer = None
        if not self._controller.is_active:
            return
        now_s = self._clock.monotonic()
        lateness_s = now_s - self._timer_due_s
        if lateness_s > STALL_THRESHOLD_S:
            logger.warning(
                "This process did not run for %.1f s; the brokers are not fenced for this silence.", lateness_s
            )
            self._sessions.restart_sessions(now_s)
        self._is_running = True
        self._controller.do(self._run_periodic_work())

    def _run_periodic_work(self) -> Steps[None]:
        try:
            yield from self._run_due_tasks(self._clock.monotonic())
        except ApiError as error:
            if error.code == ErrorCode.NOT_CONTROLLER:
                raise
            logger.warning("A periodic task of the controller failed: %s.", error)
            self.on_append()
        self._is_running = False
        self.schedule()

    def _run_due_tasks(self, now_s: float) -> Steps[None]:
        self._sessions.fence_expired(now_s)
        if now_s >= self._next_balance_s:
            outcome = yield from leadership.balance_leaders(self._controller.view)
            interval_s = self._timing.leader_imbalance_check_interval_s or math.inf
            step_s = len(outcome.records) / leadership.ELECTIONS_PER_S
            self._next_balance_s = now_s + (step_s if outcome.response else interval_s)
            yield from self._controller.append(outcome, "it is the preferred replica")
        if now_s >= self._next_unclean_election_s:
            outcome = yield from leadership.elect_unclean_leaders(self._controller.view)
            interval_s = self._timing.unclean_election_interval_s or math.inf
            self._next_unclean_election_s = now_s + (0.0 if outcome.response else interval_s)
            reason = "none in sync is alive, and unclean.leader.election.enable is true"
            yield from self._controller.append(outcome, reason)
        if now_s >= self._next_token_check_s:
            yield from self._remove_expired_tokens(now_s)
        idle = self._timing.max_idle_interval_s
        if idle is not None and now_s >= self._last_append_s + idle:
            if self._timing.is_disk_full():
                self._last_append_s = now_s
                return
            yield from self._controller.append(ControllerResult([(NoOpRecord(), 0)], None), "nothing else was written")

    def _remove_expired_tokens(self, now_s: float) -> Steps[None]:
        from broker.controller.delegation_tokens import remove_expired_tokens  # few clusters have tokens

        outcome = remove_expired_tokens(self._controller.view, self._clock.wall_ms())
        interval_s = self._timing.token_check_interval_s or math.inf
        self._next_token_check_s = now_s + (0.0 if outcome.response else interval_s)
        if outcome.records:
            yield from self._controller.append(outcome, "delegation tokens have expired")
