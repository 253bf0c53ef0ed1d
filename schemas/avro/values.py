"""JSON values to Avro's binary encoding, and back.

Plain JSON has the bare value for a union, and a text for a logical type. Avro's JSON encoding has `{"branch": value}`,
and the underlying type. Both write bytes as a string with one character, U+0000 to U+00FF, for each byte.
"""

from __future__ import annotations

import math
import struct
from decimal import Decimal
from typing import Any

from schemas.avro.logical import readable, underlying
from schemas.avro.types import INTEGER_RANGES, NO_DEFAULT, Type
from schemas.errors import InvalidValueError, MismatchError
from schemas.json_text import name_of_non_finite, shortest_float
from schemas.limits import CHARACTERS_PER_PART, CONTAINER_PARTS, check_depth, value_budget

_FLOATS = {"float": struct.Struct("<f"), "double": struct.Struct("<d")}
_NON_FINITE = ("NaN", "Infinity", "-Infinity")


def encode(root: Type, value: Any, avro_json: bool) -> bytes:
    encoder = _Encoder(avro_json)
    encoder.write(root, value, 0)
    return bytes(encoder.out)


def decode(root: Type, data: bytes, avro_json: bool) -> Any:
    decoder = _Decoder(data, avro_json)
    value = decoder.read(root, 0)
    if decoder.position < len(data):
        raise InvalidValueError(f"The value ends after {decoder.position:,} of its {len(data):,} bytes.")
    return value


