"""Formats records for output, with a `--format` template or as a table. Each field of a template is formatted for many
records at once.
"""

from __future__ import annotations

import base64
from collections.abc import Callable, Iterable, Sequence
from itertools import repeat
from typing import Any, Final

from admin.columns import FetchedRecords, Records
from admin.dead_letters.headers import read_binary_number
from admin.json_escapes import readable_json
from admin.json_lines import json_data
from admin.records import ConsumerRecord
from client.errors import ClientError
from commands.records.template import INTEGER_FORMS, ISO, TEXTS, Field, Headers, Item, Part, Text
from commands.terminal.rows import NOTHING
from common.escaping import escape, escape_lines
from common.times import time_text
from protocol.ids import TopicPartition
from protocol.records.record import Header, RawRecord

Print = Callable[[Records], bytes]
Column = Callable[[Records], Iterable[bytes]]


def printer(parts: Sequence[Part], *, is_safe: bool = False) -> Print:
    """Returns a function that formats records as bytes, using the parsed `--format` template `parts`.

    With `is_safe`, control characters are escaped for a terminal. Otherwise the bytes are unchanged.
    """
    line = [part.text if isinstance(part, Text) else b"" for part in parts]
    columns = [(place, _column(part, is_safe)) for place, part in enumerate(parts) if not isinstance(part, Text)]

    def print_records(records: Records) -> bytes:
        pieces = line * len(records)
        for place, column in columns:
            pieces[place :: len(line)] = column(records)
        return b"".join(pieces)

    return print_records


def table_printer(*, has_topic: bool, is_raw: bool = False) -> tuple[str, Print]:
    """Returns (header, row formatter) for a table that is printed while records arrive.

    The row formatter is a function that turns records into the table's rows.
    """
    topic = f"{'topic':<16}  " if has_topic else ""
    heading = f"{topic}{'partition':>9}  {'offset':>10}  {'time':<24}  {'key':<12}  value"

    def cell(data: bytes | None) -> str:
        if data is None:
            return NOTHING
        return escape((data if is_raw else readable_json(data)).decode(errors="backslashreplace"))

    def header_cell(name: str, data: bytes | None) -> str:
        number = None if is_raw else read_binary_number(name, data)
        return cell(data) if number is None else str(number)

    def print_row(record: ConsumerRecord) -> str:
        topic = f"{escape(record.topic):<16}  " if has_topic else ""
        time = time_text(record.timestamp) or NOTHING
        key, value = cell(record.key), cell(record.value)
        line = f"{topic}{record.partition:>9}  {record.offset:>10}  {time:<24}  {key:<12}  {value}\n"
        if record.headers:
            # Few records have headers, and that is unknown when the table's header is printed.
            headers = ", ".join(f"{escape(name)}={header_cell(name, value)}" for name, value in record.headers)
            line += f"{'':<{heading.index('key')}}{'headers':<12}  {headers}\n"
        return line

    return heading, lambda records: "".join(map(print_row, records)).encode()


def _column(part: Field | Headers, is_safe: bool) -> Column:
    """Returns a function that formats one placeholder of a `--format` template, such as `%k`, for many records at
    once.
    """
    match part:
        case Headers(None):
            return lambda records: [_as_list(each, is_safe) for each in records.headers()]
        case Headers(parts):
            assert parts is not None
            print_headers = printer(parts, is_safe=is_safe)
            return lambda records: [print_headers(_as_records(each)) for each in records.headers()]
        case Field(item, form):
            read = _COLUMNS[item]
            if item in TEXTS and not (form or is_safe):
                return lambda records: [data or b"" for data in read(records)]
            write: Callable[[Any], bytes] = _text(form) if item in TEXTS else _number(form)
            return lambda records: map(write, read(records))


_COLUMNS: Final[dict[Item, Callable[[Records], Iterable[Any]]]] = {
    Item.TOPIC: lambda records: repeat(records.partition.topic.encode(), len(records)),
    Item.KEY: lambda records: records.keys(),
    Item.VALUE: lambda records: records.values(),
    Item.PARTITION: lambda records: repeat(records.partition.partition, len(records)),
    Item.OFFSET: lambda records: records.offsets(),
    Item.TIMESTAMP: lambda records: records.timestamps(),
    Item.KEY_SIZE: lambda records: map(_size, records.keys()),
    Item.VALUE_SIZE: lambda records: map(_size, records.values()),
    Item.HEADER_COUNT: lambda records: map(len, records.headers()),
}


def _as_records(headers: Sequence[Header]) -> Records:
    """Wraps headers as records, with each header's name as the key, so that the record formatters can print them."""
    items: list[RawRecord] = [(0, 0, name.encode(errors="surrogateescape"), value, []) for name, value in headers]
    return FetchedRecords(TopicPartition("", 0), 0, items)


def _size(data: bytes | None) -> int:
    """Returns the length of `data` in bytes, or -1 for None."""
    return -1 if data is None else len(data)


def _text(form: str) -> Callable[[bytes | None], bytes]:
    match form:
        case "hex":
            return lambda data: (data or b"").hex().encode()
        case "base64":
            return lambda data: base64.b64encode(data or b"")
        case "json":
            return json_data
    return lambda data: shown(data or b"")


def _number(form: str) -> Callable[[int], bytes]:
    if form == ISO:
        return lambda number: (time_text(number) or "").encode()
    if not form:
        return b"%d".__mod__
    order, size = INTEGER_FORMS[form]
    end = 1 << size * 8

    def print_number(number: int) -> bytes:
        if number >= end - 1:  # the largest stands for -1, the size of null
            raise ClientError(f"{number} is too large for {form}")
        return (number % end).to_bytes(size, order)

    return print_number


def _as_list(headers: Sequence[Header], is_safe: bool) -> bytes:
    pairs = (name.encode(errors="surrogateescape") + b"=" + (value or b"") for name, value in headers)
    line = b",".join(pairs)
    return shown(line) if is_safe else line


def shown(data: bytes) -> bytes:
    """Returns text that is safe for a terminal: newlines stay, and other control characters are escaped."""
    return escape_lines(data.decode(errors="backslashreplace")).encode()
