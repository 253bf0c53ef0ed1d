"""The deadline of a request, which moves while its bytes advance. So only silence counts, and a slow link does not."""

from __future__ import annotations

import math
from collections.abc import Callable


class Deadline:
    def __init__(
        self, clock: Callable[[], float], until_s: float, *, is_fixed: bool, latest_s: float = math.inf
    ) -> None:
        """Progress never moves it beyond `latest_s`."""
        self._clock = clock
        self._latest_s = until_s if is_fixed else latest_s
        self._silence_s = until_s - clock()
        self.until_s = until_s

    def on_progress(self) -> None:
        self.until_s = min(self._clock() + self._silence_s, self._latest_s)
