"""Seeded schemas, with values that fastavro and protobuf have encoded. They favour values that JSON can change."""

import io
import itertools
import json
import math
from decimal import Decimal
from random import Random
from typing import NamedTuple

import fastavro
from google.protobuf import descriptor_pool, message_factory

from schemas import parse
from schemas.protobuf.elements import SCALARS
from tests.unit.schemas.protoc import descriptor_of

TEXTS = ["", "A", "NaN", "1.5", "2026-01-31", "int", 'é\r\n"\0', "日本\U0001f600"]
INTS = [0, 1, -1, 49, 2**24 + 1, 2**31 - 1, -(2**31)]
LONGS = [*INTS, 2**53 + 1, 1769860800123, 2**63 - 1, -(2**63)]
FLOATS = [0.0, -0.0, 1.0, 0.1, 16777216.0, 1e-45, 3.4028234663852886e38, math.inf, -math.inf, math.nan]
DOUBLES = [*FLOATS, 5e-324, 1e22, 0.30000000000000004, 1.7976931348623157e308]


class Written(NamedTuple):
    schema_type: str
    text: str
    payloads: list


def _label(node):
    return node.get("name", node["type"]) if isinstance(node, dict) else node


class _Avro:
    LOGICAL = (
        ("int", "date"),
        ("int", "time-millis"),
        ("long", "timestamp-millis"),
        ("long", "local-timestamp-micros"),
    )

    def __init__(self, random):
        self.random = random
        self.names = (f"N{number}" for number in itertools.count())

    def record(self, fields):
        return {
            "type": "record",
            "name": next(self.names),
            "fields": [{"name": k, "type": t} for k, t in fields.items()],
        }

    def union(self, depth):
        branches = [self.single(depth) for _ in range(self.random.randint(1, 5))]
        if self.random.random() < 0.4:  # Branches that look alike, with a field that looks like the name of a branch.
            fields = {self.random.choice(["id", "int", "map"]): "int"}
            branches += [self.record(fields), self.record(fields)]
        return list({_label(each): each for each in branches}.values())

    def type(self, depth):
        return self.union(depth) if self.random.random() < 0.6 else self.single(depth)

    def single(self, depth):
        random = self.random
        match random.choice(
            ["primitive"] * 4 + ["logical", "decimal", "enum", "fixed"] + ["array", "map", "record"] * (depth > 0)
        ):
            case "primitive":
                return random.choice(["null", "boolean", "int", "long", "float", "double", "bytes", "string"])
            case "logical":
                return dict(zip(("type", "logicalType"), random.choice(self.LOGICAL), strict=True))
            case "decimal":
                precision, scale = random.choice([(9, 2), (38, 18), (4, 0)])
                carrier = random.choice([{"type": "bytes"}, {"type": "fixed", "name": next(self.names), "size": 16}])
                return {**carrier, "logicalType": "decimal", "precision": precision, "scale": scale}
            case "enum":
                return {"type": "enum", "name": next(self.names), "symbols": ["A", "NaN"]}
            case "fixed":
                return {"type": "fixed", "name": next(self.names), "size": 1}
            case "array":
                return {"type": "array", "items": self.type(depth - 1)}
            case "map":
                return {"type": "map", "values": self.type(depth - 1)}
        return self.record(
            {name: self.type(depth - 1) for name in random.sample(["a", "b", "string"], random.randint(0, 2))}
        )

    def value(self, node):
        random = self.random
        if isinstance(node, list):
            branch = random.choice(node)
            return _label(branch), self.value(branch)
        node = node if isinstance(node, dict) else {"type": node}
        if "precision" in node:
            most = 10 ** node["precision"] - 1
            return Decimal(f"{random.choice([0, 49, -1, 1999, most, random.randint(-most, most)])}E-{node['scale']}")
        match node["type"]:
            case "record":
                return {each["name"]: self.value(each["type"]) for each in node["fields"]}
            case "array":
                return [self.value(node["items"]) for _ in range(random.randint(0, 2))]
            case "map":
                keys = random.sample(["id", "int", "string", "map", "N1", "N2"], random.randint(0, 2))
                return {key: self.value(node["values"]) for key in keys}
            case "enum":
                return random.choice(node["symbols"])
        choices = {"null": [None], "boolean": [False, True], "int": INTS, "long": LONGS, "float": FLOATS}
        choices |= {
            "double": DOUBLES,
            "string": TEXTS,
            "bytes": [b"", b"A", b"1.5", b"\0\xff"],
            "fixed": [b"A", b"\xff"],
        }
        return random.choice(choices[node["type"]])


def avro(seed, count=10, fields=4):
    draw = _Avro(Random(seed))
    node = draw.record({f"f{number}": draw.type(2) for number in range(fields)})
    parsed, payloads = fastavro.parse_schema(node), []
    for _ in range(count):
        fastavro.schemaless_writer(stream := io.BytesIO(), parsed, draw.value(node))
        payloads.append(stream.getvalue())
    return Written("AVRO", json.dumps(node), payloads)


