"""Counts the values of a field in the loaded rows.

The counts are used to choose the field's SQL type, and to write warnings.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from enum import Enum, auto
from typing import Any, Final, NamedTuple

import duckdb

from commands.sql.lineage import SUBSCRIPT
from commands.sql.store import FIELDS
from commands.sql.syntax import quote
from common.quantities import pluralize
from schemas.field_types import ELEMENT

_UNNAMED: Final = (ELEMENT, SUBSCRIPT)


class Wildcard(Enum):
    ELEMENTS = "[*]"
    ENTRIES = ".*"


class FieldPath(NamedTuple):
    steps: tuple[str | Wildcard, ...] = ()

    @property
    def names(self) -> tuple[str, ...]:
        """The field names along the path, without the steps into lists and maps."""
        return tuple(each for each in self.steps if isinstance(each, str))

    @property
    def json_path(self) -> str:
        return "$" + "".join(map(_json_step, self.steps))

    @property
    def is_repeated(self) -> bool:
        return len(self.names) < len(self.steps)

    def field(self, name: str) -> FieldPath:
        return FieldPath((*self.steps, name))

    def elements(self) -> FieldPath:
        return FieldPath((*self.steps, Wildcard.ELEMENTS))

    def entries(self) -> FieldPath:
        return FieldPath((*self.steps, Wildcard.ENTRIES))

    def follow(self, steps: Sequence[str]) -> FieldPath:
        """Extends the path by the steps of an `Access`."""
        return FieldPath((*self.steps, *(Wildcard.ELEMENTS if each in _UNNAMED else each for each in steps)))

    def narrow(self, steps: Sequence[str]) -> FieldPath | None:
        """Returns the part of this field that an `Access` with these steps reads, such as one key of a map. Returns
        None if the steps lead to another field, or end at a struct that contains this one.
        """
        narrowed = []
        for own, step in zip(self.steps, (*steps, *[ELEMENT] * len(self.steps)), strict=False):
            if isinstance(own, str) and own.lower() != step.lower():
                return None
            narrowed.append(step if own is Wildcard.ENTRIES and step not in _UNNAMED else own)
        return FieldPath(tuple(narrowed))

    def extract(self, document: str) -> str:
        """Returns SQL for the field's JSON values in the expression `document`, with a row for each."""
        found = f"json_extract({document}, {quote(self.json_path, chr(39))})"
        return f"unnest({found})" if self.is_repeated else found

    def __str__(self) -> str:
        return ".".join(self.names)


def _json_step(step: str | Wildcard) -> str:
    if isinstance(step, Wildcard):
        return step.value
    escaped = step.replace("\\", "\\\\").replace('"', '\\"')
    return f'."{escaped}"'


class TextKind(Enum):
    STRING = auto()
    JSON = auto()
    TIMES = auto()
    """Strings to which schemas give several types, such as DATE and TIMESTAMP."""


class TextField(NamedTuple):
    """A field whose column sorts and compares as text, although the user has not asked for that."""

    path: FieldPath
    kind: TextKind


class Problem(NamedTuple):
    text: str
    is_certain: bool
    """Whether the query's result is known to be wrong. Otherwise the problem is a suspicion that cannot be settled."""


class FieldCounter:
    def __init__(self, db: duckdb.DuckDBPyConnection, table: str) -> None:
        self._db, self._table = db, table

    def count_by(self, path: FieldPath, expression: str, document: str = FIELDS) -> Counter[Any]:
        """Groups a field's non-null values by the result of an SQL expression, and returns the size of each group.

        The expression can refer to a value as `j` (JSON) or as `x` (text).
        """
        values = f"select j, j ->> '$' as x from (select {path.extract(document)} as j from {self._table})"
        query = f"select {expression}, count(*) from ({values}) where x is not null group by 1 order by 1"
        return Counter(dict(self._db.execute(query).fetchall()))

    def count(self, path: FieldPath, condition: str = "true") -> int:
        return self.count_by(path, condition)[True]

    def count_rows(self, condition: str) -> int:
        return int(self._db.execute(f"select count(*) from {self._table} where {condition}").fetchall()[0][0])


class Loss(NamedTuple):
    """Values that are missing from a table's columns."""

    fields: tuple[str, ...]
    """The columns or nested fields that lack them, such as `customer.city`."""
    text: str
    count: Callable[[FieldCounter], int]
    """Counts them in some of the table's rows."""
    noun: str = "value"
    is_time: bool = False
    """Whether the only field is a column of times, whose values are NULL or within a microsecond of the right ones."""

    def affects(self, field: str) -> bool:
        """Whether `field` is one of `fields`, contains one, or is nested in one."""
        # DuckDB's plan lists each line of a name separately.
        lines = (f"{line.strip().lower()}." for each in self.fields for line in each.split("\n"))
        other = f"{field.strip().lower()}."
        return field in self.fields or any(each.startswith(other) or other.startswith(each) for each in lines)

    def describe(self, count: int) -> str:
        return f"{pluralize(count, self.noun)} {self.text}"


def is_few(count: int, total: int) -> bool:
    """Whether `count` out of `total` values are few enough to be outliers, rather than a second type of the field."""
    return count <= max(total // 10, 5) and 3 * count <= total
