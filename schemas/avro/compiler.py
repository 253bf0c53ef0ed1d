"""Generates a Python function that decodes chosen fields of an Avro record, and steps over the others.

The function is several times faster than `decoder.py`, because it makes no call for each field. It returns the same
plain JSON values, but only for ordinary data. For anything else, such as a damaged value or NaN, it returns None, and
the caller asks `decoder.py`, which also explains errors.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from typing import Any, Final

from schemas.avro.encoder import FLOATS, Encoder
from schemas.avro.logical import text_reader
from schemas.avro.types import Type
from schemas.json_text import shortest_float
from schemas.schema import FieldReader

_LINES_MAX: Final = 20_000
_DEPTH_MAX: Final = 8
"""Python allows 20 nested loops, and an array needs two. This limit also stops at recursive types."""


class _UnsupportedTypeError(Exception):
    pass


def compile_reader(root: Type, names: Collection[str], plain: Encoder) -> FieldReader | None:
    """Returns a reader for the fields `names` of the record `root`, or None if the type is too complex for one."""
    if root.kind != "record":
        return None
    generator = _Generator(plain)
    try:
        source = generator.generate(root, names)
    except _UnsupportedTypeError:
        return None
    exec(source, generator.constants)  # The schema's texts reach the source only as names of constants.
    reader: FieldReader = generator.constants["read"]
    return reader


class _Generator:
    """In the generated code, `at` is the position in `data`, and `n` is the integer that was read last."""

    def __init__(self, plain: Encoder) -> None:
        self._plain = plain
        self._lines: list[str] = []
        self._indent = 0
        self._variables = 0
        self.constants: dict[str, Any] = {"ERRORS": (IndexError, UnicodeDecodeError, struct.error)}

    def generate(self, root: Type, names: Collection[str]) -> str:
        with self._block("def read(data, at):"):
            self._add("items_left = size = len(data)")
            with self._block("try:"):
                self._add("pass")
                value = self._record(root, 0, names)
            self._add("except ERRORS: return None")
            self._add(f"return {value} if at == size else None")
        return "\n".join(self._lines)

    def _read(self, type_: Type, depth: int, *, is_wanted: bool) -> str:
        """Adds the code that reads or skips a value. Returns an expression for the value, if it is wanted."""
        if depth > _DEPTH_MAX or len(self._lines) + self._variables > _LINES_MAX:
            raise _UnsupportedTypeError
        target = self._new_variable()
        match type_.kind:
            case "null":
                return "None"
            case "record":
                return self._record(type_, depth + 1, type_.fields if is_wanted else ())
            case "union":
                self._union(type_, target, depth, is_wanted=is_wanted)
            case "array" | "map":
                self._blocks(type_, target, depth + 1, is_wanted=is_wanted)
            case "string" | "bytes" | "fixed":
                self._sized(type_, target, is_wanted=is_wanted)
            case "float" | "double":
                self._float(type_.kind, target, is_wanted=is_wanted)
            case _ if not is_wanted:
                self._add("while data[at] > 127: at += 1", "at += 1")
            case "boolean":
                self._add(f"{target} = (False, True)[data[at]]", "at += 1")
            case "enum":
                self._count()
                self._add(f"{target} = {self._constant(list(type_.symbols))}[n]")
            case _:
                self._integer(type_, target)
        return target

    def _record(self, record: Type, depth: int, names: Collection[str]) -> str:
        members = []
        for name, field in record.fields.items():
            value = self._read(field.type, depth, is_wanted=name in names)
            if name in names:
                members.append(f"{self._constant(name)}: {value}")
        return f"{{{', '.join(members)}}}"

    def _union(self, union: Type, target: str, depth: int, *, is_wanted: bool) -> None:
        # The JSON of a branch with rivals may need the branch's name. An index above 63 has a second byte.
        if (is_wanted and self._plain.union(union).has_rivals) or not 0 < len(union.members) < 64:
            raise _UnsupportedTypeError
        self._add("n = data[at]", "at += 1")
        for index, branch in enumerate(union.members):
            with self._block(f"{'elif' if index else 'if'} n == {2 * index}:"):
                value = self._read(branch, depth, is_wanted=is_wanted)
                self._add(f"{target} = {value}" if is_wanted else "pass")
        self._add("else: return None")

    def _blocks(self, type_: Type, target: str, depth: int, *, is_wanted: bool) -> None:
        is_map, key = type_.kind == "map", self._new_variable()
        self._add(f"{target} = {{}}" if is_map else f"{target} = []")
        with self._block("while True:"):
            self._count()
            # Items of no bytes would let a short value cause unbounded work.
            self._add("if not n: break", "items_left -= n", "if items_left < 0: return None")
            with self._block("for _ in range(n):"):
                if is_map:
                    self._sized(Type("string"), key, is_wanted=is_wanted)
                item = self._read(type_.members[0], depth, is_wanted=is_wanted)
                store = f"{target}[{key}] = {item}" if is_map else f"{target}.append({item})"
                self._add(store if is_wanted else "pass")

    def _sized(self, type_: Type, target: str, *, is_wanted: bool) -> None:
        """A slice beyond the data's end is too short, but then `at` does not end at the data's size."""
        if type_.kind == "fixed":
            self._add(f"n = {int(type_.size)}")
        else:
            self._count()
        if not is_wanted:
            self._add("at += n")
        elif type_.kind == "string":
            self._add(f"{target} = data[at : at + n].decode()", "at += n")
        else:
            self._add(f"{target} = data[at : at + n]", "at += n", "if at > size: return None")
            self._as_text(type_, target, f"{target}.decode('latin-1')")

    def _float(self, kind: str, target: str, *, is_wanted: bool) -> None:
        if is_wanted:
            self._add(f"{target} = {self._constant(FLOATS[kind].unpack_from)}(data, at)[0]")
            self._add(f"if {target} - {target}: return None")  # NaN or infinity
            if kind == "float":
                self._add(f"{target} = {self._constant(shortest_float)}({target})")
        self._add(f"at += {FLOATS[kind].size}")

    def _integer(self, type_: Type, target: str) -> None:
        self._varint(32 if type_.kind == "int" else 64)
        self._add(f"{target} = ~(n >> 1) if n & 1 else n >> 1")
        self._as_text(type_, target, target)

    def _as_text(self, type_: Type, target: str, otherwise: str) -> None:
        text_of: Callable[[Any], str | None] | None = text_reader(type_, avro_json=False)
        if text_of is not None:
            self._add(f"{target} = {self._constant(text_of)}({target}) or {otherwise}")
        elif otherwise != target:
            self._add(f"{target} = {otherwise}")

    def _count(self) -> None:
        """Reads an integer that is not negative into `n`."""
        self._varint(32)
        self._add("if n & 1: return None", "n >>= 1")

    def _varint(self, bits: int) -> None:
        self._add("n = data[at]", "at += 1")
        with self._block("if n > 127:"):
            self._add("n -= 128")
            with self._block(f"for shift in {tuple(range(7, bits, 7))}:"):
                self._add("byte = data[at]", "at += 1", "n += (byte & 127) << shift", "if byte < 128: break")
            self._add(f"if byte > 127 or n >> {bits}: return None")

    def _new_variable(self) -> str:
        self._variables += 1
        return f"value{self._variables}"

    def _constant(self, value: object) -> str:
        name = f"CONSTANT{len(self.constants)}"
        self.constants[name] = value
        return name

    def _add(self, *lines: str) -> None:
        self._lines += ("    " * self._indent + line for line in lines)

    @contextmanager
    def _block(self, heading: str) -> Iterator[None]:
        self._add(heading)
        self._indent += 1
        yield
        self._indent -= 1
