"""Lines of standard input as records."""

from __future__ import annotations

import io

import pytest

from client.errors import ClientError
from commands.kafka.line_reader import Line, LineReader

KEYS = {"parse.key": "true", "key.separator": ":"}
HEADERS = {"parse.headers": "true"}


def read(data: bytes, **properties: str) -> list[Line]:
    return list(LineReader(properties).read(io.BytesIO(data)))


@pytest.mark.parametrize(
    ("data", "values"),
    [
        (b"", []),
        (b"a\nb\n", [b"a", b"b"]),
        (b"a\nlast", [b"a", b"last"]),
        (b"a\r\nb\rc\n\n", [b"a", b"b", b"c", b""]),
        (b"\xff\xfe\x00\n", [b"\xff\xfe\x00"]),
    ],
)
def test_each_line_is_a_value(data: bytes, values: list[bytes]) -> None:
    assert [line.value for line in read(data)] == values


@pytest.mark.parametrize(
    ("data", "properties", "line"),
    [
        (b"k:v:w", KEYS, Line(b"k", b"v:w", [])),
        (b":v", KEYS, Line(b"", b"v", [])),
        (b"k\tv", {"parse.key": "true"}, Line(b"k", b"v", [])),
        (b"k", {**KEYS, "ignore.error": "true"}, Line(None, b"k", [])),
        (b"NULL:NULL", {**KEYS, "null.marker": "NULL"}, Line(None, None, [])),
        (b"a:1,b:\tv", HEADERS, Line(None, b"v", [("a", b"1"), ("b", b"")])),
        (b"a:1\tk\tv", {**HEADERS, "parse.key": "true"}, Line(b"k", b"v", [("a", b"1")])),
        (b"a:N\tv", {**HEADERS, "null.marker": "N"}, Line(None, b"v", [("a", None)])),
    ],
)
def test_keys_and_headers_stand_before_values(data: bytes, properties: dict[str, str], line: Line) -> None:
    assert read(data, **properties) == [line]


@pytest.mark.parametrize(
    ("data", "properties", "problem"),
    [
        (b"k:v\nkv\n", KEYS, "No key separator found on line number 2: 'kv'"),
        (b"a\tv", HEADERS, "No header key separator found in pair 'a' on line number 1"),
        (b"a:1 v", HEADERS, "No headers delimiter found on line number 1"),
        (b"", {"parse.keys": "true"}, "parse.keys is not supported yet"),
        (b"", {"headers.separator": ":"}, "headers.separator and headers.key.separator may not be equal"),
        (b"", {"null.marker": "\t"}, "null.marker and key.separator may not be equal"),
        (b"", {"key.separator": ""}, "key.separator may not be empty"),
    ],
)
def test_an_unreadable_line_is_reported(data: bytes, properties: dict[str, str], problem: str) -> None:
    with pytest.raises(ClientError, match=problem):
        read(data, **properties)
