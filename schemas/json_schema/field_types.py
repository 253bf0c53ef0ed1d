"""Describes a JSON Schema's types as language-independent `FieldType`s.

`$ref`, `allOf`, `anyOf` and `oneOf` are followed; conditionals are not.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Any

from schemas.field_types import CONTAINERS, ELEMENT, TIMES, FieldType, Kind
from schemas.json_schema.nodes import Node

_KINDS = {
    "object": Kind.RECORD,
    "array": Kind.ARRAY,
    "string": Kind.STRING,
    "number": Kind.NUMBER,
    "integer": Kind.INTEGER,
    "boolean": Kind.BOOLEAN,
    "null": Kind.NULL,
}
_FORMATS = {"date": Kind.DATE, "time": Kind.TIME, "date-time": Kind.TIMESTAMP, "uuid": Kind.UUID}
_OF_CONSTANTS = {str: "string", int: "integer", bool: "boolean", type(None): "null", dict: "object", list: "array"}


def field_type(*alternatives: Node) -> FieldType:
    nodes = list(dict.fromkeys(part for each in alternatives for part in _parts(each, ("allOf", "anyOf", "oneOf"))))
    names = dict.fromkeys(name for each in nodes for name in _type_names(each))
    branches = {name: _of_name(name, nodes) for name in names if name != "null"}
    if not names:
        return FieldType(Kind.ANY, is_nullable=True)
    if len(branches) > 1:
        return FieldType(Kind.UNION, "null" in names, load_members=lambda: branches)
    return replace(next(iter(branches.values()), FieldType(Kind.NULL)), is_nullable="null" in names)


def _parts(node: Node | None, keywords: tuple[str, ...]) -> list[Node]:
    """Returns `node`, and all subschemas that it includes through `$ref` or through `keywords`, such as `allOf`."""
    found: dict[Node, None] = {}
    stack = [node]
    while stack:
        if (part := stack.pop()) is not None and part not in found:
            found[part] = None
            included = [part.keywords.get("$ref"), *(each for name in keywords for each in part.keywords.get(name, ()))]
            stack += reversed(included)
    return list(found)


def _type_names(node: Node) -> list[str]:
    if "type" in node.keywords:
        return list(node.keywords["type"])
    if constants := _constants(node):
        return [_OF_CONSTANTS.get(type(each), "number") for each in constants]
    return ["object"] if "properties" in node.keywords else []


def _of_name(name: str, nodes: list[Node]) -> FieldType:
    if name == "string":
        return _string_type([each for each in nodes if "string" in _type_names(each)])
    if name == "object" and any("properties" in each.keywords for each in nodes):
        return FieldType(Kind.RECORD, load_members=lambda: _properties(nodes))
    if name in ("object", "array"):
        keyword, kind = ("items", Kind.ARRAY) if name == "array" else ("additionalProperties", Kind.MAP)
        elements = [each.keywords[keyword] for each in nodes if keyword in each.keywords]
        return FieldType(kind, load_members=lambda: {ELEMENT: _common_type(elements)})
    return FieldType(_KINDS[name])


def _string_type(nodes: list[Node]) -> FieldType:
    formats = {str(each.source.get("format")) for each in nodes}
    constants = [constant for each in nodes for constant in _constants(each) if isinstance(constant, str)]
    kind = _FORMATS.get(formats.pop(), Kind.STRING) if len(formats) == 1 else Kind.STRING
    return FieldType(kind, symbols={constant: index for index, constant in enumerate(constants)})


def _constants(node: Node) -> list[Any]:
    if "enum" in node.keywords:
        return list(node.source["enum"])
    return [node.source["const"]] if "const" in node.keywords else []


def _properties(nodes: list[Node]) -> dict[str, FieldType]:
    required = {name for each in _parts(nodes[0], ("allOf",)) for name in each.keywords.get("required", ())}
    definitions: dict[str, list[Node]] = {}
    for node in nodes:
        for name, child in node.keywords.get("properties", {}).items():
            definitions.setdefault(name, []).insert(0, child)
    found = {}
    for name, children in definitions.items():
        sources = (each.source for each in children if isinstance(each.source, dict) and "default" in each.source)
        default = next((partial(each.get, "default") for each in sources), None)
        found[name] = replace(
            _common_type(children), is_required=name in required, is_optional=name not in required, load_default=default
        )
    return found


def _common_type(definitions: list[Node]) -> FieldType:
    """Returns one type for a property or array element that several subschemas define.

    For example, two branches of an `anyOf` may define the same property.
    """
    types = {each.kind: each for each in map(field_type, reversed(definitions)) if each.kind is not Kind.ANY}
    if len(types) == 1:
        [(kind, type_)] = types.items()
        return field_type(*definitions) if kind in CONTAINERS and len(definitions) > 1 else type_
    if types and types.keys() <= {Kind.STRING, *TIMES}:
        is_nullable = any(each.is_nullable for each in types.values())
        return FieldType(Kind.UNION, is_nullable, load_members=lambda: {str(kind): types[kind] for kind in types})
    return field_type()
