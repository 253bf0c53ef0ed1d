"""Loads JSON values into an SQL table, and defines a view with a typed column for each JSON field. `topics.py` and
`files.py` supply the values.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import msgspec

from admin.columns import Data
from commands.sql import scalar_types, shapes
from commands.sql.columns import ColumnPlanner, Origin, TypeOptions
from commands.sql.fields import FieldCounter
from commands.sql.store import RowStore, Workspace
from commands.sql.syntax import quote
from commands.sql.usage import Usage
from common.quantities import pluralize

META: Final = ("_partition", "_offset", "_time", "_key", "_value", "_headers")
_OBJECT: Final = msgspec.json.Decoder(dict)


class Context(NamedTuple):
    """The things that all tables of a query share."""

    workspace: Workspace
    usage: Usage
    types: TypeOptions


class Table:
    def __init__(
        self, context: Context, name: str, origin: Origin, meta: list[str], hidden: Sequence[str] = ()
    ) -> None:
        """Creates an empty table.

        `meta` names the metadata columns to show in the table's view, such as `_offset`. `hidden` names columns that
        are stored but not shown.
        """
        self._context, self._origin, self._meta = context, origin, meta
        self.name = name
        self.shape = shapes.Shape(fields={})
        self.store = RowStore(context.workspace, [*(meta or ["_value"]), *hidden])
        self._check = shapes.compile_check(self.shape)
        self._misses = 0
        self._warnings: list[str] = []
        self._losses: list[str] = []
        self._source = ""

    def all_fit(self, values: list[Data]) -> bool:
        """Whether all values are JSON objects whose fields and types this table has already seen.

        If so, the caller need not pass them to `inspect`.
        """
        try:
            return all(map(self._check, values))  # type: ignore[arg-type]  # None raises TypeError.
        except (ValueError, TypeError, RecursionError):
            return False

    def inspect(self, value: Data) -> bool:
        """Adds the fields and types of one JSON value to the table's `shape`. Returns whether the value is a JSON
        object.
        """
        if value is None:
            return False
        try:
            return bool(self._check(value))
        except (ValueError, RecursionError):
            pass
        try:
            shapes.add_value(self.shape, _OBJECT.decode(value), self._context.usage)
        except (ValueError, RecursionError):
            return False
        self._misses += 1
        # Compiling costs as much as hundreds of records, and a topic whose every record is new would gain nothing.
        if self._misses.bit_count() == 1 or self._misses % 2048 == 0:
            self._check = shapes.compile_check(self.shape)
        return True

    def publish(self) -> tuple[str, str]:
        """Creates or updates the table's view, so that the query sees the values added so far.

        Returns two pieces of SQL: the view's whole SELECT statement, and the source in that statement's FROM clause.
        """
        db, source = self._context.workspace.db, self.store.flush()
        counter = FieldCounter(db, source)
        planner = ColumnPlanner(self.name, self._origin, counter, self._context.usage, self._context.types)
        fields = planner.plan(self.shape, META if self._meta else ())
        self._warnings, self._losses, self._source = planner.warnings, planner.losses, source
        if fields and (count := counter.count_rows("not is_object")):
            self._warnings.insert(0, f"{pluralize(count, 'value')} with no JSON object: NULL in all fields")
        columns = [f"unnest({fields})"] * bool(fields) + self._meta
        select = f"select {', '.join(columns or ['null as _value'])} from {source}"
        db.execute(f"create or replace view main.{quote(self.name)} as {select}")
        return select, source

    def describe_losses(self) -> Iterator[str]:
        """Yields descriptions of the values that are missing from the columns which the query uses."""
        yield from self._losses

    def describe_problems(self) -> Iterator[str]:
        """Yields the warnings about this table. For example, a column's SQL type may be unable to represent all loaded
        values.
        """
        yield from self._warnings
        for name in ("_key", "_value"):
            if name in self._meta and name in self._context.usage.sorted:
                counter = FieldCounter(self._context.workspace.db, self._source)
                if scalar_types.sorts_unlike_numbers(counter.count_column_by(name, scalar_types.LAYOUT)):
                    yield f"{name} has numbers as text, which sort as text. Cast it, as in {name}::DOUBLE"

    def list_names(self) -> Iterator[str]:
        """Yields the names of all columns and nested fields, including those that the query does not use."""
        yield from META if self._meta else ()
        for shape in self.shape.walk():
            yield from shape.fields or ()
