"""Finds the columns and nested fields that a query orders: by ORDER BY, by `<`, or by a function such as `max`. Does no
I/O.

A column counts only if its values arrive there unchanged. After a cast, the user has chosen the order.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from enum import Enum, auto
from typing import Final, NamedTuple

from commands.sql.lineage import Access, Lineage, selects_of
from commands.sql.syntax import Node, calls, literal_of, operands, quote

_ORDERING_FIRST: Final = re.compile(r"min|max|median|quantile.*")
_ORDERING_LIST: Final = re.compile(r"(list|array)_(min|max|(reverse_)?sort)")
_QUANTILE: Final = re.compile(r"(quantile|percentile).*")
_ROW: Final = re.compile(r"row")
PARQUET_READER: Final = re.compile(r"read_parquet|parquet_scan")
_ORDERING_SECOND: Final = re.compile(r"arg_?(min|max)(_null)?|(min|max)_by")
_COMPARING: Final = re.compile(r"greatest|least")
_CHANGING: Final = re.compile(
    r"len|length|concat|\|\||row|from_json.*|json_(transform.*|keys|type|exists|contains|array_length|structure)"
)
_KEEPING_ORDER: Final = re.compile(r"unquote|[lr]?trim|list|array_agg")
CAST: Final = Access("", ("",))
"""The origin of a value that the query casts."""


class Form(Enum):
    """What a query does with the values that it orders."""

    KEY = auto()
    """It orders something else by them, as ORDER BY and `arg_max` do."""
    VALUE = auto()
    """It returns one of them, as `max` does."""
    LIST = auto()
    """It returns one or all of a list's elements."""
    COMPARISON = auto()
    SUMMARY = auto()


class Sorting(NamedTuple):
    """One place at which a query orders values."""

    node: Node
    form: Form
    expressions: list[Node]
    operands: list[set[Access]]
    """For each expression whose values are compared with the others, the columns and fields that it may come from.

    A set is empty if the expression cannot be traced.
    """
    constants: Sequence[str] = ()
    """The strings that the values are compared with, as in `total > '5'`."""
    is_named: bool = True
    """False if the query orders the column only as part of `*`."""
    result_column: Node | str | None = None
    """The selected expression, or the SQL, that a position, an alias or ALL stands for in ORDER BY."""


def find_sortings(nodes: list[Node], columns: Collection[str], result_columns: Sequence[str]) -> list[Sorting]:
    """`nodes` begins with the query's root. `columns` has the names that a `*` may stand for."""
    finder = _SortingFinder(nodes, columns, result_columns)
    return [each for node in nodes for each in finder.find(node) if each.operands]


def name_table_function(table: Node) -> str:
    """Returns the name that an Access has for a call such as `read_parquet(...)`."""
    return f"call {id(table)}"


