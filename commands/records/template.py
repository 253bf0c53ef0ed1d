"""Parses record templates such as `%k %v\\n`, the `--format` syntax that kcat and rpk also use.

`printer.py` uses a template to print records, and `scanner.py` uses one to parse records from a stream.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from enum import StrEnum
from typing import Final, Literal, NamedTuple

from client.errors import ClientError


class TemplateError(ClientError):
    """Raised if a `--format` template is invalid, or is too ambiguous to be used for parsing input."""


class Item(StrEnum):
    """The printable fields of a record."""

    TOPIC = "t"
    PARTITION = "p"
    OFFSET = "o"
    TIMESTAMP = "T"
    KEY = "k"
    VALUE = "v"
    KEY_SIZE = "K"
    VALUE_SIZE = "V"
    HEADER_COUNT = "H"


TEXTS: Final = {Item.TOPIC, Item.KEY, Item.VALUE}

SIZE_OF: Final = {Item.KEY_SIZE: Item.KEY, Item.VALUE_SIZE: Item.VALUE}

_ALIASES: Final = {"s": "v", "S": "V", "d": "T"}
"""Maps each alternative template letter from kcat and rpk to its standard letter. For example, `%s` means `%v`."""
_KCATS_SIZE: Final = "R"
"""The letter in kcat's template field `%R`. That field prints the value's size as a four-byte integer."""

TEXT_FORMS: Final = ("hex", "base64", "json")
_ORDERS: Final[tuple[Literal["big", "little"], ...]] = ("big", "little")
INTEGER_FORMS: Final = {f"{order}{bits}": (order, bits // 8) for order in _ORDERS for bits in (8, 16, 32, 64)}
"""The binary number formats, such as `big32`, that a template field can use. Each name maps to (byte order, size in
bytes).
"""
ISO: Final = "iso"
"""The name of the human-readable timestamp format in a template."""


class Text(NamedTuple):
    text: bytes


class Field(NamedTuple):
    item: Item
    form: str = ""
    """The field's encoding, such as `hex` or `big32`. If this is empty, text appears as raw bytes, and numbers in
    decimal.
    """


class Headers(NamedTuple):
    parts: tuple[Part, ...] | None
    """The template that is applied to each record header, or None for the default format `name=value,name=value`."""


type Part = Text | Field | Headers

_ESCAPES: Final = {"n": b"\n", "r": b"\r", "t": b"\t", "0": b"\0", "\\": b"\\"}
_HEXADECIMAL: Final = re.compile("x([0-9a-fA-F]{2})")
_IN_HEADERS: Final = {Item.KEY, Item.VALUE, Item.KEY_SIZE, Item.VALUE_SIZE}


def parse_template(text: str) -> tuple[Part, ...]:
    """Parses a template such as `%k %v\\n` into its parts. Raises TemplateError if it is invalid."""
    parts = tuple(_join_literals(_parts(text)))
    if not parts:
        raise TemplateError("the format is empty")
    return parts


def unescape(text: str) -> bytes:
    """Resolves escapes such as `\\n`, `\\t` and `\\x00` in a separator."""
    return b"".join(part.text if isinstance(part, Text) else b"" for part in _parts(text.replace("%", "%%")))


def _parts(text: str) -> Iterator[Part]:
    at = 0
    while at < len(text):
        character = text[at]
        at += 1
        if character == "\\":
            found = _HEXADECIMAL.match(text, at)
            escape = text[at : at + 1]
            if found is not None:
                yield Text(bytes.fromhex(found[1]))
                at = found.end()
            elif escape in _ESCAPES:
                yield Text(_ESCAPES[escape])
                at += 1
            else:
                raise TemplateError(f"\\{escape} is not valid: there are \\n, \\r, \\t, \\0, \\xFF and \\\\")
        elif character == "%":
            letter = text[at : at + 1]
            at += 1
            if letter == "%":
                yield Text(b"%")
                continue
            inside = None
            if text[at : at + 1] == "{":
                end = _find_closing_brace(text, at)
                inside = text[at + 1 : end]
                at = end + 1
            yield _headers(inside) if letter == "h" else _field(letter, inside)
        else:
            yield Text(character.encode(errors="surrogateescape"))


def _join_literals(parts: Iterator[Part]) -> Iterator[Part]:
    """Merges each run of adjacent literal texts in a template into one part."""
    pending = b""
    for part in parts:
        if isinstance(part, Text):
            pending += part.text
            continue
        if pending:
            yield Text(pending)
            pending = b""
        yield part
    if pending:
        yield Text(pending)


def _find_closing_brace(text: str, at: int) -> int:
    """Returns the position of the brace that closes the one at `at`."""
    depth = 0
    for index in range(at, len(text)):
        depth += {"{": 1, "}": -1}.get(text[index], 0)
        if depth == 0:
            return index
    raise TemplateError(f"{text[at - 2 :]} has no closing brace")


def _field(letter: str, form: str | None) -> Field:
    if letter == _KCATS_SIZE:
        letter, form = "V", form or "big32"
    try:
        item = Item(_ALIASES.get(letter, letter))
    except ValueError:
        raise TemplateError(
            f"%{letter} is not valid: there are %t topic, %p partition, %o offset, %T time, %k key, %v value, "
            "%h headers, %K, %V and %H their sizes, and %%"
        ) from None
    form = form or ""
    allowed = TEXT_FORMS if item in TEXTS else (*INTEGER_FORMS, *([ISO] if item is Item.TIMESTAMP else []))
    if form and form not in allowed:
        raise TemplateError(f"%{letter}{{{form}}} is not valid: %{letter} can be {', '.join(allowed)}")
    return Field(item, form)


def _headers(inside: str | None) -> Headers:
    if inside is None:
        return Headers(None)
    parts = parse_template(inside)
    for part in parts:
        if isinstance(part, Headers) or (isinstance(part, Field) and part.item not in _IN_HEADERS):
            raise TemplateError(f"%h{{{inside}}}: a header has only %k, %v, %K and %V")
    return Headers(parts)
