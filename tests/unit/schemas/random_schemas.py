"""Generates schemas, changed versions of them, and values.

Each function takes a `Random`, which Hypothesis supplies and shrinks. A changed version is derived from the first,
because two independent schemas are hardly ever compatible."""

from __future__ import annotations

import copy
import itertools
from collections.abc import Iterator
from dataclasses import dataclass, field
from random import Random
from typing import Any

from schemas.protobuf.elements import SCALARS

_PRIMITIVES = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"]
_TEXTS = ["", "a", "ab", "bcd", 'é\x1f\n"', "日本"]


def _some(random: Random, population: Any, least: int = 0) -> list[Any]:
    return random.sample(list(population), random.randint(least, min(len(population), 3)))


class AvroDraw:
    def __init__(self, random: Random) -> None:
        self._random = random
        self._numbers = itertools.count()
        self._records: list[str] = []

    def schema(self, depth: int = 3) -> Any:
        kind = self._random.choice(
            ["primitive", "enum", "fixed"] + ["array", "map", "union", "record", "record"] * depth
        )
        if kind == "union":
            branches = [self.schema(depth - 1) for _ in range(self._random.randint(1, 3))]
            return list({_label(each): each for each in reversed(branches) if not isinstance(each, list)}.values()) or [
                "int"
            ]
        if kind in ("array", "map"):
            return {"items" if kind == "array" else "values": self.schema(depth - 1), "type": kind}
        if kind == "primitive":
            name = self._random.choice(_PRIMITIVES)
            return self._random.choice(
                [name, name, {"type": name}, {"z": 1e10, "type": name, "a": {"y": 1, "x": [0.5]}}]
            )
        return self._named(kind, depth)

    def _named(self, kind: str, depth: int) -> dict[str, Any]:
        random = self._random
        node = {"name": f"{random.choice(['p.', 'p.q.'])}N{next(self._numbers)}", "type": kind}
        node |= dict(_some(random, [("doc", random.choice(_TEXTS)), ("aliases", ["Z", "o.Y"]), ("own", [True])]))
        if kind == "fixed":
            return node | {"size": random.randint(1, 2)}
        if kind == "enum":
            symbols = _some(random, "ABCD", 1)
            return node | {"symbols": symbols} | ({"default": symbols[0]} if random.random() < 0.3 else {})
        fields = [self._field(name, depth) for name in _some(random, "abcde")]
        if random.random() < 0.2:
            fields.append({"name": "next", "type": ["null", node["name"]], "default": None})
        return node | {"fields": fields}

    def _field(self, name: str, depth: int) -> dict[str, Any]:
        type_ = self._random.choice(_PRIMITIVES) if self._random.random() < 0.5 else self.schema(depth - 1)
        node = {"type": type_, "name": name} | dict(_some(self._random, [("order", "ignore"), ("doc", "d"), ("k", 1)]))
        defaults = {"int": 1, "long": 2, "double": 3, "float": 0.5, "string": "s", "null": None, "boolean": True}
        if isinstance(type_, str) and type_ in defaults and self._random.random() < 0.7:
            node["default"] = defaults[type_]
        return node

    def changed(self, node: Any) -> Any:
        random = self._random
        if random.random() < 0.1:
            wrapped = node if isinstance(node, list) or _label(node) == "null" else [node, "null"]
            return random.choice([wrapped, wrapped, random.choice(_PRIMITIVES)])
        if isinstance(node, list):
            branches = [self.changed(each) for each in node if random.random() < 0.9]
            return list({_label(each): each for each in branches if not isinstance(each, list)}.values()) or ["long"]
        if isinstance(node, str):
            wider = {"int": "long", "long": "double", "float": "double", "string": "bytes", "bytes": "string"}
            return wider.get(node, node) if random.random() < 0.3 else node
        node = {key: self.changed(each) if key in ("items", "values") else each for key, each in node.items()}
        if "symbols" in node:
            node["symbols"] = list(dict.fromkeys([node["symbols"][0], *_some(random, "ABCD")]))
        if "fields" in node:
            fields = [self._changed_field(each) for each in node["fields"] if random.random() < 0.8]
            node["fields"] = fields + [self._field(name, 1) for name in "x" * (random.random() < 0.3)]
        return node

    def _changed_field(self, node: dict[str, Any]) -> dict[str, Any]:
        if node["name"] == "next":
            # Without its null, a recursive record has no value.
            return node
        changed = {"name": node["name"], "type": self.changed(node["type"])}
        if self._random.random() < 0.1:
            changed |= {"name": node["name"].upper(), "aliases": [node["name"]]}
        return changed

    def value(self, node: Any, named: dict[str, Any], depth: int = 0) -> Any:
        """A value in Avro's JSON encoding. Its bytes are ASCII, so a reader may take them for a string."""
        random = self._random
        if isinstance(node, list):
            branch = "null" if depth > 6 and "null" in node else random.choice(node)
            return None if _label(branch) == "null" else {_label(branch): self.value(branch, named, depth + 1)}
        node = named.get(node, {"type": node}) if isinstance(node, str) else node
        named = named | {node.get("name", ""): node}
        match node["type"]:
            case "record":
                return {each["name"]: self.value(each["type"], named, depth + 1) for each in node["fields"]}
            case "array":
                return [self.value(node["items"], named, depth + 1) for _ in range(random.randint(0, 2))]
            case "map":
                return {key: self.value(node["values"], named, depth + 1) for key in _some(random, ["k", "é"])}
            case "enum":
                return random.choice(node["symbols"])
            case "fixed":
                return "\xff" * node["size"]
        choices: dict[str, list[Any]] = {
            "null": [None],
            "boolean": [False, True],
            "int": [0, -1, 64, -(2**31), 2**31 - 1],
            "long": [0, 300, -(2**63), 2**63 - 1],
            "float": [0.0, 0.1, -2.5e20],
            "double": [0.0, 0.1, 1e300],
            "bytes": ["", "\x00a"],
            "string": _TEXTS,
        }
        return random.choice(choices[node["type"]])


