"""The syntax tree of a .proto file. Names and the order of declarations are kept as written, for printing."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

MAX_NUMBER = 2**29 - 1
# Each scalar type with its group. A field may change its type within a group, because the bytes stay readable.
SCALARS = {
    **dict.fromkeys(("int32", "int64", "uint32", "uint64", "bool"), "varint"),
    **dict.fromkeys(("sint32", "sint64"), "zigzag"),
    **dict.fromkeys(("fixed32", "sfixed32"), "fixed32"),
    **dict.fromkeys(("fixed64", "sfixed64"), "fixed64"),
    **dict.fromkeys(("string", "bytes"), "bytes"),
    "float": "float",
    "double": "double",
}


class Word(NamedTuple):
    """An unquoted value in a .proto file: a number, true, false, or the name of an enum constant."""

    text: str


type Value = str | Word | list[Value] | dict[str, Value]
# A name, or the numbers from the first to the last. A number alone has None as the last.
type Range = str | tuple[int, int | None]


class Option(NamedTuple):
    name: str
    value: Value
    is_custom: bool = False
    # `(name).path.to.field = value`
    path: tuple[str, ...] = ()

    def nested_value(self) -> Value:
        """Returns the option's value, nested under the field path that follows the option's name.

        For example, the option `(name).a.b = 1` gives `{a: {b: 1}}`.
        """
        value = self.value
        for step in reversed(self.path):
            value = {f"[{step[1:-1]}]" if step.startswith("(") else step: value}
        return value


@dataclass(eq=False, slots=True)
class Field:
    label: str | None
    # The type of the values, if the field is a map.
    type: str
    name: str
    number: int
    options: list[Option] = field(default_factory=list)
    default: str | None = None
    json_name: str | None = None
    key_type: str | None = None
    # The body of a group of proto2. `type` is the group's name.
    group: Message | None = None
    # 0 if the file came as a descriptor.
    line: int = 0


@dataclass(eq=False, slots=True)
class Block:
    """A `oneof` or `extend` block of fields. For an `extend`, `name` is the message that it extends."""

    name: str
    fields: list[Field] = field(default_factory=list)
    options: list[Option] = field(default_factory=list)


@dataclass(eq=False, slots=True)
class Ranges:
    """A `reserved` or `extensions` statement."""

    values: list[Range]
    options: list[Option] = field(default_factory=list)


@dataclass(eq=False, slots=True)
class Enum:
    name: str
    constants: list[tuple[str, int, list[Option]]] = field(default_factory=list)
    options: list[Option] = field(default_factory=list)
    reserved: list[Ranges] = field(default_factory=list)


@dataclass(eq=False, slots=True)
class Scope:
    messages: list[Message] = field(default_factory=list, kw_only=True)
    enums: list[Enum] = field(default_factory=list, kw_only=True)
    extends: list[Block] = field(default_factory=list, kw_only=True)
    options: list[Option] = field(default_factory=list, kw_only=True)


@dataclass(eq=False, slots=True)
class Message(Scope):
    name: str
    fields: list[Field] = field(default_factory=list)
    oneofs: list[Block] = field(default_factory=list)
    reserved: list[Ranges] = field(default_factory=list)
    extensions: list[Ranges] = field(default_factory=list)

    def all_fields(self) -> Iterator[tuple[Field, Block | None]]:
        """Yields (field, oneof) for each field of the message. The oneof is None if the field is not in one."""
        yield from ((each, None) for each in self.fields)
        yield from ((each, oneof) for oneof in self.oneofs for each in oneof.fields)

    def groups(self) -> list[Message]:
        return [each.group for each, _ in self.all_fields() if each.group]

    def is_map_entry(self) -> bool:
        """Whether this message is the entry type of a map.

        Descriptors represent a map as a repeated field of such a message.
        """
        return Option("map_entry", Word("true")) in self.options and len(self.fields) == 2


@dataclass(eq=False, slots=True)
class Method:
    name: str
    # The request and the response, each with whether it is a stream.
    types: list[tuple[str, bool]]
    options: list[Option] = field(default_factory=list)


@dataclass(eq=False, slots=True)
class Service:
    name: str
    methods: list[Method] = field(default_factory=list)
    options: list[Option] = field(default_factory=list)


@dataclass(eq=False, slots=True)
class File(Scope):
    syntax: str | None = None
    package: str = ""
    imports: list[str] = field(default_factory=list)
    public_imports: list[str] = field(default_factory=list)
    services: list[Service] = field(default_factory=list)


def inside(scope: str, name: str) -> str:
    return f"{scope}.{name}" if scope else name
