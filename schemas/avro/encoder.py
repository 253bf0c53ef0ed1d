"""Converts JSON values to Avro's binary encoding. A conversion function is built for each type on first use.

Two JSON conventions are accepted:

- In *plain JSON*, a union's value has no wrapper, and a logical type is written as readable text such as "2026-01-31".
- In *Avro's JSON encoding*, a union's value is written as `{"branch": value}`, and a logical type as its underlying
  number or bytes.

Both conventions write bytes as a string, with one character from U+0000 to U+00FF for each byte.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from enum import Enum, auto
from functools import cached_property, partial
from typing import Any

from schemas.avro.binary import Output, append_long, long_bytes
from schemas.avro.logical import text_parser
from schemas.avro.types import INTEGER_RANGES, NO_DEFAULT, Field, Type
from schemas.avro.unions import Union, Writer
from schemas.errors import MismatchError
from schemas.json_values import NON_FINITE, as_float, as_integer, is_number
from schemas.limits import CHARACTERS_PER_PART, MAX_DEPTH, check_depth, too_many_parts

FLOATS = {"float": struct.Struct("<f"), "double": struct.Struct("<d")}
_ABSENT: Any = object()


class Form(Enum):
    """How JSON input represents Avro values: as plain JSON, in Avro's JSON encoding, or in the form used for field
    defaults.

    Some JSON values are valid in several of these forms, with different meanings. The encoder's `Form` decides which
    meaning applies.
    """

    PLAIN = auto()
    AVRO_JSON = auto()
    DEFAULT = auto()
    """The JSON form in which an Avro schema gives a field's default value.

    In this form, a decimal's string is read as raw bytes, not as a number such as "1.50". A union's value is encoded
    with the first branch that accepts the value.
    """


class Encoder:
    def __init__(self, form: Form) -> None:
        self._form = form
        self._writers: dict[Type, Writer] = {}
        self._unions: dict[Type, Union] = {}

    def encode(self, root: Type, value: Any) -> bytes:
        out = Output()
        self.writer(root)(out, value, 0)
        return bytes(out.data)

    def writer(self, type_: Type) -> Writer:
        writer = self._writers.get(type_)
        if writer is None:
            writer = self._writers[type_] = self._build(type_)
        return writer

    def union(self, type_: Type) -> Union:
        if type_ not in self._unions:
            self._unions[type_] = Union(
                type_,
                [self.writer(each) for each in type_.members],
                prefers_names=self._form is Form.AVRO_JSON,
                takes_first=self._form is Form.DEFAULT,
            )
        return self._unions[type_]

    @cached_property
    def _of_defaults(self) -> Encoder:
        return self if self._form is Form.DEFAULT else Encoder(Form.DEFAULT)

    def _build(self, type_: Type) -> Writer:
        match type_.kind:
            case "record":
                return self._record(type_)
            case "union":
                return self.union(type_).write
            case "array" | "map":
                return (_array if type_.kind == "array" else _map)(type_, self.writer(type_.members[0]))
        write = _SCALARS[type_.kind](type_)
        is_raw = self._form is Form.DEFAULT and type_.kind in ("bytes", "fixed")
        parse = None if is_raw else text_parser(type_, self._form is Form.AVRO_JSON)
        return write if parse is None else lambda out, value, depth: write(out, parse(value), depth)

    def _record(self, record: Type) -> Writer:
        names, parts = record.fields.keys(), 1 + len(record.fields)
        # Records may form a chain that is longer than the stack, so their fields are built when a value reaches them.
        writers: list[tuple[str, Writer]] | None = None

        def write(out: Output, value: Any, depth: int) -> None:
            nonlocal writers
            if not isinstance(value, dict):
                raise _wrong_type(record, value)
            if depth >= MAX_DEPTH:
                check_depth(depth + 1, "value")
            if not value.keys() <= names:
                out.spend(1 + min(len(value), parts) // 4)
                raise MismatchError(f"is not in the {record}").at(
                    str(next(each for each in value if each not in names))
                )
            out.parts -= parts
            if out.parts < 0:
                raise too_many_parts()
            if writers is None:
                writers = [(name, self.writer(field.type)) for name, field in record.fields.items()]
            depth += 1
            try:
                for name, write_field in writers:
                    inner = value.get(name, _ABSENT)
                    if inner is _ABSENT:
                        self._write_default(out, record.fields[name], depth)
                    else:
                        write_field(out, inner, depth)
            except MismatchError as mismatch:
                raise mismatch.at(name) from None

        return write

    def _write_default(self, out: Output, field: Field, depth: int) -> None:
        if field.default is NO_DEFAULT:
            raise MismatchError("is missing and has no default")
        self._of_defaults.writer(field.type)(out, field.default, depth)


def _wrong_type(type_: Type | str, value: Any) -> MismatchError:
    return MismatchError(f"is not of type {type_}", value)


def _array(type_: Type, write_item: Writer) -> Writer:
    def write(out: Output, value: Any, depth: int) -> None:
        if not isinstance(value, list):
            raise _wrong_type(type_, value)
        _begin_block(out, len(value), depth)
        for index, item in enumerate(value):
            try:
                write_item(out, item, depth + 1)
            except MismatchError as mismatch:
                raise mismatch.at(index) from None
        out.data.append(0)

    return write


def _map(type_: Type, write_item: Writer) -> Writer:
    def write(out: Output, value: Any, depth: int) -> None:
        if not isinstance(value, dict):
            raise _wrong_type(type_, value)
        _begin_block(out, len(value), depth)
        for key, item in value.items():
            try:
                _write_string(out, str(key), depth)
                write_item(out, item, depth + 1)
            except MismatchError as mismatch:
                raise mismatch.at(key) from None
        out.data.append(0)

    return write


def _begin_block(out: Output, count: int, depth: int) -> None:
    check_depth(depth + 1, "value")
    out.spend(1 + count)
    if count:
        append_long(out.data, count)


def _write_null(out: Output, value: Any, depth: int) -> None:
    if value is not None:
        raise _wrong_type("null", value)


def _write_boolean(out: Output, value: Any, depth: int) -> None:
    if value is not True and value is not False:
        raise _wrong_type("boolean", value)
    out.data.append(value)


def _integer(type_: Type) -> Writer:
    lowest, end = INTEGER_RANGES[type_.kind].start, INTEGER_RANGES[type_.kind].stop

    def write(out: Output, value: Any, depth: int) -> None:
        number = value if type(value) is int else as_integer(value)
        if number is None or not lowest <= number < end:
            raise _wrong_type(type_, value)
        append_long(out.data, number)

    return write


def _float(type_: Type) -> Writer:
    kind, pack = type_.kind, FLOATS[type_.kind].pack

    def write(out: Output, value: Any, depth: int) -> None:
        if type(value) is float and kind == "double":
            out.data += pack(value)
        elif is_number(value):
            out.data += pack(as_float(value, kind))
        elif value in NON_FINITE:
            out.data += pack(float(value))
        else:
            raise _wrong_type(type_, value)

    return write


def _write_string(out: Output, value: Any, depth: int) -> None:
    if not isinstance(value, str):
        raise _wrong_type("string", value)
    try:
        data = value.encode()
    except UnicodeEncodeError as error:
        raise _bad_character(error, "is half of a surrogate pair") from None
    if len(data) < 64:
        out.data.append(len(data) << 1)
    else:
        # Defaults and attempts at branches can write one long string many times.
        out.spend(len(data) // CHARACTERS_PER_PART)
        append_long(out.data, len(data))
    out.data += data


def _write_bytes(type_: Type, out: Output, value: Any, depth: int) -> None:
    if not isinstance(value, str | bytes):
        raise _wrong_type(type_, value)
    try:
        data = value if isinstance(value, bytes) else value.encode("latin-1")
    except UnicodeEncodeError as error:
        raise _bad_character(error, "stands for no byte: bytes end at U+00FF") from None
    out.spend(len(data) // CHARACTERS_PER_PART)
    if type_.kind == "bytes":
        append_long(out.data, len(data))
    elif len(data) != type_.size:
        raise MismatchError(f"has {len(data)} bytes, and the {type_} has {type_.size}")
    out.data += data


def _bad_character(error: UnicodeEncodeError, cause: str) -> MismatchError:
    return MismatchError(f"has the character U+{ord(error.object[error.start]):04X}, which {cause}")


def _enum(type_: Type) -> Writer:
    encoded = {symbol: long_bytes(position) for symbol, position in type_.symbols.items()}

    def write(out: Output, value: Any, depth: int) -> None:
        if not isinstance(value, str):
            raise _wrong_type(type_, value)
        if value not in encoded:
            raise MismatchError(f"is not a symbol of the {type_}", value)
        out.data += encoded[value]

    return write


_SCALARS: dict[str, Callable[[Type], Writer]] = {
    "null": lambda _: _write_null,
    "boolean": lambda _: _write_boolean,
    "string": lambda _: _write_string,
    "enum": _enum,
    **dict.fromkeys(INTEGER_RANGES, _integer),
    **dict.fromkeys(FLOATS, _float),
    **dict.fromkeys(("bytes", "fixed"), lambda type_: partial(_write_bytes, type_)),
}
