"""SQL and `consume` give the values that fastavro and protobuf read, over random schemas and their evolutions.

The libraries write each record with its own version. `consume` must agree with a reader of that version, and SQL with
a reader of the newest one. Each scalar goes through an expression that only its SQL type can evaluate.
"""

import io
import itertools
import json
from copy import deepcopy
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from random import Random

import fastavro
import pytest
from google.protobuf import descriptor_pool, json_format, message_factory

from client.schemas.registry import Definition, Registry
from client.schemas.wire import framed
from tests.unit.schemas import protoc
from tests.unit.schemas.random_schemas import ProtoField, draw_proto

pytestmark = pytest.mark.extended

SEEDS = [each if each in (1, 2, 3, 8) else pytest.param(each, marks=pytest.mark.long) for each in range(1, 60)]
VERSIONS, RECORDS = 3, 12
WORDS = ["", "Köln", 'a"b', "12", "NaN", "2026-01-01"]
INSTANT = datetime(2026, 3, 2, tzinfo=UTC)
AVRO_VALUES = {
    "boolean": [True, False],
    "int": [0, -9, 100, 2**31 - 1],
    "long": [9, -(2**53), 2**53],
    "double": [0.1, -2.5e20, 3.0],
    "string": WORDS,
    "date": [date(1969, 12, 31), date(2024, 2, 29)],
    "timestamp-millis": [INSTANT, INSTANT + timedelta(milliseconds=86_399_999)],
    "decimal": [Decimal("-0.05"), Decimal("123456789012345678.90")],
}
LOGICAL_TYPES = [
    {"type": "int", "logicalType": "date"},
    {"type": "long", "logicalType": "timestamp-millis"},
    {"type": "bytes", "logicalType": "decimal", "precision": 20, "scale": 2},
]
PRIMITIVES = ["boolean", "int", "long", "double", "string"]
EXPRESSIONS = {
    "boolean": "not not {}",
    "string": "{} || ''",
    "enum": "{} || ''",
    "date": "({} + 0)::text",
    "timestamp-millis": "strftime({}, '%Y-%m-%dT%H:%M:%S.%gZ')",
    "decimal": "({} + 0)::text",
}
"""Numbers get `+ 0`."""


def compare(sql, topic, language, versions, as_written, as_newest, leaves, simplify=lambda value: value):
    """`versions` has schemas with their payloads, and `leaves` the paths of scalars with their kinds."""
    with Registry(sql.registry_url) as registry:
        ids = [registry.register(f"{topic}-value", Definition(text, language)) for text, _ in versions]
    sql.fill(topic, [framed(id_, each) for id_, (_, payloads) in zip(ids, versions, strict=True) for each in payloads])
    code, out = sql.command("consume", topic, "-e", "--decode")
    assert (code, [simplify(json.loads(line)["value"]) for line in out.splitlines()]) == (0, as_written)
    leaves = list(dict(leaves).items())
    for start in range(0, len(leaves), 30):
        some = dict(leaves[start : start + 30])
        columns = [EXPRESSIONS.get(kind, "{} + 0").format(sql_path(path)) for path, kind in some.items()]
        rows = sql.rows(f"select {', '.join(columns)} from {topic} t order by _offset")
        for path, found in zip(some, zip(*rows, strict=True), strict=True):
            assert list(found) == [value_at(each, path) for each in as_newest], path
        assert sql.errors == ""


def sql_path(path):
    text = "t"
    for step in path:
        text = {0: f"list_extract({text}, 1)", "k": f"{text}['k']"}.get(step, f"{text}.{step}")
    return text


def value_at(value, path):
    for step in path:
        if step == 0:
            value = value[0] if value else None
        elif step in ("string", "boolean", "array"):  # A branch of a union.
            value = value if isinstance(value, {"string": str, "boolean": bool, "array": list}[step]) else None
        else:
            value = value.get(step) if isinstance(value, dict) else None
    return value


def kind_of(node):
    return (
        "union" if isinstance(node, list) else node if isinstance(node, str) else node.get("logicalType", node["type"])
    )


