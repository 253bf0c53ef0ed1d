"""A request deadline that is extended whenever data is transferred, so that it detects a silent peer but tolerates a
slow link.
"""

from __future__ import annotations

import math
from collections.abc import Callable


class Deadline:
    def __init__(
        self, clock: Callable[[], float], until_s: float, *, is_fixed: bool, latest_s: float = math.inf
    ) -> None:
        """Starts with the deadline `until_s`.

        Progress never extends it beyond `latest_s`, or at all if it `is_fixed`.
        """
        self._clock = clock
        self._latest_s = until_s if is_fixed else latest_s
        self._silence_s = until_s - clock()
        self.until_s = until_s

    def on_progress(self) -> None:
        self.until_s = min(self._clock() + self._silence_s, self._latest_s)
