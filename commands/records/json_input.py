"""Reads JSON values in any of three layouts: one value per line, one array of values, or a sequence of pretty-printed
values.
"""

from __future__ import annotations

import argparse
import re
from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Any, Final

import msgspec

from admin.json_lines import FIELDS, parse_json_line
from admin.records import ProducerRecord
from client.errors import ClientError
from commands.records.scanner import RECORD_BYTES_MAX, TruncatedInputError

_TOKEN: Final = re.compile(rb'"[^"\\]*(?:\\.[^"\\]*)*"?|[\[\]{},]|[^\s"\[\]{},]+')
_RAW: Final = msgspec.json.Decoder(msgspec.Raw)
_FIELDS: Final = msgspec.json.Decoder(dict[str, msgspec.Raw])


class JsonValues:
    """Iterates over the JSON values in a text, each with its line number.

    The text may have one value per line, one array of values, or values that span several lines. The start of the text
    determines which layout applies.
    """

    def __init__(self, lines: Iterable[bytes]) -> None:
        self._lines = ((number, line) for number, line in enumerate(lines, 1) if line.strip())
        self.is_array = False

    def __iter__(self) -> Iterator[tuple[int, bytes]]:
        head = [each for each in [next(self._lines, None)] if each]
        if not head:
            return
        is_complete, self.is_array = is_json(head[0][1]), head[0][1].lstrip().startswith(b"[")
        if is_complete and self.is_array and (second := next(self._lines, None)):
            head.append(second)
            self.is_array = False  # Each line has an array.
        lines = chain(head, self._lines)
        yield from lines if is_complete and not self.is_array else _split(lines, is_array=self.is_array)


def is_json(text: bytes) -> bool:
    try:
        _RAW.decode(text)
    except msgspec.DecodeError, UnicodeError, RecursionError:
        return False
    return True


def _split(lines: Iterable[tuple[int, bytes]], *, is_array: bool) -> Iterator[tuple[int, bytes]]:
    """Splits lines into top-level JSON values or array elements, each with its line number. The content is not
    validated.
    """
    held, first, depth = bytearray(), 0, 0
    expected = "[" if is_array else "a value"
    for number, line in lines:
        start = 0
        for found in _TOKEN.finditer(line):
            token = found[0]
            if not depth:
                if following := _AFTER_SIGN.get((expected, token)):
                    expected = following
                    continue
                if "a value" not in expected or token in (b",", b"]", b"}"):
                    shown = token[:40].decode(errors="replace")
                    raise ClientError(f"Line {number}: it is not JSON: expected {expected}, but found {shown!r}")
                first, start = number, found.start()
            if token in (b"{", b"["):
                depth += 1
            elif token in (b"}", b"]"):
                depth -= 1
            if not depth:
                yield first, bytes(held) + line[start : found.end()]
                held.clear()
                expected = ", or ]" if is_array else "a value"
        if depth:
            held += line[start:]
            if len(held) > RECORD_BYTES_MAX:
                raise ClientError(f"Line {first}: the value does not end in {RECORD_BYTES_MAX >> 20} MB")
    if depth or (is_array and expected != "the end"):
        raise TruncatedInputError(f"The input ends inside {f'the value of line {first}' if depth else 'its array'}")


_AFTER_SIGN: Final = {
    ("[", b"["): "a value or ]",
    ("a value or ]", b"]"): "the end",
    (", or ]", b","): "a value or ]",
    (", or ]", b"]"): "the end",
}
"""The state transitions for the brackets and commas of a JSON array: (state, token) maps to the next state.

Each state is named after what the parser expects next.
"""


def value_records(lines: Iterable[bytes], key_field: str | None) -> Iterator[ProducerRecord]:
    """Yields a record for each JSON value in `lines`. Raises ClientError for malformed input."""
    return _value_records(JsonValues(lines), key_field)


def with_times(records: Iterable[ProducerRecord], options: argparse.Namespace) -> Iterator[ProducerRecord]:
    """Gives each record the time in its value's field `options.time_column`. Raises ClientError."""
    from commands.records.csv_cells import CellError, CellParser
    from commands.records.record_times import parse_record_time

    name = options.time_column
    parser = CellParser(lambda _: (), ",", date_order=options.date_order, zone=options.time_zone)
    for record in records:
        text = (_read_field(record.value or b"", name, record.line or 0, "time") or b"").decode()
        try:
            timestamp = parse_record_time(text, parser)
        except CellError as error:
            raise ClientError(f"Line {record.line}, field {name!r}: {text[:100]!r} {error}") from None
        yield msgspec.structs.replace(record, timestamp=timestamp)


def whole_records(lines: Iterable[bytes]) -> Iterator[ProducerRecord]:
    """Parses records in the JSON format that `consume` prints. Raises ClientError for malformed input.

    If the input is a JSON array whose elements are not in that format, each element becomes the value of a record.
    """
    values = JsonValues(lines)
    texts = iter(values)
    if (first := next(texts, None)) is None:
        return
    texts, names = chain([first], texts), _fields_of(first[1]).keys()
    if values.is_array and "value" not in names and not (names and names <= FIELDS):
        yield from _value_records(texts, None)
        return
    for number, text in texts:
        try:
            yield parse_json_line(text, number)
        except ClientError as error:
            raise ClientError(f"Line {number}: {error}") from None


def _value_records(texts: Iterable[tuple[int, bytes]], key_field: str | None) -> Iterator[ProducerRecord]:
    from schemas import InvalidValueError, json_values

    for number, text in texts:
        try:
            value = json_values.compact(text)
        except InvalidValueError as error:
            advice = "; name another encoding with --charset" if "utf-8" in str(error).lower() else ""
            raise ClientError(f"Line {number}: {str(error).rstrip('.')}{advice}") from None
        except RecursionError:
            raise ClientError(f"Line {number}: the value is nested too deeply") from None
        key = None if key_field is None else _read_field(value, key_field, number, "key")
        yield ProducerRecord(value, key, line=number)


def _read_field(value: bytes, name: str, number: int, purpose: str) -> bytes | None:
    """Returns the JSON of a field, a string without its quotes, or None for null."""
    if (raw := _fields_of(value).get(name)) is None:
        raise ClientError(f"Line {number}: the value has no field {name!r} for the {purpose}")
    text = bytes(raw)
    return None if text == b"null" else msgspec.json.decode(text).encode() if text[:1] == b'"' else text


def _fields_of(text: bytes) -> dict[str, Any]:
    try:
        return _FIELDS.decode(text)
    except msgspec.DecodeError, UnicodeError, RecursionError:
        return {}
