"""Helps a query to search JSON text in which the producer has escaped characters, such as non-ASCII letters.

The column `_value` keeps the stored text, because queries may export it. The SQL function `unescape` replaces the
escapes with the characters that they stand for. A query fails if it would miss a match without that function. The
same holds for a field whose column has the type JSON, in which strings also have quotes.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final

import duckdb

from admin.json_escapes import escape_pattern
from commands.sql.fields import Problem, TextKind
from commands.sql.lineage import Access, Lineage
from commands.sql.syntax import Node, Query, calls, literal_of, operands, quote, substitute, walk
from commands.sql.table import Table
from commands.sql.variants import settle

# JSON inside a JSON string has several backslashes before each escape.
DEFINE_UNESCAPE: Final = r"""
create macro unescape(data) as case when contains(data::text, '\') then array_to_string(list_transform(
    regexp_extract_all(data::text, '(?:\\+u[0-9a-fA-F]{4})+|\\+["/]|\\[\\bfnrt]?|[^\\]+'),
    lambda part: case
        when part = '\\' then '\'
        when part[1] = '\' then coalesce(try(('"' || regexp_replace(part, '\\+', '\\', 'g') || '"') ->> '$'), part)
        else part
    end
), '') else data::text end
"""
_MATCHING: Final = re.compile(
    r"~~[*~]?|i?like_escape|regexp_(matches|full_match)|(starts|ends)_with|prefix|suffix|\^@|contains"
)
_NOT_MATCHING: Final = re.compile(r"!~~\*?|not_i?like_escape")
_LOCATING: Final = re.compile(r"position|strpos|instr")
_EXTRACTING: Final = re.compile(r"regexp_extract")
_LISTING: Final = re.compile(r"regexp_(extract_all|split_to_array)|str(ing)?_split_regex")
_REPLACING: Final = re.compile(r"regexp_replace")
_FOLDING: Final = re.compile(r"lower|upper|lcase|ucase|[lr]?trim|strip_accents")


def describe_hidden_matches(db: duckdb.DuckDBPyConnection, query: Query, tables: Sequence[Table]) -> list[Problem]:
    """Returns a problem if the query would have another result, had its searches also seen the unescaped text."""
    finder, replacements = _HiddenTextFinder(db, query, tables), {}
    is_search = False
    for node in query.nodes:
        template = _find_template(node)
        if not template:
            continue
        if unescaped := finder.unescape_operands(node):
            both = template.format(query.format(node), query.format(substitute(node, unescaped)))
            replacements[id(node)] = query.parse_expression(both)
            is_search |= not calls(node, _REPLACING)  # A replacement may be meant for the escapes themselves.
    if not replacements:
        return []
    problems = settle(db, query, ". ".join(finder.causes), query.rewrite(replacements))
    return [each._replace(is_certain=each.is_certain and is_search) for each in problems]


def _find_template(node: Node) -> str | None:
    """Returns the SQL that combines a search in the stored text with the same search in the unescaped text.

    A match in either counts, because a query may look for the escapes themselves. Returns None if `node` is no search.
    """
    kind = node.get("type")
    has_string = any(each.get("literal", {}).get("kind") == "STRING" for each in operands(node))
    if calls(node, _MATCHING) or (has_string and kind in ("COMPARE_EQUAL", "COMPARE_IN")):
        return "({0}) or ({1})"
    if calls(node, _NOT_MATCHING) or (has_string and kind in ("COMPARE_NOTEQUAL", "COMPARE_NOT_IN")):
        return "({0}) and ({1})"
    if calls(node, _EXTRACTING):
        return "if(({0})::text != '', {0}, {1})"
    if calls(node, _LISTING):
        return "if(len({0}) >= len({1}), {0}, {1})"
    if calls(node, _REPLACING):
        return "if(unescape({0}) = ({1}), {0}, {1})"
    return "if({0} > 0, {0}, {1})" if calls(node, _LOCATING) else None


class _HiddenTextFinder:
    def __init__(self, db: duckdb.DuckDBPyConnection, query: Query, tables: Sequence[Table]) -> None:
        self._db, self._query = db, query
        self._tables = {table.name.lower(): table for table in tables}
        self._lineage = Lineage(query.nodes)
        self.causes: dict[str, None] = {}
        """The descriptions of the columns that may hide a match, in the order in which they were found."""

    def unescape_operands(self, search: Node) -> dict[int, Node]:
        """Returns a replacement, by node id, for each operand of a search whose JSON form may hide a match."""
        replacements, inner = {}, list(operands(search))
        for operand in inner:
            others = [node for each in inner if each is not operand for node in walk(each)]
            is_constant = not any("column_names" in each for each in others)
            wanted = "".join(map(literal_of, others)) if is_constant else None
            column = operand
            while calls(column, _FOLDING) and column["arguments"]:
                column = next(operands(column))
            accesses = sorted(each for each in self._lineage.trace(column) if not each.is_json)
            for template, cause in (found for each in accesses for found in self._find_causes(each, wanted)):
                replacements[id(column)] = self._query.parse_expression(template.format(self._query.format(column)))
                self.causes[cause] = None
        return replacements

    def _find_causes(self, access: Access, wanted: str | None) -> Iterator[tuple[str, str]]:
        """Yields the SQL that reveals the text of a column, and an explanation. `wanted` is the text to search for."""
        if not (table := self._tables.get(access.table)):
            return
        name = ".".join(access.steps).lower()
        if name in table.text_columns and self._has_escapes(table, name, wanted):
            yield "unescape({})", f"{table.name}: JSON escapes in {name} hide a match. Search in unescape({name})"
        for path, kind in table.text_fields:
            if kind is TextKind.JSON and len(path.steps) == len(access.steps) and path.narrow(access.steps):
                cause = f"{path} is JSON, whose quotes or escapes hide a match. Search in unescape({path}->>'$')"
                yield "unescape(unquote({}))", f"{table.name}: {cause}"

    def _has_escapes(self, table: Table, column: str, wanted: str | None) -> bool:
        search = f"select 1 from main.{quote(table.name)} where regexp_matches({column}::text, ?) limit 1"
        return wanted != "" and bool(self._db.execute(search, [escape_pattern(wanted).pattern.decode()]).fetchall())
