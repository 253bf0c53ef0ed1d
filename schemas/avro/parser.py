"""Turns the JSON of an Avro schema into types, and refuses the schemas that Java's parser refuses."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from schemas.avro.types import INTEGER_RANGES, NO_DEFAULT, PRIMITIVES, Field, Type
from schemas.errors import InvalidSchemaError, MissingReferenceError, shown
from schemas.json_text import java_double
from schemas.limits import Budget, check_definitions, check_depth, checked_name

_RESERVED = frozenset({"doc", "fields", "items", "name", "namespace", "size", "symbols", "values", "type", "aliases"})
_RESERVED_OF_ENUM = _RESERVED | {"default"}
_RESERVED_OF_FIELD = frozenset({"default", "doc", "name", "order", "type", "aliases"})
_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_PLAIN = {name: Type(name) for name in PRIMITIVES}
# The most common unions are shared like the primitives, which saves memory and makes their comparison free.
_OPTIONAL = {
    names: Type("union", members=(_PLAIN[names[0]], _PLAIN[names[1]]))
    for name in PRIMITIVES - {"null"}
    for names in (("null", name), (name, "null"))
}
_MAX_DEFAULT_STEPS = 500_000


class Parser:
    """Parses the JSON of one Avro schema into types.

    The methods' `where` argument is the phrase with which an error message begins, such as "The schema" or "The field
    'a' of 'R'".
    """

    def __init__(self, referenced: Mapping[str, Type], stored: bool) -> None:
        self._referenced = referenced
        self._stored = stored
        self.defined: dict[str, Type] = {}
        self._names = 0
        self.imports: dict[str, None] = {}
        # Names that are used before their definition, each with the place of its first use.
        self._awaited: dict[str, tuple[Type, _Where]] = {}
        self._defaults: list[tuple[Field, _Where]] = []
        self._repeated: list[tuple[Type, Type]] = []
        self._budget = Budget(
            _MAX_DEFAULT_STEPS, f"The check of the defaults takes more than the limit of {_MAX_DEFAULT_STEPS:,} steps."
        )

    def parse(self, node: Any) -> Type:
        root = self._type(node, "", _Where())
        if self._awaited:
            name = next(iter(self._awaited))
            _, where = self._awaited[name]
            raise MissingReferenceError(f"{where} uses the type {shown(name)}, which is not defined.", name)
        for first, second in self._repeated:
            check_same(first, second)
        for field, where in self._defaults:
            if not self._fits(field.type, field.default, 0):
                raise InvalidSchemaError(
                    f"{where} has the default {shown(field.default)}, which is not of type {field.type}."
                )
        return root

    def _type(self, node: Any, namespace: str, where: _Where) -> Type:
        if isinstance(node, str):
            return _PLAIN.get(node) or self._find(node, namespace, where)
        if isinstance(node, list):
            return self._union(node, namespace, where)
        if not isinstance(node, dict):
            raise InvalidSchemaError(f"{where} has {shown(node)} in the place of a type.")
        kind = _require(node, "type", str, where)
        if kind in PRIMITIVES:
            return Type(kind, _properties(node, _RESERVED))
        if kind in ("array", "map"):
            key = "items" if kind == "array" else "values"
            if key not in node:
                raise InvalidSchemaError(f"{where} has the type {kind} without '{key}'.")
            return Type(kind, _properties(node, _RESERVED), members=(self._type(node[key], namespace, where),))
        if kind in ("record", "error", "enum", "fixed"):
            return self._parse_named(node, kind, namespace, where)
        return self._find(kind, namespace, where)

    def _find(self, name: str, namespace: str, where: _Where) -> Type:
        full = _full_name(name, namespace)
        for candidate in (full, name):
            if candidate in self._referenced:
                self.imports[candidate] = None
                return self._referenced[candidate]
            if candidate in self.defined:
                return self.defined[candidate]
        check_definitions(len(self._awaited))
        return self._awaited.setdefault(full, (Type("", name=full), where))[0]

    def _union(self, nodes: list[Any], namespace: str, where: _Where) -> Type:
        if len(nodes) == 2 and type(nodes[0]) is type(nodes[1]) is str and (shared := _OPTIONAL.get((*nodes,))):
            return shared
        branches: dict[tuple[str, bool], Type] = {}
        for node in nodes:
            branch = self._type(node, namespace, where)
            if branch.kind == "union":
                raise InvalidSchemaError(f"{where} has a union directly inside a union.")
            key = (branch.label, bool(branch.name))
            if key in branches:
                raise InvalidSchemaError(f"{where} has {shown(branch.label)} twice in a union.")
            branches[key] = branch
        return Type("union", members=tuple(branches.values()))

    def _parse_named(self, node: dict[str, Any], kind: str, namespace: str, where: _Where) -> Type:
        if isinstance(node.get("namespace"), str):
            namespace = node["namespace"]
        name = _full_name(_require(node, "name", str, where), namespace)
        # Schemas with a dash in their namespace were accepted for years.
        for part in name.split(".")[-1 if self._stored else 0 :]:
            self._check_name(part, where, "a type or namespace")
        if name in PRIMITIVES:
            raise InvalidSchemaError(f"{where} defines a type with the name of the primitive {name}.")
        named = self._awaited.pop(name)[0] if name in self._awaited else Type("", name=name)
        first = self._referenced.get(name) or self.defined.setdefault(name, named)
        named.kind, named.is_error = ("record", True) if kind == "error" else (kind, False)
        where = _Where(named)
        named.doc = _doc(node)
        aliases = _aliases(node, where)
        self._names += 1 + len(aliases)
        check_definitions(self._names)
        named.aliases = tuple(dict.fromkeys(_full_name(each, named.namespace) for each in aliases))
        named.properties = _properties(node, _RESERVED_OF_ENUM if kind == "enum" else _RESERVED)
        if kind == "enum":
            self._add_symbols(named, node, where)
        elif kind == "fixed":
            named.size = _require(node, "size", int, where)
            if not 0 <= named.size < 2**31:
                raise InvalidSchemaError(f"{where} has the size {shown(named.size)}.")
        else:
            for each in _require(node, "fields", list, where):
                self._add_field(named, each)
        if first is not named:
            self._repeated.append((first, named))
        return first

    def _add_symbols(self, enum: Type, node: dict[str, Any], where: _Where) -> None:
        for symbol in _require(node, "symbols", list, where):
            self._check_name(symbol, where, "a symbol")
            if symbol in enum.symbols:
                raise InvalidSchemaError(f"{where} has the symbol {shown(symbol)} twice.")
            enum.symbols[symbol] = len(enum.symbols)
        if isinstance(default := node.get("default"), str):
            if default not in enum.symbols:
                raise InvalidSchemaError(f"{where} has the default {shown(default)}, which is none of its symbols.")
            enum.default_symbol = default

    def _add_field(self, record: Type, node: Any) -> None:
        if not isinstance(node, dict) or not isinstance(name := node.get("name"), str):
            raise InvalidSchemaError(f"{_Where(record)} has no name for its field number {len(record.fields) + 1}.")
        self._check_name(name, _Where(record), "a field")
        if name in record.fields:
            raise InvalidSchemaError(f"{_Where(record)} has the field {shown(name)} twice.")
        where = _Where(record, name)
        if "type" not in node:
            raise InvalidSchemaError(f"{where} has no 'type'.")
        type_ = self._type(node["type"], record.namespace, where)
        order = node.get("order", "ascending")
        if not isinstance(order, str) or order.lower() not in ("ascending", "descending", "ignore"):
            raise InvalidSchemaError(f"{where} has the order {shown(order)}, not ascending, descending or ignore.")
        default = node.get("default", NO_DEFAULT)
        if isinstance(default, str) and type_.kind in ("float", "double"):
            try:
                default = java_double(default)
            except ValueError:
                raise InvalidSchemaError(f"{where} has the default {shown(default)}, which is not a number.") from None
        properties = _properties(node, _RESERVED_OF_FIELD)
        record.fields[name] = Field(name, type_, _doc(node), default, order.lower(), _aliases(node, where), properties)
        if default is not NO_DEFAULT and not self._stored:
            self._defaults.append((record.fields[name], where))

    def _check_name(self, name: Any, where: _Where, role: str) -> None:
        # Karapace accepts a dash in any name, and Confluent's registry does not check the names of stored schemas.
        if isinstance(name, str) and (_NAME.fullmatch(name) or (self._stored and name and name.isprintable())):
            return
        raise InvalidSchemaError(
            f"{where} has {shown(name)} as the name of {role}, but a name consists of the letters A to Z, digits and "
            "'_', and begins with no digit."
        )

    def _fits(self, type_: Type, value: Any, depth: int) -> bool:
        """Whether `value` is a valid default for the type, by the rules of Java's Avro library.

        Those rules are lax in two places. An enum's default may be any string, and a fixed type's default may have any
        size.
        """
        self._budget.spend()
        check_depth(depth, "default")
        match type_.kind:
            case "null":
                return value is None
            case "boolean":
                return isinstance(value, bool)
            case "int" | "long":
                return type(value) is int and value in INTEGER_RANGES[type_.kind]
            case "float" | "double":
                return isinstance(value, int | float) and not isinstance(value, bool)
            case "union":
                return any(self._fits(branch, value, depth + 1) for branch in type_.members)
            case "array":
                return isinstance(value, list) and all(self._fits(type_.members[0], v, depth + 1) for v in value)
            case "map":
                return isinstance(value, dict) and all(
                    self._fits(type_.members[0], each, depth + 1) for each in value.values()
                )
            case "record":
                return isinstance(value, dict) and all(
                    self._fits(field.type, value.get(name, field.default), depth + 1)
                    for name, field in type_.fields.items()
                )
        return isinstance(value, str)


class _Where:
    """The place in a schema that an error message names. The text is built only when an error is raised."""

    __slots__ = ("_field", "_owner")

    def __init__(self, owner: Type | None = None, field: str | None = None) -> None:
        self._owner = owner
        self._field = field

    def __str__(self) -> str:
        if self._owner is None:
            return "The schema"
        if self._field is None:
            return f"The {self._owner.kind} {shown(self._owner.name)}"
        return f"The field {shown(self._field)} of {shown(self._owner.name)}"


def check_same(first: Type, second: Type) -> None:
    """Raises InvalidSchemaError if two definitions of the same name differ."""
    if not is_same(first, second):
        raise InvalidSchemaError(f"The type {shown(first.name)} is defined twice, in different ways.")


def is_same(first: Type, second: Type) -> bool:
    return first is second or _shape(first, top=True) == _shape(second, top=True)


def _shape(type_: Type, top: bool = False) -> object:
    if type_.name and not top:
        return type_.name
    fields = [(field.name, _shape(field.type), field.default, field.properties) for field in type_.fields.values()]
    return type_.kind, type_.properties, type_.symbols, type_.size, fields, [_shape(each) for each in type_.members]


def _full_name(name: str, namespace: str) -> str:
    return checked_name(f"{namespace}.{name}" if namespace and "." not in name else name.removeprefix("."))


def _require(node: dict[str, Any], key: str, kind: type, where: _Where) -> Any:
    if key not in node:
        raise InvalidSchemaError(f"{where} has a definition without '{key}'.")
    if type(node[key]) is not kind:
        expected = {str: "a string", int: "an integer", list: "an array"}[kind]
        raise InvalidSchemaError(f"{where} has {shown(node[key])} as '{key}', which must be {expected}.")
    return node[key]


def _doc(node: dict[str, Any]) -> str | None:
    doc = node.get("doc")
    return doc if isinstance(doc, str) else None


def _aliases(node: dict[str, Any], where: _Where) -> tuple[str, ...]:
    if "aliases" not in node:
        return ()
    aliases = node["aliases"]
    if not isinstance(aliases, list) or not all(isinstance(each, str) for each in aliases):
        raise InvalidSchemaError(f"{where} has {shown(aliases)} as 'aliases', which must be an array of strings.")
    return tuple(dict.fromkeys(aliases))


def _properties(node: dict[str, Any], reserved: frozenset[str]) -> dict[str, Any]:
    return {key: value for key, value in node.items() if key not in reserved}
