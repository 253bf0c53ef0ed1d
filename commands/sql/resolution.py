"""Converts a decoded value to the newest version of its schema, applying type promotions, defaults and aliases. Does no
I/O.

The result is JSON for DuckDB. In that JSON, 64-bit integers and NaN are not quoted. Decimals stay quoted, because
DuckDB would round them otherwise. Unlike an Avro or Protobuf reader, the conversion keeps fields that the newest
version has dropped, and never narrows a number. If a value cannot be converted to its field's new type, it stays as it
was written.
"""

from __future__ import annotations

from functools import cached_property, partial
from typing import Any, Final, NamedTuple

from commands.sql import disagreements
from commands.sql.conversions import MESSAGES, Convert, avro_duration, find_promotion, unchanged, unquote
from commands.sql.history import History
from commands.sql.unions import UnionLayout, has_containers
from commands.sql.usage import FieldUsage
from schemas.field_types import CONTAINERS, ELEMENT, FRACTIONS, INTEGERS, TIMES, FieldType, Kind

_PLAIN_NUMBERS: Final = (INTEGERS | FRACTIONS) - {Kind.DECIMAL}
_INTERVAL: Final = FieldType(Kind.DURATION, scale=3)


class Branch(NamedTuple):
    resolution: Resolution
    named: dict[str, Resolution]
    """The conversions for a query that selects this union branch by name. Each key is the branch's name as spelled in
    the query.

    For example, `u.Sold` in a query selects the branch `Sold` of the union `u`. The query then sees `u` as a struct
    with a field `Sold`, and `named["Sold"]` produces that field's value.
    """


class _Field(NamedTuple):
    name: str
    written_name: str | None
    resolution: Resolution
    default: Any


