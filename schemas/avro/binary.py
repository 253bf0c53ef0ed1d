"""The primitives of Avro's binary encoding."""

from __future__ import annotations

from typing import NoReturn

from schemas.errors import MismatchError
from schemas.limits import MAX_VALUE_PARTS, too_many_parts

_CUT_OFF = "is cut off, or has a number of more than 64 bits"


class Input:
    """The decoder's input: the bytes of one Avro value, and the read position.

    It also counts how many more fields and elements may be decoded, so that a crafted value cannot cause unbounded
    work.
    """

    __slots__ = ("data", "parts", "position", "trial_parts")

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.position = 0
        self.parts = self.trial_parts = MAX_VALUE_PARTS

    def spend(self, parts: int) -> None:
        self.parts -= parts
        if self.parts < 0:
            raise too_many_parts()

    def take(self, size: int) -> bytes:
        start = self.position
        data = self.data[start : start + size]
        if len(data) != size:
            self.refuse_size(size)
        self.position = start + size
        return data

    def refuse_size(self, size: int) -> NoReturn:
        raise MismatchError(f"claims {size:,} bytes, but {len(self.data) - self.position:,} are left")


class Output:
    """The encoder's output: the bytes written so far.

    It also counts how many more fields and elements may be encoded, so that a crafted value cannot cause unbounded
    work.
    """

    __slots__ = ("data", "parts")

    def __init__(self, parts: int = MAX_VALUE_PARTS) -> None:
        self.data = bytearray()
        self.parts = parts

    def spend(self, parts: int) -> None:
        self.parts -= parts
        if self.parts < 0:
            raise too_many_parts()


def read_long(source: Input, depth: int) -> int:
    data, position = source.data, source.position
    try:
        number = byte = data[position]
        if byte > 0x7F:
            number &= 0x7F
            for shift in (7, 14, 21, 28, 35, 42, 49, 56, 63):
                position += 1
                byte = data[position]
                if byte < 0x80:
                    number |= byte << shift
                    break
                number |= (byte & 0x7F) << shift
            if byte > 0x7F or (shift == 63 and byte > 1):
                raise MismatchError(_CUT_OFF)
    except IndexError:
        raise MismatchError(_CUT_OFF) from None
    source.position = position + 1
    return ~(number >> 1) if number & 1 else number >> 1


def read_bytes(source: Input, depth: int) -> bytes:
    return source.take(read_long(source, depth))


def read_string(source: Input, depth: int) -> str:
    data, position = source.data, source.position
    try:
        # Fast path: a size below 64 is one even byte.
        if position < len(data) and not (byte := data[position]) & 0x81:
            end = position + 1 + (byte >> 1)
            if end <= len(data):
                source.position = end
                return data[position + 1 : end].decode()
        return source.take(read_long(source, depth)).decode()
    except UnicodeDecodeError:
        raise MismatchError("has a string that is not UTF-8") from None


def append_long(data: bytearray, number: int) -> None:
    number = (number << 1) ^ (number >> 63)
    while number > 0x7F:
        data.append(number & 0x7F | 0x80)
        number >>= 7
    data.append(number)


def long_bytes(number: int) -> bytes:
    data = bytearray()
    append_long(data, number)
    return bytes(data)
