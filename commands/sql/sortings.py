"""Finds the columns and nested fields that a query orders: by ORDER BY, by `<`, or by a function such as `max`. Does no
I/O.

A column counts only if its values arrive there unchanged. After a cast, the user has chosen the order.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from typing import Final, NamedTuple

from commands.sql.lineage import Access, Lineage, selects_of
from commands.sql.syntax import Node, calls, literal_of, operands

_ORDERING_FIRST: Final = re.compile(r"min|max|median|quantile.*|(list|array)_(min|max|(reverse_)?sort)")
_ORDERING_SECOND: Final = re.compile(r"arg_?(min|max)(_null)?|(min|max)_by")
_COMPARING: Final = re.compile(r"greatest|least")
_CHANGING: Final = re.compile(
    r"len|length|concat|\|\||row|from_json.*|json_(transform.*|keys|type|exists|contains|array_length|structure)"
)
_KEEPING_ORDER: Final = re.compile(r"unquote|[lr]?trim|list|array_agg")


class Sorting(NamedTuple):
    """One place at which a query orders values."""

    node: Node
    operands: list[set[Access]]
    """For each expression whose values are compared with the others, the columns and fields that it may come from."""
    constants: Sequence[str] = ()
    """The strings that the values are compared with, as in `total > '5'`."""
    is_named: bool = True
    """False if the query orders the column only as part of `*`."""


def find_sortings(nodes: list[Node], columns: Collection[str], result_columns: Sequence[str]) -> list[Sorting]:
    """`nodes` begins with the query's root. `columns` has the names that a `*` may stand for."""
    finder = _SortingFinder(nodes, columns, result_columns)
    return [each for node in nodes for each in finder.find(node) if each.operands and all(each.operands)]


class _SortingFinder(Lineage):
    def __init__(self, nodes: list[Node], columns: Collection[str], result_columns: Sequence[str]) -> None:
        super().__init__(nodes)
        self._columns, self._result_columns = columns, result_columns

    def find(self, node: Node) -> Iterator[Sorting]:
        kind, inner = str(node.get("type")), list(operands(node))
        if "LESSTHAN" in kind or "GREATERTHAN" in kind or "BETWEEN" in kind or calls(node, _COMPARING):
            constants = [literal_of(each) for each in inner if each.get("literal", {}).get("kind") == "STRING"]
            if len(constants) == sum("literal" in each for each in inner):  # Beside a number, text is cast.
                yield Sorting(node, [self.trace(each) for each in inner if "literal" not in each], constants)
        elif calls(node, _ORDERING_FIRST):
            yield from self._sort_by(node, inner[:1])
        elif calls(node, _ORDERING_SECOND):
            yield from self._sort_by(node, inner[1:2])
        elif node.get("show_type") == "SUMMARY" and node["query"]:
            yield from self._sort_by_all(node["query"])
        if "class" in node:
            orders = [*node.get("orders", ()), *node.get("arg_orders", ()), *_orders_of(node.get("order_bys"))]
            yield from self._sort_by(node, [each["expression"] for each in orders])
        for modifier in node.get("modifiers", ()):
            for order in _orders_of(modifier):
                yield from self._sort_result(node, order["expression"])

    def _sort_by(self, node: Node, expressions: list[Node]) -> Iterator[Sorting]:
        return (Sorting(node, [self.trace(each)]) for each in expressions)

    def _sort_result(self, query: Node, expression: Node) -> Iterator[Sorting]:
        """Handles one expression of a query's ORDER BY, in which the result's columns hide those of the tables."""
        selects = list(selects_of(query))
        selected = selects[0]["select_list"] if selects else []
        position = str(expression.get("index") or literal_of(expression))
        name, *steps = expression.get("column_names", [""])
        is_alias = any(each["alias"].lower() == name.lower() for each in selected)
        if expression["class"] == "STAR":
            yield from self._sort_by_all(query)
        elif position.isdecimal():
            yield from self._sort_by_position(query, int(position) - 1)
        elif name and not steps and (is_alias or "select_list" not in query or _has_star(selected)):
            found = self._trace_in_query(query, [], name)
            yield Sorting(query, [found])
        else:
            yield from self._sort_by(query, [expression])

    def _sort_by_position(self, query: Node, index: int) -> Iterator[Sorting]:
        lists = [each["select_list"] for each in selects_of(query)]
        if not any(_has_star(each[: index + 1]) for each in lists):
            yield Sorting(query, [self._trace_all(each[index] for each in lists if index < len(each))])
        elif query is self._nodes[0]:
            yield Sorting(query, [self._trace_in_query(query, [], self._result_columns[index])])
        else:
            yield from self._sort_by_all(query)

    def _sort_by_all(self, query: Node) -> Iterator[Sorting]:
        selected = [each for select in selects_of(query) for each in select["select_list"]]
        yield from self._sort_by(query, selected)
        if _has_star(selected):
            for name in self._result_columns if query is self._nodes[0] else self._columns:
                yield Sorting(query, [self._trace_in_query(query, [], name)], is_named=False)

    def _trace(self, node: Node) -> set[Access]:
        is_cast = node["type"] == "OPERATOR_CAST" and node.get("type_expr", {}).get("type_name", "").lower() != "json"
        if is_cast or node["type"] == "COLLATE" or calls(node, _CHANGING):
            return set()
        if calls(node, _KEEPING_ORDER):
            return self._trace_all(list(operands(node))[:1])
        return super()._trace(node)


def _orders_of(modifier: Node | None) -> list[Node]:
    return list((modifier or {}).get("orders", ()))


def _has_star(expressions: list[Node]) -> bool:
    return any(each["class"] == "STAR" for each in expressions)
