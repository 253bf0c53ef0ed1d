"""Counts the values of a field in the loaded rows.

The counts are used to choose the field's SQL type, and to write warnings.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Any, NamedTuple

import duckdb

from commands.sql.store import FIELDS
from commands.sql.syntax import quote
from common.quantities import pluralize


class FieldPath(NamedTuple):
    names: tuple[str, ...] = ()
    """The field names along the path, without the steps into lists and maps."""
    json_path: str = "$"
    is_repeated: bool = False

    def field(self, name: str) -> FieldPath:
        step = name.replace("\\", "\\\\").replace('"', '\\"')
        return FieldPath((*self.names, name), f'{self.json_path}."{step}"', self.is_repeated)

    def elements(self) -> FieldPath:
        return FieldPath(self.names, f"{self.json_path}[*]", is_repeated=True)

    def entries(self) -> FieldPath:
        return FieldPath(self.names, f"{self.json_path}.*", is_repeated=True)

    def __str__(self) -> str:
        return ".".join(self.names)


class FieldCounter:
    def __init__(self, db: duckdb.DuckDBPyConnection, table: str) -> None:
        self._db, self._table = db, table

    def count_by(self, path: FieldPath, expression: str) -> Counter[Any]:
        """Groups a field's non-null values by the result of an SQL expression, and returns the size of each group.

        The expression can refer to a value as `j` (JSON) or as `x` (text).
        """
        found = f"json_extract({FIELDS}, {quote(path.json_path, chr(39))})"
        values = f"select {f'unnest({found})' if path.is_repeated else found} as j from {self._table}"
        return self._group(f"select j, j ->> '$' as x from ({values})", expression)

    def count_column_by(self, name: str, expression: str) -> Counter[Any]:
        """Counts the rows by the result of an SQL `expression`, as GROUP BY does.

        In the expression, `x` stands for the column `name`, which is `_key` or `_value`.
        """
        return self._group(f"select {name} as x from {self._table}", expression)

    def _group(self, values: str, expression: str) -> Counter[Any]:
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
