"""Resolves a decoded value to the newest version of its schema, with promotions, defaults and aliases. Pure.

The result is JSON for DuckDB, in which 64-bit integers and NaN lose their quotes. Decimals keep them, because DuckDB
would round them. Unlike a reader of Avro or Protobuf, it keeps the fields that the newest version has dropped, and it
never narrows a number. A change that has no conversion leaves the value as it was written.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import cached_property, partial
from typing import Any, Final, NamedTuple, TypeAlias

from msgspec import Raw

from commands.sql.unions import UnionLayout, branches_of, find_newer_branches, has_containers
from commands.sql.usage import FieldUsage
from schemas import InvalidValueError
from schemas.field_types import CONTAINERS, ELEMENT, FRACTIONS, INTEGERS, TIMES, FieldType, Kind

Convert: TypeAlias = Callable[[Any], Any]
_History: TypeAlias = list[tuple[str, FieldType]]
"""The name and the type of one field in the versions that have it, newest first."""

_NUMBERS: Final = INTEGERS | FRACTIONS
_NUMBER: Final = re.compile(r"-?(?:0|[1-9]\d*|Infinity)|NaN", re.ASCII)
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)


class Branch(NamedTuple):
    resolution: Resolution
    named: dict[str, Resolution]
    """The fields of the union's struct that hold the branch's whole value."""


class Resolution:
    """How one field of a writer's schema is read. Its members load late, because types may recurse."""

    def __init__(
        self,
        writer: FieldType,
        newer: Sequence[FieldType],
        language: str,
        usage: FieldUsage,
        *,
        is_branch: bool = False,
    ) -> None:
        """`newer` has the field's type in later versions, newest first."""
        self._writer, self._newer, self._language = writer, newer, language
        self.usage, self.path = usage, usage.path
        self.is_json = language == "JSON"
        self.reader = newer[0] if newer else writer
        self.type = writer
        """The type of the converted value."""
        self.layout = None if is_branch or language != "AVRO" else self._find_layout()
        """It is set if the field is an Avro union in some version."""
        self.convert: Convert = self._choose_conversion()

    @cached_property
    def members(self) -> dict[str, Resolution]:
        """The fields of a record, or the ELEMENT of an array or a map."""
        if self.type.kind is Kind.RECORD:
            return {name: member for name, _, member, _ in self._fields}
        written = self._writer.members[ELEMENT] if self._writer.kind is self.type.kind else self._writer
        newer = [each.members[ELEMENT] for each in self._newer if each.kind is self.type.kind]
        return {ELEMENT: Resolution(written, newer, self._language, self.usage.element())}

    @cached_property
    def branches(self) -> dict[str, Branch]:
        """By the writer's labels. The branches that only the newest version has follow, if they give columns."""
        written = branches_of(self._writer)
        found = {label: self._branch(each, find_newer_branches(each, self._newer)) for label, each in written.items()}
        if self.layout and (self.layout.is_struct or not self.path):
            known = {*found, *(each.resolution.reader.label for each in found.values())}
            added = {label: each for label, each in branches_of(self.reader).items() if label not in known}
            found |= {label: self._branch(each, []) for label, each in added.items()}
        return found

    def _branch(self, writer: FieldType, newer: list[FieldType]) -> Branch:
        usage, names = self.usage, []
        resolve = partial(Resolution, writer, newer, self._language, is_branch=True)
        if self.layout:
            names = self.layout.find_names([*newer, writer])
            if self.layout.is_struct and not names and writer.kind is not Kind.RECORD:
                names = [(newer or [writer])[0].label]
        return Branch(resolve(usage), {name: resolve(usage.member(name)) for name in names})

    def _member(self, writer: FieldType, newer: Sequence[FieldType], name: str) -> Resolution:
        return Resolution(writer, newer, self._language, self.usage.member(name))

    def _find_layout(self) -> UnionLayout | None:
        """A query that names a branch needs it also in the versions after the union has lost its other branches."""
        versions = [*self._newer, self._writer]
        is_union = any(each.kind is Kind.UNION for each in versions)
        if not is_union and (self._writer.kind is Kind.MAP or not self.usage.next_steps):
            return None
        layout = UnionLayout(versions, self.usage)
        return layout if is_union or layout.branch_names else None

    def _choose_conversion(self) -> Convert:
        writer, reader = self._writer, self.reader
        if self.is_json:
            if writer.kind is Kind.ANY or {writer.kind, reader.kind} <= {Kind.STRING, *TIMES}:
                self.type = self._writer = reader
            return _unchanged
        if self._language == "PROTOBUF" and reader.kind is Kind.ARRAY and writer.kind not in (Kind.ARRAY, Kind.MAP):
            self.type = reader
            return lambda value: [self.members[ELEMENT].convert(value)]
        if writer.name in _MESSAGES and self.path and not self.usage.query.steps_into(self.path[-1]):
            self.type, convert = _MESSAGES[writer.name]
            return convert
        if self.layout:
            return partial(self._union, self.layout, has_containers(writer))
        if writer.kind is Kind.RECORD:
            return self._record
        if writer.kind in CONTAINERS:
            return self._array if writer.kind is Kind.ARRAY else self._map
        if promote := _find_promotion(writer, reader, self._language):
            self.type = reader
            return promote
        return _unquote if writer.kind in _NUMBERS - {Kind.DECIMAL} else _unchanged

    @cached_property
    def _fields(self) -> list[tuple[str, str | None, Resolution, Any]]:
        """The new name, the written name, the resolution and the default of each field."""
        histories: list[_History] = []
        newer = [each for each in self._newer if each.kind is Kind.RECORD]
        for version in newer:
            _extend_histories(histories, version)
        written = _extend_histories(histories, self._writer)
        fields: dict[str, tuple[str, str | None, Resolution, Any]] = {}
        for index, history in enumerate(histories):
            name, types = history[0][0], [each for _, each in history]
            if index in written:
                member = self._member(types[-1], types[:-1], name)
                fields.setdefault(name, (name, written[index], member, self._default(types[:1], name)))
            elif index < len(newer[0].members):
                fields.setdefault(name, (name, None, self._member(types[0], [], name), self._default(types, name)))
        for index, name in written.items():
            is_used = name.lower() in self.usage.query.names or name in self.usage.next_steps
            if name not in fields and is_used:  # The query uses a name from before a rename.
                types = [each for then, each in histories[index] if then == name]
                fields[name] = (name, name, self._member(types[-1], types[:-1], name), None)
        return list(fields.values())

    def _default(self, types: list[FieldType], name: str) -> Any:
        """A version may remove a default that an earlier one has added."""
        for index, each in enumerate(types):
            with suppress(InvalidValueError):
                if each.load_default and not self.is_json:
                    value = each.load_default()
                    return None if value is None else self._member(each, types[:index], name).convert(value)
        return None

    def _record(self, value: dict[str, Any]) -> dict[str, Any]:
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


