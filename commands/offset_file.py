"""Reads group offsets from a file: the JSON of `barnabas group export`, or the CSV of Kafka's tools."""

from __future__ import annotations

import csv
import json
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, Final, NamedTuple

from client.errors import ClientError
from client.offsets import Offsets
from common.escaping import escape
from protocol.ids import TopicPartition


class Entry(NamedTuple):
    group: str | None
    """The group that the offset belongs to, or None if the entry applies to any group."""
    partition: TopicPartition
    offset: int
    type: object = None
    """The type of the group, or None if the file does not give it."""


def read_offsets(file: str) -> list[Entry]:
    """Reads the group offsets in a JSON or CSV file. Raises ClientError if the file is unreadable or malformed."""
    from config.definition import ConfigError
    from config.text_file import decode_unicode

    try:
        text = decode_unicode(Path(file).read_bytes(), "file of offsets")
    except OSError as error:
        raise ClientError(f"{file} cannot be read: {error.strerror}") from error
    except ConfigError as error:
        raise ClientError(f"{file}: {error}") from error
    try:
        return list(_from_json(file, text) if text.lstrip()[:1] in ("{", "[") else _from_csv(file, text))
    except csv.Error as error:
        raise ClientError(f"{file} holds no offsets: {error}") from None


def offsets_by_group(entries: Iterable[Entry], groups: Iterable[str]) -> dict[str, Offsets]:
    """Returns the offsets that the entries give for each of the groups. A later entry overrides an earlier one."""
    found: dict[str, Offsets] = {group: {} for group in groups}
    for entry in entries:
        if entry.group is None:
            for offsets in found.values():
                offsets[entry.partition] = entry.offset
        elif entry.group in found:
            found[entry.group][entry.partition] = entry.offset
    return found


def _from_csv(file: str, text: str) -> Iterator[Entry]:
    """Parses [GROUP,]TOPIC,PARTITION,OFFSET lines. Also accepts the forms in which spreadsheets save them: with
    semicolons or tabs, trailing empty cells, and a header row.
    """
    lines = text.splitlines()
    delimiter = next((each for each in _DELIMITERS if any(len(row) > 2 for row in _rows(lines, each))), ",")
    has_begun = False
    for row in _rows(lines, delimiter):
        heading = [cell.lower().replace("_", "-") for cell in row[-3:]]
        if not has_begun and heading in _HEADINGS:
            continue
        has_begun = True
        numbers = [_WHOLE.fullmatch(cell) for cell in row[-2:]]
        if len(row) not in (3, 4) or None in numbers or not row[-3]:
            odd = [cell for cell in row[-2:] if not _WHOLE.fullmatch(cell)]
            why = _ROUNDED if any(map(_FORMATTED.fullmatch, odd)) else ""
            why = ": a number is too large" if any(map(str.isdecimal, odd)) else why
            raise ClientError(f"{file}: {escape(delimiter.join(row))} is not TOPIC,PARTITION,OFFSET{why}")
        partition, offset = (int(number[1]) for number in numbers if number is not None)
        yield Entry(row[0] or None if len(row) == 4 else None, TopicPartition(row[-3], partition), offset)


_DELIMITERS: Final = (",", ";", "\t")
_HEADINGS: Final = (["topic", "partition", "offset"], ["topic", "partition", "new-offset"])
_WHOLE: Final = re.compile(r"(\d{1,19})(?:[.,]00?)?")
_FORMATTED: Final = re.compile(r"\d[\d\s.,'’]*(?:E\+?\d+)?", re.IGNORECASE)
_ROUNDED: Final = ": let the spreadsheet show numbers as plain digits, and save the file again"


def _rows(lines: Iterable[str], delimiter: str) -> Iterator[list[str]]:
    """Yields the non-empty rows, without trailing empty cells."""
    for cells in csv.reader(lines, delimiter=delimiter, skipinitialspace=True):
        row = [cell.strip() for cell in cells]
        while row and not row[-1]:
            row.pop()
        if row and not row[0].startswith("sep="):
            yield row


def _from_json(file: str, text: str) -> Iterator[Entry]:
    """Parses group offsets from JSON objects. The objects may be formatted in any way, and may be inside a list."""
    for number, found in enumerate(_objects(file, text), 1):
        try:
            entry = Entry(found.get("group"), TopicPartition(found["topic"], found["partition"]), found["offset"])
        except KeyError, AttributeError, TypeError:
            raise ClientError(f"{file}: object {number} has no topic, partition and offset") from None
        (topic, partition), offset = entry.partition, entry.offset
        if not isinstance(topic, str) or not isinstance(entry.group, str | None):
            raise ClientError(f"{file}: object {number}: topic and group must be strings")
        if not all(type(each) in (int, float) and each >= 0 and each % 1 == 0 for each in (partition, offset)):
            raise ClientError(f"{file}: object {number}: partition and offset must be numbers")
        yield Entry(entry.group, TopicPartition(topic, int(partition)), int(offset), found.get("type"))


def _objects(file: str, text: str) -> Iterator[Any]:
    decoder, at = json.JSONDecoder(), 0
    while found := _NEXT.match(text, at):
        try:
            value, at = decoder.raw_decode(text, found.end())
        except ValueError, RecursionError:
            line = text.count("\n", 0, found.end()) + 1
            raise ClientError(f"{file}: line {line} has no JSON with topic, partition and offset") from None
        yield from value if isinstance(value, list) else [value]


_NEXT: Final = re.compile(r"\s*,?\s*(?=\S)")
