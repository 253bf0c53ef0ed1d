"""Recognizes the whole numbers in a user's text that `int` accepts.

`int` raises ValueError for thousands of digits, because converting them takes quadratic time. So `str.isdecimal` or
`[0-9]+` does not make it safe to call.
"""

from __future__ import annotations

import re
import sys
from typing import Final

DIGITS_MAX: Final = sys.int_info.default_max_str_digits
DIGITS: Final = f"[0-9]{{1,{DIGITS_MAX}}}"
"""A part of a regular expression, in place of `[0-9]+`."""
_GROUPED: Final = re.compile(r"[+-]?[1-9]\d{0,2}(?:,\d{3})+(?=(?: ?bytes)?(?:/s)?\Z)", re.ASCII)


def without_separators(text: str) -> str:
    """Removes the thousands separators of a count as we print it, such as 2,113. Other text stays as it is.

    That includes 1,500 GB, which many people write for one and a half.
    """
    found = _GROUPED.match(text)
    return text if found is None else found[0].replace(",", "") + text[found.end() :]


def is_digits(text: str) -> bool:
    return text.isdecimal() and len(text) <= DIGITS_MAX