class _Encoder:
    def __init__(self, avro_json: bool) -> None:
        self.out = bytearray()
        self._avro_json = avro_json
        self._budget = value_budget()

    def write(self, type_: Type, value: Any, depth: int) -> None:
        self._budget.spend()
        kind = type_.kind
        if type_.properties and not (self._avro_json and isinstance(value, str) and kind in ("bytes", "fixed")):
            try:
                value = underlying(type_, value)
            except ValueError as error:
                raise MismatchError(str(error), value) from None
        if kind == "union":
            self._union(type_, value, depth)
        elif kind == "string" and isinstance(value, str):
            self._write_sized(_encode_text(value, "utf-8"))
        elif kind in INTEGER_RANGES and (number := _integer(value)) is not None and number in INTEGER_RANGES[kind]:
            self._long(number)
        elif kind in _FLOATS and (_is_number(value) or value in _NON_FINITE):
            self._float(kind, value)
        elif kind == "boolean" and isinstance(value, bool):
            self.out.append(value)
        elif kind == "record" and isinstance(value, dict):
            self._record(type_, value, depth + 1)
        elif (kind == "array" and isinstance(value, list)) or (kind == "map" and isinstance(value, dict)):
            self._blocks(type_.members[0], value, depth + 1)
        elif kind == "enum" and isinstance(value, str):
            if value not in type_.symbols:
                raise MismatchError(f"is not a symbol of the {type_}", value)
            self._long(type_.symbols[value])
        elif kind in ("bytes", "fixed") and isinstance(value, str | bytes):
            self._bytes(type_, value if isinstance(value, bytes) else _encode_text(value, "latin-1"))
        elif kind != "null" or value is not None:
            raise MismatchError(f"is not of type {type_}", value)

    def _long(self, number: int) -> None:
        number = (number << 1) ^ (number >> 63)
        while number > 0x7F:
            self.out.append(number & 0x7F | 0x80)
            number >>= 7
        self.out.append(number)

    def _write_sized(self, data: bytes) -> None:
        # Defaults and attempts at branches can write one long string many times.
        self._budget.spend(len(data) // CHARACTERS_PER_PART)
        self._long(len(data))
        self.out += data

    def _float(self, kind: str, value: Any) -> None:
        try:
            self.out += _FLOATS[kind].pack(float(value))
        except OverflowError:
            raise MismatchError(f"is too large for a {kind}", value) from None

    def _bytes(self, type_: Type, data: bytes) -> None:
        if type_.kind == "bytes":
            self._write_sized(data)
        elif len(data) == type_.size:
            self._budget.spend(len(data) // CHARACTERS_PER_PART)
            self.out += data
        else:
            raise MismatchError(f"has {len(data)} bytes, and the {type_} has {type_.size}")

    def _record(self, record: Type, value: dict[str, Any], depth: int) -> None:
        check_depth(depth, "value")
        self._budget.spend(len(value) // 4)
        for name in value:
            if name not in record.fields:
                raise MismatchError(f"is not in the {record}").at(str(name))
        for name, field in record.fields.items():
            try:
                if name in value:
                    self.write(field.type, value[name], depth)
                elif field.default is NO_DEFAULT:
                    raise MismatchError("is missing and has no default")
                else:
                    self._default(field.type, field.default, depth)
            except MismatchError as misfit:
                raise misfit.at(name) from None

    def _default(self, type_: Type, default: Any, depth: int) -> None:
        """The default of a decimal is its bytes, also if they look like digits."""
        before, self._avro_json = self._avro_json, True
        try:
            self.write(type_, default, depth)
        finally:
            self._avro_json = before

    def _blocks(self, member: Type, values: list[Any] | dict[str, Any], depth: int) -> None:
        check_depth(depth, "value")
        if values:
            self._long(len(values))
        for key, value in values.items() if isinstance(values, dict) else enumerate(values):
            try:
                if isinstance(values, dict):
                    self._write_sized(_encode_text(str(key), "utf-8"))
                self.write(member, value, depth)
            except MismatchError as misfit:
                raise misfit.at(key) from None
        self.out.append(0)

    def _union(self, union: Type, value: Any, depth: int) -> None:
        self._budget.spend(len(union.members) // 4)
        bare = [(index, value) for index, branch in enumerate(union.members) if _may_hold(branch, value)]
        if isinstance(value, float | Decimal):
            # A float would lose digits that another branch keeps.
            bare.sort(key=lambda attempt: union.members[attempt[0]].kind != "double")
        elif isinstance(value, int):
            bare.sort(key=lambda attempt: union.members[attempt[0]].kind in _FLOATS)
        elif isinstance(value, dict):
            # A record that needs its defaults would add fields that another branch does without.
            bare.sort(key=lambda attempt: len(union.members[attempt[0]].fields) > len(value))
        tagged = _tagged(union, value)
        start = len(self.out)
        mismatches = []
        for index, inner in tagged + bare if self._avro_json else bare + tagged:
            try:
                self._long(index)
                return self.write(union.members[index], inner, depth)
            except MismatchError as misfit:
                del self.out[start:]
                mismatches.append((inner is not value, len(misfit.steps), misfit))
        if len(mismatches) == 1 or any(named or steps for named, steps, _ in mismatches):
            raise max(mismatches, key=lambda each: each[:2])[2]
        raise MismatchError(f"fits no branch of {union}", value)


def _tagged(union: Type, value: Any) -> list[tuple[int, Any]]:
    if not isinstance(value, dict) or len(value) != 1:
        return []
    [(label, inner)] = value.items()
    exact = [(index, inner) for index, branch in enumerate(union.members) if branch.label == label]
    return exact or [(index, inner) for index, branch in enumerate(union.members) if branch.short_name == label != ""]


def _may_hold(branch: Type, value: Any) -> bool:
    if value is None or branch.kind == "null":
        return value is None and branch.kind == "null"
    if isinstance(value, dict) or branch.kind in ("record", "map"):
        return isinstance(value, dict) and branch.kind in ("record", "map")
    return isinstance(value, list) == (branch.kind == "array")


def _is_number(value: Any) -> bool:
    return isinstance(value, int | float | Decimal) and not isinstance(value, bool)


def _integer(value: Any) -> int | None:
    """JSON does not tell 1 from 1.0."""
    if type(value) is int:
        return value
    return int(value) if isinstance(value, float) and value.is_integer() and abs(value) <= 2**53 else None


def _encode_text(text: str, encoding: str) -> bytes:
    try:
        return text.encode(encoding)
    except UnicodeEncodeError as error:
        cause = "is half of a surrogate pair" if encoding == "utf-8" else "stands for no byte: bytes end at U+00FF"
        raise MismatchError(f"has the character U+{ord(text[error.start]):04X}, which {cause}") from None


class _Decoder:
    def __init__(self, data: bytes, avro_json: bool) -> None:
        self._data = data
        self.position = 0
        self._avro_json = avro_json
        self._budget = value_budget()
        self._symbols: dict[Type, list[str]] = {}

    def read(self, type_: Type, depth: int) -> Any:
        match type_.kind:
            case "string":
                return self._string()
            case "union":
                return self._union(type_, depth)
            case "int" | "long":
                number = self._long()
                if number not in INTEGER_RANGES[type_.kind]:
                    raise MismatchError(f"has {number}, which is not of type {type_}")
                return self._readable(type_, number) or number
            case "record":
                return self._record(type_, depth + 1)
            case "null":
                return None
            case "boolean":
                return self._position_in(self._take(1)[0], 2, "a boolean") == 1
            case "float" | "double":
                return self._float(type_.kind)
            case "enum":
                return self._symbol(type_)
            case "array" | "map":
                return self._blocks(type_, depth + 1)
        data = self._take(type_.size if type_.kind == "fixed" else self._long())
        return self._readable(type_, data) or data.decode("latin-1")

    def _readable(self, type_: Type, raw: int | bytes) -> str | None:
        text = readable(type_, raw) if type_.properties and not self._avro_json else None
        if text:
            self._budget.spend(1 + len(text) // CHARACTERS_PER_PART)
        return text

    def _take(self, size: int) -> bytes:
        if not 0 <= size <= len(self._data) - self.position:
            raise MismatchError(f"claims {size:,} bytes, but {len(self._data) - self.position:,} are left")
        self.position += size
        return self._data[self.position - size : self.position]

    def _long(self) -> int:
        number = 0
        for count, byte in enumerate(self._data[self.position : self.position + 10]):
            number |= (byte & 0x7F) << 7 * count
            if byte < 0x80:
                self.position += count + 1
                return (number >> 1) ^ -(number & 1)
        raise MismatchError("is cut off, or has a number of more than 64 bits")

    def _string(self) -> str:
        try:
            return self._take(self._long()).decode()
        except UnicodeDecodeError:
            raise MismatchError("has a string that is not UTF-8") from None

    def _float(self, kind: str) -> float | str:
        number: float = _FLOATS[kind].unpack(self._take(_FLOATS[kind].size))[0]
        if not math.isfinite(number):
            return name_of_non_finite(number)
        return shortest_float(number) if kind == "float" else number

    @staticmethod
    def _position_in(position: int, count: int, owner: object) -> int:
        if not 0 <= position < count:
            raise MismatchError(f"has the number {position}, which stands for nothing in {owner}")
        return position

    def _symbol(self, enum: Type) -> str:
        if enum not in self._symbols:
            self._symbols[enum] = list(enum.symbols)
        symbol = self._symbols[enum][self._position_in(self._long(), len(enum.symbols), enum)]
        self._budget.spend(len(symbol) // CHARACTERS_PER_PART)
        return symbol

    def _union(self, union: Type, depth: int) -> Any:
        branch = union.members[self._position_in(self._long(), len(union.members), union)]
        value = self.read(branch, depth)
        if not self._avro_json or value is None:
            return value
        self._budget.spend(CONTAINER_PARTS + len(branch.name) // CHARACTERS_PER_PART)
        return {branch.label: value}

    def _record(self, record: Type, depth: int) -> dict[str, Any]:
        check_depth(depth, "value")
        self._budget.spend(CONTAINER_PARTS + len(record.fields) + sum(map(len, record.fields)) // CHARACTERS_PER_PART)
        value = {}
        for name, field in record.fields.items():
            try:
                value[name] = self.read(field.type, depth)
            except MismatchError as misfit:
                raise misfit.at(name) from None
        return value

    def _blocks(self, type_: Type, depth: int) -> list[Any] | dict[str, Any]:
        check_depth(depth, "value")
        self._budget.spend(CONTAINER_PARTS)
        keys: list[str] = []
        values: list[Any] = []
        while count := self._long():
            if count < 0:
                self._long()  # The block's size in bytes, for readers that skip it.
            self._budget.spend(abs(count))
            for _ in range(abs(count)):
                if type_.kind == "map":
                    keys.append(self._string())
                try:
                    values.append(self.read(type_.members[0], depth))
                except MismatchError as misfit:
                    raise misfit.at(keys[-1] if keys else len(values)) from None
        return dict(zip(keys, values, strict=True)) if type_.kind == "map" else values