def _label(node: Any) -> str:
    return str(node.get("name", node["type"]) if isinstance(node, dict) else node)


_JSON_KEYWORDS: dict[str, dict[str, list[Any]]] = {
    "string": {"minLength": [0, 1, 2], "maxLength": [1, 2, 3], "pattern": ["^a", "b"]},
    "integer": {"minimum": [0, 1, 2], "maximum": [2, 4, 6], "multipleOf": [1, 2, 4]},
    "number": {"exclusiveMinimum": [0, 1.5], "exclusiveMaximum": [2, 4.5], "multipleOf": [0.5, 1, 1.5]},
    "array": {"minItems": [0, 1], "maxItems": [1, 2], "uniqueItems": [False, True]},
    "object": {"minProperties": [0, 1], "maxProperties": [1, 2], "dependencies": [{"a": ["b"]}, {"a": ["b", "c"]}]},
    "boolean": {},
    "null": {},
}
_JSON_SCALARS = [None, True, False, 0, 1, 2, 3, 4, 6, 1.5, 4.5, "", "a", "ab", "bcd"]


def draw_json_schema(random: Random, depth: int = 2, sound: bool = False) -> Any:
    """With `sound`, it has none of the keywords about which Confluent's rules are wrong."""
    kind = random.choice([*_JSON_KEYWORDS, "enum", "types"] + ["object", "object", "array", "combined"] * depth)
    if kind == "enum":
        return {"enum": _some(random, ["a", "ab", "bcd"], 1)} | random.choice([{}, {"type": "string"}])
    if kind == "types":
        return {"type": _some(random, ["string", "integer", "null", "boolean"], 1)}
    if kind == "combined":
        keyword = "anyOf" if sound else random.choice(["anyOf", "oneOf", "allOf", "not", "if"])
        schemas = [draw_json_schema(random, depth - 1, sound) for _ in range(random.randint(1, 3))]
        if keyword == "if":
            return dict(zip(("if", "then", "else"), schemas, strict=False))
        return {keyword: schemas[0] if keyword == "not" else schemas}
    node = {"type": kind} | {
        key: random.choice(_JSON_KEYWORDS[kind][key]) for key in _some(random, _JSON_KEYWORDS[kind])
    }
    if kind == "array" and depth:
        node["items"] = draw_json_schema(random, depth - 1, sound)
        if not sound and random.random() < 0.3:
            node |= {
                "items": [node["items"]],
                random.choice(["additionalItems", "contains"]): random.choice([False, {}]),
            }
    if kind == "object" and depth:
        node["properties"] = {name: draw_json_schema(random, depth - 1, sound) for name in _some(random, "abc")}
        node["required"] = _some(random, node["properties"])
        node["additionalProperties"] = random.choice([True, False, False, {"type": "integer"}])
        if not sound and random.random() < 0.2:
            node["patternProperties"] = {"^[ab]": draw_json_schema(random, 0)}
    return node


def changed_json_schema(random: Random, node: Any, sound: bool = False) -> Any:
    if not isinstance(node, dict) or random.random() < 0.05:
        return draw_json_schema(random, 1, sound)
    if random.random() < 0.08:
        return {"anyOf": [{"type": "null"}, node]}
    node = copy.deepcopy(node)
    for key, choices in _JSON_KEYWORDS.get(str(node.get("type")), {}).items():
        if random.random() < 0.1:
            node[key] = random.choice(choices)
        elif random.random() < 0.2:
            node.pop(key, None)
    for key in sorted(node.keys() & {"anyOf", "oneOf", "allOf", "enum"}):
        members = [each if key == "enum" else changed_json_schema(random, each, sound) for each in node[key]]
        node[key] = [*members, "z" if key == "enum" else {"type": "boolean"}][
            : len(members) + random.randint(-1, 1) or 1
        ]
    if isinstance(node.get("items"), dict):
        node["items"] = changed_json_schema(random, node["items"], sound)
    if "properties" in node:
        kept = {name: changed_json_schema(random, each, sound) for name, each in node["properties"].items()}
        node["properties"] = {name: each for name, each in kept.items() if random.random() < 0.9}
        node["properties"] |= {"d": draw_json_schema(random, 0, sound)} if random.random() < 0.3 else {}
        node["required"] = [
            name for name in node["properties"] if random.random() < 0.1 + 0.6 * (name in node["required"])
        ]
        if random.random() < 0.2:
            node["additionalProperties"] = random.choice([True, False, {"type": "number"}])
    return node


