"""A request deadline that is extended whenever data is transferred.

Such a deadline detects a peer that has stopped responding, but tolerates a slow network.
"""

from __future__ import annotations

import math
from collections.abc import Callable


class Deadline:
    def __init__(
        self, clock: Callable[[], float], until_s: float, *, is_fixed: bool, latest_s: float = math.inf
    ) -> None:
        """Starts with the deadline `until_s`.

        Data transfers extend the deadline, but never beyond `latest_s`. If `is_fixed` is true, the deadline is never
        extended.
        """
        self._clock = clock
        self._latest_s = until_s if is_fixed else latest_s
        self._silence_s = until_s - clock()
        self.until_s = until_s

    def on_progress(self) -> None:
        self.until_s = min(self._clock() + self._silence_s, self._latest_s)
