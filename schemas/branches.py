"""The branches of Avro unions in decoded values, where only an ambiguous one has its name. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import permutations
from typing import Any

from schemas.field_types import ELEMENT, FieldType, Kind


def find_unions(root: FieldType) -> Iterator[FieldType]:
    """Yields nothing for another language than Avro."""
    pending, seen = [root], set()
    while pending:
        type_ = pending.pop()
        if type_.find_branch:
            yield type_
        elif not type_.label or (type_.kind is Kind.RECORD and type_.label in seen):
            continue
        seen.add(type_.label)
        pending += type_.members.values()


def remove_branch_names(type_: FieldType, value: Any) -> Any:
    """Returns a decoded value as an application has it, with the fields of all branches in the same place."""
    if type_.find_branch and isinstance(value, dict | list):
        label, value = type_.find_branch(value)
        type_ = type_.members[label]
    if isinstance(value, list):
        return [remove_branch_names(type_.members[ELEMENT], each) for each in value]
    if isinstance(value, dict):
        is_map = type_.kind is Kind.MAP
        return {name: remove_branch_names(type_.members[ELEMENT if is_map else name], value[name]) for name in value}
    return value


def find_confusable_branches(root: FieldType) -> tuple[str, str] | None:
    """Returns two records of a union, where an older version of the first can have just the fields of the second."""
    for union in find_unions(root):
        records = [each for each in union.members.values() if each.kind is Kind.RECORD]
        for larger, smaller in permutations(records, 2):
            added = (field for name, field in larger.members.items() if name not in smaller.members)
            if smaller.members.keys() < larger.members.keys() and not any(each.is_required for each in added):
                return larger.label, smaller.label
    return None
