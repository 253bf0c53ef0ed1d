"""Decodes Avro's binary encoding to JSON values. Encoding such a value with `encoder.py` gives the original bytes."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any

from schemas.avro.binary import Input, Output, read_bytes, read_long, read_string
from schemas.avro.encoder import FLOATS, Encoder
from schemas.avro.logical import text_reader
from schemas.avro.types import Type
from schemas.errors import InvalidValueError, MismatchError
from schemas.json_text import name_of_non_finite, shortest_float
from schemas.limits import CHARACTERS_PER_PART, CONTAINER_PARTS, MAX_DEPTH, check_depth, too_many_parts

type Reader = Callable[[Input, int], Any]


class Decoder:
    def __init__(self, plain: Encoder | None, override: Type | None = None) -> None:
        """Creates a decoder.

        `plain` selects the kind of JSON to produce:

        - If it is None, the decoder produces Avro's JSON encoding, in which a union is `{"branch": value}`.
        - If it is an `Encoder` for plain JSON, the decoder produces plain JSON, in which a union is its bare value.

        `override` is an alternative definition of a named type. The decoder uses it in place of the schema's own
        definition of that name.
        """
        self._plain = plain
        self._override = override
        self._readers: dict[Type, Reader] = {}

    def decode(self, root: Type, data: bytes) -> Any:
        source = Input(data)
        value = self._reader(root)(source, 0)
        if source.position < len(data):
            raise InvalidValueError(f"The value ends after {source.position:,} of its {len(data):,} bytes.")
        return value

    def _reader(self, type_: Type) -> Reader:
        reader = self._readers.get(type_)
        if reader is None:
            reader = self._readers[type_] = self._build(type_)
        return reader

    def _build(self, type_: Type) -> Reader:
        if self._override and type_.name == self._override.name:
            type_ = self._override
        match type_.kind:
            case "record":
                return self._record(type_)
            case "union":
                return self._union(type_)
            case "array" | "map":
                return _blocks(self._reader(type_.members[0]), is_map=type_.kind == "map")
            case "enum":
                return _enum(type_)
            case "float" | "double":
                return _float(type_.kind)
            case "bytes" | "fixed":
                read: Reader = read_bytes if type_.kind == "bytes" else lambda source, _: source.take(type_.size)
                return _bytes(read, text_reader(type_, self._plain is None))
        read, text_of = _PRIMITIVES[type_.kind], text_reader(type_, self._plain is None)
        return read if text_of is None else lambda source, depth: text_of(raw := read(source, depth)) or raw

    def _record(self, record: Type) -> Reader:
        parts = CONTAINER_PARTS + len(record.fields) + sum(map(len, record.fields)) // CHARACTERS_PER_PART
        # Records may form a chain that is longer than the stack, so their fields are built when a value reaches them.
        readers: list[tuple[str, Reader]] | None = None

        def read(source: Input, depth: int) -> dict[str, Any]:
            nonlocal readers
            depth += 1
            if depth > MAX_DEPTH:
                check_depth(depth, "value")
            source.parts -= parts
            if source.parts < 0:
                raise too_many_parts()
            if readers is None:
                readers = [(name, self._reader(field.type)) for name, field in record.fields.items()]
            value = {}
            try:
                for name, read_field in readers:
                    value[name] = read_field(source, depth)
            except MismatchError as mismatch:
                raise mismatch.at(name) from None
            return value

        return read

    def _union(self, union: Type) -> Reader:
        readers = [self._branch(union, index) for index in range(len(union.members))]

        def read(source: Input, depth: int) -> Any:
            index = read_long(source, depth)
            if not 0 <= index < len(readers):
                raise _no_such_position(index, union)
            return readers[index](source, depth)

        return read

    def _branch(self, union: Type, index: int) -> Reader:
        branch = union.members[index]
        read, rules = self._reader(branch), self._plain and self._plain.union(union)
        if branch.kind == "null" or (rules and not rules.has_rivals):
            return read
        label, parts = branch.label, CONTAINER_PARTS + len(branch.name) // CHARACTERS_PER_PART

        def read_with_name(source: Input, depth: int) -> Any:
            value = read(source, depth)
            if rules:
                trial = Output(source.trial_parts)
                needs_name = rules.needs_name(trial, index, value, depth)
                source.trial_parts = trial.parts
                if not needs_name:
                    return value
            source.spend(parts)
            return {label: value}

        return read_with_name


def _no_such_position(position: int, owner: object) -> MismatchError:
    return MismatchError(f"has the number {position}, which stands for nothing in {owner}")


def _blocks(read_item: Reader, *, is_map: bool) -> Reader:
    def read(source: Input, depth: int) -> Any:
        depth += 1
        if depth > MAX_DEPTH:
            check_depth(depth, "value")
        source.spend(CONTAINER_PARTS)
        items: Any = {} if is_map else []
        while count := read_long(source, depth):
            if count < 0:
                count = -count
                read_long(source, depth)  # The block's size in bytes, for readers that skip it.
            source.spend(count)
            for _ in range(count):
                key = read_string(source, depth) if is_map else None
                try:
                    item = read_item(source, depth)
                except MismatchError as mismatch:
                    raise mismatch.at(len(items) if key is None else key) from None
                if key is None:
                    items.append(item)
                else:
                    items[key] = item
        return items

    return read


def _enum(enum: Type) -> Reader:
    symbols = list(enum.symbols)

    def read(source: Input, depth: int) -> str:
        index = read_long(source, depth)
        if not 0 <= index < len(symbols):
            raise _no_such_position(index, enum)
        symbol = symbols[index]
        if len(symbol) >= CHARACTERS_PER_PART:
            source.spend(len(symbol) // CHARACTERS_PER_PART)
        return symbol

    return read


def _float(kind: str) -> Reader:
    size, unpack = FLOATS[kind].size, FLOATS[kind].unpack

    def read(source: Input, depth: int) -> float | str:
        number: float = unpack(source.take(size))[0]
        if not math.isfinite(number):
            return name_of_non_finite(number)
        return number if size == 8 else shortest_float(number)

    return read


def _bytes(read_raw: Reader, text_of: Callable[[bytes], str | None] | None) -> Reader:
    def read(source: Input, depth: int) -> str:
        raw: bytes = read_raw(source, depth)
        text = text_of(raw) if text_of else None
        if text is None:
            return raw.decode("latin-1")
        source.spend(1 + len(text) // CHARACTERS_PER_PART)
        return text

    return read


def _read_int(source: Input, depth: int) -> int:
    number = read_long(source, depth)
    if not -0x8000_0000 <= number <= 0x7FFF_FFFF:
        raise MismatchError(f"has {number}, which is not of type int")
    return number


def _read_boolean(source: Input, depth: int) -> bool:
    byte = source.take(1)[0]
    if byte > 1:
        raise _no_such_position(byte, "a boolean")
    return byte == 1


_PRIMITIVES: dict[str, Reader] = {
    "null": lambda source, depth: None,
    "boolean": _read_boolean,
    "int": _read_int,
    "long": read_long,
    "string": read_string,
}
