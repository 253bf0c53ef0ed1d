"""Decides how the values of an Avro union are presented to a query: as columns, a struct, a scalar or JSON. Does no
I/O.

- If the union is the top-level type of the topic's values, the table has a column for each field of its record
  branches.
- If the query selects a part of a union field `u`, as in `u.total` or `u.Sold.total`, then `u` is a struct. The struct
  has the fields of all record branches (`total`), and the branches that the query names (`Sold`).
- If the query uses `u` as a whole, as in `u` or `u->>'total'`, then `u` is a scalar if all its branches are scalars.
  Otherwise it is JSON, in the form that `consume` prints.
"""

from __future__ import annotations

from commands.sql.history import History
from commands.sql.lineage import SUBSCRIPT
from commands.sql.usage import FieldUsage
from schemas.field_types import CONTAINERS, ELEMENT, FieldType, Kind


def has_containers(type_: FieldType) -> bool:
    return type_.kind is Kind.UNION and any(each.kind in CONTAINERS for each in type_.members.values())


class UnionLayout:
    def __init__(self, union: History, usage: FieldUsage) -> None:
        self._steps = steps = usage.next_steps if usage.path else set()
        kinds = union.union_names.kinds if steps else frozenset()
        self._fields = union.union_names.fields if steps else {}
        self.branch_names = self.find_names(union)
        """The names by which the query selects branches."""
        may_name_elements = Kind.MAP in kinds or (Kind.ARRAY in kinds and not steps.isdisjoint((ELEMENT, SUBSCRIPT)))
        names_fields = Kind.RECORD in kinds and not may_name_elements
        self.is_struct = bool(self.branch_names or names_fields) and not usage.is_json
        self.hidden_fields = {name for each in self.branch_names for name in self._fields.get(each.lower(), ())} - steps
        """The record fields that are left out of the union's struct because of a name clash.

        For example, a union has a branch `Sold`, and one of its records has a field `sold`. SQL ignores letter case, so
        the struct cannot have both names. If the query selects only the branch, the field is left out.
        """

    def keeps_label(self, value: object) -> bool:
        """Whether to keep the JSON wrapper that names a union value's branch, as in `{"Sold": {"total": 5}}`.

        Returns False if the query selects one of the value's fields directly, as in `u.total` rather than
        `u.Sold.total`.
        """
        return not isinstance(value, dict) or self._steps.isdisjoint(value)

    def find_names(self, branches: History) -> list[str]:
        """Returns the branch names that the query uses for this union, such as `Sold` for `u.Sold.total`.

        The names are spelled as in the query. Letter case is normally ignored, so `u.sold` also means the branch
        `Sold`.

        Case does matter if the union has both a branch `Sold` and a record field `sold`. The query must then spell the
        branch's name exactly, because `u.sold` means the field.
        """
        names = {}
        for step in sorted(self._steps):
            labels, fields = branches.union_names.labels.get(step.lower(), ()), self._fields.get(step.lower(), ())
            if step not in fields and (step in labels or (labels and not fields)):
                names[step.lower()] = step
        return list(names.values())