class AvroHistory:
    """All records have the field `id`, and some no other, so that only their names tell them apart."""

    def __init__(self, random):
        self._random, self._numbers = random, itertools.count()

    def record(self, depth, least=0):
        fields = [self._field(self._type(depth - 1)) for _ in range(self._random.randint(least, least + 2))]
        return {"type": "record", "name": self._name("p.R"), "fields": [{"name": "id", "type": "long"}, *fields]}

    def _name(self, prefix):
        return f"{prefix}{next(self._numbers)}"

    def _field(self, type_):
        return {"name": self._name("f"), "type": type_}

    def _type(self, depth):
        random = self._random
        match random.choice(["scalar"] * 3 + ["enum"] + ["record", "array", "map", "union", "union"] * (depth > 0)):
            case "enum":
                return {"type": "enum", "name": self._name("p.E"), "symbols": list("ABCD"), "default": "A"}
            case "record":
                return self.record(depth)
            case "array":
                return {"type": "array", "items": self._type(depth - 1)}
            case "map":
                return {"type": "map", "values": self._type(depth - 1)}
            case "union":
                others = ["null", "string", "boolean", {"type": "array", "items": self._type(0)}]
                return random.sample(others, random.randint(0, 2)) + [self.record(depth) for _ in range(2)]
        return random.choice(PRIMITIVES + LOGICAL_TYPES)

    def evolve(self, node, *, is_branch=False):
        random = self._random
        match kind_of(node):
            case "union":
                branches = [self.evolve(each, is_branch=True) for each in node] + [self.record(1)] * random.randint(
                    0, 1
                )
                return random.sample(branches, len(branches))
            case "record":
                node = self._rename(node, "p.R") | {"fields": self._evolve_fields(node["fields"])}
                return node if is_branch or random.random() < 0.7 else [self.record(1), node]
            case "array" | "map":
                return node | {key: self.evolve(node[key]) for key in ("items", "values") if key in node}
            case "enum":
                return node | {"symbols": node["symbols"][:-1]}
            case "int" | "long":
                return random.choice([node, "long", "double"])
        return node

    def _evolve_fields(self, fields):
        random = self._random
        kept = [self._rename(each, "f") | {"type": self.evolve(each["type"])} for each in fields[1:]]
        added = [self._field(each) | {"default": self.value(each)} for each in random.sample(PRIMITIVES, 1)]
        return [fields[0], *(each for each in added + kept if random.random() < 0.85)]

    def _rename(self, node, prefix):
        if self._random.random() < 0.7:
            return node
        return node | {"name": self._name(prefix), "aliases": [*node.get("aliases", ()), node["name"]]}

    def value(self, node):
        random = self._random
        match kind := kind_of(node):
            case "union":
                branch = random.choice(node)
                return (branch["name"], self.value(branch)) if kind_of(branch) == "record" else self.value(branch)
            case "record":
                return {each["name"]: self.value(each["type"]) for each in node["fields"]}
            case "array":
                return [self.value(node["items"]) for _ in range(random.randint(0, 2))]
            case "map":
                return {key: self.value(node["values"]) for key in "kl"[: random.randint(0, 2)]}
        return None if kind == "null" else random.choice(node["symbols"] if kind == "enum" else AVRO_VALUES[kind])


def avro_leaves(node, path=()):
    match kind := kind_of(node):
        case "union":
            for each in node:
                yield from avro_leaves(each, path if kind_of(each) == "record" else (*path, kind_of(each)))
        case "record":
            for each in node["fields"]:
                yield from avro_leaves(each["type"], (*path, each["name"]))
        case "array":
            yield from avro_leaves(node["items"], (*path, 0))
        case "map":
            yield from avro_leaves(node["values"], (*path, "k"))
        case _ if kind != "null":
            yield path, kind


def as_plain_json(value):
    """Writes logical types as text, and removes the names of branches."""
    if isinstance(value, dict):
        plain = {key: as_plain_json(each) for key, each in value.items()}
        return next((each for key, each in plain.items() if key.startswith("p.")), plain)
    if isinstance(value, list):
        return list(map(as_plain_json, value))
    if isinstance(value, datetime):
        return value.isoformat(timespec="milliseconds").replace("+00:00", "Z")
    return str(value) if isinstance(value, date | Decimal) else value


