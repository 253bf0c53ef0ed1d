"""Finds out whether a query would order numbers or dates wrongly, because their column holds them as text.

As text, 9 comes after 100. A column's type is never changed to avoid that, because the text may be an id or a version.
Instead, the two orders are compared on the rows that the query may need.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from typing import Any, Final, NamedTuple

import duckdb

from commands.sql import scalar_types
from commands.sql.fields import FieldPath, Problem, TextKind, is_few
from commands.sql.lineage import Access
from commands.sql.losses import select_needed_rows
from commands.sql.shapes import DOUBLE, TEXT
from commands.sql.sortings import Sorting, find_sortings
from commands.sql.store import FIELDS
from commands.sql.syntax import Node, Query, quote, walk
from commands.sql.table import META, Table

_NUMBER: Final = f"if(regexp_full_match(x, '{scalar_types.NUMBER_FORMS[DOUBLE]}'), try_cast(x as double), null)"
_TIME: Final = "try_cast(upper(x) as timestamptz)"
_REGIONAL_DAY: Final = "regexp_replace(regexp_extract(x, '^[0-9]+[-/.][0-9]+[-/.][0-9]{4}'), '[-.]', '/', 'g')"
_DAYS: Final = [
    f"coalesce(try_strptime({_REGIONAL_DAY}, '{form}'), try_cast(x as timestamp))" for form in ("%d/%m/%Y", "%m/%d/%Y")
]


class _Meaning(NamedTuple):
    """What the text of a column stands for."""

    name: str
    readings: list[str]
    """SQL expressions that convert the text `x`. There are several if the text is ambiguous."""
    remedy: str


_NUMBERS: Final = _Meaning("numbers", [_NUMBER], f"Cast it with ::{DOUBLE}")
_TIMES: Final = _Meaning("times of several types", [_TIME], "Cast it with ::TIMESTAMPTZ")
_DATES: Final = _Meaning("dates such as 01/02/2026", _DAYS, "Convert it with strptime()")


class _Source(NamedTuple):
    """Where the values of a text column are stored."""

    table: str
    name: str
    kind: TextKind
    expression: str
    """The SQL for the values in the table's stored rows. Its type is JSON if `kind` is, and otherwise text."""


def describe_text_orders(
    db: duckdb.DuckDBPyConnection, query: Query, tables: Sequence[Table], parquet_files: Collection[str]
) -> list[Problem]:
    return list(dict.fromkeys(_OrderCheck(db, query, tables, parquet_files).run()))


