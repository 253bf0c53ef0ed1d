"""Paths to JSON fields, such as `customer.city`, `items[0].qty`, `items[*].qty` or `["a.b"]`. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final

import msgspec

from client.errors import ClientError
from client.schemas.decoder import without_branch_names
from common.digits import is_digits

type Path = tuple[str | None, ...]
"""A parsed JSON path, as a tuple of field names and array indexes. None is `[*]`, which selects all elements."""

COLUMNS_MAX: Final = 12
STRING: Final = r'"(?:[^"\\]|\\.)*+"'
NUMBER: Final = re.compile(r"-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d{1,9})?", re.ASCII)
"""Matches a JSON number. Digits with leading zeros, such as a postal code, do not match and count as text."""
_WORD: Final = r"""[^\s.,\[\]()=<>!&|*~"']++"""
_NAME: Final = rf"{_WORD}(?: {_WORD})*+"
_BRACKETS: Final = rf"\[(?:\d{{1,9}}|\*|{STRING})\]"
PATH: Final = re.compile(rf"(?:\.?{_NAME}|\.?{_BRACKETS})(?:\.{_NAME}|{_BRACKETS})*+")
_STEP: Final = re.compile(rf"{_BRACKETS}|{_NAME}")
_COLUMN: Final = re.compile(rf"\s*({PATH.pattern})\s*(?:,|\Z)")
_MEMBERS: Final = msgspec.json.Decoder(dict[str, msgspec.Raw] | list[msgspec.Raw])
NOT_JSON: Final = (msgspec.DecodeError, UnicodeError, RecursionError, ArithmeticError)


def parse_path(text: str) -> Path:
    """Parses a JSON path such as `$.items[0].qty`. A leading `$` is the whole document. Raises ClientError.

    `text` must match the regular expression PATH.
    """
    steps = _STEP.findall(text)
    return tuple(map(_parse_step, steps[1:] if steps[0] == "$" else steps))


def _parse_step(step: str) -> str | None:
    if step.startswith('["'):
        return parse_string(step[1:-1])
    return None if step == "[*]" else step.strip("[]")


def parse_string(text: str) -> str:
    """Decodes a quoted JSON string. Raises ClientError."""
    try:
        return msgspec.json.decode(text, type=str)
    except NOT_JSON:
        raise ClientError(f"{text} is not a JSON string: write a backslash as \\\\") from None


def parse_columns(text: str) -> dict[str, Path]:
    """Parses a comma-separated list of JSON paths, and returns them keyed by their text. Raises ClientError."""
    columns, at, text = {}, 0, text.strip()
    while at < len(text):
        found = _COLUMN.match(text, at)
        if found is None:
            raise ClientError(f"{text[at:].strip()!r} is not a field: write columns as customer.city, items[0].qty")
        columns[found[1]], at = parse_path(found[1]), found.end()
    if len(columns) > COLUMNS_MAX:
        raise ClientError(f"A list can have at most {COLUMNS_MAX} columns of JSON fields")
    return columns


def values_at(value: Any, path: Path) -> list[Any]:
    """Returns the values at a path in decoded JSON."""
    values = [value]
    for step in path:
        values = [child for each in values for child in _children(each, step)]
    return values


def text_at(data: bytes | None, path: Path) -> str | None:
    """Returns the text of the field at `path` in encoded JSON, or None if the field is missing.

    A number keeps all its digits, and a string loses its quotes.
    """
    values: list[Any] = [data or b""]
    try:
        for step in path:
            containers = [_MEMBERS.decode(each) for each in values if bytes(each).lstrip()[:1] in (b"{", b"[")]
            values = [child for each in containers for child in _children(each, step)]
        if not values and (bare := without_branch_names(data)):
            return text_at(bare, path)
        texts = [bytes(each).decode() for each in values]
        return ", ".join(msgspec.json.decode(each) if each[:1] == '"' else each for each in texts) if texts else None
    except NOT_JSON:
        return None


def _children(value: Any, step: str | None) -> Iterator[Any]:
    if isinstance(value, dict):
        if step in value:
            yield value[step]
    elif isinstance(value, list):
        if step is None:
            yield from value
        elif is_digits(step) and int(step) < len(value):
            yield value[int(step)]
