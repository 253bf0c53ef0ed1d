"""Validates a value against a JSON Schema.

As the specification says, `format` is only an annotation, and is not checked.
"""

from __future__ import annotations

import operator
from collections.abc import Callable
from decimal import Decimal
from fractions import Fraction
from typing import Any

from schemas import json_values
from schemas.errors import MismatchError, shown
from schemas.json_schema.documents import Resource
from schemas.json_schema.nodes import Graph, Node, comparable, is_number
from schemas.json_schema.patterns import Matcher
from schemas.limits import value_budget

# The keys or indexes of the value that some keyword has looked at; None if no `unevaluated*` keyword asks.
type Seen = set[str | int] | None

_IS: dict[str, Callable[[Any], bool]] = {
    "object": lambda value: isinstance(value, dict),
    "array": lambda value: isinstance(value, list),
    "string": lambda value: isinstance(value, str),
    "number": is_number,
    "integer": lambda value: is_number(value) and value == int(value),
    "boolean": lambda value: isinstance(value, bool),
    "null": lambda value: value is None,
}
# Each bound: the type that it applies to, and the relation in which the value or its length must be to it.
_BOUNDS = {
    "maximum": ("number", operator.le),
    "minimum": ("number", operator.ge),
    "exclusiveMaximum": ("number", operator.lt),
    "exclusiveMinimum": ("number", operator.gt),
    "maxLength": ("string", operator.le),
    "minLength": ("string", operator.ge),
    "maxItems": ("array", operator.le),
    "minItems": ("array", operator.ge),
    "maxProperties": ("object", operator.le),
    "minProperties": ("object", operator.ge),
}


def validate(graph: Graph, value: Any) -> None:
    """Raises MismatchError unless the value is valid under the JSON Schema."""
    _Validation(graph).check(graph.root, value, None)


def exact(number: float) -> Fraction:
    """Returns a number's exact decimal value as it was written, and not the nearest binary fraction.

    Otherwise 0.3 would not be a multiple of 0.1.
    """
    return Fraction(json_values.exact(number))


