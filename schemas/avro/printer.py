"""Prints Avro types as JSON, exactly as Java's `Schema.toString` does.

Attributes come in Java's order, and each named type is defined where it is first used.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from schemas.avro.logical import logical_type
from schemas.avro.types import NO_DEFAULT, PRIMITIVES, Field, Type
from schemas.json_text import dump, java_double, java_order, shortest_float, with_sorted_keys
from schemas.limits import check_depth

_KINDS = PRIMITIVES | {"record", "enum", "array", "map", "union", "fixed"}


def print_schema(root: Type, known: Iterable[str] = (), normalize: bool = False) -> str:
    """Returns the canonical JSON text of an Avro type.

    The types named in `known` are referred to by name instead of being defined.
    """
    return dump(_Printer(set(known), normalize).type(root, "", 1))


class _Printer:
    def __init__(self, known: set[str], normalize: bool) -> None:
        self._known = known
        self._normalize = normalize

    def type(self, type_: Type, namespace: str, depth: int) -> Any:
        if type_.name in self._known:
            return _qualify(type_.name, namespace)
        if type_.kind in PRIMITIVES and not type_.properties:
            return type_.kind
        check_depth(depth, "schema")
        if type_.name:
            return self._definition(type_, namespace, depth)
        members = [self.type(each, namespace, depth + 1) for each in type_.members]
        if type_.kind == "union":
            return members
        inner = {"items" if type_.kind == "array" else "values": members[0]} if members else {}
        return {"type": type_.kind, **inner, **self._properties(type_)}

    def _definition(self, named: Type, namespace: str, depth: int) -> dict[str, Any]:
        self._known.add(named.name)
        node: dict[str, Any] = {"type": "error" if named.is_error and not self._normalize else named.kind}
        node["name"] = named.short_name
        if named.namespace != namespace:
            node["namespace"] = named.namespace
        if named.doc or (named.doc is not None and not self._normalize):
            node["doc"] = named.doc
        if named.kind == "record":
            node["fields"] = [self._field(each, named.namespace, depth + 2) for each in named.fields.values()]
        elif named.kind == "fixed":
            node["size"] = named.size
        else:
            node["symbols"] = list(named.symbols)
            if named.default_symbol is not None:
                node["default"] = named.default_symbol
        node |= self._properties(named)
        if named.aliases:
            node["aliases"] = [_qualify(each, named.namespace) for each in self._aliases(named.aliases)]
        return node

    def _field(self, field: Field, namespace: str, depth: int) -> dict[str, Any]:
        node = {"name": field.name, "type": self.type(field.type, namespace, depth + 1)}
        if field.doc is not None:
            node["doc"] = field.doc
        if field.default is not NO_DEFAULT:
            node["default"] = _normal_default(field.type, field.default) if self._normalize else field.default
        if field.order != "ascending":
            node["order"] = field.order
        if field.aliases:
            node["aliases"] = self._aliases(field.aliases)
        return node | (with_sorted_keys(field.properties) if self._normalize else field.properties)

    def _aliases(self, aliases: tuple[str, ...]) -> list[str]:
        return sorted(aliases, key=java_order) if self._normalize else list(aliases)

    def _properties(self, type_: Type) -> dict[str, Any]:
        if not self._normalize:
            return type_.properties
        logical = logical_type(type_)
        first = ["logicalType"] if logical else []
        if logical == "decimal":
            first += ["precision", "scale"] if type_.properties.get("scale") else ["precision"]
        return {**dict.fromkeys(first), **with_sorted_keys(type_.properties)}


def _qualify(name: str, namespace: str) -> str:
    own, _, short = name.rpartition(".")
    return short if own == namespace and short not in _KINDS else name


def _normal_default(type_: Type, value: Any) -> Any:
    """Normalizes the default value of an Avro field.

    Object keys are sorted, and numbers are written according to the field's type. For example, the default 1 of a
    double becomes 1.0.
    """
    if type_.kind == "union":
        type_ = next((each for each in type_.members if _has_form(each, value)), type_)
    if not _has_form(type_, value):
        return with_sorted_keys(value)
    if type_.kind in ("float", "double"):
        return java_double(shortest_float(value) if type_.kind == "float" else value)
    if type_.kind == "array":
        return [_normal_default(type_.members[0], each) for each in value]
    if type_.kind in ("map", "record"):
        types = {name: field.type for name, field in type_.fields.items() if name in value}
        other = type_.members[0] if type_.members else Type("null")
        return {key: _normal_default(types.get(key, other), value[key]) for key in sorted(value, key=java_order)}
    return value


def _has_form(type_: Type, value: Any) -> bool:
    if type(value) is int:
        return type_.kind in ("int", "long", "float", "double") and value.bit_length() < 64
    if isinstance(value, float):
        return type_.kind in ("float", "double")
    if isinstance(value, dict):
        return type_.kind in ("map", "record")
    return isinstance(value, list) and type_.kind == "array"
