"""Clocks that advance only when a test advances them."""

from __future__ import annotations

from broker.environment.time_slicing import SLICE_S


class ManualClock:
    def __init__(self) -> None:
        self.now_s = 100.0

    def monotonic(self) -> float:
        return self.now_s

    def wall_ms(self) -> int:
        return 1_700_000_000_000 + int(self.now_s * 1000)


class HurriedClock(ManualClock):
    """Each reading advances it by one time slice, so that work is interrupted at every opportunity."""

    def monotonic(self) -> float:
        self.now_s += SLICE_S
        return self.now_s
