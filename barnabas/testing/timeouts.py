"""BARNABAS_TEST_TIMEOUT_FACTOR, the environment variable that gives the fixtures more time on a slow machine."""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Final

__tracebackhide__ = True  # pytest shows the test's line instead of these frames.

VARIABLE: Final = "BARNABAS_TEST_TIMEOUT_FACTOR"
FACTOR_MAX: Final = 1000


def scale_timeout(timeout: float) -> float:
    """Multiplies a time limit by BARNABAS_TEST_TIMEOUT_FACTOR. Raises ValueError if that variable is invalid."""
    text = os.environ.get(VARIABLE, "").strip() or "1"
    with suppress(ValueError):
        factor = float(text)
        if 1 <= factor <= FACTOR_MAX:
            return timeout * factor
    raise ValueError(f"{VARIABLE} must be a number from 1 to {FACTOR_MAX}, not {text!r}")
