"""Cuts a stream of bytes into the JSON objects that follow each other in it. Pure."""

from __future__ import annotations

import re
from codecs import BOM_UTF8
from collections.abc import Iterator
from typing import Final

from gateway.http.api import ApiError
from gateway.rest.errors import BAD_REQUEST, TOO_LARGE

# Possessive groups would be shorter, and match wrongly before Python 3.11.5.
_TEXT: Final = rb'[^"\\]*(?:\\.[^"\\]*)*'
_BETWEEN: Final = re.compile(rb"\s*(?:%b\s*)?" % BOM_UTF8)
_TO_BRACE: Final = re.compile(rb'[^"{}]*(?:"%b"[^"{}]*)*' % _TEXT, re.DOTALL)
"""It stops at a brace, or at the start of a string whose end has not come."""
_TO_QUOTE: Final = re.compile(_TEXT, re.DOTALL)
_OPEN, _QUOTE = b'{"'


class Splitter:
    def __init__(self, object_bytes_max: int) -> None:
        self._object_bytes_max = object_bytes_max
        self._held = bytearray()
        self._position = 0
        self._depth = 0
        self._is_in_string = False

    @property
    def held_bytes(self) -> int:
        """The size of the object that has begun and not ended."""
        return len(self._held)

    def objects(self, piece: bytes) -> Iterator[bytes]:
        """Yields the objects that end in this piece. Raises ApiError where the stream cannot go on."""
        self._held += piece
        while self._finds_end():
            found = bytes(self._held[: self._position])
            del self._held[: self._position]
            self._position = 0
            yield found
        if len(self._held) > self._object_bytes_max:
            raise ApiError(TOO_LARGE, f"A record can have {self._object_bytes_max} bytes of JSON, and this has more")

    def _finds_end(self) -> bool:
        held = self._held
        if self._depth == 0:
            del held[: _end_of(_BETWEEN, held, 0)]
            if held and held[0] != _OPEN:
                raise ApiError(BAD_REQUEST, "Records must be JSON objects one after another, without list or commas")
        while True:
            self._position = _end_of(_TO_QUOTE if self._is_in_string else _TO_BRACE, held, self._position)
            if self._position == len(held) or (self._is_in_string and held[self._position] != _QUOTE):
                return False
            byte = held[self._position]
            self._position += 1
            if byte == _QUOTE:
                self._is_in_string = not self._is_in_string
                continue
            self._depth += 1 if byte == _OPEN else -1
            if self._depth == 0:
                return True


def _end_of(pattern: re.Pattern[bytes], data: bytearray, position: int) -> int:
    found = pattern.match(data, position)
    assert found is not None
    return found.end()
