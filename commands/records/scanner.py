"""Parses an input stream into records, according to a `--format` template. This is the inverse of `printer.py`.

A field normally ends at the next literal text of the template. But if the template has the field's size before the
field, as in `%V %v`, that many bytes are read. Records that were printed with such a template can therefore be read
back, whatever bytes they contain.
"""

from __future__ import annotations

import base64
import binascii
from collections.abc import Callable, Iterator, Sequence
from itertools import chain, count, repeat
from typing import Final, Protocol

from admin.json_lines import parse_json_data
from admin.records import ProducerRecord
from admin.times import timestamp_ms
from client.errors import ClientError
from commands.records.template import (
    INTEGER_FORMS,
    ISO,
    SIZE_OF,
    TEXTS,
    Field,
    Headers,
    Item,
    Part,
    TemplateError,
    Text,
)
from common.escaping import escape

RECORD_BYTES_MAX: Final = 1 << 27
"""The size limit for an input record, far above any real record's size. Without it, input that has no delimiters could
fill the memory.
"""
SHOWN_MAX: Final = 40
SHORT_DELIMITER_BYTES: Final = 3
"""A delimiter up to this length is likely to occur by chance in a binary file."""
_SIZES: Final = {text: size for size, text in SIZE_OF.items()}


class Source(Protocol):
    def until(self, end: bytes, size: int, /) -> bytes:
        """Reads up to and including the next delimiter `end`, but at most `size` bytes.

        At the end of the input, the result may lack the delimiter.
        """

    def exactly(self, size: int, /) -> bytes:
        """Returns the requested number of bytes, or fewer at the end of the input."""

    def buffered(self) -> bytes:
        """Returns the next bytes that are available without waiting, and does not consume them."""


class TruncatedInputError(ClientError):
    """The input ends inside of a record."""


class _PartialRecord:
    """The fields of a record or header that have been parsed so far."""

    def __init__(self) -> None:
        self.texts: dict[Item, bytes | None] = {}
        self.numbers: dict[Item, int] = {}
        self.headers: list[tuple[str, bytes | None]] = []


class _Input:
    """Wraps the input stream of the record parser, and tracks whether any byte of the current record has been read."""

    def __init__(self, source: Source, *, is_begun: bool = False) -> None:
        self._source = source
        self.is_begun = is_begun

    def text(self, end: bytes, *, is_last: bool) -> bytes:
        """Reads up to the delimiter `end`, and returns the bytes before it.

        With `is_last` (the template's last field), the end of the input also counts as a delimiter.
        """
        data = self._source.until(end, RECORD_BYTES_MAX)
        self.is_begun |= bool(data)
        if data.endswith(end):
            return data.removesuffix(end)
        if len(data) == RECORD_BYTES_MAX:
            raise ClientError(f"{_format_text(end)} was not found within {RECORD_BYTES_MAX} bytes")
        if is_last and data:
            return data
        raise TruncatedInputError(f"has no {_format_text(end)}")

    def everything(self) -> bytes:
        data = self._source.exactly(RECORD_BYTES_MAX)
        self.is_begun |= bool(data)
        if len(data) == RECORD_BYTES_MAX:
            raise ClientError(f"it is longer than {RECORD_BYTES_MAX} bytes")
        if not self.is_begun:
            raise TruncatedInputError
        return data

    def exactly(self, size: int) -> bytes:
        if not 0 <= size <= RECORD_BYTES_MAX:
            raise ClientError(f"{size} is not a valid length")
        data = self._source.exactly(size) if size else b""
        self.is_begun |= bool(data)
        if len(data) < size:
            raise TruncatedInputError
        return data

    def literal(self, text: bytes, *, is_last: bool) -> None:
        data = self._source.exactly(len(text))
        self.is_begun |= bool(data)
        if data == text or (is_last and not data):
            return
        if text.startswith(data):
            raise TruncatedInputError(f"has no {_format_text(text)}")
        raise ClientError(f"{_format_text(data)} is where {_format_text(text)} should be")


class MemorySource:
    """A `Source` that reads from bytes in memory."""

    def __init__(self, text: bytes) -> None:
        self._text = text
        self._at = 0

    def until(self, end: bytes, size: int, /) -> bytes:
        found = self._text.find(end, self._at)
        return self.exactly(size if found < 0 else min(size, found + len(end) - self._at))

    def exactly(self, size: int, /) -> bytes:
        taken = self._text[self._at : self._at + size]
        self._at += len(taken)
        return taken

    def buffered(self) -> bytes:
        return self._text[self._at :]


type _Step = Callable[[_Input, _PartialRecord], None]


