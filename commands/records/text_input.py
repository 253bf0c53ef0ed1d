"""Converts text input to UTF-8 from the encodings that are common in editors, in spreadsheets and on Windows."""

from __future__ import annotations

import codecs
from collections.abc import Iterator
from typing import Final, Protocol

from client.errors import ClientError
from commands.records.scanner import RECORD_BYTES_MAX, Source, take_buffered
from commands.result_rule import ResultRule
from common.file_signatures import SIGNATURE_BYTES_MAX, find_binary_format
from common.text_encoding import MARKED, detect_encoding


class Stream(Source, Protocol):
    signal: int | None

    def peek(self, size: int, /) -> bytes:
        """Returns up to `size` bytes without consuming them. Blocks only until one byte is available."""

    def peek_line(self, size: int, /) -> bytes:
        """Like `peek`, but waits for `size` bytes or the end of a line."""


def as_utf8(stream: Stream, charset: str | None, *, is_text: bool, rule: ResultRule | None = None) -> Source:
    """Returns a source that yields the stream's content in UTF-8. A byte order mark overrides `charset`.

    If `is_text` is set, the function also detects UTF-16 without a byte order mark.

    Raises ClientError for a known binary file format. Plain lines may be binary, so for them `rule` can accept it.
    """
    start = stream.peek_line(SIGNATURE_BYTES_MAX)
    reject_binary(start, None if is_text else rule)
    encoding: str = detect_encoding(start)
    # A plain line may be binary, and begin with the zero bytes of a UTF-32 mark.
    is_marked = encoding in MARKED and (is_text or start[0] != 0)
    if not is_marked and (charset or not is_text):
        encoding = charset or "utf-8"
    elif encoding == "utf-8-sig":
        stream.exactly(len(codecs.BOM_UTF8))
        return stream
    return stream if encoding == "utf-8" else _Transcoder(stream, encoding)


def reject_binary(start: bytes, rule: ResultRule | None) -> None:
    """Raises ClientError if an input that begins with `start` has a known binary format, unless `rule` accepts it."""
    binary = find_binary_format(start)
    if binary is None:
        return
    problem = f"The input is {binary.name}, and not lines of text"
    remedy = binary.remedy or "To write a whole file as one record, use `-f %v`"
    if rule is None:
        raise ClientError(f"{problem}. {remedy}")
    rule.reject(f"{problem}, so each record is an arbitrary piece of it", remedy=remedy)


def lines_of(source: Source) -> Iterator[bytes]:
    """Yields the input's lines with their line ends. Raises ClientError for a line that is too long."""
    while line := source.until(b"\n", RECORD_BYTES_MAX):
        if len(line) == RECORD_BYTES_MAX:
            raise ClientError(f"The input has a line of more than {RECORD_BYTES_MAX >> 20} MB")
        # Files that were joined have a mark in the middle, and editors of DOS end a file with Ctrl-Z.
        yield line.removeprefix(codecs.BOM_UTF8).removesuffix(b"\x1a")
        yield from [each.removeprefix(codecs.BOM_UTF8) + b"\n" for each in take_buffered(source, b"\n")]


class _Transcoder:
    _CHUNK_BYTES: Final = 1 << 16

    def __init__(self, stream: Stream, encoding: str) -> None:
        self._stream = stream
        self._encoding = encoding
        self._decoder = codecs.getincrementaldecoder(encoding)()
        self._read = bytearray()

    def until(self, end: bytes, size: int, /) -> bytes:
        searched = 0
        while (found := self._read.find(end, searched)) < 0 and len(self._read) < size:
            searched = max(0, len(self._read) - len(end) + 1)
            if not self._read_more():
                # A piece that a signal has cut off is not a record.
                return self._take(size) if self._stream.signal is None else b""
        return self._take(size if found < 0 else min(size, found + len(end)))

    def exactly(self, size: int, /) -> bytes:
        while len(self._read) < size and self._read_more():
            pass
        return self._take(size)

    def buffered(self) -> bytes:
        return bytes(self._read)

    def _read_more(self) -> bool:
        data = self._stream.exactly(len(self._stream.peek(self._CHUNK_BYTES)))
        try:
            self._read += self._decoder.decode(data, final=not data and self._stream.signal is None).encode()
        except UnicodeError as error:
            raise ClientError(f"The input is not valid {self._encoding}: {getattr(error, 'reason', error)}") from None
        return bool(data)

    def _take(self, size: int) -> bytes:
        taken = bytes(self._read[:size])
        del self._read[:size]
        return taken
