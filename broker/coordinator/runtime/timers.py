"""The timers of a shard. Each timer has a key, and is replaced when the key is scheduled again. All timers are
cancelled when the shard is unloaded.

Every heartbeat prolongs a member's session timer, so prolonging a timer has to be cheap. Prolonging only changes the
timer's stored deadline. The event loop still calls the timer at the old deadline, and the timer then schedules itself
again for the remaining time. Kafka's counterpart: CoordinatorTimerImpl over the SystemTimer.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Protocol

from broker.coordinator.runtime.shard import TimedOperation, TimerKey
from broker.environment.environment import Clock
from broker.environment.time_slicing import is_slice_used_up, slice_end_s


class Alarm(Protocol):
    def cancel(self) -> None: ...


class AlarmClock(Protocol):
    def schedule(self, deadline_s: float, callback: Callable[[], None]) -> Alarm:
        """Calls `callback` when the monotonic clock reaches `deadline_s`, unless the returned alarm is cancelled
        first."""
        ...


class LoopAlarms:
    """Schedules callbacks on the running event loop, at deadlines that are measured by the node's clock.

    Thousands of callbacks may be due at once: for example, one for each member of a group. Deleting topics can also
    make callbacks due in all shards. Running so many callbacks together would block the event loop, so they are spread
    over several loop iterations.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._ringing: deque[_LoopAlarm] = deque()
        self._is_waiting = False
        """Whether alarms that are already due are waiting for the next iteration of the event loop."""

    def schedule(self, deadline_s: float, callback: Callable[[], None]) -> Alarm:
        delay_s = max(0.0, deadline_s - self._clock.monotonic())
        alarm = _LoopAlarm(callback)
        alarm.timer = asyncio.get_running_loop().call_later(delay_s, self._on_due, alarm)
        return alarm

    def _on_due(self, alarm: _LoopAlarm) -> None:
        alarm.timer = None  # The handle refers to the alarm.
        self._ringing.append(alarm)
        if not self._is_waiting:
            if is_slice_used_up(self._clock):
                self._wait()
            else:
                self._run_due()

    def _wait(self) -> None:
        self._is_waiting = True
        asyncio.get_running_loop().call_soon(self._run_due)

    def _run_due(self) -> None:
        self._is_waiting = False
        end_s = slice_end_s(self._clock)
        try:
            while self._ringing:
                alarm = self._ringing.popleft()
                if not alarm.is_cancelled:
                    alarm.callback()
                if self._clock.monotonic() >= end_s:
                    break
        finally:
            if self._ringing and not self._is_waiting:
                self._wait()


class _LoopAlarm:
    __slots__ = ("callback", "is_cancelled", "timer")

    def __init__(self, callback: Callable[[], None]) -> None:
        self.callback = callback
        self.is_cancelled = False
        self.timer: asyncio.TimerHandle | None = None

    def cancel(self) -> None:
        self.is_cancelled = True
        if self.timer is not None:
            self.timer.cancel()
            self.timer = None


class _Entry:
    __slots__ = ("alarm", "alarm_s", "deadline_s", "operation")

    def __init__(self, deadline_s: float, operation: TimedOperation) -> None:
        self.deadline_s = deadline_s
        self.operation = operation
        self.alarm: Alarm | None = None
        self.alarm_s = deadline_s


class KeyedTimers:
    """A shard's timers, one per key (implements ShardTimers). When a timer is due, its operation is passed to the
    `perform` callback."""

    def __init__(self, alarms: AlarmClock, clock: Clock, perform: Callable[[TimerKey, TimedOperation], None]) -> None:
        self._alarms = alarms
        self._clock = clock
        self._perform = perform
        self._entries: dict[TimerKey, _Entry] = {}
        self._is_closed = False

    def __len__(self) -> int:
        return len(self._entries)

    def schedule(self, key: TimerKey, delay_ms: int, operation: TimedOperation) -> None:
        if self._is_closed:
            return
        deadline_s = self._clock.monotonic() + delay_ms / 1000
        entry = self._entries.get(key)
        if entry is None:
            entry = self._entries[key] = _Entry(deadline_s, operation)
        else:
            entry.deadline_s = deadline_s
            entry.operation = operation
        if entry.alarm is None:
            self._set_alarm(key, entry)
        elif entry.alarm_s > deadline_s:
            entry.alarm.cancel()
            self._set_alarm(key, entry)

    def run(self, key: TimerKey, operation: TimedOperation) -> None:
        if not self._is_closed:
            self.cancel(key)
            self._perform(key, operation)

    def cancel(self, key: TimerKey) -> None:
        entry = self._entries.pop(key, None)
        if entry is not None and entry.alarm is not None:
            entry.alarm.cancel()
            entry.alarm = None  # Its callback refers to the entry.

    def close(self) -> None:
        """Cancels all timers. Timers scheduled afterwards never run."""
        self._is_closed = True
        for key in list(self._entries):
            self.cancel(key)

    def _set_alarm(self, key: TimerKey, entry: _Entry) -> None:
        entry.alarm_s = entry.deadline_s
        entry.alarm = self._alarms.schedule(entry.deadline_s, lambda: self._on_alarm(key, entry))

    def _on_alarm(self, key: TimerKey, entry: _Entry) -> None:
        entry.alarm = None
        if self._entries.get(key) is not entry:
            return
        if entry.deadline_s > entry.alarm_s:
            self._set_alarm(key, entry)
            return
        del self._entries[key]
        self._perform(key, entry.operation)