class _Validation:
    def __init__(self, graph: Graph) -> None:
        self._graph = graph
        self._budget = value_budget()
        self._matcher = Matcher()
        # The resources on the way to the present node, the outermost first.
        self._scope: list[Resource] = []

    def check(self, node: Node, value: Any, seen: Seen) -> None:
        keywords = node.keywords
        self._budget.spend(1 + len(keywords) // 4)
        if node.source is False:
            raise MismatchError("is not allowed")
        rest = keywords.get("unevaluatedProperties" if isinstance(value, dict) else "unevaluatedItems")
        own: Seen = set() if rest else seen
        self._scope.append(node.resource)
        try:
            for keyword, argument in keywords.items():
                if keyword in _BOUNDS:
                    _check_bound(keyword, argument, value)
                elif (rule := _RULES.get(keyword)) and isinstance(value, rule[0]):
                    rule[1](self, node, argument, value, own)
            if rest and own is not None and isinstance(value, dict | list):
                keys = list(value) if isinstance(value, dict) else range(len(value))
                self._children(rest, value, [key for key in keys if key not in own], None)
                if seen is not None:
                    seen.update(keys)
        finally:
            self._scope.pop()

    def _attempt(self, node: Node, value: Any, seen: Seen) -> MismatchError | None:
        own: Seen = None if seen is None else set()
        try:
            self.check(node, value, own)
        except MismatchError as misfit:
            return misfit.with_traceback(None)
        if seen is not None and own:
            self._budget.spend(len(own) // 16)
            seen |= own
        return None

    def _children(self, node: Node, value: Any, keys: Any, seen: Seen) -> None:
        self._budget.spend(len(value) // 16 if len(keys) != 1 else 0)
        for key in keys:
            try:
                self.check(node, value[key], None)
            except MismatchError as misfit:
                raise misfit.at(key) from None
        if seen is not None:
            seen.update(keys)

    def type(self, node: Node, types: tuple[str, ...], value: Any, seen: Seen) -> None:
        if not any(_IS[each](value) for each in types):
            raise MismatchError(f"is not of type {' or '.join(types)}", value)

    def enum(self, node: Node, allowed: dict[Any, Any], value: Any, seen: Seen) -> None:
        if comparable(value, self._budget) not in allowed:
            raise MismatchError("is none of the values that the schema lists", value)

    def multiple_of(self, node: Node, factor: float, value: float, seen: Seen) -> None:
        self._budget.spend(4 + (int(value).bit_length() + int(factor).bit_length()) // 64 if is_number(value) else 1)
        if is_number(value) and exact(value) % exact(factor):
            raise MismatchError(f"is not a multiple of {shown(factor)}", value)

    def pattern(self, node: Node, pattern: Any, value: str, seen: Seen) -> None:
        if not self._matcher.finds(pattern, value):
            raise MismatchError(f"does not match the pattern {shown(pattern.text)}", value)

    def required(self, node: Node, names: list[str], value: dict[str, Any], seen: Seen) -> None:
        self._budget.spend(len(names) // 16)
        for name in names:
            if name not in value:
                raise MismatchError("is required, but missing").at(name)

    def properties(self, node: Node, schemas: dict[str, Node], value: dict[str, Any], seen: Seen) -> None:
        self._budget.spend(len(value) // 16)
        for name in value:
            if name in schemas:
                self._children(schemas[name], value, (name,), seen)

    def pattern_properties(self, node: Node, pairs: list[Any], value: dict[str, Any], seen: Seen) -> None:
        self._budget.spend(len(pairs) // 16)
        for pattern, schema in pairs:
            self._children(schema, value, [name for name in value if self._matcher.finds(pattern, name)], seen)

    def additional_properties(self, node: Node, schema: Node, value: dict[str, Any], seen: Seen) -> None:
        names = [name for name in value if name not in node.keywords.get("properties", ())]
        self._budget.spend(len(value) // 16)
        for pattern, _ in node.keywords.get("patternProperties", ()):
            names = [name for name in names if not self._matcher.finds(pattern, name)]
        self._children(schema, value, names, seen)

    def property_names(self, node: Node, schema: Node, value: dict[str, Any], seen: Seen) -> None:
        for name in value:
            if self._attempt(schema, name, None):
                raise MismatchError("has a name that 'propertyNames' does not allow").at(name)

    def dependent(self, node: Node, dependencies: dict[str, Any], value: dict[str, Any], seen: Seen) -> None:
        self._budget.spend(len(dependencies) // 16)
        for name, dependency in dependencies.items():
            if name in value and isinstance(dependency, Node):
                self.check(dependency, value, seen)
            elif name in value:
                self._budget.spend()
                self.required(node, dependency, value, seen)

    def prefix_items(self, node: Node, schemas: list[Node], value: list[Any], seen: Seen) -> None:
        for index, schema in enumerate(schemas[: len(value)]):
            self._children(schema, value, (index,), seen)

    def items(self, node: Node, schema: Node, value: list[Any], seen: Seen) -> None:
        self._children(schema, value, range(len(node.keywords.get("prefixItems", ())), len(value)), seen)

    def contains(self, node: Node, schema: Node, value: list[Any], seen: Seen) -> None:
        found = [index for index, item in enumerate(value) if not self._attempt(schema, item, None)]
        if not node.keywords.get("minContains", 1) <= len(found) <= node.keywords.get("maxContains", len(value)):
            raise MismatchError(f"has {len(found)} items that fit 'contains', which is too few or too many")
        if seen is not None and node.resource.draft >= 2020:
            seen.update(found)

    def unique_items(self, node: Node, unique: bool, value: list[Any], seen: Seen) -> None:
        if unique and len({comparable(item, self._budget) for item in value}) < len(value):
            raise MismatchError("has an item twice")

    def all_of(self, node: Node, schemas: list[Node], value: Any, seen: Seen) -> None:
        for schema in schemas:
            self.check(schema, value, seen)

    def any_of(self, node: Node, schemas: list[Node], value: Any, seen: Seen) -> None:
        self._branches(schemas, value, seen, enough=1 if seen is None else len(schemas))

    def one_of(self, node: Node, schemas: list[Node], value: Any, seen: Seen) -> None:
        if self._branches(schemas, value, seen, enough=2) > 1:
            raise MismatchError("fits several branches of 'oneOf'", value)

    def _branches(self, schemas: list[Node], value: Any, seen: Seen, enough: int) -> int:
        """Returns how many of the subschemas in `schemas` the value matches. Counting stops at `enough`.

        If the value matches none, raises the MismatchError from the subschema that failed deepest inside the value.
        That error is the most informative.
        """
        fitting = 0
        farthest = MismatchError("fits no branch of the schema", value)
        for schema in schemas:
            mismatch = self._attempt(schema, value, seen)
            if mismatch is None:
                fitting += 1
                if fitting == enough:
                    break
            elif len(mismatch.steps) > len(farthest.steps):
                farthest = mismatch
        if not fitting:
            raise farthest
        return fitting

    def not_(self, node: Node, schema: Node, value: Any, seen: Seen) -> None:
        if not self._attempt(schema, value, None):
            raise MismatchError("fits the schema under 'not'", value)

    def if_(self, node: Node, schema: Node, value: Any, seen: Seen) -> None:
        if branch := node.keywords.get("else" if self._attempt(schema, value, seen) else "then"):
            self.check(branch, value, seen)

    def dynamic_ref(self, node: Node, target: Node, value: Any, seen: Seen) -> None:
        name = str(node.source.get("$dynamicRef", "")).partition("#")[2]
        anchors = self._graph.dynamic_anchors
        if anchors.get((target.resource, name)) is target:
            target = next((anchors[each, name] for each in self._scope if (each, name) in anchors), target)
        self.check(target, value, seen)

    def ref(self, node: Node, target: Node, value: Any, seen: Seen) -> None:
        self.check(target, value, seen)


def _check_bound(keyword: str, bound: float, value: Any) -> None:
    kind, holds = _BOUNDS[keyword]
    if _IS[kind](value) and not holds(
        json_values.exact(value) if kind == "number" else len(value), json_values.exact(bound)
    ):
        raise MismatchError(f"breaks '{keyword}': {shown(bound)}", value)


# Each keyword with the values that it applies to. Keywords that are not here are read by their neighbours.
_RULES: dict[str, tuple[Any, Callable[[_Validation, Node, Any, Any, Seen], None]]] = {
    "type": (object, _Validation.type),
    "enum": (object, _Validation.enum),
    "const": (object, _Validation.enum),
    "multipleOf": (int | float | Decimal, _Validation.multiple_of),
    "pattern": (str, _Validation.pattern),
    "required": (dict, _Validation.required),
    "properties": (dict, _Validation.properties),
    "patternProperties": (dict, _Validation.pattern_properties),
    "additionalProperties": (dict, _Validation.additional_properties),
    "propertyNames": (dict, _Validation.property_names),
    "dependentRequired": (dict, _Validation.dependent),
    "dependentSchemas": (dict, _Validation.dependent),
    "prefixItems": (list, _Validation.prefix_items),
    "items": (list, _Validation.items),
    "contains": (list, _Validation.contains),
    "uniqueItems": (list, _Validation.unique_items),
    "allOf": (object, _Validation.all_of),
    "anyOf": (object, _Validation.any_of),
    "oneOf": (object, _Validation.one_of),
    "not": (object, _Validation.not_),
    "if": (object, _Validation.if_),
    "$ref": (object, _Validation.ref),
    "$dynamicRef": (object, _Validation.dynamic_ref),
    "$recursiveRef": (object, _Validation.dynamic_ref),
}
