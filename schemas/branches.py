"""Helpers for the union branches in decoded Avro values.

A decoded value is wrapped as `{"branch": value}` only if its branch would otherwise be ambiguous.
"""

from __future__ import annotations

from collections.abc import Iterator, Set
from itertools import permutations
from typing import Any

from schemas.field_types import ELEMENT, FieldType, Kind


def find_unions(root: FieldType) -> Iterator[FieldType]:
    return (each for each in _walk(root) if each.find_branch)


def _walk(root: FieldType) -> Iterator[FieldType]:
    """Yields the Avro types reachable from `root`, each record only once.

    It yields nothing for JSON Schema or Protobuf.
    """
    pending, seen = [root], set()
    while pending:
        type_ = pending.pop()
        if (type_.find_branch or type_.label) and not (type_.kind is Kind.RECORD and type_.label in seen):
            yield type_
            seen.add(type_.label)
            pending += type_.members.values()


def remove_branch_names(type_: FieldType, value: Any) -> Any:
    """Returns a decoded value without any `{"branch": value}` wrappers, as an application would see the value."""
    if type_.find_branch and isinstance(value, dict | list):
        label, value = type_.find_branch(value)
        type_ = type_.members[label]
    if isinstance(value, list):
        return [remove_branch_names(type_.members[ELEMENT], each) for each in value]
    if isinstance(value, dict):
        is_map = type_.kind is Kind.MAP
        return {name: remove_branch_names(type_.members[ELEMENT if is_map else name], value[name]) for name in value}
    return value


def find_changed_branch(writer: FieldType, target: FieldType) -> tuple[str, str] | None:
    """Checks whether converting values from the schema `writer` to `target` could pick the wrong union branch.

    The conversion goes through JSON, and the encoder uses a value's field names to pick one of a union's record types.
    Suppose that `Cat` has gained a field in `target`. An old `Cat` value may then fit `Dog` better, and this function
    returns `("Cat", "Dog")`. Returns None if there is no such risk.
    """
    written = {each.label: each.members.keys() for each in _walk(writer) if each.kind is Kind.RECORD}
    for union in find_unions(target):
        records = [each for each in union.members.values() if each.kind is Kind.RECORD]
        for own, other in permutations(records, 2):
            names = next((written[each] for each in (own.label, *own.label_aliases) if each in written), None)
            # Of two records with the same fields, the JSON names the right one.
            if names is not None and names != written.get(other.label) and _fit(other, names) > _fit(own, names):
                return own.label, other.label
    return None


def _fit(record: FieldType, names: Set[str]) -> int:
    """Scores how well the field names of a JSON object match an Avro record type.

    The score is 2 if `names` are exactly the record's fields, 1 if only fields with defaults are missing, and 0
    otherwise.
    """
    required = {name for name, each in record.members.items() if each.is_required}
    if names == record.members.keys():
        return 2
    return 1 if required <= names <= record.members.keys() else 0
