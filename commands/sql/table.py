"""Loads JSON values into an SQL table, and defines a view with a typed column for each JSON field. `topics.py` and
`files.py` supply the values.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import msgspec

from admin.columns import Data
from commands.sql import shapes
from commands.sql.columns import ColumnPlanner, Origin, TypeOptions
from commands.sql.fields import FieldCounter, Loss, TextField
from commands.sql.store import RowStore, Workspace
from commands.sql.syntax import quote
from commands.sql.usage import Usage

META: Final = ("_partition", "_offset", "_time", "_key", "_value", "_headers")
_OBJECT: Final = msgspec.json.Decoder(dict)
_STRING_OR_NON_FINITE: Final = re.compile(rb'("(?:[^"\\]++|\\.)*+"?)|\b(?:NaN|Infinity)\b')
_IS_UNREADABLE: Final = "not is_object and _value not in ('', 'null')"
_IS_BROKEN_OBJECT: Final = r"""not is_object and regexp_matches(_value, '^\s*"?\{\s*\\?["'']')"""
"""Matches a value that was meant as a JSON object, but is invalid or was encoded twice."""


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
        self._hidden = hidden
        self.store = RowStore(context.workspace, [*(meta or ["_value"]), *hidden])
        self._check = shapes.compile_check(self.shape)
        self._misses = 0
        self._has_json = False
        self.text_columns = [name for name in meta if name in ("_key", "_value", "_headers")]
        self.text_fields: list[TextField] = []
        self.hints: list[str] = []
        self._warnings: list[str] = []
        self.losses: list[Loss] = []
        self._source = ""
        self._columns = ""
        self._schemas = ["main"]

    def all_fit(self, values: list[Data]) -> bool:
        """Whether all values are JSON objects whose fields and types this table has already seen.

        If so, the caller need not pass them to `inspect`.
        """
        try:
            fits = all(map(self._check, values))  # type: ignore[arg-type]  # None raises TypeError.
        except ValueError, TypeError, RecursionError:
            return False
        self._has_json |= fits
        return fits

    def inspect(self, value: Data) -> bool:
        """Adds the fields and types of one JSON value to the table's `shape`. Returns whether the value is a JSON
        object.
        """
        if value is None:
            return False
        self._has_json = True
        try:
            return bool(self._check(value))
        except ValueError, RecursionError:
            pass
        try:
            shapes.add_value(self.shape, _OBJECT.decode(value), self._context.usage)
        except ValueError, RecursionError:
            # Python writes NaN and Infinity, which are not JSON. DuckDB reads them like any other DOUBLE.
            if b"NaN" not in value and b"Infinity" not in value:
                return False
            finite = _STRING_OR_NON_FINITE.sub(lambda found: found[1] or b"0.5", value)
            return finite != value and self.inspect(finite)
        self._misses += 1
        # Compiling costs as much as hundreds of records, and a topic whose every record is new would gain nothing.
        if self._misses.bit_count() == 1 or self._misses % 2048 == 0:
            self._check = shapes.compile_check(self.shape)
        return True

    def publish(self) -> None:
        """Creates or updates the table's views, so that the query sees the values added so far."""
        db, source = self._context.workspace.db, self.store.flush()
        counter = FieldCounter(db, source)
        usage, types = self._context.usage, self._context.types
        planner = ColumnPlanner(self.name, self._origin, counter, usage, types, has_json=self._has_json)
        fields = planner.plan(self.shape, META if self._meta else ())
        self._warnings, self.losses, self._source = planner.warnings, planner.losses, source
        self.text_fields, self.hints = planner.text_fields, planner.hints
        if fields and (count := counter.count_rows(_IS_UNREADABLE)):
            names = tuple(name for name in self.shape.fields or () if name.lower() not in self._meta)
            loss = Loss(names, "with no JSON object: NULL in all fields", lambda rows: rows.count_rows(_IS_UNREADABLE))
            # If most values are text, nobody expects them to have fields. An undecoded value may be an object.
            if 2 * (count - self._count_undecoded_values()) <= count + counter.count_rows("is_object"):
                self.losses.insert(0, loss)
            elif any(self._context.usage.uses([name]) for name in names):
                self._warnings.insert(0, loss.describe(count))
                text = "with invalid JSON: NULL in all fields"
                broken = Loss(names, text, lambda rows: rows.count_rows(_IS_BROKEN_OBJECT))
                self.losses += [broken] if broken.count(counter) else []
        field_columns = [f"unnest({fields})"] if fields else []
        self._columns = ", ".join(field_columns + self._meta) or "null as _value"
        for schema in self._schemas:
            db.execute(f"create or replace view {schema}.{quote(self.name)} as {self._select(schema, self._columns)}")

    def _count_undecoded_values(self) -> int:
        return 0

    def select_rows(self, schema: str, alias: str, conditions: Sequence[str] = (), limit: int | None = None) -> str:
        """Returns an SQL table expression for the stored rows behind those rows of a view that meet all `conditions`.

        The conditions refer to the view as `alias`. With a `limit`, only the first of those rows are included.
        """
        stored = ", ".join([*(self.text_columns or ["_value"]), "is_object", "resolved", *self._hidden])
        rows = self._select(schema, f'{self._columns}, struct_pack({stored}) as "stored row"')
        where = " and ".join(f"({each})" for each in conditions) or "true"
        return f'(select unnest("stored row") from ({rows}) {quote(alias)} where {where} limit {limit or "all"})'

    def redefine_views(self, replacement: str) -> list[str]:
        """Returns the statements that change a column of the table's views, as in `unquote(_key) as _key`."""
        selects = {schema: self._select(schema, self._columns) for schema in self._schemas}
        return [
            f"create or replace view {schema}.{quote(self.name)} as select * replace ({replacement}) from ({select})"
            for schema, select in selects.items()
        ]

    def _select(self, schema: str, columns: str) -> str:
        """Returns the SELECT statement of the table's view in `schema`."""
        return f"select {columns} from {self._source}"

    def describe_problems(self) -> Iterator[str]:
        """Yields the warnings about this table, none of which shows that the query's result is wrong."""
        yield from self._warnings

    def list_names(self) -> Iterator[str]:
        """Yields the names of all columns and nested fields, including those that the query does not use."""
        yield from META if self._meta else ()
        for shape in self.shape.walk():
            yield from shape.fields or ()
