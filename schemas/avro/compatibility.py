"""Checks whether an Avro reader schema can read data that was written with a writer schema.

The results, and the paths in error messages, match those of Java's `SchemaCompatibility`.
"""

from __future__ import annotations

from typing import NamedTuple

from schemas.avro.types import NO_DEFAULT, Field, Type
from schemas.errors import shown
from schemas.limits import MAX_INCOMPATIBILITIES, Walk, comparison_budget, finish
from schemas.schema import Incompatibility, Sides

# The writer types that each reader type accepts besides its own.
PROMOTIONS = {
    "long": ("int",),
    "float": ("int", "long"),
    "double": ("int", "long", "float"),
    "bytes": ("string",),
    "string": ("bytes",),
}
# Tools match these texts of Confluent's client library.
_DESCRIPTIONS = {
    "FIXED_SIZE_MISMATCH": "The size of FIXED type field at path '{path}' in the {reader} schema does not match with "
    "the {writer} schema",
    "TYPE_MISMATCH": "The type (path '{path}') of a field in the {reader} schema does not match with "
    "the {writer} schema",
    "NAME_MISMATCH": "The name of the schema has changed (path '{path}')",
    "MISSING_ENUM_SYMBOLS": "The {reader} schema is missing enum symbols '{info}' at path '{path}' in the "
    "{writer} schema",
    "MISSING_UNION_BRANCH": "The {reader} schema is missing a type inside a union field at path '{path}' in the "
    "{writer} schema",
    "READER_FIELD_MISSING_DEFAULT_VALUE": "The field '{info}' at path '{path}' in the {reader} schema has no default "
    "value and is missing in the {writer} schema",
    "AMBIGUOUS_ALIASES": "The field '{info}' at path '{path}' in the {reader} schema matches multiple fields in the "
    "{writer} schema",
}
_INFO_CHARACTERS = 2_000


class _Location(NamedTuple):
    """A position in a schema, for error messages. `field` is the innermost record field around the position.

    The path from the schema's root is stored as a linked list through `parent`. So descending one level does not copy
    the path.
    """

    parent: _Location | None = None
    step: str = ""
    field: tuple[Type, Field] | None = None

    def then(self, step: object) -> _Location:
        return _Location(self, str(step), self.field)

    def path(self) -> str:
        steps = []
        place = self
        while place.parent is not None:
            steps.append(place.step)
            place = place.parent
        return "/" + "/".join(reversed(steps))

    def subject(self) -> str:
        return f"The field {shown(self.field[1].name)} of {shown(self.field[0].name)}" if self.field else "The value"


class _Fault(NamedTuple):
    error_type: str
    place: _Location
    info: str
    sentence: str


def incompatibilities(reader: Type, writer: Type, sides: Sides) -> list[Incompatibility]:
    return [
        _to_incompatibility(fault, sides) for fault in finish(_Comparison(sides).compare(reader, writer, _Location()))
    ]


def _to_incompatibility(fault: _Fault, sides: Sides) -> Incompatibility:
    info = fault.info[:_INFO_CHARACTERS]
    description = _DESCRIPTIONS[fault.error_type].format(path=fault.place.path(), info=info, **sides._asdict())
    message = f"{{errorType:'{fault.error_type}', description:'{description}', additionalInfo:'{info}'}}"
    return Incompatibility(fault.error_type, message, fault.sentence)


