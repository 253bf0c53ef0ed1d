"""Rewrites a query so that it orders text by what the text stands for, such as a number.

The rewritten query serves only to find out whether the order changes the result. Its rows are never shown.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from copy import deepcopy
from typing import Any, Final

from commands.sql.sortings import Form, Sorting
from commands.sql.syntax import Node, Query, calls
from commands.sql.table import META

_MAXIMUM: Final = re.compile(r".*(max|greatest).*")
_MINIMUM: Final = re.compile(r".*(min|least).*")
_LAST_CLAUSES: Final = ("ORDER_MODIFIER", "LIMIT_MODIFIER")


def define_key(name: str, reading: str) -> list[str]:
    """Returns the statements that define the sort key `name`. `reading` is the SQL that converts the text `x`.

    The key leaves the order of other types as it is. `place` puts text that cannot be converted before (-1) or after
    (1) the rest, or where it is as text (0).
    """
    # The key cannot order lists, and fails for them by a cast, because a window does not allow error().
    text = """case when typeof(v) in ('VARCHAR', 'JSON') then trim(v::text, '"')
        when typeof(v) like '%VARCHAR[]' then v::text::int::text end"""
    other = "if(place != 0, place, if(v::text < '0', -1, 1))"
    rank = f"if({name}_of(v) is null and typeof(v) in ('VARCHAR', 'JSON'), {other}, 0)"
    # Long numbers may be equal only as DOUBLEs.
    bound = f"{{'key': {name}_of(v), 'text': if(len(v::text) < 16, '', v::text)}}"
    macros = [
        f"{name}_reading(x) as {reading}",
        f"{name}_of(v) as {name}_reading({text})",
        f"{name}(v, place) as if(v is null, null, {{'rank': {rank}, 'key': {name}_of(v), 'value': v}})",
        f"{name}_bound(v) as if({name}_of(v) is null, null, {bound})",
    ]
    return [f"create or replace macro {each}" for each in macros]


def rewrite_with_keys(query: Query, keys: Sequence[tuple[Sorting, str]], column_count: int) -> str:
    """Returns the query with the named sort key in each of the sortings. Its result has `column_count` columns."""
    editor = _Editor(query)
    places = {id(node): place for place, node in enumerate(query.nodes)}
    # An edit copies the expressions below it, so those are edited first.
    for sorting, key in sorted(keys, key=lambda each: (-places[id(each[0].node)], each[0].form is not Form.KEY)):
        editor.apply_key(sorting, key)
    editor.break_ties(column_count)
    return query.unparse(editor.root)


def rewrite_for_text(query: Query, sorting: Sorting) -> str:
    """Returns a variant of the query that DuckDB accepts only if the values of `sorting` are text."""
    editor = _Editor(query)
    editor.wrap_operands(sorting, lambda value: f"upper({value})")
    return query.unparse(editor.root)


class _Editor:
    """Edits a copy of a query's syntax tree."""

    def __init__(self, query: Query) -> None:
        self._query = query
        self._copies: dict[int, Any] = {}
        self.root: Node = deepcopy(query.nodes[0], self._copies)
        self._done: set[tuple[int, ...]] = set()

    def apply_key(self, sorting: Sorting, key: str) -> None:
        place = (id(sorting.node), *map(id, sorting.expressions))
        if place in self._done:  # A `*` has a sorting for each of its columns.
            return
        self._done.add(place)
        node = self._copies[id(sorting.node)]
        if sorting.form is Form.SUMMARY:
            self._summarize(node, key)
        elif sorting.form is Form.COMPARISON:
            as_text = self._query.format(node)
            self.wrap_operands(sorting, lambda value: f"{key}_bound({value})")
            self._wrap(node, lambda by_key: f"coalesce({by_key}, {as_text})")
        else:
            others = -1 if calls(node, _MAXIMUM) else int(calls(node, _MINIMUM))
            self.wrap_operands(sorting, lambda value: f"{key}({value}, {others})")
            if sorting.form is Form.LIST and not others:
                self._wrap(node, lambda keys: f"list_transform({keys}, lambda _each: _each.value)")
            elif sorting.form is not Form.KEY:
                self._wrap(node, lambda chosen: f"struct_extract({chosen}, 'value')")

    def wrap_operands(self, sorting: Sorting, wrap: Callable[[str], str]) -> None:
        for original in sorting.expressions:
            expression = self._copies[id(original)]
            if sorting.form is Form.LIST:
                self._wrap(expression, lambda items: f"list_transform({items}, lambda _each: {wrap('_each')})")
            elif sorting.result_column is None:
                self._wrap(expression, wrap)
            else:
                self._replace(expression, wrap(self._refer_to_result(sorting)))

    def _refer_to_result(self, sorting: Sorting) -> str:
        """Returns SQL for a column of ORDER BY that, unlike a position or an alias, can be a function's argument."""
        column = sorting.result_column
        if isinstance(column, dict):
            return self._query.format(self._copies[id(column)])
        node = self._copies[id(sorting.node)]
        if "select_list" not in node or column == "columns(*)":
            inner = {**node, "modifiers": [each for each in node["modifiers"] if each["type"] not in _LAST_CLAUSES]}
            outer = self._query.parse(f"from ({self._query.unparse(inner)})")
            outer["modifiers"] = [each for each in node["modifiers"] if each["type"] in _LAST_CLAUSES]
            node.clear()
            node.update(outer)
        return str(column)

    def _summarize(self, node: Node, key: str) -> None:
        columns = f"columns(lambda name: name not in {META})"
        extremes = f"(min({key}({columns}, 1))).value, (max({key}({columns}, -1))).value"
        table = self._query.parse(f"from (select {extremes} from ({self._query.unparse(node['query'])}))")["from_table"]
        node.clear()
        node.update(table)

    def break_ties(self, column_count: int) -> None:
        """Orders the rows that ORDER BY leaves equal, which two runs may otherwise return in different orders."""
        positions = ", ".join(str(each + 1) for each in range(column_count))
        [by_all] = self._query.parse(f"select 1 order by {positions}")["modifiers"]
        for modifier in self.root["modifiers"]:
            if modifier.get("orders") and modifier["orders"][0]["expression"]["class"] != "STAR":
                modifier["orders"] += by_all["orders"]

    def _wrap(self, expression: Node, wrap: Callable[[str], str]) -> None:
        self._replace(expression, wrap(self._query.format(expression)))

    def _replace(self, expression: Node, text: str) -> None:
        replacement = {**self._query.parse_expression(text), "alias": expression["alias"]}
        expression.clear()
        expression.update(replacement)
