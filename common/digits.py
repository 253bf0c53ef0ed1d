"""Recognizes the whole numbers in a user's text that `int` accepts.

`int` raises ValueError for thousands of digits, because converting them takes quadratic time. So `str.isdecimal` or
`[0-9]+` does not make it safe to call.
"""

from __future__ import annotations

import sys
from typing import Final

DIGITS_MAX: Final = sys.int_info.default_max_str_digits
DIGITS: Final = f"[0-9]{{1,{DIGITS_MAX}}}"
"""A part of a regular expression, in place of `[0-9]+`."""


def is_digits(text: str) -> bool:
    return text.isdecimal() and len(text) <= DIGITS_MAX
