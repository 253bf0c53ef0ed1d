"""Corrects a schema text before it is sent to a client: moves the zero constant of each proto3 enum back to the front.

Normalization sorts an enum's constants by number, so negative constants end up before zero. But protoc and the Protobuf
runtimes require the zero constant to come first. The stored text cannot be corrected: schema ids and lookups depend on
it, so it must be exactly what Confluent's registry prints. Only the response is corrected.

This module edits the text directly, because the registry serves stored schemas without parsing them.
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
