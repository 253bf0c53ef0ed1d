"""Parses lines of standard input into headers, key and value, as bytes in any encoding.

Counterpart: LineMessageReader. Java replaces invalid UTF-8 with question marks; here the bytes pass through unchanged.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple, Protocol

from client.errors import ClientError
from common.escaping import escape

LINE_BYTES_MAX: Final = 1 << 27
"""The longest accepted input line, far above any record size. It keeps input without line ends from filling memory."""

NULL_MARKER: Final = "null.marker"
"""The name of the reader property whose value stands for null in the input. If it is not set, no field is null."""

Headers = list[tuple[str, bytes | None]]


class Source(Protocol):
    def readline(self, size: int, /) -> bytes: ...


class Line(NamedTuple):
    key: bytes | None
    value: bytes | None
    headers: Headers


class LineReader:
    def __init__(self, properties: Mapping[str, str]) -> None:
        unknown = properties.keys() - _DEFAULTS.keys() - {NULL_MARKER}
        if unknown:
            raise ClientError(f"The reader's property {escape(min(unknown))} is not supported yet")
        known = {**_DEFAULTS, **properties}
        marker = properties.get(NULL_MARKER)
        self._parse_key = _is_true(known["parse.key"])
        self._parse_headers = _is_true(known["parse.headers"])
        self._ignore_error = _is_true(known["ignore.error"])
        separators = {name: known[name] for name in _SEPARATORS}
        for name, value in separators.items():
            if not value:
                raise ClientError(f"{name} may not be empty")
            if value == marker:
                raise ClientError(f"null.marker and {name} may not be equal")
        _check_different(separators)
        self._key_separator = separators["key.separator"].encode()
        self._headers_delimiter = separators["headers.delimiter"].encode()
        self._headers_separator = separators["headers.separator"].encode()
        self._headers_key_separator = separators["headers.key.separator"].encode()
        self._null_marker = None if marker is None else marker.encode()
        self._number = 0

    def read(self, source: Source) -> Iterator[Line]:
        for line in _lines(source):
            self._number += 1
            yield self._parse_line(line)

    def _parse_line(self, line: bytes) -> Line:
        rest = line
        headers, rest = self._cut(self._parse_headers, rest, line, self._headers_delimiter, "headers delimiter")
        key, rest = self._cut(self._parse_key, rest, line, self._key_separator, "key separator")
        found = [] if headers is None or headers == self._null_marker else self._headers(headers)
        return Line(self._or_null(key), self._or_null(rest), found)

    def _cut(self, wanted: bool, rest: bytes, line: bytes, separator: bytes, name: str) -> tuple[bytes | None, bytes]:
        if not wanted:
            return None, rest
        first, found, after = rest.partition(separator)
        if found:
            return first, after
        if self._ignore_error:
            return None, rest
        raise ClientError(f"No {name} found on line number {self._number}: '{_format_text(line)}'")

    def _headers(self, text: bytes) -> Headers:
        headers: Headers = []
        for pair in text.split(self._headers_separator):
            name, found, value = pair.partition(self._headers_key_separator)
            if not found and not self._ignore_error:
                raise ClientError(
                    f"No header key separator found in pair '{_format_text(pair)}' on line number {self._number}"
                )
            if name == self._null_marker:
                raise ClientError(f"The key of a header may not be null, as it is on line number {self._number}")
            headers.append((name.decode(errors="replace"), self._or_null(value) if found else None))
        return headers

    def _or_null(self, value: bytes | None) -> bytes | None:
        return None if value == self._null_marker else value


_SEPARATORS: Final = ("key.separator", "headers.delimiter", "headers.separator", "headers.key.separator")
_DEFAULTS: Final = {
    "parse.key": "false",
    "parse.headers": "false",
    "ignore.error": "false",
    "key.separator": "\t",
    "headers.delimiter": "\t",
    "headers.separator": ",",
    "headers.key.separator": ":",
}


def _lines(source: Source) -> Iterator[bytes]:
    """Splits the input into lines, as Java's readLine does.

    A line ends with LF, CRLF or CR. The last line needs no terminator.
    """
    while line := source.readline(LINE_BYTES_MAX):
        if len(line) == LINE_BYTES_MAX:
            raise ClientError(f"A line is longer than {LINE_BYTES_MAX} bytes")
        line = line.removesuffix(b"\n").removesuffix(b"\r")
        yield from line.split(b"\r")


def _check_different(separators: Mapping[str, str]) -> None:
    """Raises ClientError if two of the configured separators for record headers are equal. `key.separator` may equal
    any of them.
    """
    names = [name for name in separators if name != "key.separator"]
    for number, name in enumerate(names):
        for other in names[number + 1 :]:
            if separators[name] == separators[other]:
                raise ClientError(f"{name} and {other} may not be equal")


def _is_true(text: str) -> bool:
    return text.strip().lower() == "true"


def _format_text(text: bytes) -> str:
    return text.decode(errors="backslashreplace")