class Resolution:
    """Converts one field from the writer's schema to the newest schema version. The conversions of nested fields are
    created on first use, because types may be recursive.
    """

    def __init__(
        self, history: History, language: str, usage: FieldUsage, warnings: set[str], *, is_branch: bool = False
    ) -> None:
        """Chooses how to convert a field's values to the newest schema version.

        Later, `convert` adds a message to `warnings` if it meets a value that Java and fastavro would read differently.
        """
        self._history, self._language, self._warnings = history, language, warnings
        self.usage, self.path = usage, usage.path
        self.is_json = language == "JSON"
        self._writer, self.reader = history.type, history.newest.type
        self.type = self._writer
        """The type of the converted value."""
        self.layout = None if is_branch or language != "AVRO" else self._find_layout()
        """How the field's union is presented to the query (as columns, a struct, a scalar or JSON). None if the field
        is not treated as an Avro union (see `_find_layout`).
        """
        self.convert: Convert = self._choose_conversion()
        if language == "AVRO" and not self.layout:
            self._warn_on_use(disagreements.of_logical_types(self._writer, self.reader, self.type, usage))

    @cached_property
    def members(self) -> dict[str, Resolution]:
        """The conversions for the parts of this value.

        A record has one for each field, by field name. An array or a map has a single one, under the key ELEMENT.
        """
        if self.type.kind is Kind.RECORD:
            return {each.name: each.resolution for each in self._fields}
        element = self._history.elements[self.type.kind]
        if self._writer.kind is not self.type.kind:  # A Protobuf field has become repeated.
            element = History(self._writer, element)
        return {ELEMENT: self._resolve(element, self.usage.element())}

    @cached_property
    def branches(self) -> dict[str, Branch]:
        """The conversion for each branch of the union, by the branch's label in the writer's schema.

        The newest schema version may have added branches that the writer's schema lacks. The result includes these
        branches only if either of the following holds:

        - The query sees the union as a struct.
        - The union is the Kafka record's whole value, so the fields of the union's branches are the table's columns.
        """
        found = {label: self._branch(each) for label, each in self._history.branches.own.items()}
        if self.layout and (self.layout.is_struct or not self.path):
            known = {*found, *(each.resolution.reader.label for each in found.values())}
            newest = self._history.newest.branches.own
            found |= {label: self._branch(each) for label, each in newest.items() if label not in known}
        return found

    def list_used_fields(self) -> set[str]:
        """Returns the writer's names of the fields that the query uses, if this is a record's whole value."""
        uses = self.usage.query.uses
        return {each.written_name for each in self._fields if each.written_name and uses([each.name])}

    def keeps_finite_values(self) -> bool:
        """Whether `convert` changes nothing that the query uses, and warns of nothing.

        This holds for values without NaN or infinity. The type must not be recursive.
        """
        if self.convert in (unchanged, unquote):
            return True
        if self.convert in (self._array, self._map):
            return self.members[ELEMENT].keeps_finite_values()
        if self.convert != self._record or self._alias_warnings:
            return False
        used = [each for each in self._fields if self.path or self.usage.query.uses([each.name])]
        if {each.name for each in used} != ({*self._writer.members} if self.path else self.list_used_fields()):
            return False
        return all(each.name == each.written_name and each.resolution.keeps_finite_values() for each in used)

    def _branch(self, branch: History) -> Branch:
        usage, names = self.usage, []
        resolve = partial(self._resolve, branch, is_branch=True)
        if self.layout:
            names = self.layout.find_names(branch)
            if self.layout.is_struct and not names and branch.type.kind is not Kind.RECORD:
                names = [branch.newest.type.label]
        resolution = resolve(usage)
        resolution._warn_on_use(disagreements.of_branch_aliases(branch, self.reader, usage))
        return Branch(resolution, {name: resolve(usage.member(name)) for name in names})

    def _resolve(self, history: History, usage: FieldUsage, *, is_branch: bool = False) -> Resolution:
        return Resolution(history, self._language, usage, self._warnings, is_branch=is_branch)

    def _member(self, history: History, name: str) -> Resolution:
        return self._resolve(history, self.usage.member(name))

    def _warn_on_use(self, warnings: list[str]) -> None:
        """Wraps `convert` so that `warnings` are not reported until a value of this field is actually converted.

        A query that reads no value of the field therefore gets no warning.
        """
        if not warnings:
            return
        convert = self.convert

        def convert_and_warn(value: Any) -> Any:
            self._warnings.update(warnings)
            return convert(value)

        self.convert = convert_and_warn

    def _find_layout(self) -> UnionLayout | None:
        """Returns how to present an Avro union field to the query, or None if the field is not a union.

        A field is treated as a union in two cases:

        - Its type is a union in the writer's schema version or any newer version.
        - The query uses the field like a union. For example, the field `u` has the record type `Sold`, and the
          query says `u.Sold`. Such a query may date from a time when `u` was a union.
        """
        is_union = self._history.is_ever_union
        if not is_union and (self._writer.kind is Kind.MAP or not self.usage.next_steps):
            return None
        layout = UnionLayout(self._history, self.usage)
        return layout if is_union or layout.branch_names else None

    def _choose_conversion(self) -> Convert:
        writer, reader = self._writer, self.reader
        if self.is_json:
            if writer.kind is Kind.ANY or {writer.kind, reader.kind} <= {Kind.STRING, *TIMES}:
                self.type = self._writer = reader
                self._history = self._history.newest
            return unchanged
        if self._language == "PROTOBUF" and reader.kind is Kind.ARRAY and writer.kind not in (Kind.ARRAY, Kind.MAP):
            self.type = reader
            return lambda value: [self.members[ELEMENT].convert(value)]
        if writer.name in MESSAGES and self.path and not self.usage.query.steps_into(self.path[-1]):
            self.type, convert = MESSAGES[writer.name]
            return convert
        if self.layout:
            return partial(self._union, self.layout, has_containers(writer))
        if writer.kind is Kind.RECORD:
            return self._record
        if writer.kind in CONTAINERS:
            return self._array if writer.kind is Kind.ARRAY else self._map
        if writer.size == 12 and "duration" in (writer.logical_type, reader.logical_type):
            self.type = _INTERVAL
            return avro_duration
        if promote := find_promotion(writer, reader, self._language):
            self.type = reader
            return promote
        return unquote if writer.kind in _PLAIN_NUMBERS else unchanged

    @cached_property
    def _fields(self) -> list[_Field]:
        record = self._history.fields
        newest = record.newest or {}
        fields: dict[str, _Field] = {}
        for id_ in sorted({*newest, *record.own}):
            history = record.histories[id_]
            name = history.newest.name
            if name in fields:
                continue
            if id_ in record.own:
                # A decoded Avro record has all its fields.
                default = None if self._language == "AVRO" else self._convert_default(history.newest, name)
                fields[name] = _Field(name, history.name, self._member(history, name), default)
            else:
                default = self._convert_default(history, name)
                fields[name] = _Field(name, None, self._member(history.newest, name), default)
        for history in record.own.values():
            name = history.name
            if name not in fields and (name.lower() in self.usage.query.names or name in self.usage.next_steps):
                # The query uses a name from before a rename.
                fields[name] = _Field(name, name, self._member(history.until_rename, name), None)
        return list(fields.values())

    @cached_property
    def _alias_warnings(self) -> list[str]:
        return disagreements.of_field_aliases(self._history.fields, self.usage) if self._language == "AVRO" else []

    def _convert_default(self, history: History, name: str) -> Any:
        default = None if self.is_json else history.default
        if default is None or default.value is None:
            return None
        return self._member(default.source, name).convert(default.value)

    def _record(self, value: dict[str, Any]) -> dict[str, Any]:
        if self._alias_warnings:
            self._warnings.update(self._alias_warnings)
        converted = {}
        for name, written, member, default in self._fields:
            if written in value:
                converted[name] = None if (inner := value[written]) is None else member.convert(inner)
            elif default is not None:
                converted[name] = default
        return converted

    def _array(self, value: list[Any]) -> list[Any]:
        convert = self.members[ELEMENT].convert
        return [None if each is None else convert(each) for each in value]

    def _map(self, value: dict[str, Any]) -> dict[str, Any]:
        return dict(zip(value, self._array(list(value.values())), strict=True))

    def _union(self, layout: UnionLayout, is_json: bool, value: Any) -> Any:
        find_branch = self._writer.find_branch
        label, inner = find_branch(value) if find_branch else (self._writer.label, value)
        branch, named = self.branches[label]
        if layout.is_struct:
            fields = branch.convert(inner) if branch.type.kind is Kind.RECORD else {}
            for name in layout.hidden_fields:
                fields.pop(name, None)
            return fields | {name: each.convert(inner) for name, each in named.items()}
        has_label, converted = inner is not value, branch.convert(inner)
        if named:
            labelled = {name: each.convert(inner) for name, each in named.items()}
            is_only_labelled = layout.keeps_label(converted) if has_label else not isinstance(converted, dict)
            return labelled if is_only_labelled else converted | labelled
        needs_label = is_json and layout.keeps_label(converted) if self.path else not isinstance(converted, dict)
        return {label: converted} if has_label and needs_label else converted
