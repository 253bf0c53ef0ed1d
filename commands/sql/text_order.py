"""Finds out whether a query would order numbers or dates wrongly, because their column holds them as text.

As text, 9 comes after 100. A column's type is never changed to avoid that, because the text may be an id or a version.
Instead, the two orders are compared on the rows that the query may need. If they differ, or if the values cannot be
traced to a column, the query is run in both orders, to see whether its result depends on them.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from typing import Any, Final, NamedTuple

import duckdb

from commands.sql import scalar_types
from commands.sql.fields import FieldPath, Problem, TextKind, is_few
from commands.sql.lineage import Access
from commands.sql.losses import select_needed_rows
from commands.sql.shapes import DOUBLE, TEXT
from commands.sql.sort_keys import define_key, rewrite_for_text, rewrite_with_keys
from commands.sql.sortings import CAST, PARQUET_READER, Form, Sorting, find_sortings, name_table_function
from commands.sql.store import FIELDS
from commands.sql.syntax import Node, Query, calls, quote, walk
from commands.sql.table import META, Table
from commands.sql.usage import find_usage
from commands.sql.variants import can_run, compare_results

_NUMBER: Final = f"if(regexp_full_match(x, '{scalar_types.NUMBER_FORMS[DOUBLE]}'), try_cast(x as double), null)"
_TIME: Final = "try_cast(upper(x) as timestamptz)"
_REGIONAL_DAY: Final = "regexp_replace(regexp_extract(x, '^[0-9]+[-/.][0-9]+[-/.][0-9]{4}'), '[-.]', '/', 'g')"
_DAYS: Final = [
    f"coalesce(try_strptime({_REGIONAL_DAY}, '{form}'), try_cast(x as timestamp))" for form in ("%d/%m/%Y", "%m/%d/%Y")
]
_ANY_NUMBER: Final = f"""if({scalar_types.NUMERIC_TEXT},
    coalesce(try_cast(replace(x, ',', '.') as double), try_cast(replace(x, ',', '') as double)), null)"""
_ANY_READINGS: Final = [f"coalesce({_ANY_NUMBER}, if(len({_REGIONAL_DAY}) > 0, epoch({each}), null))" for each in _DAYS]
"""The readings of text whose origin is unknown."""
_FAIL_IF_READABLE: Final = """if(regexp_matches(x, '^( *[-+]?[0-9][-+0-9.,eE]* *$|[0-9]+[-/.][0-9]+[-/.][0-9]{4})'),
    ('no' || x)::double, null)"""
"""A reading that fails for all text that `_ANY_READINGS` can read, and is much cheaper."""
_THOUSANDS_LAYOUT: Final = re.compile(r" *[-+]?0{1,3}(,000)+(\.0*)? *")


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


class _Suspicion(NamedTuple):
    """A sorting whose values have another order as text."""

    sorting: Sorting
    text: str
    readings: list[str]
    """Empty if it is unknown what the text stands for, so that no run of the query can settle the suspicion."""
    can_fail: bool
    """Whether the result is known to be wrong if it depends on the order."""


def describe_text_orders(
    db: duckdb.DuckDBPyConnection,
    query: Query,
    tables: Sequence[Table],
    parquet_files: Collection[str],
    typed_fields: Collection[str],
) -> list[Problem]:
    """`typed_fields` has the paths to which `--type` gives a type."""
    problems = dict.fromkeys(_OrderCheck(db, query, tables, parquet_files, typed_fields).run())
    return [each for each in problems if each.is_certain or Problem(each.text, is_certain=True) not in problems]


class _OrderCheck:
    def __init__(
        self,
        db: duckdb.DuckDBPyConnection,
        query: Query,
        tables: Sequence[Table],
        parquet_files: Collection[str],
        typed_fields: Collection[str],
    ) -> None:
        self._db, self._query, self._typed_fields = db, query, typed_fields
        self._tables = {table.name.lower(): table for table in tables}
        self._parquet = {file.lower(): quote(file, "'") for file in parquet_files}
        """The SQL that reads each Parquet table."""
        for node in query.nodes:
            if node.get("type") == "TABLE_FUNCTION" and calls(node["function"], PARQUET_READER):
                self._parquet[name_table_function(node)] = query.format(node["function"])
        self._result_columns = db.sql(query.text).columns
        self._doubtful_nodes: set[int] = set()
        """The ids of the syntax nodes that order text. A condition with one of them may exclude the wrong rows."""

    def run(self) -> Iterator[Problem]:
        columns = dict.fromkeys([*(each.steps[0] for each in self._list_text_fields()), *META])
        traced, untraced = [], []
        for sorting in find_sortings(self._query.nodes, columns, self._result_columns):
            sources = [self._find_sources(each) for each in sorting.operands]
            if all(sources):
                traced.append((sorting, [source for each in sources for source in each]))
            elif self._may_order_text(sorting):
                untraced.append(sorting)
            else:
                continue
            self._doubtful_nodes.add(id(sorting.node))
        suspicions: list[_Suspicion] = []
        for sorting, pooled in traced:
            try:
                suspicions += self._check(sorting, pooled, is_narrowed=True)
            except duckdb.Error:  # A cast in one condition may rely on another condition, which is left out here.
                suspicions += self._check(sorting, pooled, is_narrowed=False)
        yield from (Problem(each.text, is_certain=False) for each in suspicions if not each.readings)
        problems = self._settle([each for each in suspicions if each.can_fail])
        yield from problems
        doubts = [each for each in suspicions if each.readings and not each.can_fail]
        yield from (each._replace(is_certain=False) for each in self._settle(doubts))
        if untraced and not problems:
            yield from self._check_untraced(untraced)

    def _list_text_fields(self) -> Iterator[Access]:
        for name, table in self._tables.items():
            yield from (Access(name, field.path.names) for field in table.text_fields)
        for name, relation in self._parquet.items():
            yield from (Access(name, (column,)) for column, type_ in self._describe("*", relation) if type_ == TEXT)

    def _describe(self, columns: str, relation: str) -> list[tuple[str, str]]:
        """Returns the names and types of the columns, or nothing if the relation has no such columns."""
        try:
            return [(name, type_) for name, type_, *_ in self._fetch(f"describe select {columns} from {relation}")]
        except duckdb.Error:
            return []

    def _may_order_text(self, sorting: Sorting) -> bool:
        """Whether a sorting without known text columns may have text, whose order the user has not chosen."""
        if not sorting.is_named:
            return False
        for operands in sorting.operands:
            if operands and all(map(self._has_known_type, operands)):
                return False
        if sorting.form is Form.SUMMARY or any(each.get("class") == "STAR" for each in walk(sorting.expressions)):
            return True
        try:
            self._db.sql(rewrite_for_text(self._query, sorting))
        except duckdb.Error:
            return False
        return True

    def _has_known_type(self, access: Access) -> bool:
        name = ".".join(FieldPath().follow(access.steps).names).lower()
        is_typed = name in self._typed_fields or f"{access.table}.{name}" in self._typed_fields
        return access.table == CAST.table or is_typed or name in ("_partition", "_offset", "_time")

    def _settle(self, suspicions: list[_Suspicion]) -> list[Problem]:
        if not suspicions:
            return []
        outcomes = self._compare_orders([(each.sorting, each.readings) for each in suspicions])
        is_certain = outcomes == {False}
        return [] if outcomes == {True} else [Problem(each.text, is_certain) for each in suspicions]

    def _compare_orders(self, sortings: list[tuple[Sorting, list[str]]]) -> set[bool | None]:
        """Returns, for each way to read the text, whether the result stays the same. None means that it is unknown."""
        if not self._query.is_repeatable:
            return {None}
        keys = [(sorting, f"_sort_key_{index}") for index, (sorting, _) in enumerate(sortings)]
        try:
            variant = rewrite_with_keys(self._query, keys, len(self._result_columns))
        except duckdb.Error:
            return {None}
        for _, key in keys:  # Without a reading, a key orders as text.
            self._db.execute(";".join(define_key(key, "if(x is null, 0, null)")))
        is_ordered = any(each.get("orders") for node in self._query.nodes for each in node.get("modifiers", ()))
        outcomes = set()
        for way in range(max(len(readings) for _, readings in sortings)):
            definitions = []
            for (_, key), (_, readings) in zip(keys, sortings, strict=True):
                definitions += define_key(key, readings[way % len(readings)])
            outcomes.add(compare_results(self._db, variant, variant, definitions, is_ordered=is_ordered))
        return outcomes

    def _orders_only_words(self, sortings: list[Sorting]) -> bool:
        """Whether one run shows that no sorted value is a number or a date, which saves four slower runs."""
        keys = [(each, "_sort_key_words") for each in sortings]
        try:
            variant = rewrite_with_keys(self._query, keys, len(self._result_columns))
        except duckdb.Error:
            return False
        self._db.execute(";".join(define_key("_sort_key_words", _FAIL_IF_READABLE)))
        return self._query.is_repeatable and can_run(self._db, variant)

    def _check_untraced(self, sortings: list[Sorting]) -> Iterator[Problem]:
        """Only warns, because text of unknown origin may be an id, or may have been cast on purpose."""
        if self._orders_only_words(sortings):
            return
        outcomes = self._compare_orders([(each, _ANY_READINGS) for each in sortings])
        if False in outcomes:
            expressions = [expression for each in sortings for expression in each.expressions]
            names = " or ".join(dict.fromkeys(map(self._query.format, expressions))) or "The summary"
            text = f"{names} has numbers or dates that sort as text, which changes the result"
            yield Problem(f"{text}. Cast it, as with ::{DOUBLE}, or with ::{TEXT} to keep that order", is_certain=False)
        elif None in outcomes:
            usage = find_usage(self._query.nodes, self._query.tables)
            keys = [Access(name, ("_key",)) for name, table in self._tables.items() if table.text_columns]
            used = {each for each in (*self._list_text_fields(), *keys) if usage.uses(each.steps)}
            for source in self._find_sources(used):
                found = self._check(sortings[0]._replace(constants=()), [source], is_narrowed=False)
                yield from (Problem(each.text, is_certain=False) for each in found)

    def _find_sources(self, accesses: set[Access]) -> list[_Source]:
        return [source for each in sorted(accesses) for source in self._find_sources_of(each)]

    def _find_sources_of(self, access: Access) -> Iterator[_Source]:
        column = access.steps[0].lower()
        if not (table := self._tables.get(access.table)):
            if relation := self._parquet.get(access.table):
                value = ".".join(map(quote, access.steps))
                if [type_ for _, type_ in self._describe(value, relation)] == [TEXT]:
                    yield _Source(relation, ".".join(access.steps), TextKind.STRING, value)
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

    def _check(self, sorting: Sorting, sources: list[_Source], *, is_narrowed: bool) -> Iterator[_Suspicion]:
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
        if meaning is _NUMBERS:
            with_commas = [each for each in layouts if each and "," in each]
            is_unclear = (bool(with_commas) or not readings) and scalar_types.sorts_unlike_numbers(layouts)
            meaning = meaning._replace(remedy=_advise_on_commas(sources[0], with_commas)) if with_commas else meaning
        else:
            is_unclear = not readings
        text = _describe(sources, meaning, next(filter(None, mistakes), None))
        if any(mistakes):
            # A query that summarizes a topic, or orders by all columns, is rarely about the order of its keys.
            is_intended = sorting.is_named or sources[0].name not in META
            can_fail = is_intended and all(mistakes) and not _may_list_pairs(sorting)
            is_unclear |= not is_intended and sorting.form is Form.SUMMARY
            yield _Suspicion(sorting, text, readings, can_fail)
        if is_unclear:
            yield _Suspicion(sorting, text, [], can_fail=False)

    def _select_values(self, source: _Source, is_narrowed: bool) -> Iterator[str]:
        """Yields SELECTs of each value's text `x`, and of the text `sorted` by which the query orders it."""
        if table := self._tables.get(source.table.lower()):
            is_doubtful = self._orders_text if is_narrowed else lambda _: True
            uses = self._query.find_uses(table.name)
            row_sets = [select_needed_rows(self._db, self._query, table, use, is_doubtful) for use in uses]
        else:
            row_sets = [source.table]
        text = "v ->> '$'" if source.kind is TextKind.JSON else "v"
        for rows in dict.fromkeys(row_sets):
            # Without the unnest, DuckDB would parse each row's JSON again for every condition on x.
            yield f"select unnest([{text}]) as x, v::text as sorted from (select {source.expression} as v from {rows})"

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


