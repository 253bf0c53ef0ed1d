"""The deadline of a request, which moves while its bytes advance. So only silence counts, and a slow link does not."""

from __future__ import annotations

from collections.abc import Callable


class Deadline:
    def __init__(self, clock: Callable[[], float], until_s: float, *, is_fixed: bool) -> None:
        self._clock = clock
        self._is_fixed = is_fixed
        self._silence_s = until_s - clock()
        self.until_s = until_s

    def on_progress(self) -> None:
        if not self._is_fixed:
            self.until_s = self._clock() + self._silence_s
