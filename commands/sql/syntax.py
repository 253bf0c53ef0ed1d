"""Finds in DuckDB's syntax tree which tables and records a query needs.

The results serve only to read fewer records. DuckDB still applies the whole query, so this module can safely ignore a
condition that it does not fully understand.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain, takewhile
from typing import Any, Final

import duckdb

from client.errors import ClientError

type Node = dict[str, Any]

_NO_LIMIT: Final = 2**62
_DASHED_TABLE: Final = re.compile(r"\b(?:from|join|describe|summarize)\s+(?:latest\.)?([\w.]+-[\w.-]+)", re.IGNORECASE)
_VOLATILE: Final = re.compile(r".*random.*|uuid(v[47])?")
_SIDES: Final = {"COMPARE_EQUAL": (True, True), "COMPARE_GREATERTHAN": (True, False), "COMPARE_LESSTHAN": (False, True)}
"""For each comparison operator, the bounds that `column OPERATOR constant` puts on the column.

Each value is a pair of flags: (sets a lower bound, sets an upper bound).
"""


@dataclass
class Bounds:
    """Inclusive bounds on the partition, offset and time of the records that a query needs. Times are in ms."""

    low: dict[str, int] = field(default_factory=lambda: {"_partition": 0, "_offset": 0, "_time": 0})
    high: dict[str, int] = field(default_factory=lambda: dict.fromkeys(("_partition", "_offset", "_time"), _NO_LIMIT))


def quote(text: str, mark: str = '"') -> str:
    return mark + text.replace(mark, mark * 2) + mark


def walk(tree: object) -> Iterator[Node]:
    if isinstance(tree, dict):
        yield tree
    for each in tree.values() if isinstance(tree, dict) else tree if isinstance(tree, list) else ():
        yield from walk(each)


def operands(node: Node) -> Iterator[Node]:
    """Yields the expressions directly inside a syntax tree node, but not their subexpressions.

    For a function call, the arguments come first.
    """
    for value in {"arguments": [], **node}.values():
        for each in value if isinstance(value, list) else [value]:
            if isinstance(each, dict):
                yield from [each] if "class" in each else operands(each)


def substitute(tree: Any, replacements: Mapping[int, Node]) -> Any:
    """Returns a copy of a syntax tree, in which the nodes with the given ids are replaced. Their aliases stay."""
    if id(tree) in replacements:
        return {**replacements[id(tree)], "alias": tree["alias"]}
    if isinstance(tree, dict):
        return {key: substitute(value, replacements) for key, value in tree.items()}
    return [substitute(each, replacements) for each in tree] if isinstance(tree, list) else tree


def calls(node: Node, functions: re.Pattern[str]) -> bool:
    return bool(functions.fullmatch(node.get("function_name", "").lower()))


def literal_of(node: Node) -> str:
    """Returns the text of a constant, and "" for any other node."""
    return str(node.get("literal", {}).get("text", ""))


def is_stable(tree: object) -> bool:
    """Whether expressions give the same result outside of their query, and each time that they are evaluated."""
    return not any(each.get("class") == "SUBQUERY" or calls(each, _VOLATILE) for each in walk(tree))


class Query:
    def __init__(self, db: duckdb.DuckDBPyConnection, text: str) -> None:
        self._db = db
        self._root = self.parse(text)
        self.nodes = list(walk(self._root))
        self.text = db.extract_statements(text)[0].query
        shown = [each for each in self.nodes if each.get("type") == "SHOW_REF" and not each["query"]]
        self.tables = [each for each in self.nodes if each.get("type") == "BASE_TABLE"]
        self.tables += [
            {**each, "table_name": each["table_name"].strip('"'), "column_name_alias": []}
            for each in shown
            if each["show_type"] == "SHOW"
        ]
        self.table_functions = [each["function"] for each in self.nodes if each.get("type") == "TABLE_FUNCTION"]
        self.lists_tables = any(each["show_type"] != "SHOW" for each in shown) or any(
            each["schema_name"].lower() == "information_schema" for each in self.tables
        )

    @staticmethod
    def find_argument_names(call: Node) -> Iterator[str]:
        """Yields the names of a function call's named arguments, which are written as `name := value` or as
        `name = value`.
        """
        for each in call["arguments"]:
            yield (each["name"] or each["expression"].get("left", {}).get("column_names", [""])[0]).lower()

    @property
    def is_repeatable(self) -> bool:
        """Whether the query has the same result each time that it runs."""
        return not any(each.get("sample") or calls(each, _VOLATILE) for each in self.nodes)

    def find_outside_names(self) -> set[str]:
        """Returns the names of the tables that the query reads, and does not define itself with WITH."""
        defined = {id(each) for node in self.nodes for each in _find_uses_of_ctes(node)}
        return {each["table_name"] for each in self.tables if id(each) not in defined}

    def find_uses(self, table: str) -> list[Node]:
        return [each for each in self.tables if each["table_name"].lower() == table.lower()]

    def find_conditions(self, table: Node) -> Iterator[Node]:
        """Yields the conditions that AND joins in the WHERE clause of a SELECT that reads only `table`."""
        select = next((each for each in self.nodes if each.get("from_table") is table), {})
        return _split_conjunction(None if table["column_name_alias"] else select.get("where_clause"))

    def format(self, expression: Node) -> str:
        """Returns an expression as SQL."""
        select = {**self.parse("select 1"), "select_list": [{**expression, "alias": ""}]}
        return self.unparse(select).removeprefix("SELECT ")

    def parse_expression(self, text: str) -> Node:
        expression: Node = self.parse(f"select {text}")["select_list"][0]
        return expression

    def rewrite(self, replacements: Mapping[int, Node]) -> str:
        """Returns the query as SQL, with other expressions in place of the nodes that have the given ids."""
        return self.unparse(substitute(self._root, replacements))

    def find_bounds(self, table: Node) -> Bounds:
        """Returns the bounds on partition, offset and time that the query's WHERE clause sets for a table.

        A condition is used only if all of these hold:

        - It compares a column with a constant.
        - It is joined to the other conditions by AND.
        - It belongs to a SELECT that reads no other table.
        """
        bounds = Bounds()
        alias = (table["alias"] or table["table_name"]).lower()
        for column, lows, highs in chain.from_iterable(map(_find_comparisons, self.find_conditions(table))):
            *prefix, name = (each.lower() for each in column.get("column_names", [""]))
            if name in bounds.low and prefix in ([], [alias]):
                cast = "epoch_ms(({})::timestamptz)" if name == "_time" else "({})::bigint"
                bounds.low[name] = max(bounds.low[name], min(self._evaluate(lows, cast), default=0))
                bounds.high[name] = min(bounds.high[name], max(self._evaluate(highs, cast), default=_NO_LIMIT))
        return bounds

    @cached_property
    def has_plain_limit(self) -> bool:
        """Whether the query reads a single table and has a LIMIT, so that loading may stop once there are enough rows.

        False if the query has ordering, grouping, DISTINCT, windows or sampling. Also False if it reads the view
        `latest.TOPIC`.
        """
        return self._lists_rows(["LIMIT_MODIFIER"])

    def _lists_rows(self, modifiers: list[str]) -> bool:
        select = self._root
        return (
            [each["type"] for each in select.get("modifiers", ())] == modifiers
            and self.tables == [select.get("from_table")]
            and not (self.tables[0]["schema_name"] or select["group_sets"] or select.get("having"))
            and select["aggregate_handling"] == "STANDARD_HANDLING"
            and not any(each.get("class") == "WINDOW" or each.get("sample") for each in self.nodes)
        )

    def find_row_limit(self) -> int | None:
        """Returns LIMIT plus OFFSET, if the query only lists columns of the first rows that meet its WHERE clause."""
        selected = walk(self._root.get("select_list"))
        if not self.has_plain_limit or any(each.get("class") not in (None, "STAR", "COLUMN_REF") for each in selected):
            return None
        [clause] = self._root["modifiers"]
        if not clause["limit"] or clause["limit_type"] != "ROW_COUNT" or self.tables[0]["column_name_alias"]:
            return None
        return sum(self._evaluate(list(filter(None, (clause["limit"], clause["offset"]))), "({})::bigint")) or None

    @property
    def only_describes(self) -> bool:
        """Whether the query needs nothing of its tables but their columns."""
        described = [each for each in self.nodes if each.get("show_type") == "DESCRIBE"]
        inside = {id(each) for each in walk(described)}
        return bool(self.tables) and all(id(each) in inside for each in self.tables)

    def ends_before(self, positions: Collection[tuple[int, int]], publish: Callable[[], None]) -> bool:
        """Whether the query orders by offset, and reaches its LIMIT before all of the (partition, offset) pairs.

        `publish` makes the records that were loaded so far visible to the query.
        """
        if not self._lists_rows(["ORDER_MODIFIER", "LIMIT_MODIFIER"]) or self.tables[0]["column_name_alias"]:
            return False
        select = self._root
        orders = takewhile(lambda each: each["type"] != "DESCENDING", select["modifiers"][0]["orders"])
        names = [".".join(each["expression"].get("column_names", ())).lower() for each in orders]
        for each in select["select_list"]:
            if each["alias"].lower() in names[:2] or each.get("replace_list") or each.get("rename_list"):
                return False
        if names[:1] == ["_offset"]:
            bound = f"_offset < {min(offset for _, offset in positions)}"
        elif names[:2] == ["_partition", "_offset"]:
            bound = f"(_partition, _offset) < {min(positions)}"
        else:
            return False
        publish()
        where = self.format(select["where_clause"]) if select["where_clause"] else "true"
        return self._reaches_limit({**select, "where_clause": self.parse_expression(f"({where}) and {bound}")})

    def has_enough_rows(self) -> bool:
        """Whether the records loaded so far are enough for the query to return as many rows as its LIMIT allows."""
        return self._reaches_limit(self._root)

    def _reaches_limit(self, select: Node) -> bool:
        limit = self._evaluate(list(filter(None, [select["modifiers"][-1].get("limit")])), "({})::bigint")
        with_column = {**select, "select_list": [*select["select_list"], *self.parse("select _value")["select_list"]]}
        try:
            self._db.sql(self.unparse(with_column))  # A bare column is an error beside any aggregate.
            return [self._count(self.unparse(select))] == limit
        except duckdb.BinderException:
            return False  # Or a later record may have a missing field.
        except duckdb.ConversionException, duckdb.InvalidInputException:
            return False  # Later records may give a column another type.

    def _count(self, text: str) -> int:
        return int(self._db.execute("select count(*) from query(?)", [text]).fetchall()[0][0])

    def _evaluate(self, expressions: list[Node], cast: str) -> list[int]:
        """Evaluates constant SQL expressions, and returns their values as integers.

        `cast` is the SQL that converts an expression to an integer, such as `({})::bigint`. Returns an empty list if
        any expression is not constant, cannot be evaluated, or is NULL.
        """
        if not is_stable(expressions):
            return []
        texts = list(map(self.format, expressions))
        try:
            values = [self._db.execute(f"select {cast.format(text)}").fetchall()[0][0] for text in texts]
        except duckdb.Error:
            return []
        return [] if None in values else values

    def parse(self, text: str) -> Node:
        tree = json.loads(self._db.execute("select json_serialize_sql(?)", [text]).fetchall()[0][0])
        if tree["error"] or len(tree["statements"]) != 1:
            cause = f": {tree['error_message']}" if tree.get("error_type") == "parser" else ""
            if dashed := cause and _DASHED_TABLE.search(text):
                cause += f". A topic name with a dash must be quoted: {quote(dashed[1])}"
            raise ClientError(f"The query must be one SELECT{cause}")
        node: Node = tree["statements"][0]["node"]
        return node

    def unparse(self, node: Node) -> str:
        tree = json.dumps({"error": False, "statements": [{"node": node}]})
        return str(self._db.execute("select json_deserialize_sql(?)", [tree]).fetchall()[0][0])


def _find_uses_of_ctes(select: Node) -> Iterator[Node]:
    """Yields the table references that mean an entry of the node's WITH clause. An entry sees only the earlier ones."""
    entries = select.get("cte_map", {}).get("map", [])
    body = [value for key, value in select.items() if key != "cte_map"]
    for index, entry in enumerate(entries):
        is_recursive = any(each.get("cte_name") == entry["key"] for each in walk(entry))
        for each in walk([entries[index + (not is_recursive) :], body]):
            is_plain_table = each.get("type") == "BASE_TABLE" and not each["schema_name"]
            if is_plain_table and each["table_name"].lower() == entry["key"].lower():
                yield each


