"""Decodes a Protobuf message without its schema, as `protoc --decode_raw` does.

The wire format has field numbers but no types. So a varint is shown as a signed 64-bit integer, and a fixed-width
number in hexadecimal. Bytes are shown as text if they are printable. Otherwise they are shown as a nested message if
they parse as one, and as Base64 if they do not.
"""

from __future__ import annotations

import base64
from contextlib import suppress
from typing import Any

from schemas.errors import InvalidValueError
from schemas.limits import Budget, LimitExceededError, translate_limit_errors, value_budget

_MAX_DEPTH = 100
_VARINT, _FIXED64, _SIZED, _GROUP_START, _GROUP_END, _FIXED32 = range(6)
_WHITESPACE = str.maketrans("", "", "\t\r\n")


def decode_fields(data: bytes) -> dict[str, Any]:
    """Decodes a Protobuf message without a schema, and returns its field values by field number.

    The values of a field that occurs more than once are collected in a list. Raises InvalidValueError.
    """
    with translate_limit_errors(InvalidValueError):
        return _Reader(memoryview(data), value_budget()).message(1)


class _Reader:
    def __init__(self, data: memoryview, budget: Budget) -> None:
        self._data = data
        self._position = 0
        self._budget = budget

    def message(self, depth: int, group: int | None = None) -> dict[str, Any]:
        if depth > _MAX_DEPTH:
            raise LimitExceededError(f"The value is nested deeper than the limit of {_MAX_DEPTH} messages.")
        fields: dict[str, list[Any]] = {}
        while group is not None or self._position < len(self._data):
            self._budget.spend()
            start = self._position
            number, wire_type = divmod(self._varint(), 8)
            if wire_type == _GROUP_END and number == group:
                break
            if not 0 < number < 1 << 29 or wire_type in (_GROUP_END, 6, 7):
                raise InvalidValueError(f"Byte {start} does not begin a field.")
            fields.setdefault(str(number), []).append(self._value(number, wire_type, depth))
        return {number: values[0] if len(values) == 1 else values for number, values in fields.items()}

    def _value(self, number: int, wire_type: int, depth: int) -> Any:
        if wire_type == _VARINT:
            value = self._varint()
            return value - (1 << 64) if value >> 63 else value
        if wire_type == _GROUP_START:
            return self.message(depth + 1, number)
        if wire_type != _SIZED:
            return "0x" + bytes(self._take(number, 4 if wire_type == _FIXED32 else 8))[::-1].hex()
        body = self._take(number, self._varint())
        text = None
        with suppress(UnicodeDecodeError):
            text = str(body, "utf-8")
        if text is not None and text.isprintable():
            return text
        with suppress(InvalidValueError):
            return _Reader(body, self._budget).message(depth + 1)
        if text is not None and text.translate(_WHITESPACE).isprintable():
            return text
        return {"base64": base64.b64encode(body).decode()}

    def _take(self, number: int, size: int) -> memoryview:
        left = len(self._data) - self._position
        if size > left:
            raise InvalidValueError(f"Field {number} claims {size:,} bytes, but {left:,} are left.")
        self._position += size
        return self._data[self._position - size : self._position]

    def _varint(self) -> int:
        number = 0
        for count, byte in enumerate(self._data[self._position : self._position + 10]):
            number |= (byte & 0x7F) << 7 * count
            if byte < 0x80 and not number >> 64:
                self._position += count + 1
                return number
        raise InvalidValueError(f"The number at byte {self._position} is cut off, or has more than 64 bits.")