def _extend_histories(histories: list[_History], older: FieldType) -> dict[int, str]:
    """Adds the fields of an older version. Returns their names by the index of their history."""
    left, found = dict(older.members), {}
    by_number = {each.number: name for name, each in left.items() if each.number is not None}
    ways: tuple[Callable[[str, FieldType], Sequence[str | None]], ...] = (
        lambda _, type_: [by_number.get(type_.number or 0)],
        lambda name, _: [name],
        lambda _, type_: type_.aliases,
    )
    for get_names in ways:
        for index, history in enumerate(histories):
            names = () if index in found else (name for entry in history for name in get_names(*entry))
            if (name := next((each for each in names if each in left), None)) is not None:
                history.append((name, left.pop(name)))
                found[index] = name
    for name, type_ in left.items():
        found[len(histories)] = name
        histories.append([(name, type_)])
    return found


def _find_promotion(writer: FieldType, reader: FieldType, language: str) -> Convert | None:
    old, new, is_avro = writer.kind, reader.kind, language == "AVRO"
    if old in INTEGERS and new in (Kind.FLOAT, Kind.DOUBLE):
        return float
    if (old, new) == (Kind.BYTES, Kind.STRING):
        return lambda text: (text.encode("latin-1") if is_avro else base64.b64decode(text)).decode(errors="replace")
    if (old, new) == (Kind.STRING, Kind.BYTES):
        return lambda text: text.encode().decode("latin-1") if is_avro else base64.b64encode(text.encode()).decode()
    if is_avro:
        if (old, new) == (Kind.ENUM, Kind.ENUM) and reader.default_symbol:
            return lambda symbol: symbol if symbol in reader.symbols else reader.default_symbol
        if old in INTEGERS and new in TIMES:
            return lambda number: _time_text(number, reader)
        return None
    if writer is reader or not {old, new} <= {*INTEGERS, Kind.BOOLEAN, Kind.ENUM} or {old, new} <= INTEGERS:
        return None
    names = {number: name for name, number in reversed(list(reader.symbols.items()))}

    def convert_varint(value: Any) -> Any:
        number = int(writer.symbols.get(value, value))
        if new is Kind.ENUM:
            return names.get(number, str(value))
        return bool(number) if new is Kind.BOOLEAN else number

    return convert_varint


def _time_text(number: int, type_: FieldType) -> str:
    """Reads an Avro integer whose field has gained a logical type."""
    seconds, fraction = (number * 86_400, 0) if type_.kind is Kind.DATE else divmod(number, 10 ** (type_.scale or 0))
    try:
        day, _, clock = (_EPOCH + timedelta(seconds=seconds)).isoformat().removesuffix("+00:00").partition("T")
    except OverflowError:
        return str(number)
    clock += f".{fraction:0{type_.scale or 1}}"
    if type_.kind is Kind.TIME:
        return clock if 0 <= seconds < 86_400 else str(number)
    return day if type_.kind is Kind.DATE else f"{day}T{clock}"


def _unchanged(value: Any) -> Any:
    return value


def _unquote(value: Any) -> Any:
    return Raw(value) if isinstance(value, str) and _NUMBER.fullmatch(value) else value


def _confluent_decimal(value: dict[str, Any]) -> Any:
    digits = base64.b64decode(value["value"])[:1000]
    return f"{int.from_bytes(digits, signed=True)}e{-value['scale']}"


_MESSAGES: Final[dict[str, tuple[FieldType, Convert]]] = {
    "google.type.Date": (FieldType(Kind.DATE), "{year:04}-{month:02}-{day:02}".format_map),
    "google.type.TimeOfDay": (
        FieldType(Kind.TIME, scale=9),
        "{hours:02}:{minutes:02}:{seconds:02}.{nanos:09}".format_map,
    ),
    "confluent.type.Decimal": (FieldType(Kind.DECIMAL), _confluent_decimal),
}
"""Protobuf messages that are one value in SQL, unless the query names their parts."""