@pytest.mark.parametrize("seed", SEEDS)
def test_avro_values_are_those_of_fastavro(sql, seed):
    history = AvroHistory(Random(seed))
    schemas = [[history.record(3, least) for least in (0, 1, 2)] if seed % 2 else history.record(4, least=3)]
    while len(schemas) < VERSIONS:
        schemas.append(history.evolve(schemas[-1]))
    versions, as_written, as_newest = [], [], []
    for schema in schemas:
        streams = [io.BytesIO() for _ in range(RECORDS)]
        for stream in streams:
            fastavro.schemaless_writer(stream, schema, history.value(schema))
            for values, reader in (as_written, None), (as_newest, schemas[-1]):
                values.append(as_plain_json(fastavro.schemaless_reader(io.BytesIO(stream.getvalue()), schema, reader)))
        versions.append((json.dumps(schema), [each.getvalue() for each in streams]))
    compare(sql, f"fastavro_{seed}", "AVRO", versions, as_written, as_newest, avro_leaves(schemas[-1]), as_plain_json)


def evolve_proto(random, file, version):
    file, wider = (
        deepcopy(file),
        {"int32": "int64", "uint32": "uint64", "sint32": "sint64", "bool": "int32", "E": "int32"},
    )
    for fields in file.fields.values():
        for number, each in list(fields.items()):
            each.name = random.choice([each.name, f"f_{number}_v{version}"])
            each.type = random.choice([each.type, wider.get(each.type, each.type)])
            if each.place in ("", "optional", "repeated") and random.random() < 0.1:
                del fields[number]
        for number in range(40 + 3 * version, 43 + 3 * version):
            type_ = random.choice([*wider, "string", "double", *["N"] * 3 * (fields is file.fields["M"])])
            place = random.choice(["optional", "repeated", "map", "" if file.syntax == "proto3" else "optional"])
            fields[number] = ProtoField(f"f_{number}", type_, place)
    return file


def proto_value(random, file, type_="M", depth=0):
    if type_[-1] in "MN":
        value = {}
        fields = random.sample(list(file.fields[type_[-1]].values()), len(file.fields[type_[-1]]))
        for each in {each.place if each.place in ("one", "two") else each.name: each for each in fields}.values():
            if each.place == "required" or (depth < 2 and random.random() < 0.8):
                one = proto_value(random, file, each.type, depth + 1)
                value[each.name] = {"map": {"k": one}, "repeated": [one]}.get(each.place, one)
        return value
    if type_.endswith(("32", "64")):
        bits = int(type_[-2:])
        return random.choice([0, 9, 2**bits - 1 if type_.startswith(("u", "f")) else 1 - 2 ** (bits - 1)])
    choices = {"E": "AB", "q.E": "AB", "bool": [True, False], "string": WORDS, "bytes": ["", "/wA="]}
    return random.choice(choices.get(type_, [0.0, 0.1, -2.5]))


def proto_leaves(file, message="M", path=()):
    for each in file.fields[message].values():
        inner = (*path, each.name, *{"map": ["k"], "repeated": [0]}.get(each.place, []))
        if not each.type.endswith("N"):
            is_text = each.type.endswith(("E", "string", "bytes"))
            # Like a decimal, an integer of 64 bits is a string in JSON.
            kind = "decimal" if each.type.endswith("64") else "boolean" if each.type == "bool" else "number"
            yield inner, "string" if is_text else kind
        elif not path:
            yield from proto_leaves(file, "N", inner)


def compile_message(file, folder):
    (folder / "m.proto").write_text(file.text())
    pool = descriptor_pool.DescriptorPool()
    pool.Add(protoc.compiled("m.proto", [folder], folder / "out")[0])
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("p.q.M"))


@pytest.mark.parametrize("seed", SEEDS)
def test_protobuf_values_are_those_of_protobuf(sql, seed, tmp_path):
    random = Random(seed)
    files = [evolve_proto(random, draw_proto(random), 0)]
    while len(files) < VERSIONS:
        files.append(evolve_proto(random, files[-1], len(files)))
    classes = [compile_message(each, tmp_path) for each in files]
    options = {"preserving_proto_field_name": True, "always_print_fields_with_no_presence": True}
    versions, as_written, as_newest = [], [], []
    for file, writer in zip(files, classes, strict=True):
        payloads = [
            json_format.ParseDict(proto_value(random, file), writer()).SerializeToString() for _ in range(RECORDS)
        ]
        for values, reader in (as_written, writer), (as_newest, classes[-1]):
            values += [json_format.MessageToDict(reader.FromString(each), **options) for each in payloads]
        versions.append((file.text(), [b"\0" + each for each in payloads]))
    compare(sql, f"protoc_{seed}", "PROTOBUF", versions, as_written, as_newest, proto_leaves(files[-1]))
