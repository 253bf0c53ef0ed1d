"""Finds the table columns and nested fields from which an SQL expression takes its values (column lineage). Does no
I/O.

The analysis follows aliases, subqueries, CTEs, lambdas and `unnest`. The analysis runs before the tables are read, when
their columns are still unknown. So an unqualified column name is attributed to every table of its SELECT.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from commands.sql.syntax import Node, calls, literal_of, operands
from schemas.field_types import ELEMENT

SUBSCRIPT: Final = "[n]"
"""The placeholder for a subscript `x[n]` in the path to a nested field.

Subscripts are recorded because their meaning depends on the column's type: `n` counts from 0 in JSON, and from 1 in an
SQL list.
"""
_EXTRACTING: Final = re.compile(r"(struct|list|array)_extract|map_extract_value|unnest")
_READING_JSON: Final = re.compile(
    r"->>?|from_json.*|json_(extract.*|transform.*|keys|type|value|exists|contains|array_length|structure|each|tree)"
)
_PASSING_FIRST: Final = re.compile(
    r"first|last|(any|first|last)_value|lag|lead|(arg_?)?(min|max)(_by|_null)?|nullif|lower|upper|len|length"
    r"|map_values|(list|array)_(filter|slice|reverse|distinct)"
)
_PASSING_ALL: Final = re.compile(r"ifnull|concat|\|\||row")
_JSON_STEP: Final = re.compile(r'"([^"]*)"|\[[^\]]*\]|([^$./\[]+)')


class Access(NamedTuple):
    table: str
    """The name of the table, in lower case."""
    steps: tuple[str, ...]
    """The path to the value that the query reads: the column's name, and then the names of nested fields, spelled as in
    the query.

    A step without a name, such as a step into an array's element, is the placeholder SUBSCRIPT or ELEMENT.
    """
    is_json: bool = False
    """Whether the query treats the value as JSON."""
    is_cast: bool = False
    """Whether the query casts the value that this column or nested field holds."""


class Lineage:
    def __init__(self, nodes: list[Node]) -> None:
        self._nodes = nodes
        self._parents = {
            id(child): node
            for node in nodes
            for value in node.values()
            for child in (value if isinstance(value, list) else [value])
            if isinstance(child, dict)
        }
        self._results: dict[Hashable, set[Access]] = {}

    def find_all(self) -> set[Access]:
        found: set[Access] = set()
        for node in (each for each in self._nodes if "class" in each):
            found |= {each._replace(is_cast=node["class"] == "CAST") for each in self.trace(node)}
            if node["type"].startswith("COMPARE") and any(literal_of(each).startswith('"') for each in operands(node)):
                found |= _extend(self._trace_all(operands(node)), is_json=True)
        return found

    def trace(self, expression: Node) -> set[Access]:
        return self._memoize(id(expression), lambda: self._trace(expression))

    def trace_column(self, from_clause: Node, name: str) -> set[Access]:
        def trace() -> set[Access]:
            return {each for table in _tables_of(from_clause) for each in self._trace_in_table(table, name)}

        return self._memoize((id(from_clause), name), trace)

    def _memoize(self, key: Hashable, compute: Callable[[], set[Access]]) -> set[Access]:
        if key not in self._results:
            self._results[key] = set()  # An alias or a recursive CTE may refer to itself.
            self._results[key] = compute()
        return self._results[key]

    def _trace_all(self, expressions: Iterable[Node]) -> set[Access]:
        return {access for each in expressions for access in self.trace(each)}

    def _trace(self, node: Node) -> set[Access]:
        kind, inner = node["type"], list(operands(node))
        if kind == "COLUMN_REF":
            return self._trace_reference(node, node["column_names"])
        if kind == "STAR" and node["relation_name"]:
            return _extend(self._trace_reference(node, [node["relation_name"]]), ELEMENT)
        if kind == "SUBQUERY" and node["subquery_type"] == "SCALAR":
            return self._trace_all(each["select_list"][0] for each in selects_of(node["subquery"]["node"]))
        if kind == "OPERATOR_CAST":
            is_json = node.get("type_expr", {}).get("type_name", "").lower() == "json"
            return _extend(self.trace(node["child"]), is_json=is_json)
        if kind in ("OPERATOR_COALESCE", "CASE_EXPR", "COLLATE") or calls(node, _PASSING_ALL):
            return self._trace_all(inner)
        if kind == "FUNCTION" and len(path := node["qualified_name"]["path"]) > 1:  # `city.upper()` is `upper(city)`.
            return _apply(node, self._trace_reference(node, path[:-1]), inner)
        return _apply(node, self._trace_all(inner[:1]), inner[1:])

    def _trace_reference(self, node: Node, names: Sequence[str]) -> set[Access]:
        names = names[1:] if len(names) > 2 and names[0].lower() in ("latest", "main") else names
        first, selects = names[0].lower(), []
        for outer in self._ancestors(node):
            if _is_lambda_of(outer, first):
                call = next((each for each in self._ancestors(outer) if "class" in each), outer)
                return _extend(self.trace(next(operands(call))), ELEMENT, *names[1:])
            if "select_list" in outer:
                selects.append(outer)
                for table in _tables_of(outer["from_table"]) if len(names) > 1 else ():
                    if (table["alias"] or table.get("table_name", "")).lower() == first:
                        return _extend(self.trace_column(table, names[1]), *names[2:])
        for select in selects:
            aliased = self._trace_all(each for each in select["select_list"] if each["alias"].lower() == first)
            if found := self.trace_column(select["from_table"], names[0]) | aliased:
                return _extend(found, *names[1:])
        return set()

    def _trace_in_table(self, table: Node, name: str) -> set[Access]:
        renamed = table.get("column_name_alias", [])
        if table["type"] == "TABLE_FUNCTION":
            return self.trace(table["function"]) if name.lower() in map(str.lower, renamed or ["unnest"]) else set()
        if table["type"] == "SUBQUERY":
            return self._trace_in_query(table["subquery"]["node"], renamed, name)
        if table["type"] != "BASE_TABLE":
            return set()
        if cte := self._find_cte(table):
            return self._trace_in_query(cte["query_node"], renamed or cte["aliases"], name)
        return {Access(table["table_name"].lower(), (name,))}

    def _trace_in_query(self, query: Node, renamed: list[str], name: str) -> set[Access]:
        selects, found = list(selects_of(query)), set()
        own = [
            each["alias"] or each.get("column_names", [""])[-1] for one in selects[:1] for each in one["select_list"]
        ]
        positions = [at for at, each in enumerate(renamed + own[len(renamed) :]) if each.lower() == name.lower()]
        for select in selects:
            columns = [each for at, each in enumerate(select["select_list"]) if at in positions]
            stars = [each for each in select["select_list"] if each["type"] == "STAR"]
            columns += [each["value"] for star in stars for each in star["replace_list"] if each["key"] == name]
            found |= (
                self.trace_column(select["from_table"], name) if stars and not columns else self._trace_all(columns)
            )
        return found

    def _find_cte(self, table: Node) -> Node | None:
        """Returns the CTE that a table reference names, or None if it names no CTE.

        A CTE does not match inside its own definition. In `with orders as (select * from orders)`, the inner `orders`
        is the topic.
        """
        ancestors = [] if table["schema_name"] else list(self._ancestors(table))
        entries = (each for outer in ancestors for each in outer.get("cte_map", {}).get("map", ()))
        named = (each for each in entries if each["key"].lower() == table["table_name"].lower())
        return next((each["value"] for each in named if id(each) not in map(id, ancestors)), None)

    def _ancestors(self, node: Node) -> Iterator[Node]:
        while id(node) in self._parents:
            yield (node := self._parents[id(node)])


def selects_of(query: Node) -> Iterator[Node]:
    """Yields the SELECT nodes of a query: the query itself, or the SELECTs that it combines with UNION or a similar
    operator.
    """
    if "select_list" in query:
        yield query
    for each in filter(None, query.get("children") or (query.get("left"), query.get("right"))):
        yield from selects_of(each)


def _tables_of(from_clause: Node) -> list[Node]:
    if from_clause["type"] == "JOIN":
        return _tables_of(from_clause["left"]) + _tables_of(from_clause["right"])
    return [from_clause]


def _is_lambda_of(node: Node, variable: str) -> bool:
    if node.get("syntax_type") != "LAMBDA_KEYWORD":
        return False
    return bool(next(operands(node["lhs"]), node["lhs"]).get("column_names", [""])[0].lower() == variable)


def _apply(node: Node, first: set[Access], others: list[Node]) -> set[Access]:
    """Returns the columns and nested fields that the result of `node` comes from. `node` is a function call or an
    operator.

    `first` has the source columns and fields of the first argument. `others` are the syntax nodes of the remaining
    arguments. For example, for `a->'b'`, `first` has the column `a`, and the returned set has the field `a.b`.
    """
    text = literal_of(others[0]) if others else ""
    step = text if text and others[0]["literal"]["kind"] == "STRING" else ELEMENT
    if node.get("syntax_type") == "SINGLE_ARROW" or calls(node, _READING_JSON):
        if step.startswith(("$", "/")):
            steps = ["".join(groups) for groups in _JSON_STEP.findall(step)]
        else:
            steps = [step] if others else []
        return _extend(first, *steps, is_json=True)
    if node["type"] in ("STRUCT_EXTRACT", "ARRAY_EXTRACT") or calls(node, _EXTRACTING):
        return _extend(first, SUBSCRIPT if (node["type"], step) == ("ARRAY_EXTRACT", ELEMENT) else step)
    return first if calls(node, _PASSING_FIRST) else set()


def _extend(accesses: Iterable[Access], *steps: str, is_json: bool = False) -> set[Access]:
    return {Access(each.table, (*each.steps, *steps), each.is_json or is_json) for each in accesses}
