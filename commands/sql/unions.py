"""Matches the branches of an Avro union across versions, and lays out their values for a query. Pure.

The layout depends on how the query uses the union:

    the record's whole value    the fields of all its records are the table's columns
    `u.total`, `u.Sold.total`   a struct of the fields of all its records, and of branches under their names
    `u`, `u->>'total'`          a scalar if all branches are scalars, and otherwise JSON in the form of `consume`
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from commands.sql.lineage import SUBSCRIPT
from commands.sql.usage import FieldUsage
from schemas.avro.compatibility import PROMOTIONS
from schemas.field_types import CONTAINERS, ELEMENT, FieldType, Kind

_NO_MATCH: Final = 3


def branches_of(type_: FieldType) -> Mapping[str, FieldType]:
    """Any other type counts as a union of one branch."""
    return type_.members if type_.kind is Kind.UNION else {type_.label or type_.kind: type_}


def has_containers(type_: FieldType) -> bool:
    return type_.kind is Kind.UNION and any(each.kind in CONTAINERS for each in type_.members.values())


def find_newer_branches(branch: FieldType, newer: Sequence[FieldType]) -> list[FieldType]:
    """Returns the branch that reads this one in each later version that has one, newest first."""
    found = [branch]
    for version in reversed(newer):
        best = min(branches_of(version).values(), key=lambda each: _rank(each, found[0]))
        if _rank(best, found[0]) < _NO_MATCH:
            found.insert(0, best)
    return found[:-1]


def _rank(reader: FieldType, writer: FieldType) -> int:
    """As in Java, the same type is preferred to a promotion."""
    if not writer.label:  # The branches of a JSON Schema have no names.
        return 0 if reader.kind is writer.kind else _NO_MATCH
    if reader.label == writer.label:
        return 0
    if writer.label in reader.label_aliases:
        return 1
    is_moved = _short_name(reader.label) == _short_name(writer.label) and reader.kind is writer.kind
    return 2 if is_moved or writer.label in PROMOTIONS.get(reader.label, ()) else _NO_MATCH


class UnionLayout:
    def __init__(self, versions: Sequence[FieldType], usage: FieldUsage) -> None:
        branches = [each for version in versions for each in branches_of(version).values()]
        kinds, steps = {each.kind for each in branches}, usage.next_steps if usage.path else set()
        self._steps = steps
        self._fields = {name for each in branches if each.kind is Kind.RECORD for name in each.members}
        self.branch_names = self.find_names(branches)
        """The names by which the query selects branches."""
        may_name_elements = Kind.MAP in kinds or (Kind.ARRAY in kinds and not steps.isdisjoint((ELEMENT, SUBSCRIPT)))
        names_fields = steps and Kind.RECORD in kinds and not may_name_elements
        self.is_struct = bool(self.branch_names or names_fields) and not usage.is_json
        self.hidden_fields = {
            name for name in self._fields - steps if name.lower() in map(str.lower, self.branch_names)
        }
        """A struct cannot have two names that differ only in letter case."""

    def keeps_label(self, value: object) -> bool:
        """In JSON, an ambiguous value stays under its branch's name, unless that would hide a field from the query."""
        return not isinstance(value, dict) or self._steps.isdisjoint(value)

    def find_names(self, branches: Sequence[FieldType]) -> list[str]:
        """Returns the query's names for these branches. Letter case matters only if a field has such a name too."""
        labels = {name for each in branches for name in (each.label, _short_name(each.label))}
        folded = {*map(str.lower, labels)} - {*map(str.lower, self._fields)}
        names = (each for each in sorted(self._steps - self._fields) if each in labels or each.lower() in folded)
        return list({each.lower(): each for each in names}.values())


def _short_name(label: str) -> str:
    return label.rpartition(".")[2]