def records(parts: Sequence[Part], source: Source) -> Iterator[ProducerRecord]:
    """Parses an input into records by a `--format` template.

    Raises TemplateError if the format leaves the end of a field ambiguous.
    """
    last = parts[-1]
    if isinstance(last, Text) and not any(isinstance(part, Field) and _is_size_field(part) for part in parts):
        return _delimited_records(_split(source, last.text), _steps(parts[:-1]))
    return _records(source, _steps(parts))


def line_records(source: Source, key_separator: bytes | None) -> Iterator[ProducerRecord]:
    """Parses each line as a value, or as a key, `key_separator` and a value. Lines may end in CRLF."""
    lines = _split(source, b"\n")
    if key_separator is None:
        return map(ProducerRecord, map(bytes.removesuffix, lines, repeat(b"\r")))
    return _keyed_records(lines, key_separator)


def take_buffered(source: Source, end: bytes) -> list[bytes]:
    """Consumes the texts whose delimiter `end` has already arrived, and returns them without it. Never waits."""
    data = source.buffered()
    *texts, rest = data.split(end)
    source.exactly(len(data) - len(rest))
    return texts


def check_scannable(parts: Sequence[Part]) -> None:
    """Raises TemplateError if the `--format` template `parts` cannot be used to parse input into records."""
    if all(isinstance(part, Text) for part in parts):
        raise TemplateError("there is no such format: use csv, json, jsonl, or fields as in '%k %v\\n'")
    _steps(parts)


def has_short_delimiter(parts: Sequence[Part]) -> bool:
    """Whether the template would cut binary data at arbitrary places. One with a size field is made for such data."""
    if any(isinstance(part, Field) and _is_size_field(part) for part in parts):
        return False
    return any(isinstance(part, Text) and len(part.text) <= SHORT_DELIMITER_BYTES for part in parts)


def _is_size_field(field: Field) -> bool:
    return field.form in INTEGER_FORMS or field.item in SIZE_OF or field.item is Item.HEADER_COUNT


def _split(source: Source, end: bytes) -> Iterator[bytes]:
    """Yields the text of each record, without the delimiter `end`. It waits for input only when it has no text left."""

    def read_chunks() -> Iterator[list[bytes]]:
        number = 1
        while (first := _read(source, number, lambda taken: taken.text(end, is_last=True))) is not None:
            chunk = [first, *take_buffered(source, end)]
            number += len(chunk)
            yield chunk

    return chain.from_iterable(read_chunks())


def _keyed_records(lines: Iterator[bytes], separator: bytes) -> Iterator[ProducerRecord]:
    for number, line in enumerate(lines, 1):
        key, found, value = line.partition(separator)
        if not found:
            raise ClientError(f"Record {number}: {_format_text(line)} has no {_format_text(separator)}")
        yield ProducerRecord(value.removesuffix(b"\r"), key)


def _delimited_records(texts: Iterator[bytes], steps: Sequence[_Step]) -> Iterator[ProducerRecord]:
    """Parses each text on its own, which keeps a malformed record from consuming part of the next record."""
    for number, text in enumerate(texts, 1):
        try:
            yield _record(_Input(MemorySource(text), is_begun=True), steps)
        except TruncatedInputError as error:
            raise ClientError(f"Record {number}: {_format_text(text)} {error}") from None
        except ClientError as error:
            raise ClientError(f"Record {number}: {error}") from None


def _record(taken: _Input, steps: Sequence[_Step]) -> ProducerRecord:
    found = _PartialRecord()
    for step in steps:
        step(taken, found)
    topic = found.texts.get(Item.TOPIC)
    return ProducerRecord(
        found.texts.get(Item.VALUE),
        found.texts.get(Item.KEY),
        found.headers,
        None if topic is None else topic.decode(errors="replace"),
        found.numbers.get(Item.PARTITION),
        found.numbers.get(Item.TIMESTAMP),
    )


def _records(source: Source, steps: Sequence[_Step]) -> Iterator[ProducerRecord]:
    for number in count(1):
        if (record := _read(source, number, lambda taken: _record(taken, steps))) is None:
            return
        yield record


def _read[Parsed](source: Source, number: int, parse: Callable[[_Input], Parsed]) -> Parsed | None:
    """Reads one record with `parse`, and adds its number to any error. Returns None at the end of the input."""
    taken = _Input(source)
    try:
        return parse(taken)
    except TruncatedInputError:
        if taken.is_begun:
            raise TruncatedInputError(f"The input ends in the middle of record {number}") from None
        return None
    except ClientError as error:
        raise ClientError(f"Record {number}: {error}") from None


