"""The wire types of message fields. A field names its wire type in the second argument of `Annotated`:

    committed_leader_epoch: Annotated[int, Int32("6+", ignorable=True)] = -1

This means an int32 from version 6 on; in earlier versions, the field is silently left out, whatever its value. The
terms are those of Kafka's message specifications (KIP-482 for tags and flexible versions). Version ranges are written
as in those specifications: "0+", "2-7", "4", "none".
"""

from __future__ import annotations

from typing import ClassVar, NamedTuple

import msgspec


class Versions(NamedTuple):
    """An inclusive range of message versions. It is empty if `highest` is below `lowest`."""

    lowest: int
    highest: int

    @classmethod
    def parse(cls, text: str) -> Versions:
        if text == "none":
            return cls(0, -1)
        if text.endswith("+"):
            return cls(int(text[:-1]), 0x7FFF)
        lowest, _, highest = text.partition("-")
        return cls(int(lowest), int(highest or lowest))

    def covers(self, version: int) -> bool:
        return self.lowest <= version <= self.highest


class Field(msgspec.Struct, frozen=True):
    """The wire format of one message field.

    - `versions`: the message versions that have the field.
    - `nullable`: the versions in which the field may be null.
    - `tag`: the tag number, if this is a tagged field.
    - `tagged`: the versions in which the field is tagged; by default, all of `versions`.
    - `ignorable`: whether a version that lacks the field may silently drop its value.
    - `key`: whether the field identifies its struct among the elements of an array.
    - `compact`: False if the field keeps its fixed-size length prefix even in flexible versions.
    """

    versions: str
    nullable: str = "none"
    tag: int | None = None
    tagged: str | None = None
    ignorable: bool = False
    key: bool = False
    compact: bool = True

    def is_present(self, version: int) -> bool:
        return Versions.parse(self.versions).covers(version)

    def is_nullable(self, version: int) -> bool:
        return Versions.parse(self.nullable).covers(version)

    def is_tagged(self, version: int) -> bool:
        return self.tag is not None and Versions.parse(self.tagged or self.versions).covers(version)


class Fixed(Field, frozen=True):
    """A field of fixed size. `CODE` is its format character for Python's `struct` module. That module also checks the
    value's range when packing.
    """

    CODE: ClassVar[str]
    SIZE: ClassVar[int]


class Bool(Fixed, frozen=True):
    CODE, SIZE = "?", 1


class Int8(Fixed, frozen=True):
    CODE, SIZE = "b", 1


class Int16(Fixed, frozen=True):
    CODE, SIZE = "h", 2


class Int32(Fixed, frozen=True):
    CODE, SIZE = "i", 4


class Int64(Fixed, frozen=True):
    CODE, SIZE = "q", 8


class Uint16(Fixed, frozen=True):
    CODE, SIZE = "H", 2


class Uint32(Fixed, frozen=True):
    CODE, SIZE = "I", 4


class Float64(Fixed, frozen=True):
    CODE, SIZE = "d", 8


class Uuid128(Fixed, frozen=True):
    CODE, SIZE = "16s", 16


class String(Field, frozen=True):
    """A UTF-8 string of at most 32767 bytes.

    Its length prefix is an int16. In flexible versions, the prefix is an unsigned varint that holds the length + 1.
    """


class Bytes(Field, frozen=True):
    """A byte string, which is copied when decoded.

    Its length prefix is an int32. In flexible versions, the prefix is an unsigned varint that holds the length + 1.
    """


class Records(Field, frozen=True):
    """A field with record batches, in the wire format of `Bytes`.

    Decoding returns a view of the input, and `encode_parts` encodes the batches without copying them.
    """


class Array(Field, frozen=True):
    """An array field. Its count prefix is an int32. In flexible versions, the prefix is an unsigned varint that holds
    the count + 1.

    `of` is the type of primitive elements. If `of` is None, the elements are structs, and the annotation's `list[...]`
    names their class.
    """

    of: type[Field] | None = None


class Struct(Field, frozen=True):
    """A nested struct.

    If the struct is nullable, a marker byte comes first: -1 for null and 1 otherwise. In a tagged field, the marker for
    null is 0.
    """