_WELL_KNOWN = [f"google.protobuf.{name}" for name in ("Timestamp", "Duration", "Int64Value", "Value", "Any")]


def _proto_files(random, fields):
    """Returns a file, and its next version with more fields."""
    syntax = random.choice(["proto2", "proto3"])
    labels = ["optional", "repeated", "map"] + [""] * (syntax == "proto3")
    texts = [f'syntax = "{syntax}"; package p;'] * 2
    for message in ("First", "Second"):
        lines = []
        for number in range(1, fields + 4):
            label, type_ = random.choice(labels), random.choice([*SCALARS, "E", "Second", "Second", *_WELL_KNOWN])
            key = random.choice(["string", "int64", "bool"])
            lines.append(
                f"{f'map<{key}, {type_}>' if label == 'map' else f'{label} {type_}'} the_f{number} = {number};"
            )
        texts = [
            f"{text} message {message} {{ {' '.join(lines[:end])} }}"
            for text, end in zip(texts, (fields, None), strict=True)
        ]
    return [f"{text} enum E {{ ZERO = 0; ONE = 1; }}" for text in texts]


def _proto_scalar(random, field):
    if field.enum_type:
        return random.choice([0, 1] if field.enum_type.is_closed else [0, 1, 7])
    if field.type == field.TYPE_BYTES:
        return random.randbytes(random.randint(0, 4))
    choices = {field.CPPTYPE_INT32: INTS, field.CPPTYPE_INT64: LONGS, field.CPPTYPE_UINT32: [0, 2**32 - 1]}
    choices |= {field.CPPTYPE_UINT64: [0, 2**64 - 1], field.CPPTYPE_FLOAT: FLOATS, field.CPPTYPE_DOUBLE: DOUBLES}
    return random.choice(choices.get(field.cpp_type, TEXTS if field.type == field.TYPE_STRING else [False, True]))


def _fill(random, message, depth):
    message.SetInParent()
    match message.DESCRIPTOR.name:
        case "Timestamp" | "Duration":
            message.seconds, message.nanos = random.getrandbits(32), random.choice([0, 1, 999_999_999])
        case "Value":
            message.struct_value.update({"a": [None, random.choice(TEXTS), 0.1, {"b": 1e22}]})
        case "Any":
            message.type_url, message.value = random.choice(["x/p.Second", "x/other.Paid"]), b"\xf8\x07\x05"
        case _:
            for field in message.DESCRIPTOR.fields if depth else ():
                if random.random() < 0.6:
                    _fill_field(random, message, field, depth - 1)


def _fill_field(random, message, field, depth):
    target = getattr(message, field.name)
    if field.message_type and field.message_type.GetOptions().map_entry:
        key_field, value_field = field.message_type.fields
        key = _proto_scalar(random, key_field)
        if value_field.message_type:
            _fill(random, target[key], depth)
        else:
            target[key] = _proto_scalar(random, value_field)
    elif field.message_type:
        _fill(random, target.add() if hasattr(target, "add") else target, depth)
    elif hasattr(target, "append"):
        target.extend(_proto_scalar(random, field) for _ in range(2))
    else:
        setattr(message, field.name, _proto_scalar(random, field))


def message_classes(text):
    """Returns the library's classes of First and Second."""
    from google.protobuf import any_pb2, duration_pb2, struct_pb2, timestamp_pb2, wrappers_pb2

    pool = descriptor_pool.DescriptorPool()
    for module in (any_pb2, duration_pb2, struct_pb2, timestamp_pb2, wrappers_pb2):
        pool.AddSerializedFile(module.DESCRIPTOR.serialized_pb)
    pool.Add(descriptor_of(parse("PROTOBUF", text)))
    return [message_factory.GetMessageClass(pool.FindMessageTypeByName(f"p.{name}")) for name in ("First", "Second")]


def protobuf(seed, count=10, fields=6, *, has_unknown=True):
    """With `has_unknown`, a newer version of the schema wrote the values."""
    random = Random(seed)
    old, new = _proto_files(random, fields)
    classes, payloads = message_classes(new if has_unknown else old), []
    for _ in range(count):
        index = random.randrange(2)
        _fill(random, message := classes[index](), 3)
        payloads.append((b"\0", b"\2\2")[index] + message.SerializeToString(deterministic=True))
    return Written("PROTOBUF", old, payloads)


def json_schema(seed, count=10):
    random = Random(seed)
    numbers = ["1.10", "-0.0", "1E+2", "1e-400", str(2**64 + 1), "1234567890.123456789012", "0.30000000000000004"]
    layout = '{"n":%s,"list":[%s],"text":%s}'
    texts = [json.dumps(each, ensure_ascii=False) for each in TEXTS]
    payloads = [(layout % (*random.sample(numbers, 2), random.choice(texts))).encode() for _ in range(count)]
    return Written("JSON", '{"properties": {"n": {"type": "number", "minimum": -1}}}', payloads)