def _steps(parts: Sequence[Part], *, is_inside: bool = False) -> list[_Step]:
    """Compiles a template into the steps that parse one record.

    With `is_inside`, the template is the content of `%h{...}`, and the steps parse one header.
    """
    steps: list[_Step] = []
    known: set[Item] = set()
    index = 0
    while index < len(parts):
        part, following = parts[index], parts[index + 1] if index + 1 < len(parts) else None
        end = following.text if isinstance(following, Text) else None
        is_last = index + 2 >= len(parts) and not is_inside
        is_bounded = True
        match part:
            case Text(text):
                steps.append(_literal(text, is_last=index + 1 == len(parts) and not is_inside))
            case Headers(inside) if inside is not None:
                if Item.HEADER_COUNT not in known:
                    raise TemplateError("%h{...} needs %H before it, the number of headers")
                steps.append(_repeat_step(_steps(inside, is_inside=True)))
            case Field(item, form) if form in INTEGER_FORMS:
                known.add(item)
                steps.append(_binary(item, form))
            case Field(item, "") if _SIZES.get(item) in known:
                steps.append(_sized_step(item))
            case Field() | Headers():
                is_bounded = False
                if end is None and (following is not None or is_inside):
                    raise TemplateError("its end is ambiguous: put some text after it, or its size before it")
                if isinstance(part, Field):
                    known.add(part.item)
                steps.append(_delimited_step(part, end, is_last=is_last))
        index += 1 if is_bounded or end is None else 2
    return steps


def _literal(text: bytes, *, is_last: bool) -> _Step:
    return lambda taken, found: taken.literal(text, is_last=is_last)


def _repeat_step(steps: Sequence[_Step]) -> _Step:
    def step(taken: _Input, found: _PartialRecord) -> None:
        for _ in range(found.numbers[Item.HEADER_COUNT]):
            header = _PartialRecord()
            for each in steps:
                each(taken, header)
            name = header.texts.get(Item.KEY) or b""
            found.headers.append((name.decode(errors="replace"), header.texts.get(Item.VALUE)))

    return step


def _binary(item: Item, form: str) -> _Step:
    order, size = INTEGER_FORMS[form]

    def step(taken: _Input, found: _PartialRecord) -> None:
        number = int.from_bytes(taken.exactly(size), order)
        found.numbers[item] = -1 if number == (1 << size * 8) - 1 else number

    return step


def _sized_step(item: Item) -> _Step:
    size_item = _SIZES[item]

    def step(taken: _Input, found: _PartialRecord) -> None:
        size = found.numbers[size_item]
        found.texts[item] = None if size == -1 else taken.exactly(size)

    return step


def _delimited_step(part: Field | Headers, end: bytes | None, *, is_last: bool) -> _Step:
    """Returns the parser step that reads one field up to the delimiter `end`. If `end` is None, the step reads to the
    end of the input.
    """

    def text_of(taken: _Input) -> bytes:
        return taken.everything() if end is None else taken.text(end, is_last=is_last)

    if isinstance(part, Headers):
        return lambda taken, found: found.headers.extend(_pairs(text_of(taken)))
    item, form = part
    size_item = _SIZES.get(item)

    def read_text(taken: _Input, found: _PartialRecord) -> None:
        text = text_of(taken)
        is_null = size_item is not None and found.numbers.get(size_item) == -1
        found.texts[item] = None if is_null else _text(text, form) if form else text

    def read_number(taken: _Input, found: _PartialRecord) -> None:
        found.numbers[item] = _number(text_of(taken), form)

    return read_text if item in TEXTS else read_number


def _pairs(text: bytes) -> Iterator[tuple[str, bytes | None]]:
    for pair in text.split(b",") if text else []:
        name, found, value = pair.partition(b"=")
        if not found:
            raise ClientError(f"{_format_text(pair)} is not a header: it must be NAME=VALUE")
        yield name.decode(errors="replace"), value


def _text(text: bytes, form: str) -> bytes | None:
    try:
        match form:
            case "hex":
                return binascii.unhexlify(text)
            case "base64":
                return base64.b64decode(text, validate=True)
            case "json":
                return parse_json_data(text)
    except binascii.Error as error:
        raise ClientError(f"{_format_text(text)} is no {form}: {error}") from None
    return text


def _number(text: bytes, form: str) -> int:
    if form == ISO:
        return timestamp_ms(text.decode(errors="replace"))
    try:
        return int(text)
    except ValueError:
        raise ClientError(f"{_format_text(text)} is not a number") from None


def _format_text(text: bytes) -> str:
    cut = text[:SHOWN_MAX].decode(errors="backslashreplace")
    return f"'{escape(cut)}{'...' if len(text) > SHOWN_MAX else ''}'"
