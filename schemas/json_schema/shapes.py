"""Converts JSON subschemas to *shapes*, the simplified form that the compatibility check compares.

Confluent's rules compare only subschemas of the same kind, such as two strings or two `anyOf`s. But one subschema can
mix several kinds, so it is split into shapes of exactly one kind each:

- A list of types becomes an `anyOf`, with a branch for each type.
- Several kinds of constraints become an `allOf`, with a branch for each kind.

For example, `{"type": "string", "enum": [..]}` becomes an `allOf` of a string and an enum. That is why error messages
can mention branches that the user never wrote.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from schemas.json_schema.nodes import REFERENCES, Node
from schemas.json_text import dump
from schemas.limits import Budget

COMBINED = ("allOf", "anyOf", "oneOf")
# Keywords that make a subschema one of a type, also if it does not name the type.
_KEYWORDS = {
    "array": {"items", "prefixItems", "minItems", "maxItems", "uniqueItems", "contains"}
    | {"additionalItems", "unevaluatedItems"},
    "object": {"properties", "required", "minProperties", "maxProperties", "dependentRequired", "dependentSchemas"}
    | {"patternProperties", "additionalProperties", "propertyNames", "unevaluatedProperties"},
    "number": {"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"},
    "string": {"minLength", "maxLength", "pattern"},
    "if": {"if", "then", "else"},
}


@dataclass(eq=False, slots=True, repr=False)
class Shape:
    # A type but integer; one of COMBINED; enum, const, not or if; "any" for `true` and `{}`, "nothing" for `false`.
    kind: str
    node: Node
    is_integer: bool = False
    branches: tuple[Shape | Node, ...] = ()

    def __getitem__(self, keyword: str) -> Any:
        return self.node.keywords.get(keyword)

    def __str__(self) -> str:
        if self.kind in COMBINED and all(isinstance(each, Shape) for each in self.branches):
            return (" and " if self.kind == "allOf" else " or ").join(map(str, self.branches))
        return "integer" if self.is_integer else self.kind


class Shapes:
    """Builds and caches one `Shape` for each subschema, so that comparison results can be cached by pair of shapes."""

    def __init__(self, budget: Budget) -> None:
        self._budget = budget
        self._made: dict[Node, Shape] = {}

    def of(self, subschema: Shape | Node) -> Shape:
        if isinstance(subschema, Shape):
            return subschema
        node: Node = subschema
        while len(node.keywords) == 1 and "$ref" in node.keywords:
            self._budget.spend()
            node = node.keywords["$ref"]
        if node not in self._made:
            self._made[node] = self._shape(node)
        return self._made[node]

    def _shape(self, node: Node) -> Shape:
        keywords = node.keywords
        parts: list[Shape | Node] = [Shape(kind, node) for kind in ("enum", "const", "not") if kind in keywords]
        parts += [Shape(kind, node, branches=self._distinct(keywords[kind])) for kind in COMBINED if kind in keywords]
        parts += [keywords[each] for each in REFERENCES if each in keywords]
        typed = [
            Shape("number", node, is_integer=True) if name == "integer" else Shape(name, node)
            for name in keywords.get("type", ())
        ]
        is_list = typed and isinstance(node.source["type"], list)
        parts += [Shape("anyOf", node, branches=tuple(typed))] if is_list else typed
        named = {each.kind for each in typed}
        parts += [
            Shape(kind, node) for kind, own in _KEYWORDS.items() if kind not in named and not own.isdisjoint(keywords)
        ]
        if not parts:
            return Shape("nothing" if node.source is False else "any", node)
        if len(parts) == 1 and isinstance(parts[0], Shape):
            return parts[0]
        return Shape("allOf", node, branches=tuple(parts))

    def _distinct(self, nodes: list[Node]) -> tuple[Shape | Node, ...]:
        distinct: dict[str, tuple[Shape | Node, ...]] = {}
        for node in nodes:
            text = dump(node.source)
            self._budget.spend(1 + len(text) // 1024)
            distinct.setdefault(text, self._as_branches(node))
        return tuple(branch for branches in distinct.values() for branch in branches)

    def _as_branches(self, node: Node) -> tuple[Shape | Node, ...]:
        """Converts one entry of an `allOf`, `anyOf` or `oneOf` into branches for the compatibility check.

        An entry is normally one branch. But from draft 2019-09 on, Confluent's registry counts an entry that has both a
        type and an enum as two branches.
        """
        keywords = node.keywords
        if node.resource.draft > 7 and "type" in keywords and ("enum" in keywords or "const" in keywords):
            return self.of(node).branches or (node,)
        return (node,)
