"""A wall clock that ignores short-lived jumps of the system's time. Retention and the timestamps of backup points use
this clock.

When the system's time jumps, this clock ignores the jump and keeps advancing with the monotonic clock. If the new time
persists, this clock accepts it after a wait.

The longer this clock had followed the old time, the longer it waits. For example, if the old time had been in use for
ten minutes, the wait is ten minutes. The wait has a lower and an upper limit. A jump that looks like a correction, such
as one that undoes a recently accepted jump, gets the shortest wait.
"""

from __future__ import annotations

from broker.environment.environment import Clock


class SteadyClock:
    """A `Clock` that ignores a jump of the system's time until the new time has persisted for a while.

    Only a change of more than `step_ms` counts as a jump. Jumps are noticed only when `wall_ms` is called.
    """

    def __init__(self, clock: Clock, step_ms: int, shortest_wait_s: float, longest_wait_s: float) -> None:
        self._clock = clock
        self._step_ms = step_ms
        self._shortest_wait_s = shortest_wait_s
        self._longest_wait_s = longest_wait_s
        self._trusted_s = self._stepped_s = clock.monotonic()
        self._trusted_ms = self._former_ms = self._latest_ms = clock.wall_ms() - int(self._trusted_s * 1000)
        """Three offsets between the wall clock and the monotonic clock (wall minus monotonic). `_trusted_ms` is the
        offset that this clock uses now. `_former_ms` is the offset that it used before it last accepted a jump of the
        wall clock. `_latest_ms` is the offset that was measured most recently."""
        self._is_doubted = False
        self.jumps = 0
        """How many jumps in the system's time this clock has accepted."""

    @property
    def ignored_ms(self) -> int:
        """How far the system's wall clock was ahead of this clock at the last reading.

        The value is 0 unless this clock is currently ignoring a jump of the system's clock.
        """
        return self._jump_ms

    @property
    def _jump_ms(self) -> int:
        return self._latest_ms - self._trusted_ms

    def doubt(self) -> None:
        """Makes this clock accept the next jump of the system's time after only `shortest_wait_s`.

        Call this method if there is evidence that the system's time is behind, such as a backup point with a timestamp
        in the future. The next jump is then probably a correction.
        """
        self._is_doubted = True

    def monotonic(self) -> float:
        return self._clock.monotonic()

    def wall_ms(self) -> int:
        wall_ms, now_s = self._clock.wall_ms(), self._clock.monotonic()
        offset_ms = wall_ms - int(now_s * 1000)
        if abs(offset_ms - self._latest_ms) > self._step_ms:
            self._stepped_s = now_s
        self._latest_ms = offset_ms
        if abs(self._jump_ms) > self._step_ms:
            if now_s - self._stepped_s < self._wait_s(now_s):
                return wall_ms - self._jump_ms
            self._former_ms = self._trusted_ms
            self._trusted_s = now_s
            self._is_doubted = False
            self.jumps += 1
        self._trusted_ms = offset_ms
        return wall_ms

    def _wait_s(self, now_s: float) -> float:
        is_recent = now_s - self._trusted_s < self._longest_wait_s
        if self._is_doubted or (is_recent and abs(self._latest_ms - self._former_ms) <= self._step_ms):
            return self._shortest_wait_s
        return max(self._shortest_wait_s, min(self._stepped_s - self._trusted_s, self._longest_wait_s))
