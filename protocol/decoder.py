"""Generates decoders, which turn arbitrary bytes into a message or raise DecodeError.

The generated code does not trust its input:

- If the data is truncated, a read raises `struct.error` or IndexError. `protocol.schema` turns both into DecodeError.
- Slicing past the end raises nothing in Python, so each length is checked against the remaining bytes.
- An array's element count is accepted only if the remaining bytes could hold that many elements. The count also has a
  fixed limit, because a few bytes of input can become a hundred bytes of Python objects.
- A tagged field must end exactly where its size says.
- Invalid UTF-8 is decoded with replacement characters, as in Java.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from contextlib import contextmanager

from protocol.codec_runtime import STRING_BYTES_MAX, STRING_ERRORS
from protocol.compiler import ResolvedField, Source, elements_max_of, holds_records, path_of, resolve
from protocol.fields import Array, Bytes, Field, Fixed, String, Struct, Uuid128
from protocol.message import Decoder, DecoderInSteps, Message


def compile_decoder(cls: type[Message], version: int) -> Decoder:
    return Decoder(DecoderSource(cls, version).build(), wants_view=holds_records(cls))


def compile_decoder_in_steps(cls: type[Message], version: int) -> DecoderInSteps:
    return DecoderSource(cls, version, pauses=True).build()


def decoder_source(cls: type[Message], version: int) -> str:
    return DecoderSource(cls, version).source()


class DecoderSource(Source):
    """Builds the source of a decoder, `generated(data, pos)`, which returns the message and the position after it."""

    def __init__(self, cls: type[Message], version: int, *, pauses: bool = False) -> None:
        super().__init__(cls, version, pauses=pauses)
        self.wants_view = holds_records(cls)
        self.is_request = cls.SPEC.kind == "request"

    def source(self) -> str:
        target = self.struct(self.cls)
        self.pause()
        self.line(f"return {target}, pos")
        head = ["def generated(data, pos):", "    limit = len(data)", f"    room = {elements_max_of(self.cls)}"]
        return "\n".join(head + self.lines) + "\n"

    def flush(self, prefix: str = "") -> str:
        """Emits one `struct` unpack call for all fixed-size fields that have no code yet.

        The call can also read one more value after these fields, such as a length prefix. To request that, pass the
        value's `struct` format as `prefix`. This method then returns the name of the variable that holds the value, and
        otherwise an empty string.
        """
        extra = self.fresh("n") if prefix else ""
        run = [*self.run, (prefix, extra)] if prefix else self.run
        self.run = []
        if not run:
            return ""
        letters = "".join(letter for letter, _ in run)
        if letters == "B":
            self.line(f"{extra} = data[pos]")
        else:
            targets = ", ".join(variable for _, variable in run)
            self.line(
                f"{targets}{',' if len(run) == 1 else ''} = {self.struct_method('unpack_from', letters)}(data, pos)"
            )
        self.line(f"pos += {struct.calcsize('>' + letters)}")
        return extra

    def varint_prefix(self) -> str:
        n = self.flush("B")
        with self.block(f"if {n} > 127:"):
            # Records nearly always need a two-byte length, which is cheaper to decode inline than with a call.
            with self.block("if data[pos] < 128:"):
                self.line(f"{n} += (data[pos] - 1) << 7")
                self.line("pos += 1")
            with self.block("else:"):
                self.line(f"{n}, pos = continue_unsigned_varint(data, pos, {n})")
        return n

    def struct(self, cls: type[Message]) -> str:
        """Emits code that reads one struct, and returns the name of the variable that holds it."""
        arguments: list[str] = []
        tagged: list[ResolvedField] = []
        absent_tags: list[int] = []
        for resolved in resolve(cls):
            field = resolved.field
            if field.is_present(self.version) and not field.is_tagged(self.version):
                arguments.append(self.value(cls, resolved))
                continue
            arguments.append(self.default_expression(resolved))
            if field.is_tagged(self.version):
                tagged.append(resolved)
            elif field.tag is not None:
                absent_tags.append(field.tag)
        if self.flexible:
            count = self.flush("B")
        else:
            self.flush()
        target = self.fresh("s")
        self.line(f"{target} = {self.constant(cls.__name__, cls)}({', '.join(arguments)})")
        if self.flexible:
            with self.block(f"if {count}:"):
                self.tags(cls, target, count, tagged, absent_tags)
        return target

    def default_expression(self, resolved: ResolvedField) -> str:
        default = resolved.default
        if isinstance(default, Message):
            return f"{self.constant(type(default).__name__, type(default))}()"
        return repr(default)

    def tags(
        self, cls: type[Message], target: str, count: str, tagged: list[ResolvedField], absent_tags: list[int]
    ) -> None:
        if not tagged and not absent_tags:
            self.line(f"{target}.unknown_tagged_fields, pos = read_unknown_tags(data, pos, limit, {count})")
            return
        tag, end = self.fresh("tag"), self.fresh("end")
        with self.block(f"if {count} > 127:"):
            self.line(f"{count}, pos = continue_unsigned_varint(data, pos, {count})")
        with self.block(f"if {count} > TAGS_MAX:"):
            self.line(f"fail_tag_count({count})")
        with self.block(f"for _ in range({count}):"):
            self.line(f"{tag}, {end}, pos = read_tag(data, pos, limit)")
            word = "if"
            for resolved in tagged:
                with self.block(f"{word} {tag} == {resolved.field.tag}:"):
                    variable = self.value(cls, resolved)
                    self.flush()
                    self.line(f"{target}.{resolved.name} = {variable}")
                    with self.block(f"if pos != {end}:"):
                        self.line(f"fail_tag_size({path_of(cls, resolved)!r})")
                word = "elif"
            if absent_tags:
                with self.block(f"{word} {tag} in {tuple(absent_tags)!r}:"):
                    self.line(f"fail_tag({cls.__qualname__!r}, {tag}, {self.version})")
            with self.block("else:"):
                self.line(f"add_unknown_tag({target}, {tag}, data, pos, {end})")
                self.line(f"pos = {end}")

    def value(self, cls: type[Message], resolved: ResolvedField) -> str:
        """Emits code that reads one field, and returns the name of the variable that holds the field's value.

        For a fixed-size field, no code is emitted yet. The next `flush` emits one call that reads all such fields
        together.
        """
        path, field, element = path_of(cls, resolved), resolved.field, resolved.element
        nullable = field.is_nullable(self.version)
        if isinstance(field, Fixed):
            variable = self.fresh("v")
            self.run.append((field.CODE, variable))
            return variable
        if isinstance(field, Array):
            return self.array(path, field, element, nullable)
        if isinstance(field, Struct):
            assert element is not None
            return self.struct_field(path, field, element, nullable)
        return self.sized(path, type(field), self.is_compact(field), nullable)

    def sized(self, path: str, kind: type[Field], compact: bool, nullable: bool) -> str:
        """Emits code that reads a length-prefixed value (string, bytes or records), and returns the name of its
        variable.
        """
        variable, end = self.fresh("v"), self.fresh("end")
        n = self.varint_prefix() if compact else self.flush("h" if kind is String else "i")
        with self.nulls(path, variable, n, compact, nullable):
            self.line(f"{end} = pos + {n}{' - 1' if compact else ''}")
            with self.block(f"if {end} > limit:"):
                self.line(f"fail_length({path!r}, {end} - pos, limit - pos)")
            if kind is String and compact:
                with self.block(f"if {n} > {STRING_BYTES_MAX + 1}:"):
                    self.line(f"fail_string({path!r}, {n} - 1)")
            self.line(f"{variable} = {self.slice(kind, end)}")
            self.line(f"pos = {end}")
        return variable

    def slice(self, kind: type[Field], end: str) -> str:
        if not self.wants_view:
            return f'data[pos:{end}].decode("utf-8", {STRING_ERRORS!r})' if kind is String else f"data[pos:{end}]"
        if kind is String:
            return f'str(data[pos:{end}], "utf-8", {STRING_ERRORS!r})'
        return f"bytes(data[pos:{end}])" if kind is Bytes else f"data[pos:{end}]"

    @contextmanager
    def nulls(self, path: str, variable: str, n: str, compact: bool, nullable: bool) -> Iterator[None]:
        """Emits code that checks whether the length prefix `n` stands for null. Code emitted inside the `with` block
        handles the non-null case.
        """
        with self.block(f"if {n} == 0:" if compact else f"if {n} < 0:"):
            self.line(f"{variable} = None" if nullable else f"fail_null({path!r})")
        with self.block("else:"):
            yield

    def array(self, path: str, field: Array, element: type[Message] | None, nullable: bool) -> str:
        variable = self.fresh("v")
        compact = self.is_compact(field)
        n = self.varint_prefix() if compact else self.flush("i")
        with self.nulls(path, variable, n, compact, nullable):
            if compact:
                self.line(f"{n} -= 1")
            size = self.element_size_min(field, element)
            with self.block(f"if {n} * {size} > limit - pos or {n} > room:"):
                self.line(f"fail_count({path!r}, {n}, limit - pos, room)")
            if self.is_request:
                self.line(f"room -= {n}")
            self.elements(path, variable, n, field, element)
        return variable

    def elements(self, path: str, variable: str, n: str, field: Array, element: type[Message] | None) -> None:
        kind = field.of
        if kind is not None and issubclass(kind, Fixed) and kind is not Uuid128:
            self.line(f'{variable} = list(unpack_from(f">{{{n}}}{kind.CODE}", data, pos))')
            self.line(f"pos += {n} * {kind.SIZE}")
            return
        if kind is Uuid128:
            self.line(f"{variable} = [bytes(data[at : at + 16]) for at in range(pos, pos + 16 * {n}, 16)]")
            self.line(f"pos += {n} * 16")
            return
        self.line(f"{variable} = []")
        with self.block(f"for _ in range({n}):"):
            if kind is not None:
                item = self.sized(path, kind, self.is_compact(field), False)
            else:
                assert element is not None
                item = self.struct(element)
            self.line(f"{variable}.append({item})")
            self.pause()

    def element_size_min(self, field: Array, element: type[Message] | None) -> int:
        if element is not None:
            return max(1, self.struct_size_min(element))
        assert field.of is not None
        if issubclass(field.of, Fixed):
            return field.of.SIZE
        return self.prefix_size(field.of, field)

    def struct_size_min(self, cls: type[Message]) -> int:
        size = 1 if self.flexible else 0
        for _, field, _, element in resolve(cls):
            if not field.is_present(self.version) or field.is_tagged(self.version):
                continue
            if isinstance(field, Fixed):
                size += field.SIZE
            elif isinstance(field, Struct):
                assert element is not None
                size += 1 if field.is_nullable(self.version) else self.struct_size_min(element)
            else:
                size += self.prefix_size(type(field), field)
        return size

    def prefix_size(self, kind: type[Field], field: Field) -> int:
        return 1 if self.is_compact(field) else 2 if kind is String else 4

    def struct_field(self, path: str, field: Field, element: type[Message], nullable: bool) -> str:
        if not nullable:
            return self.struct(element)
        variable = self.fresh("v")
        tagged = field.is_tagged(self.version)
        presence = self.varint_prefix() if tagged else self.flush("b")
        with self.block(f"if {presence} {'== 0' if tagged else '< 0'}:"):
            self.line(f"{variable} = None")
        with self.block("else:"):
            self.line(f"{variable} = {self.struct(element)}")
        return variable