class _SortingFinder(Lineage):
    def __init__(self, nodes: list[Node], columns: Collection[str], result_columns: Sequence[str]) -> None:
        super().__init__(nodes)
        self._columns, self._result_columns = columns, result_columns

    def find(self, node: Node) -> Iterator[Sorting]:
        kind, inner = str(node.get("type")), list(operands(node))
        if "LESSTHAN" in kind or "GREATERTHAN" in kind or "BETWEEN" in kind or calls(node, _COMPARING):
            constants = [literal_of(each) for each in inner if each.get("literal", {}).get("kind") == "STRING"]
            if len(constants) == sum("literal" in each for each in inner):  # Beside a number, text is cast.
                form = Form.VALUE if calls(node, _COMPARING) else Form.COMPARISON
                traced = [self.trace(each) for each in inner if "literal" not in each]
                yield Sorting(node, form, inner, traced, constants)
        elif calls(node, _QUANTILE) and (orders := _orders_of(node.get("order_bys"))):  # WITHIN GROUP
            yield from self._sort_by(node, [orders[0]["expression"]], Form.VALUE)
            return
        elif calls(node, _ORDERING_FIRST):
            yield from self._sort_by(node, inner[:1], Form.VALUE)
        elif calls(node, _ORDERING_LIST):
            yield from self._sort_by(node, inner[:1], Form.LIST)
        elif calls(node, _ORDERING_SECOND):
            yield from self._sort_by(node, inner[1:2])
        elif node.get("show_type") == "SUMMARY" and node["query"]:
            for found, is_named in self._trace_result(node["query"]):
                yield Sorting(node, Form.SUMMARY, [], [found], is_named=is_named)
        if "class" in node:
            orders = [*node.get("orders", ()), *node.get("arg_orders", ()), *_orders_of(node.get("order_bys"))]
            yield from self._sort_by(node, [each["expression"] for each in orders])
        for modifier in node.get("modifiers", ()):
            for order in _orders_of(modifier):
                yield from self._sort_result(node, order["expression"])

    def _sort_by(self, node: Node, expressions: list[Node], form: Form = Form.KEY) -> Iterator[Sorting]:
        for each in expressions:
            if calls(each, _ROW) and form is Form.KEY:
                yield from self._sort_by(node, list(operands(each)))
            else:
                yield Sorting(node, form, [each], [self.trace(each)])

    def _sort_result(self, query: Node, expression: Node) -> Iterator[Sorting]:
        """Handles one expression of a query's ORDER BY, in which the result's columns hide those of the tables."""
        selects = list(selects_of(query))
        selected = selects[0]["select_list"] if selects else []
        position = str(expression.get("index") or literal_of(expression))
        name, *steps = expression.get("column_names", [""])
        aliased = [each for each in selected if each["alias"].lower() == name.lower()]
        sorting = Sorting(query, Form.KEY, [expression], [])
        if expression["class"] == "STAR" and not expression["expr"]:
            for found, is_named in self._trace_result(query):
                yield sorting._replace(operands=[found], is_named=is_named, result_column="columns(*)")
        elif position.isdecimal():
            yield self._sort_by_position(sorting, int(position) - 1)
        elif name and not steps and (aliased or "select_list" not in query or _has_star(selected)):
            column = aliased[0] if aliased and "select_list" in query else quote(name)
            yield sorting._replace(operands=[self._trace_in_query(query, [], name)], result_column=column)
        else:
            yield from self._sort_by(query, [expression])

    def _sort_by_position(self, sorting: Sorting, index: int) -> Sorting:
        query = sorting.node
        lists = [each["select_list"] for each in selects_of(query)]
        column: Node | str = f"#{index + 1}"
        found: set[Access] = set()
        if not any(_has_star(each[: index + 1]) for each in lists):
            found = self._trace_all(each[index] for each in lists if index < len(each))
            column = lists[0][index] if "select_list" in query and index < len(lists[0]) else column
        elif query is self._nodes[0]:
            found = self._trace_in_query(query, [], self._result_columns[index])
            column = quote(self._result_columns[index])
        return sorting._replace(operands=[found], result_column=column)

    def _trace_result(self, query: Node) -> Iterator[tuple[set[Access], bool]]:
        """Yields the origins of each column of a query's result, and whether the query names that column."""
        selected = [each for select in selects_of(query) for each in select["select_list"]]
        yield from ((self.trace(each), True) for each in selected if each["class"] != "STAR")
        if _has_star(selected):
            for name in self._result_columns if query is self._nodes[0] else self._columns:
                yield self._trace_in_query(query, [], name), False

    def _trace(self, node: Node) -> set[Access]:
        is_cast = node["type"] == "OPERATOR_CAST" and node.get("type_expr", {}).get("type_name", "").lower() != "json"
        if is_cast or node["type"] == "COLLATE":
            return {CAST}
        if calls(node, _CHANGING):
            return set()
        if calls(node, _KEEPING_ORDER):
            return self._trace_all(list(operands(node))[:1])
        return super()._trace(node)

    def _trace_in_table(self, table: Node, name: str) -> set[Access]:
        is_renamed = bool(table.get("column_name_alias"))
        if table["type"] == "PIVOT" and not is_renamed:
            return self.trace_column(table["source"], name)
        if table["type"] == "TABLE_FUNCTION" and calls(table["function"], PARQUET_READER) and not is_renamed:
            return {Access(name_table_function(table), (name,))}
        if table["type"] == "BASE_TABLE" and is_renamed and not self._find_cte(table):
            return set()
        return super()._trace_in_table(table, name)


def _orders_of(modifier: Node | None) -> list[Node]:
    return list((modifier or {}).get("orders", ()))


def _has_star(expressions: list[Node]) -> bool:
    return any(each["class"] == "STAR" for each in expressions)