def _may_list_pairs(sorting: Sorting) -> bool:
    """Whether a comparison is like `a.id < b.id`, which lists each pair of a self-join once in any order."""
    if sorting.form is not Form.COMPARISON or len(sorting.operands) != 2:
        return False
    return sorting.operands[0] == sorting.operands[1] and all("column_names" in each for each in sorting.expressions)


def _advise_on_commas(source: _Source, layouts: list[str]) -> str:
    decimal = f"replace(replace({source.name}, '.', ''), ',', '.')::{DOUBLE}"
    if not all(map(_THOUSANDS_LAYOUT.fullmatch, layouts)):
        return f"Convert it with {decimal}"
    thousands = f"Convert it with replace({source.name}, ',', '')::{DOUBLE}"
    return thousands if any("." in each for each in layouts) else f"{thousands}, for a decimal comma with {decimal}"


def _step_into(table: str, name: str, document: str, steps: Sequence[str]) -> _Source:
    """Returns the source of a field that the query extracts from JSON text, as in `_key->>'id'`."""
    path = FieldPath().follow(steps)
    value = path.extract(f"try_cast({document} as json)")
    return _Source(table, ".".join((name, *path.names)), TextKind.STRING, f"({value} ->> '$')")


def _describe(sources: list[_Source], meaning: _Meaning, mistake: tuple[str, str] | None) -> str:
    names = " and ".join(dict.fromkeys(each.name for each in sources))
    example = f" ({mistake[0][:40]} before {mistake[1][:40]})" if mistake else ""
    table = sources[0].table.strip("'")
    problem = f"{table}: {names} has {meaning.name} that sort as text{example}"
    return f"{problem}. {meaning.remedy}, or with ::{TEXT} to keep that order"
