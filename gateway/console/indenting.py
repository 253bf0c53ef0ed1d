"""Indents JSON for display, unless that would make it many times larger. Pure.

Every line is indented by its depth, so 16 KB of nested brackets would become 128 MB.
"""

from __future__ import annotations

import re
from typing import Final

import msgspec

INDENT: Final = 2
GROWTH_MAX: Final = 4
"""Indenting may add this many times the text's length, and ADDED_MIN characters besides."""
ADDED_MIN: Final = 100_000
_TOKEN: Final = re.compile(r'"(?:[^"\\]|\\.)*+"?|[][{},]', re.DOTALL)


def indent_json(text: str) -> str | None:
    """Returns None if the text is not JSON, or is nested too deeply for its length."""
    if not _is_affordable(text):
        return None
    try:
        return msgspec.json.format(text, indent=INDENT)
    except msgspec.DecodeError, UnicodeError, RecursionError:
        return None


def _is_affordable(text: str) -> bool:
    left, depth = ADDED_MIN + GROWTH_MAX * len(text), 0
    for found in _TOKEN.finditer(text):
        token = found[0]
        if token.startswith('"'):
            continue
        if token in "[{":
            depth += 1
        elif token in "]}":
            depth -= 1
        left -= INDENT * depth
        if left < 0 or depth < 0:
            return False
    return True
