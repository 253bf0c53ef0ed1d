"""Lets a query compare record keys that are JSON strings.

The column `_key` shows such a key with its JSON quotes, because queries may export the column. The SQL function
`unquote` removes the quotes. If quotes on only one side of a comparison change the result, the query fails.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from functools import cache
from itertools import permutations
from typing import Final, NamedTuple

import duckdb

from commands.sql.fields import Problem
from commands.sql.lineage import Access, Lineage, selects_of
from commands.sql.syntax import Node, Query, calls, literal_of, operands, quote, walk
from commands.sql.table import Table
from commands.sql.variants import settle

DEFINE_UNQUOTE: Final = """
create macro unquote(data) as
    case when starts_with(data::text, '"') then coalesce(try(data::text ->> '$'), data::text) else data::text end
"""
_LIKE: Final = re.compile(r"!?~~[*~]?|.*like_escape")
_SEARCHING: Final = re.compile(r"regexp_matches")
_MATCHING: Final = re.compile(r"regexp_full_match|starts_with|ends_with|prefix|suffix|\^@")
_CONTAINING: Final = re.compile(r"contains|(list|array)_(contains|has|position)")
_QUOTING: Final = re.compile(r"to_json|json_quote|json_extract")


class _Operand(NamedTuple):
    topics: set[str]
    """The topics whose `_key` column this operand comes from."""
    has_quotes: bool = False
    """Whether the operand itself includes JSON quotes.

    Examples are a string literal that contains `"`, and the result of `to_json`.
    """


def describe_quoted_keys(db: duckdb.DuckDBPyConnection, query: Query, topics: Sequence[Table]) -> list[Problem]:
    """Returns a problem if the query would have another result with keys that have no JSON quotes."""
    suspects = find_quoted_keys(db, query.nodes, [each.name for each in topics])
    if not suspects:
        return []
    # Two topics with quoted keys still have to match each other.
    keyed = [each for each in topics if "_key" in each.text_columns]
    preparations = [statement for each in keyed for statement in each.redefine_views("unquote(_key) as _key")]
    text = '_key has JSON quotes, as in "abc", so it does not match plain text. Compare unquote(_key)'
    return settle(db, query, f"{', '.join(suspects)}: {text}", query.text, preparations)


def find_quoted_keys(db: duckdb.DuckDBPyConnection, nodes: list[Node], topics: Collection[str]) -> list[str]:
    """Returns the topics whose keys have JSON quotes (`"abc"`), and are compared with unquoted text (`abc`)."""

    @cache
    def has_keys(topic: str, *, quoted: bool) -> bool:
        search = f"select 1 from main.{quote(topic)} where (unquote(_key) != _key) = ? limit 1"
        return bool(db.execute(search, [quoted]).fetchall())

    comparisons, found = _Comparisons(nodes, topics), set()
    for keys, other in (each for node in nodes for pair in comparisons.find(node) for each in permutations(pair)):
        quoted = {each for each in keys.topics if has_keys(each, quoted=True)}
        if quoted and (any(has_keys(each, quoted=False) for each in other.topics) or other == _Operand(set())):
            found |= quoted
    return sorted(found)


class _Comparisons:
    def __init__(self, nodes: list[Node], topics: Collection[str]) -> None:
        self._lineage = Lineage(nodes)
        self._topics = {each.lower(): each for each in topics}

    def find(self, node: Node) -> Iterator[list[_Operand]]:
        """Yields the pairs of operands that a syntax tree node compares."""
        for name in ["_key"] if node.get("ref_type") == "NATURAL" else node.get("using_columns", ()):
            yield [
                _Operand(self._topics_of(self._lineage.trace_column(node[side], name))) for side in ("left", "right")
            ]
        for first, *others in _find_compared(node):
            yield from ([self._operand(first), self._operand(each)] for each in others)

    def _operand(self, expression: Node) -> _Operand:
        has_quotes = expression.get("syntax_type") == "SINGLE_ARROW" or any(
            '"' in literal_of(each) or calls(each, _QUOTING) for each in walk(expression)
        )
        return _Operand(self._topics_of(self._lineage.trace(expression)), has_quotes)

    def _topics_of(self, accesses: set[Access]) -> set[str]:
        keys = (each for each in accesses if not each.is_json and list(map(str.lower, each.steps)) == ["_key"])
        return {self._topics[each.table] for each in keys if each.table in self._topics}


def _find_compared(node: Node) -> Iterator[list[Node]]:
    """Yields each comparison in a syntax tree node as a list. For example, `a in (b, c)` gives [a, b, c].

    The caller looks for comparisons that find no match because a record key has JSON quotes. Substring searches such as
    `like '%abc%'` are left out, because quotes around the key do not affect them.
    """
    if node.get("setop_type") in ("EXCEPT", "INTERSECT") or node.get("setop_all") is False:
        yield from map(list, zip(*(each["select_list"] for each in selects_of(node)), strict=False))
    elif node.get("subquery_type") == "ANY":
        yield [node["child"], *(each["select_list"][0] for each in selects_of(node["subquery"]["node"]))]
    elif "class" in node and len(inner := list(operands(node))) > 1:
        pattern = literal_of(inner[1])
        if node["type"].startswith("COMPARE"):
            yield inner
        elif (
            calls(node, _MATCHING)
            or (calls(node, _LIKE) and not (pattern.startswith(("%", "*")) and pattern.endswith(("%", "*"))))
            or (calls(node, _SEARCHING) and (pattern.startswith("^") or pattern.endswith("$")))
            or (calls(node, _CONTAINING) and not pattern)
        ):
            yield inner[:2]
