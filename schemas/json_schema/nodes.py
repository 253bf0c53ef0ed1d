"""Checks the keywords of a schema, and links its subschemas and references into a graph of nodes.

A `$ref` can point into the schema itself, or into a registered schema that is listed among this schema's references.
Nothing is ever loaded from the network or from a file. As in Confluent's registry, a definition that nothing refers to
is not checked.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass, field
from decimal import MAX_EMAX, MAX_PREC, MIN_EMIN, Context, Decimal
from typing import Any
from urllib.parse import unquote

from schemas.errors import InvalidSchemaError, MissingReferenceError, shown
from schemas.json_schema.documents import (
    META_SCHEMA,
    ONE_SCHEMA,
    SCHEMA_ARRAYS,
    SCHEMA_OBJECTS,
    Document,
    Resource,
    joined,
)
from schemas.json_schema.patterns import Pattern, pattern_budget
from schemas.json_values import as_integer, exact
from schemas.limits import MAX_CONTAINERS, Budget, check_definitions

TYPES = ("object", "array", "string", "number", "integer", "boolean", "null")
REFERENCES = ("$ref", "$dynamicRef", "$recursiveRef")
COUNTS = [f"{end}{what}" for end in ("max", "min") for what in ("Length", "Items", "Properties", "Contains")]
# The first draft of each keyword that not all drafts have.
_SINCE = {
    **dict.fromkeys(("const", "contains", "propertyNames"), 6),
    **dict.fromkeys(("if", "then", "else"), 7),
    **dict.fromkeys(("dependentRequired", "dependentSchemas", "maxContains", "minContains", "prefixItems"), 2019),
    **dict.fromkeys(("unevaluatedItems", "unevaluatedProperties", "$recursiveRef", "$dynamicRef"), 2019),
}
_ALL_DIGITS = Context(MAX_PREC, Emin=MIN_EMIN, Emax=MAX_EMAX)
_MISSING: Any = object()


@dataclass(eq=False, slots=True, repr=False)
class Node:
    """A subschema, with its keywords converted to draft 2020-12."""

    source: Any
    resource: Resource
    # Subschemas and references are nodes, patterns are compiled, `enum` and `const` are sets of `comparable` values.
    keywords: dict[str, Any] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Graph:
    root: Node
    imports: tuple[str, ...]
    dynamic_anchors: dict[tuple[Resource, str], Node]


def comparable(value: Any, budget: Budget | None = None) -> Hashable:
    """Returns a hashable key for a JSON value. Two keys are equal if JSON Schema considers the values equal.

    For example, 1 equals 1.0, but does not equal true.
    """
    if budget:
        budget.spend()
    if isinstance(value, dict):
        return frozenset([(key, comparable(each, budget)) for key, each in value.items()])
    if isinstance(value, list):
        return tuple([comparable(each, budget) for each in value])
    if isinstance(value, bool):
        return b"true" if value else b"false"
    if is_number(value):
        # Numbers can be chosen to have one hash, which would make a set of them quadratic.
        whole = as_integer(number := exact(value))
        return str(_ALL_DIGITS.normalize(number)).encode() + b"f" if whole is None else b"%x." % whole
    return value  # type: ignore[no-any-return]


def is_number(value: Any) -> bool:
    return type(value) is int or (isinstance(value, float) and math.isfinite(value)) or type(value) is Decimal


def _are_strings(value: Any) -> bool:
    return isinstance(value, list) and all(isinstance(each, str) for each in value)


_FORMS: dict[str, tuple[str, Callable[[Any], bool]]] = {
    **dict.fromkeys(COUNTS, ("an integer", lambda value: is_number(value) and value == int(value))),
    **dict.fromkeys(("maximum", "minimum", "exclusiveMaximum", "exclusiveMinimum"), ("a number", is_number)),
    **dict.fromkeys(
        ("pattern", "title", "description", *REFERENCES), ("a string", lambda value: isinstance(value, str))
    ),
    **dict.fromkeys(("enum", *SCHEMA_ARRAYS - {"items"}), ("an array", lambda value: isinstance(value, list))),
    **dict.fromkeys(SCHEMA_OBJECTS, ("an object", lambda value: isinstance(value, dict))),
    "multipleOf": ("a number above 0", lambda value: is_number(value) and value > 0),
    "uniqueItems": ("true or false", lambda value: isinstance(value, bool)),
    "required": ("an array of strings", _are_strings),
    "dependentRequired": (
        "an object with arrays of strings",
        lambda value: isinstance(value, dict) and all(map(_are_strings, value.values())),
    ),
    "type": (
        f"one or several of {', '.join(TYPES)}",
        lambda value: all(each in TYPES for each in (value if isinstance(value, list) else [value])),
    ),
}


class Linker:
    def __init__(self, document: Document, references: Mapping[str, Document], stored: bool) -> None:
        self._document = document
        self._names = {other.top: name for name, other in references.items()}
        self._stored = stored
        self._nodes: dict[int, Node] = {}
        # Nodes are filled from a queue, because a chain of references can be longer than Python's stack.
        self._queue: list[tuple[Node, _Path]] = []
        self._targets: set[Node] = set()
        self._resources: dict[tuple[Resource, str], Resource | None] = {}
        self._named: dict[str, tuple[str, Resource]] = {}
        self._imports: dict[str, None] = {}
        self._dynamic: dict[tuple[Resource, str], Node] = {}
        self._entered: set[Resource] = set()
        self._patterns: dict[str, Pattern] = {}
        self._pattern_budget = pattern_budget()
        self._budget = Budget(MAX_CONTAINERS, f"The schema has more than the limit of {MAX_CONTAINERS:,} subschemas.")
        for name, other in references.items():
            for uri in (name, joined(document.top.uri, name)):
                self._named.setdefault(uri.removesuffix("#"), (name, other.top))
        for name, other in references.items():
            for uri, resource in other.by_uri.items():
                self._named.setdefault(uri, (name, resource))

    def link(self) -> Graph:
        root = self._node(self._document.top.root, self._document.top, ("#",))
        while self._queue:
            self._fill(*self._queue.pop())
        self._check_cycles()
        return Graph(root, tuple(self._imports), self._dynamic)

    def _refuse(self, path: _Path, cause: str) -> None:
        """Reports an invalid subschema at `path`.

        For a new schema, this raises InvalidSchemaError. If the schema is already stored in the registry, the method
        just returns, and the caller ignores the invalid part.
        """
        if not self._stored:
            raise InvalidSchemaError(f"The schema at {shown(_pointer(path))} {cause}.")

    def _node(self, source: Any, resource: Resource, path: _Path) -> Node:
        if not isinstance(source, dict | bool):
            self._refuse(path, f"is {shown(source)}, but a schema is an object, true or false")
            source = True
        if id(source) not in self._nodes:
            self._budget.spend()
            node = self._nodes[id(source)] = Node(source, resource.document.by_root.get(id(source), resource))
            if isinstance(source, dict):
                self._queue.append((node, path))
        return self._nodes[id(source)]

    def _fill(self, node: Node, path: _Path) -> None:
        resource, source = node.resource, node.source
        if resource not in self._entered:
            self._entered.add(resource)
            for name, anchor in resource.dynamic_anchors.items():
                self._dynamic[resource, name] = self._node(anchor, resource, (f"#{name}",))
        if resource.draft <= 7 and "$ref" in source:
            source = {"$ref": source["$ref"]}
        elif resource.draft == 4:
            source = _with_exclusive_numbers(source)
        for keyword, value in source.items():
            if _SINCE.get(keyword, 0) > resource.draft:
                continue
            if keyword in _FORMS and not _FORMS[keyword][1](value):
                self._refuse(path, f"has {shown(value)} as '{keyword}', which must be {_FORMS[keyword][0]}")
            elif (linked := self._link_keyword(keyword, value, resource, path)) is not None:
                node.keywords[keyword] = linked
        _modernize(node.keywords)

    def _link_keyword(self, keyword: str, value: Any, resource: Resource, path: _Path) -> Any:
        if keyword == "type":
            return (value,) if isinstance(value, str) else tuple(dict.fromkeys(value))
        if keyword == "patternProperties":
            pairs = [
                (self._pattern(key, path), self._node(value[key], resource, (path, keyword, key))) for key in value
            ]
            return [pair for pair in pairs if pair[0]]
        if keyword in SCHEMA_OBJECTS:
            return {
                key: each
                if keyword == "dependencies" and _are_strings(each)
                else self._node(each, resource, (path, keyword, key))
                for key, each in value.items()
            }
        if keyword in SCHEMA_ARRAYS and isinstance(value, list):
            return [self._node(each, resource, (path, keyword, index)) for index, each in enumerate(value)]
        if keyword in ONE_SCHEMA:
            return self._node(value, resource, (path, keyword))
        if keyword in REFERENCES:
            return self._target(value, resource, path)
        if keyword in ("enum", "const"):
            return {comparable(each): each for each in (value if keyword == "enum" else [value])}
        if keyword == "dependentRequired":
            return dict(value)
        if keyword == "pattern":
            return self._pattern(value, path)
        return value if keyword in _FORMS and keyword not in ("title", "description") else None

    def _pattern(self, text: str, path: _Path) -> Pattern | None:
        if text not in self._patterns:
            try:
                self._patterns[text] = Pattern(text, self._pattern_budget)
            except ValueError as error:
                self._refuse(path, f"has the pattern {shown(text)}, which is not valid: {error}")
        return self._patterns.get(text)

    def _target(self, reference: str, resource: Resource, path: _Path) -> Node | None:
        name, _, fragment = reference.partition("#")
        if name and (resource, name) not in self._resources:
            self._resources[resource, name] = self._resource(name, resource)
        home = self._resources[resource, name] if name else resource
        if home is None:
            if self._stored or META_SCHEMA.fullmatch(name):
                return None
            raise MissingReferenceError(
                f"The schema at {shown(_pointer(path))} refers to {shown(name)}, which is none of its references; "
                "nothing is fetched from a network or a file.",
                name,
            )
        source, home = _find(home, unquote(fragment))
        if source is _MISSING:
            self._refuse(path, f"refers to {shown(reference)}, which does not exist")
            return None
        target = self._node(source, home, (reference,))
        self._targets.add(target)
        check_definitions(len(self._targets))
        return target

    def _resource(self, name: str, base: Resource) -> Resource | None:
        uri = joined(base.uri, name)
        if uri in base.document.by_uri:
            return base.document.by_uri[uri]
        top = self._document.top.uri
        # A reference without an `$id` has its name as its base.
        for candidate in (uri, name, joined(top, name), joined(joined(top, self._names.get(base, "")), name)):
            if candidate in self._named:
                reference, resource = self._named[candidate]
                self._imports[reference] = None
                return resource
        return None

    def _check_cycles(self) -> None:
        ending: set[Node] = set()
        for start in self._nodes.values():
            chain: set[Node] = set()
            node = start
            while "$ref" in node.keywords and node not in ending:
                if node in chain:
                    self._refuse((node.source["$ref"],), "is in a cycle of '$ref' that never reaches a schema")
                    del node.keywords["$ref"]
                else:
                    chain.add(node)
                    node = node.keywords["$ref"]
            ending |= chain


# The path of the parent, or a reference, and then the steps from there.
_Path = tuple[Any, ...]


def _pointer(path: _Path) -> str:
    steps: list[Any] = []
    while isinstance(path[0], tuple):
        steps += reversed(path[1:])
        path = path[0]
    return "/".join(map(str, [path[0], *reversed(steps)]))


def _find(resource: Resource, fragment: str) -> tuple[Any, Resource]:
    if fragment and not fragment.startswith("/"):
        return resource.anchors.get(fragment, _MISSING), resource
    steps = [step.replace("~1", "/").replace("~0", "~") for step in fragment.split("/")[1:]]
    found = _follow(resource, steps)
    if found[0] is _MISSING and steps[0] == "$defs":
        # Confluent's registry finds `definitions` under this name, too.
        return _follow(resource, ["definitions", *steps[1:]])
    return found


def _follow(resource: Resource, steps: list[str]) -> tuple[Any, Resource]:
    value = resource.root
    for step in steps:
        if isinstance(value, list) and step.isdecimal() and len(step) < 10 and int(step) < len(value):
            value = value[int(step)]
        else:
            value = value.get(step, _MISSING) if isinstance(value, dict) else _MISSING
        resource = resource.document.by_root.get(id(value), resource)
    return value, resource


def _with_exclusive_numbers(source: dict[str, Any]) -> dict[str, Any]:
    """Converts draft 4's boolean `exclusiveMaximum` and `exclusiveMinimum` to the numeric form of later drafts."""
    source = dict(source)
    for bound, switch in (("maximum", "exclusiveMaximum"), ("minimum", "exclusiveMinimum")):
        if isinstance(source.get(switch), bool) and source.pop(switch) and bound in source:
            source[switch] = source[bound]
    return source


def _modernize(keywords: dict[str, Any]) -> None:
    if isinstance(keywords.get("items"), list):
        keywords["prefixItems"] = keywords.pop("items")
        # Without a tuple it has no effect on values, and stays for the comparison.
        if "additionalItems" in keywords:
            keywords["items"] = keywords.pop("additionalItems")
    for name, needs in keywords.pop("dependencies", {}).items():
        keyword = "dependentSchemas" if isinstance(needs, Node) else "dependentRequired"
        keywords.setdefault(keyword, {})[name] = needs
