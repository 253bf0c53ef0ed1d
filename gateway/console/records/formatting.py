"""Decodes keys, values and headers for display.

If the user has chosen a format, that format is used. Otherwise the data's schema is used.
"""

from __future__ import annotations

from typing import Final, NamedTuple

import msgspec

from admin import formats
from client.schemas.wire import names_schema
from gateway.console.records.decoding import RecordDecoder
from protocol.records.record import Record

PARAMETERS: Final = ("key_format", "value_format", "header_format")
"""The query parameters that select a display format. They are in the same order as the fields of `Formats`."""
_INNER_KEYS: Final = ("int32", "int64", "uuid")


class Formats(NamedTuple):
    """The formats chosen for keys, values and headers. Each field holds the name of a format from `admin.formats`.

    An empty name means that no format was chosen. The data is then decoded by its schema if it has one, and otherwise
    shown as stored.
    """

    key: str = ""
    value: str = ""
    headers: str = ""


class Formatted(bytes):
    """A key, value or header after decoding in the format that the user chose.

    This object replaces the stored bytes in the record.
    """

    format: str
    stored: bytes
    problem: str = ""
    """The reason why the data could not be decoded in the chosen format, or empty.

    After such a failure, this object holds the stored bytes unchanged.
    """


class RecordFormatter:
    def __init__(self, decoder: RecordDecoder | None, chosen: Formats) -> None:
        """Creates a formatter for the chosen formats. Raises FormatError if one is unknown."""
        for name in filter(None, chosen):
            formats.check_name(name)
        self._decoder = decoder
        self.formats = chosen
        self.undecoded: Record | None = None
        """The last record whose value has a schema id but could not be decoded."""

    def format(self, record: Record) -> Record:
        """Decodes the record in place and returns it."""
        key, value, chosen = record.key, record.value, self.formats
        if self._decoder is not None and not (chosen.key and chosen.value):
            self._decoder.decoded(record)
        if chosen.key:
            record.key = _formatted(chosen.key, key)
        if chosen.value:
            record.value = _formatted(chosen.value, value, key)
        elif record.value is value and names_schema(value, record.headers, "value"):
            self.undecoded = record
        if chosen.headers:
            record.headers = [(name, _formatted(chosen.headers, data)) for name, data in record.headers]
        return record


def menu(part: str, chosen: str) -> list[tuple[str, str]]:
    """Returns the (name, title) pairs of the format menu for a `key`, `value` or `header`.

    The menu always includes the format named `chosen`.
    """
    titles = {"": "Automatic"}
    for name, each in formats.FORMATS.items():
        if part == "key" or not (each.is_windowed or (each.needs_key and part == "header")):
            titles[name] = each.title
            if each.is_windowed:
                titles |= {f"{name}:{inner}": f"{each.title}, {inner} key" for inner in _INNER_KEYS}
    titles.setdefault(chosen, chosen)
    return list(titles.items())


def _formatted(name: str, data: bytes | None, key: bytes | None = None) -> bytes | None:
    if data is None:
        return None
    try:
        value = formats.decode(name, data, key=key)
        result = Formatted(value.encode() if isinstance(value, str) else msgspec.json.encode(value))
    except formats.FormatError as error:
        result = Formatted(data)
        result.problem = str(error)
    result.format, result.stored = name, data
    return result
