"""Finds out how a query uses the names of columns and fields, by reading DuckDB's syntax tree. Does no I/O.

Names are recorded in lower case, without the table or struct that they belong to. So a field may count as used only
because another field has the same name.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import NamedTuple

from commands.sql.lineage import Access, Lineage
from commands.sql.syntax import Node, walk


@dataclass
class Usage:
    has_all: bool = False
    """Whether the query may use every column, as `*` does."""
    names: set[str] = field(default_factory=set)
    whole: set[str] = field(default_factory=set)
    """The names of the columns and fields whose whole value the query uses. For example, `customer.city` adds `city`,
    but not `customer`.
    """
    prefixes: set[str] = field(default_factory=set)
    """The names that come before a dot in a column reference, such as `customer` in `customer.city`."""
    steps: set[tuple[str, str]] = field(default_factory=set)
    """The pairs of adjacent names in column references, such as (`customer`, `city`) in `customer.city`."""
    spellings: set[str] = field(default_factory=set)
    """The column and field names in the letter case in which the query writes them."""
    accesses: set[Access] = field(default_factory=set)
    """The columns and nested fields that the query uses, each as a path such as `customer.city`."""
    aliases: list[tuple[str, list[list[str]]]] = field(default_factory=list)
    """Each name that the query gives to an expression, with the column references in that expression."""
    ambiguous: set[str] = field(default_factory=set)
    """The names that begin a column reference in a query of several tables, and so may belong to any of them."""

    def uses(self, path: Sequence[str]) -> bool:
        """Whether the query's result may depend on the field at `path`, such as `("customer", "city")`."""
        names = [each.lower() for each in path]
        end = next((at for at, name in enumerate(names, 1) if name in self.whole), None)
        return self.has_all or self.spells_out(names[:end])

    def spells_out(self, path: Sequence[str]) -> bool:
        """Whether the query names a nested field explicitly, with every step of its path, as in `customer.city`."""
        names = [each.lower() for each in path]
        return self.names.issuperset(names[:1]) and self.steps.issuperset(pairwise(names))

    def steps_into(self, name: str) -> bool:
        return name.lower() in self.prefixes


class FieldUsage(NamedTuple):
    """How a query uses one field."""

    query: Usage
    accesses: set[Access]
    """The query's references to this field, or to fields nested in it.

    Their `steps` are relative to this field: for the field `customer`, `customer.city` has the single step `city`.
    """
    path: tuple[str, ...] = ()
    """The path to this field within a record's value, as field names such as `("customer", "city")`."""

    @property
    def next_steps(self) -> set[str]:
        return {step for each in self.accesses for step in each.steps[:1]}

    @property
    def is_json(self) -> bool:
        """Whether the query needs the field as JSON rather than as a struct.

        A cast of the field counts as needing JSON, because casting a struct to text would not give JSON.
        """
        is_cast = any(each.is_cast and not each.steps for each in self.accesses)
        return is_cast or any(each.is_json for each in self.accesses)

    def member(self, name: str) -> FieldUsage:
        reaching = {each for each in self.accesses if each.steps and each.steps[0].lower() == name.lower()}
        return FieldUsage(self.query, _step(reaching), (*self.path, name))

    def element(self) -> FieldUsage:
        return FieldUsage(self.query, _step(self.accesses), self.path)


def _step(accesses: set[Access]) -> set[Access]:
    return {each._replace(steps=each.steps[1:]) for each in accesses if each.steps}


def find_usage(nodes: list[Node], tables: list[Node]) -> Usage:
    usage = Usage(accesses=Lineage(nodes).find_all())
    whole_rows = {(each["alias"] or each["table_name"]).lower() for each in tables}
    table_names = {each["table_name"].lower() for each in tables}
    for each in nodes:
        for *prefixes, last in find_references(each):
            usage.spellings.update(prefixes, [last])
            usage.prefixes.update(map(str.lower, prefixes))
            usage.steps.update(pairwise(map(str.lower, (*prefixes, last))))
            usage.whole.add(last.lower())
            if len(table_names) > 1:
                usage.ambiguous.add((prefixes or [last])[0].lower())
        if "class" in each and each.get("alias"):
            usage.aliases.append((each["alias"].lower(), _list_references(each)))
        usage.has_all |= bool(
            each.get("class") in ("STAR", "POSITIONAL_REFERENCE")
            or each.get("type") in ("PIVOT", "SHOW_REF")
            or each.get("ref_type") == "NATURAL"
            or each.get("column_name_alias")
            or each.get("column_names", [""])[-1].lower() in whole_rows
        )
    usage.names = usage.whole | usage.prefixes
    return usage


def _list_references(expression: Node) -> list[list[str]]:
    references = []
    for node in walk(expression):
        references += [[name.lower() for name in path] for path in find_references(node)]
    return references


def find_references(node: Node) -> Iterator[list[str]]:
    yield from filter(None, [node.get("column_names")])
    yield from ([name] for name in node.get("using_columns", ()))
    if node.get("class") == "FUNCTION" and len(path := node["qualified_name"]["path"]) > 1:
        yield path[:-1]  # `city.upper()` is `upper(city)`.
