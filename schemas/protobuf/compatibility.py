"""Checks whether a reader's .proto file can read a writer's messages, by the rules of Confluent Schema Registry 8.

Messages are matched by name, and fields by number. Enums and their constants may change in any way without breaking
compatibility.

For a field that moves into or out of a `oneof`, this module follows Confluent's version 8.5. Versions up to 8.3 fail to
detect a change of such a field's type, and they reject some harmless moves.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from schemas.errors import shown
from schemas.limits import MAX_INCOMPATIBILITIES, Walk, comparison_budget, finish
from schemas.protobuf.elements import SCALARS, Block, Enum, Field, Message, Scope, inside
from schemas.protobuf.names import Declaration, Unit
from schemas.schema import Incompatibility, Sides

type Faults = Walk[list[Incompatibility]]
type Fields = dict[int, tuple[Field, Block | None]]


class _Type(NamedTuple):
    """The resolved type of a Protobuf field.

    A .proto file can declare a map as `map<...>`, or as a repeated message with a key and a value. Both declarations
    give the same `_Type`.
    """

    # scalar, message or map
    kind: str
    name: str
    # The group of a scalar; an enum is a varint.
    group: str = ""
    message: Declaration | None = None
    key_and_value: tuple[_Type, ...] = ()


class _Location(NamedTuple):
    path: str
    subject: str

    def fault(self, error_type: str, predicate: str) -> Incompatibility:
        sentence = f"{self.subject} {predicate}"
        message = f'{{errorType:"{error_type}", description:"{sentence} (path \'#/{self.path}\')"}}'
        return Incompatibility(error_type, message, f"{sentence}.")


def incompatibilities(reader: Unit, writer: Unit, sides: Sides) -> list[Incompatibility]:
    return list(dict.fromkeys(finish(_Comparison(reader, writer, sides).files())))


class _Comparison:
    def __init__(self, reader: Unit, writer: Unit, sides: Sides) -> None:
        self._units = (reader, writer)
        self._reader, self._writer = (f"the {side} schema" for side in sides)
        self._budget = comparison_budget()
        self._results: dict[tuple[Declaration, Declaration], list[Incompatibility]] = {}

    def files(self) -> Faults:
        reader, writer = self._units
        faults = []
        if reader.file.package != writer.file.package:
            predicate = (
                f"is {shown(reader.file.package)} in {self._reader} and {shown(writer.file.package)} in {self._writer}"
            )
            faults.append(_Location("", "The package").fault("PACKAGE_CHANGED", predicate))
        return faults + (yield from self._inner(reader, reader.file.package, writer, writer.file.package, writer.file))

    def _inner(self, reader: Unit, read_scope: str, writer: Unit, written_scope: str, owner: Scope) -> Faults:
        faults: list[Incompatibility] = []
        for message in owner.messages:
            self._budget.spend()
            read = reader.types.get(inside(read_scope, message.name))
            written = writer.types[inside(written_scope, message.name)]
            if read and isinstance(read.element, Message):
                faults += yield self._messages(read, written)
            elif not message.is_map_entry():
                place = _Location(written.local_name.replace(".", "/"), f"The message {shown(written.name)}")
                faults.append(place.fault("MESSAGE_REMOVED", f"is in {self._writer}, but not in {self._reader}"))
            del faults[MAX_INCOMPATIBILITIES:]
        return faults

    def _messages(self, reader: Declaration, writer: Declaration) -> Faults:
        if reader is writer or not (isinstance(reader.element, Message) and isinstance(writer.element, Message)):
            return []
        if (reader, writer) not in self._results:
            # A recursive pair is compatible unless another of its parts is not.
            self._results[reader, writer] = []
            read, written = _by_number(reader.element), _by_number(writer.element)
            faults = list(self._merged_oneofs(reader, reader.element.oneofs, written))
            faults += self._added_and_removed(reader, read, written)
            for number in sorted(read.keys() & written.keys()):
                if len(faults) < MAX_INCOMPATIBILITIES:
                    faults += yield from self._fields(reader, *read[number], writer, written[number][0])
            faults += yield from self._inner(reader.unit, reader.name, writer.unit, writer.name, writer.element)
            self._results[reader, writer] = faults[:MAX_INCOMPATIBILITIES]
        return self._results[reader, writer]

    def _merged_oneofs(self, message: Declaration, oneofs: list[Block], written: Fields) -> Iterator[Incompatibility]:
        """Yields an incompatibility for each oneof in the reader's schema that could lose a value.

        A oneof holds only one of its fields at a time. So a value is lost if the writer sets two of those fields in the
        same message.
        """
        for oneof in oneofs:
            before = [written[field.number] for field in oneof.fields if field.number in written]
            if len({block or field for field, block in before}) > 1:
                several = sum(block is None for _, block in before) > 1
                names = shown([field.name for field, _ in before])
                place = _Location(_path(message, oneof), f"The oneof {shown(oneof.name)} of {shown(message.name)}")
                predicate = f"has the fields {names} in {self._reader}, which can be set together in {self._writer}"
                yield place.fault(
                    "MULTIPLE_FIELDS_MOVED_TO_ONEOF" if several else "FIELD_MOVED_TO_EXISTING_ONEOF", predicate
                )

    def _added_and_removed(self, message: Declaration, read: Fields, written: Fields) -> Iterator[Incompatibility]:
        self._budget.spend(len(read) + len(written))
        remaining = {block.name for _, block in read.values() if block}
        remaining |= {block.name for number, (_, block) in written.items() if block and number in read}
        for number in sorted(read.keys() ^ written.keys()):
            field, oneof = read.get(number) or written[number]
            here, there = (self._reader, self._writer) if number in read else (self._writer, self._reader)
            if field.label == "required":
                error_type = "REQUIRED_FIELD_ADDED" if number in read else "REQUIRED_FIELD_REMOVED"
                yield _place(message, field, oneof).fault(error_type, f"is required in {here}, but {there} lacks it")
            elif oneof and number in written and oneof.name in remaining:
                predicate = f"is in the oneof {shown(oneof.name)} in {here}, but {there} lacks it"
                yield _place(message, field, oneof).fault("ONEOF_FIELD_REMOVED", predicate)

    def _fields(
        self, reader: Declaration, read: Field, oneof: Block | None, writer: Declaration, written: Field
    ) -> Faults:
        now, before = _type_of(read, reader), _type_of(written, writer)
        error_type, faults = yield from self._types(now, before)
        if error_type:
            predicate = f"has the type {now.name} in {self._reader} and {before.name} in {self._writer}"
            if faults:
                predicate = f"has the type {now.name}, which has changed in its own file"
            return [*faults, _place(reader, read, oneof).fault(error_type, predicate)]
        if now.group not in ("", "bytes") and read.label and written.label and read.label != written.label:
            predicate = f"is {read.label} in {self._reader} and {written.label} in {self._writer}"
            return [_place(reader, read, oneof).fault("FIELD_NUMERIC_LABEL_CHANGED", predicate)]
        return []

    def _types(self, read: _Type, written: _Type) -> Walk[tuple[str | None, list[Incompatibility]]]:
        """Compares a field's type in the reader's and the writer's schema, and returns (error type, details).

        The error type is Confluent's name for the incompatibility, or None if the types are compatible. If the field's
        type is a message from an imported file, the details list the incompatibilities inside that message. Otherwise
        the details are empty.
        """
        if read.kind != written.kind:
            return "FIELD_KIND_CHANGED", []
        if read.group != written.group:
            return "FIELD_SCALAR_KIND_CHANGED", []
        for pair in zip(read.key_and_value, written.key_and_value, strict=True):
            if (found := (yield from self._types(*pair)))[0]:
                return found
        if read.kind != "message":
            return None, []
        if not (read.message and written.message):
            return None if read.name == written.name else "FIELD_NAMED_TYPE_CHANGED", []
        if read.message.local_name != written.message.local_name:
            return "FIELD_NAMED_TYPE_CHANGED", []
        if (read.message.unit, written.message.unit) == self._units:
            # The messages of the two files are all compared anyway.
            return None, []
        faults = yield self._messages(read.message, written.message)
        return "FIELD_NAMED_TYPE_CHANGED" if faults else None, faults


def _by_number(message: Message) -> Fields:
    """Returns a message's fields by field number, each paired with the oneof that contains it, if any.

    Fields with proto2's `group` syntax are omitted, because Confluent's registry ignores them.
    """
    return {field.number: (field, oneof) for field, oneof in message.all_fields() if not field.group}


def _type_of(field: Field, owner: Declaration) -> _Type:
    if field.key_type:
        return _map(_plain(field.key_type, owner), _plain(field.type, owner))
    plain = _plain(field.type, owner)
    if (entry := plain.message) and isinstance(entry.element, Message) and entry.element.is_map_entry():
        return _map(*(_plain(each.type, entry) for each in sorted(entry.element.fields, key=lambda each: each.number)))
    return plain


def _map(key: _Type, value: _Type) -> _Type:
    return _Type("map", f"map<{key.name}, {value.name}>", key_and_value=(key, value))


def _plain(name: str, owner: Declaration) -> _Type:
    if name in SCALARS:
        return _Type("scalar", name, SCALARS[name])
    declared = owner.unit.type_of(name, owner.name)
    if declared and isinstance(declared.element, Enum):
        return _Type("scalar", declared.name, SCALARS["int32"])
    return _Type("message", declared.name if declared else name, message=declared)


def _path(message: Declaration, oneof: Block | None) -> str:
    return message.local_name.replace(".", "/") + (f"/{oneof.name}" if oneof else "")


def _place(message: Declaration, field: Field, oneof: Block | None) -> _Location:
    subject = f"The field {shown(field.name)} (number {field.number}) of {shown(message.name)}"
    return _Location(f"{_path(message, oneof)}/{field.number}", subject)