def draw_json_value(random: Random, node: Any) -> Any:
    """A value that often fits the schema, and often nearly fits."""
    if not isinstance(node, dict) or random.random() < 0.1:
        return random.choice([*_JSON_SCALARS, [], {}, [1, 1.0], {"a": 1}])
    for key in ("anyOf", "oneOf", "allOf"):
        if key in node:
            return draw_json_value(random, random.choice(node[key]))
    if node.get("type") == "object":
        names = dict.fromkeys([*node.get("required", ()), *_some(random, "abcd")[:1]])
        return {name: draw_json_value(random, node.get("properties", {}).get(name)) for name in names}
    if node.get("type") == "array":
        return [draw_json_value(random, node.get("items")) for _ in range(random.randint(0, 3))]
    kinds = {"string": (str,), "integer": (int,), "number": (int, float), "boolean": (bool,), "null": (type(None),)}
    fitting = [each for each in _JSON_SCALARS if type(each) in kinds.get(str(node.get("type")), ())]
    return random.choice(node.get("enum") or fitting or _JSON_SCALARS)


@dataclass
class ProtoField:
    name: str
    type: str
    # A label, "map", or the name of a oneof.
    place: str


@dataclass
class ProtoFile:
    """Two messages, M and its inner N, and the enum E."""

    syntax: str
    fields: dict[str, dict[int, ProtoField]] = field(default_factory=dict)

    def text(self) -> str:
        inner = f"message N {{ {' '.join(self._statements('N'))} }}"
        return (
            f'syntax = "{self.syntax}"; package p.q; enum E {{ A = 0; B = 1; }}'
            f"message M {{ {inner} {' '.join(self._statements('M'))} reserved 30, 20 to 22; }}"
        )

    def _statements(self, message: str) -> Iterator[str]:
        fields = self.fields[message]
        for number, each in fields.items():
            if each.place == "map":
                yield f"map<string, {each.type}> {each.name} = {number};"
            elif each.place not in ("one", "two"):
                yield f"{each.place} {each.type} {each.name} = {number};"
        for oneof in ("two", "one"):
            if members := [f"{each.type} {each.name} = {n};" for n, each in fields.items() if each.place == oneof]:
                yield f"oneof {oneof} {{ {' '.join(members)} }}"

    def value(self, random: Random, message: str = "M", depth: int = 0) -> dict[str, Any]:
        """Each field that is not in a oneof is set, and no field has its type's zero."""
        chosen: dict[str, ProtoField] = {}
        for each in self.fields[message].values():
            if not (each.type.endswith("N") and depth > 1):
                chosen[each.place if each.place in ("one", "two") else each.name] = each
        value = {}
        for each in chosen.values():
            one = self.value(random, "N", depth + 1) if each.type.endswith("N") else _PROTO_VALUES.get(each.type, 1)
            one = "1" if each.type.endswith("64") else one
            value[each.name] = {"k": one} if each.place == "map" else [one] if each.place == "repeated" else one
        return value


_PROTO_VALUES = {"E": "B", "q.E": "B", "bool": True, "string": "é", "bytes": "w6k=", "float": 0.5, "double": 0.1}


def _proto_field(random: Random, syntax: str, number: int) -> ProtoField:
    type_ = random.choice([*SCALARS, "E", "q.E", "N", ".p.q.M.N"])
    places = ["optional", "repeated", "map", "one", "one", "two", "" if syntax == "proto3" else "required"]
    place = random.choice(places)
    return ProtoField(f"f_{number}", type_, "optional" if place == "required" and type_.endswith("N") else place)


def draw_proto(random: Random) -> ProtoFile:
    syntax = random.choice(["proto3", "proto3", "proto2"])
    numbers = {name: random.sample(range(1, 7), random.randint(0, 4)) for name in "MN"}
    return ProtoFile(syntax, {name: {n: _proto_field(random, syntax, n) for n in numbers[name]} for name in "MN"})


def changed_proto(random: Random, file: ProtoFile) -> ProtoFile:
    file = copy.deepcopy(file)
    for fields in file.fields.values():
        for number in random.sample(range(1, 7), 2):
            other, present = _proto_field(random, file.syntax, number), fields.get(number)
            change = random.choice(["remove", "place", "type", "group", "name"])
            if present is None:
                fields[number] = other
            elif change == "remove":
                del fields[number]
            elif change == "place" and other.place != "required":
                present.place = other.place
            elif change == "type" and present.place != "required":
                present.type = other.type
            elif change == "group" and present.type in SCALARS:
                present.type = random.choice([each for each in SCALARS if SCALARS[each] == SCALARS[present.type]])
            else:
                present.name += "_renamed"
    return file
