"""Moves a proto3 enum's zero constant back to the front, if normalization has sorted negative constants before it.

The normalized text is stored as Confluent's registry prints it, because ids and lookups depend on it. But protoc and
the runtimes reject that order, so clients get the corrected text. The correction edits the canonical text directly,
since reading a schema from the registry does not parse it.
"""

from __future__ import annotations

import re

_ENUM = re.compile(r"^( *+)enum \w++ \{\n(?:\1 .*+\n)*+", re.MULTILINE)
_CONSTANT = re.compile(r"^( ++)\w++ = (-?\d++)(?:;| \[)", re.MULTILINE)


def with_zero_first(text: str) -> str:
    return _ENUM.sub(_move_zero, text) if text.startswith('syntax = "proto3";\n') and " = -" in text else text


def _move_zero(enum: re.Match[str]) -> str:
    text = enum[0]
    constants = [each for each in _CONSTANT.finditer(text) if each[1] == f"{enum[1]}  "]
    starts = [*(each.start() for each in constants), len(text)]
    zero = next((index for index, each in enumerate(constants) if each[2] == "0"), 0)
    if not zero:
        return text
    first, start, end = starts[0], starts[zero], starts[zero + 1]
    return text[:first] + text[start:end] + text[first:start] + text[end:]