class _Comparison:
    def __init__(self, sides: Sides) -> None:
        self._reader, self._writer = (f"the {side} schema" for side in sides)
        self._budget = comparison_budget()
        self._results: dict[tuple[Type, Type], list[_Fault]] = {}
        self._branches: dict[Type, dict[str, list[Type]]] = {}

    def compare(self, reader: Type, writer: Type, place: _Location) -> Walk[list[_Fault]]:
        self._budget.spend()
        if reader is writer:
            return []
        if not (reader.name and writer.name):
            return (yield from self._compare_unnamed(reader, writer, place))[:MAX_INCOMPATIBILITIES]
        if (reader, writer) not in self._results:
            # A recursive pair is compatible unless another of its parts is not.
            self._results[reader, writer] = []
            self._results[reader, writer] = (yield from self._compare_named(reader, writer, place))[
                :MAX_INCOMPATIBILITIES
            ]
        return self._results[reader, writer]

    def _compare_unnamed(self, reader: Type, writer: Type, place: _Location) -> Walk[list[_Fault]]:
        faults: list[_Fault] = []
        if writer.kind == "union":
            for index, branch in enumerate(writer.members):
                faults += yield self.compare(reader, branch, place.then(index))
        elif reader.kind == "union":
            faults = yield from self._branch_for(reader, writer, place)
        elif reader.kind == writer.kind and reader.members:
            step = "items" if reader.kind == "array" else "values"
            faults = yield self.compare(reader.members[0], writer.members[0], place.then(step))
        elif reader.kind != writer.kind and writer.kind not in PROMOTIONS.get(reader.kind, ()):
            faults = [self._mismatch(reader, writer, place)]
        return faults

    def _mismatch(self, reader: Type, writer: Type, place: _Location) -> _Fault:
        info = f"reader type: {reader.kind.upper()} not compatible with writer type: {writer.kind.upper()}"
        sentence = (
            f"{place.subject()} has the type {reader} in {self._reader}, which cannot read {writer} of {self._writer}."
        )
        return _Fault("TYPE_MISMATCH", place, info, sentence)

    def _branch_for(self, union: Type, writer: Type, place: _Location) -> Walk[list[_Fault]]:
        sentence = f"{place.subject()} can be {writer} in {self._writer}, but is {union} in {self._reader}."
        for branch in self._candidates(union, writer):
            faults = yield self.compare(branch, writer, place)
            if not faults:
                return []
            # The change inside the branch is more useful to know than the fact that the branch does not fit.
            sentence = faults[0].sentence
        return [
            _Fault("MISSING_UNION_BRANCH", place, f"reader union lacking writer type: {writer.kind.upper()}", sentence)
        ]

    def _candidates(self, union: Type, writer: Type) -> list[Type]:
        """Returns the branches in the reader's union that match the writer's type by name or kind.

        The branches are looked up in an index, so that comparing unions of thousands of records takes only linear time.
        """
        if union not in self._branches:
            index = self._branches[union] = {}
            for branch in union.members:
                names = (f"name {branch.short_name}", *(f"alias {alias}" for alias in branch.aliases))
                for key in names if branch.name else (branch.kind, *PROMOTIONS.get(branch.kind, ())):
                    self._budget.spend()
                    index.setdefault(key, []).append(branch)
        keys = (f"name {writer.short_name}", f"alias {writer.name}") if writer.name else (writer.kind,)
        return [branch for key in keys for branch in self._branches[union].get(key, ())]

    def _compare_named(self, reader: Type, writer: Type, place: _Location) -> Walk[list[_Fault]]:
        if reader.kind != writer.kind:
            return [self._mismatch(reader, writer, place)]
        self._budget.spend((len(reader.aliases) + len(writer.symbols)) // 16)
        faults = []
        if reader.short_name != writer.short_name and writer.name not in reader.aliases:
            sentence = f"The {writer} of {self._writer} is {shown(reader.name)} in {self._reader}, without an alias."
            faults.append(_Fault("NAME_MISMATCH", place.then("name"), f"expected: {writer.name}", sentence))
        if reader.size != writer.size:
            sentence = f"The {reader} has {reader.size} bytes in {self._reader} and {writer.size} in {self._writer}."
            info = f"expected: {writer.size}, found: {reader.size}"
            faults.append(_Fault("FIXED_SIZE_MISMATCH", place.then("size"), info, sentence))
        if reader.default_symbol is None and (lost := sorted(writer.symbols.keys() - reader.symbols.keys())):
            sentence = (
                f"The {reader} has no default in {self._reader}, and lacks the symbols {shown(lost)} of {self._writer}."
            )
            faults.append(_Fault("MISSING_ENUM_SYMBOLS", place.then("symbols"), f"[{', '.join(lost)}]", sentence))
        for index, field in enumerate(reader.fields.values()):
            same = writer.fields.get(field.name)
            if same is not None and same.type is field.type and not field.aliases:
                self._budget.spend()
            elif len(faults) < MAX_INCOMPATIBILITIES:
                faults += yield from self._field(field, writer, _Location(place, f"fields/{index}", (reader, field)))
        return faults

    def _field(self, field: Field, writer: Type, place: _Location) -> Walk[list[_Fault]]:
        self._budget.spend(1 + len(field.aliases))
        matches = [writer.fields[name] for name in (field.name, *field.aliases) if name in writer.fields]
        if len({each.name for each in matches}) > 1:
            sentence = f"{place.subject()} matches several fields of {self._writer} by its name and aliases."
            return [_Fault("AMBIGUOUS_ALIASES", place, field.name, sentence)]
        if matches:
            faults: list[_Fault] = yield self.compare(field.type, matches[0].type, place.then("type"))
            return faults
        if field.default is not NO_DEFAULT:
            return []
        sentence = f"{place.subject()} has no default in {self._reader}, and {self._writer} does not have it."
        if field.type.default_symbol is not None:
            # Java compares such an enum with the writer's record.
            return [self._mismatch(field.type, writer, place.then("type"))._replace(sentence=sentence)]
        return [_Fault("READER_FIELD_MISSING_DEFAULT_VALUE", place, field.name, sentence)]