class _OrderCheck:
    def __init__(
        self, db: duckdb.DuckDBPyConnection, query: Query, tables: Sequence[Table], parquet_files: Collection[str]
    ) -> None:
        self._db, self._query = db, query
        self._tables = {table.name.lower(): table for table in tables}
        self._parquet_columns = {
            Access(file.lower(), (name.lower(),)): _Source(file, name, TextKind.STRING, quote(name))
            for file in parquet_files
            for name, type_, *_ in db.execute(f"describe from {quote(file)}").fetchall()
            if type_ == TEXT
        }
        self._doubtful_nodes: set[int] = set()
        """The ids of the syntax nodes that order text. A condition with one of them may exclude the wrong rows."""

    def run(self) -> Iterator[Problem]:
        columns = [field.path.names[0] for table in self._tables.values() for field in table.text_fields]
        columns += [each.name for each in self._parquet_columns.values()]
        result_columns = self._db.sql(self._query.text).columns
        checks = []
        for sorting in find_sortings(self._query.nodes, dict.fromkeys([*columns, *META]), result_columns):
            sources = [self._find_sources(each) for each in sorting.operands]
            if all(sources):
                checks.append((sorting, [source for each in sources for source in each]))
                self._doubtful_nodes.add(id(sorting.node))
        for sorting, pooled in checks:
            try:
                yield from self._check(sorting, pooled, is_narrowed=True)
            except duckdb.Error:  # A cast in one condition may rely on another condition, which is left out here.
                yield from self._check(sorting, pooled, is_narrowed=False)

    def _find_sources(self, accesses: set[Access]) -> list[_Source]:
        return [source for each in sorted(accesses) for source in self._find_sources_of(each)]

    def _find_sources_of(self, access: Access) -> Iterator[_Source]:
        column = access.steps[0].lower()
        if not (table := self._tables.get(access.table)):
            found = self._parquet_columns.get(Access(access.table, (column, *access.steps[1:])))
            yield from [found] if found else []
        elif column in table.text_columns:
            if inner := access.steps[1:]:
                yield from [_step_into(table.name, column, column, inner)] if access.is_json else []
            else:
                yield _Source(table.name, column, TextKind.STRING, f"unquote({column})")
        else:
            for field in table.text_fields:
                if not (path := field.path.narrow(access.steps)):
                    continue
                inner, value = access.steps[len(path.steps) :], path.extract(FIELDS)
                if field.kind is not TextKind.JSON or (access.is_json and not inner):
                    value = f"({value} ->> '$')"
                if not inner:
                    kind = TextKind.STRING if access.is_json else field.kind
                    yield _Source(table.name, str(path), kind, value)
                elif (access.is_json or field.kind is TextKind.JSON) and not path.is_repeated:
                    yield _step_into(table.name, str(path), value, inner)

    def _check(self, sorting: Sorting, sources: list[_Source], *, is_narrowed: bool) -> Iterator[Problem]:
        values = " union all ".join(each for source in sources for each in self._select_values(source, is_narrowed))
        values = f"(from ({values}) where trim(x) != '' and not {scalar_types.NULL_MARKER})"
        layouts = Counter(dict(self._fetch(f"select {scalar_types.LAYOUT}, count(*) from {values} group by 1")))
        kinds = {each.kind for each in sources}
        if TextKind.TIMES in kinds:
            meaning = _TIMES
        elif scalar_types.has_regional_dates(layouts):
            meaning = _DATES
        elif TextKind.JSON in kinds or 2 * layouts[""] <= layouts.total():
            meaning = _NUMBERS
        else:
            return
        # Among the values of a JSON column, the numbers are numbers however few they are.
        readings = [each for each in meaning.readings if TextKind.JSON in kinds or self._fits(values, each)]
        mistakes = [self._find_mistake(values, each, sorting.constants) for each in readings]
        is_unclear = not readings and (meaning is not _NUMBERS or scalar_types.sorts_unlike_numbers(layouts))
        if any(mistakes) or is_unclear:
            # Whoever summarizes a topic, or orders by all columns, is hardly interested in the order of its keys.
            is_intended = sorting.is_named or sources[0].name not in META
            is_certain = is_intended and bool(mistakes) and all(mistakes)
            yield Problem(_describe(sources, meaning, next(filter(None, mistakes), None)), is_certain)

    def _select_values(self, source: _Source, is_narrowed: bool) -> Iterator[str]:
        """Yields SELECTs of each value's text `x`, and of the text `sorted` by which the query orders it."""
        if table := self._tables.get(source.table.lower()):
            is_doubtful = self._orders_text if is_narrowed else lambda _: True
            uses = self._query.find_uses(table.name)
            row_sets = [select_needed_rows(self._db, self._query, table, use, is_doubtful) for use in uses]
        else:
            row_sets = [quote(source.table)]
        text = "v ->> '$'" if source.kind is TextKind.JSON else "v"
        for rows in dict.fromkeys(row_sets):
            yield f"select {text} as x, v::text as sorted from (select {source.expression} as v from {rows})"

    def _orders_text(self, condition: Node) -> bool:
        return any(id(each) in self._doubtful_nodes for each in walk(condition))

    def _fits(self, values: str, reading: str) -> bool:
        [(total, converted)] = self._fetch(f"select count(*), count({reading}) from {values}")
        return is_few(total - converted, total)

    def _find_mistake(self, values: str, reading: str, constants: Sequence[str]) -> tuple[str, str] | None:
        """Returns a value, and one that follows it as text although it should not. Returns None if there are none."""
        keyed = f"(from (select distinct sorted, {reading} as key from {values}) where key is not null)"
        if constants:
            listed = ", ".join(quote(each, "'") for each in constants)
            # Long numbers may be equal only as DOUBLEs.
            found = self._fetch(f"""
                select least(sorted, x), greatest(sorted, x)
                from {keyed}, (select x, {reading} as bound from unnest([{listed}]) constants(x))
                where (sorted < x and key > bound) or (sorted > x and key < bound)
                    or (sorted != x and key = bound and len(sorted) < 16)
                order by all limit 1""")
        else:
            found = self._fetch(f"""
                select lag(sorted) over by_text, sorted from {keyed} window by_text as (order by sorted)
                qualify lag(key) over by_text > key order by sorted limit 1""")
        return found[0] if found else None

    def _fetch(self, text: str) -> list[Any]:
        return self._db.execute(text).fetchall()


def _step_into(table: str, name: str, document: str, steps: Sequence[str]) -> _Source:
    """Returns the source of a field that the query extracts from JSON text, as in `_key->>'id'`."""
    path = FieldPath().follow(steps)
    value = path.extract(f"try_cast({document} as json)")
    return _Source(table, ".".join((name, *path.names)), TextKind.STRING, f"({value} ->> '$')")


def _describe(sources: list[_Source], meaning: _Meaning, mistake: tuple[str, str] | None) -> str:
    names = " and ".join(dict.fromkeys(each.name for each in sources))
    example = f" ({mistake[0][:40]} before {mistake[1][:40]})" if mistake else ""
    problem = f"{sources[0].table}: {names} has {meaning.name} that sort as text{example}"
    return f"{problem}. {meaning.remedy}, or with ::{TEXT} to keep that order"