def _split_conjunction(condition: Node | None) -> Iterator[Node]:
    if condition and condition["type"] == "CONJUNCTION_AND":
        for each in condition["children"]:
            yield from _split_conjunction(each)
    elif condition:
        yield condition


def _find_comparisons(condition: Node) -> Iterator[tuple[Node, list[Node], list[Node]]]:
    """Yields (expression, lows, highs) for each comparison that a WHERE condition requires.

    `lows` are lower bounds of the expression, and `highs` are upper bounds. For example, `x > 3` gives (x, [3], []).

    An IN list gives several bounds: `x in (1, 5)` gives (x, [1, 5], [1, 5]). Only the smallest of `lows` and the
    largest of `highs` are certain to hold. Here, x is between 1 and 5.
    """
    kind = condition["type"].removesuffix("OREQUALTO")
    if kind == "COMPARE_BETWEEN":
        yield condition["input"], [condition["lower"]], [condition["upper"]]
    elif kind == "COMPARE_IN":
        column, *values = condition["children"]
        yield column, values, values
    elif kind in _SIDES:
        left, right, (is_lower, is_upper) = condition["left"], condition["right"], _SIDES[kind]
        yield left, [right] * is_lower, [right] * is_upper
        yield right, [left] * is_upper, [left] * is_lower
