"""A Protobuf schema with its references."""

from __future__ import annotations

import base64
import re
from functools import cached_property
from itertools import pairwise
from typing import TYPE_CHECKING, Any, Self

from schemas.errors import InvalidSchemaError
from schemas.field_types import FieldType
from schemas.protobuf import compatibility, well_known
from schemas.protobuf.elements import File, Scope, inside
from schemas.protobuf.names import Declaration, Unit, VisibleNames
from schemas.protobuf.parser import parse
from schemas.protobuf.printer import print_file, print_type
from schemas.schema import Incompatibility, References, Schema, Sides, find_conflicting_file

if TYPE_CHECKING:
    from schemas.protobuf.values import Codec

# No .proto file looks like this: each statement has a semicolon or braces.
_BASE64 = re.compile(r"[A-Za-z0-9+/\r\n]++={0,2}")


class ProtobufSchema(Schema):
    schema_type = "PROTOBUF"
    _unit: Unit

    def __init__(self, text: str, references: References, stored: bool) -> None:
        super().__init__(references)
        self.references |= reversed(references)  # Clients load the first file of a name.
        self._others = {name: other._unit for name, other in self.all_references().items()}
        self._unit = Unit(_file_of(text), stored)
        self._unit.link(VisibleNames(self._unit, self._others, well_known.known))
        self.text = print_file(self._unit)
        self.imports = tuple(each for each in self._unit.imports() if not well_known.is_known(each))
        file = self._with_messages().file
        names = [each.name for each in file.messages or file.enums]
        self.name = inside(file.package, names[0]) if names else None
        self.field_names = tuple(field.name for each in file.messages for field, _ in each.all_fields())

    def _with_messages(self) -> Unit:
        """Returns the .proto file that defines the messages of this schema's values.

        This is normally the schema's own file. But a file may declare no types and merely re-export one other file with
        `import public`. The result is then the re-exported file.
        """
        file = self._unit.file
        if file.messages or file.enums or len(file.public_imports) != 1:
            return self._unit
        return self._others.get(file.public_imports[0], self._unit)

    def find_conflict(self) -> str | None:
        """Returns the name of a file or type that the schema and its references define in different ways, or None.

        Differences in well-known files, such as Google's timestamp.proto, are ignored, because clients use their own
        copies of those files.
        """
        if path := find_conflicting_file(each for each in self._every_reference() if not well_known.is_known(each[0])):
            return path
        types: dict[str, Declaration] = {}
        for declared in (each for unit in (self._unit, *self._others.values()) for each in unit.types.values()):
            first = types.setdefault(declared.name, declared)
            if first is not declared and print_type(first) != print_type(declared):
                return declared.name
        return None

    def _normalized(self) -> str:
        return print_file(self._unit, "normalized")

    @property
    def is_renumbered_by_normalizing(self) -> bool:
        return _has_message_after_map_entry(self._unit.file)

    def _formatted(self, format: str) -> str:
        if format == "serialized":
            from schemas.protobuf.files import serialize_descriptor

            return base64.b64encode(serialize_descriptor(self._unit, self._others)).decode()
        return print_file(self._unit, "ignore_extensions") if format == "ignore_extensions" else self.text

    def _incompatibilities(self, writer: Self, sides: Sides, lenient: bool) -> list[Incompatibility]:
        return compatibility.incompatibilities(self._unit, writer._unit, sides)

    @cached_property
    def _codec(self) -> Codec:
        from schemas.protobuf.values import Codec

        return Codec(self._unit, self._others, self._with_messages())

    def message_of(self, data: bytes) -> str | None:
        return self._codec.message_of(data)

    def value_type(self, message: str | None = None) -> FieldType:
        return self._codec.value_type(message)

    def split_indexes(self, data: bytes) -> tuple[bytes, bytes]:
        size = self._codec.indexes_size(data)
        return data[:size], data[size:]

    def _encode(self, value: Any, message: str | None, avro_json: bool) -> bytes:
        return self._codec.encode(value, message)

    def _decode(self, data: bytes, avro_json: bool) -> Any:
        return self._codec.decode(data, json_names=avro_json)


def _has_message_after_map_entry(scope: Scope) -> bool:
    """Whether leaving out the entry types of maps, as normalizing does, changes the index of another message."""
    has_one = any(first.is_map_entry() and not second.is_map_entry() for first, second in pairwise(scope.messages))
    return has_one or any(map(_has_message_after_map_entry, scope.messages))


def _file_of(text: str) -> File:
    if not text.strip():
        raise InvalidSchemaError("The schema is empty.")
    if not _BASE64.fullmatch(text.strip()):
        try:
            text.encode()
        except UnicodeEncodeError:
            raise InvalidSchemaError("The schema has half of a surrogate pair.") from None
        return parse(text)
    from schemas.protobuf.from_descriptor import from_descriptor

    try:
        data = base64.b64decode(text + "==")
    except ValueError:
        raise InvalidSchemaError("The schema is neither a .proto file nor a FileDescriptorProto in base64.") from None
    file = from_descriptor(data)
    # The printed form is stored, so it must parse to the same schema. A descriptor can have names such as `option`.
    return parse(print_file(Unit(file, stored=True)))
