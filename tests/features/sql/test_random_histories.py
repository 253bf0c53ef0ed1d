"""Answers equal those that Python computes, over random histories of schemas and over JSON with a few odd records."""

import json
import random
from dataclasses import dataclass, replace

import pytest

pytestmark = pytest.mark.extended

SEEDS = [1, *(pytest.param(each, marks=pytest.mark.long) for each in range(2, 30))]
WORDS = ["Berlin", "Bonn", "Rome", "Köln", "", 'a"b', "x9"]
PROMOTIONS = {
    "AVRO": {"int": ["long", "float", "double"], "long": ["double"], "float": ["double"]},
    "PROTOBUF": {"int32": ["int64"], "uint32": ["uint64", "int64"]},
    "JSON": {"integer": ["number"]},
}


def check_column(sql, topic, column, values, *options):
    """`values` has the column's value at each offset."""
    known = [each for each in values if each is not None]
    is_text = isinstance(known[0], str)
    pivot = sorted(known)[len(known) // 2]
    literal = f"'{pivot}'" if is_text else pivot
    other = f"count(*) filter ({column} like 'B%')" if is_text else f"sum({column})"
    ordered = f"list(_offset order by {column} nulls last, _offset)"
    query = f"select min({column}), max({column}), count(*) filter ({column} > {literal}), {other}, {ordered}"
    order = sorted(range(len(values)), key=lambda at: (values[at] is None, values[at] or type(pivot)()))
    expected = sum(each.startswith("B") for each in known) if is_text else sum(known)
    assert sql.rows(f"{query} from {topic}", *options) == [
        [min(known), max(known), sum(each > pivot for each in known), expected, order]
    ], column


def draw_value(draw, type_):
    if type_ == "string":
        return draw.choice(WORDS)
    number = draw.choice([9, 100, draw.randrange(10**4)]) * (1 if type_.startswith("u") else draw.choice([1, 1, -1]))
    return number / 4 if type_ in ("float", "double", "number") else number  # Quarters add up exactly.


@dataclass(frozen=True)
class Field:
    number: int
    name: str
    type: str
    default: object
    alias: str | None = None


def write_schema(language, fields):
    """The fields occur in the value, and again in a nested record."""
    if language == "PROTOBUF":
        body = "".join(f"{each.type} {each.name} = {each.number};" for each in fields)
        return f'syntax = "proto3"; message R {{ {body} I inner = 100; }} message I {{ {body} }}'
    if language == "JSON":
        closed = {"type": "object", "additionalProperties": False}
        properties = {each.name: {"type": each.type} for each in fields}
        return json.dumps({**closed, "properties": {**properties, "inner": {**closed, "properties": properties}}})
    members = [
        {"name": each.name, "type": each.type, "default": each.default, "aliases": [each.alias] * bool(each.alias)}
        for each in fields
    ]
    inner = {"name": "inner", "type": {"type": "record", "name": "I", "fields": members}}
    return json.dumps({"type": "record", "name": "R", "fields": [*members, inner]})


def new_field(draw, language, number):
    type_ = draw.choice([*PROMOTIONS[language], "string"])
    default = {"AVRO": draw_value(draw, type_), "PROTOBUF": "" if type_ == "string" else 0, "JSON": None}[language]
    return Field(number, f"f{number}", type_, default)


def change(draw, language, fields, step):
    """Each version has only the alias of its own rename, so that older names are found through the history."""
    fields = [replace(each, alias=None) for each in fields]
    for at, field in enumerate(fields):
        if draw.random() < 0.4 and field.type in PROMOTIONS[language]:
            fields[at] = replace(field, type=draw.choice(PROMOTIONS[language][field.type]))
        if draw.random() < 0.3 and language != "JSON":
            fields[at] = replace(fields[at], name=f"f{field.number}v{step}", alias=field.name)
    if draw.random() < 0.3 and language != "JSON":
        del fields[draw.randrange(len(fields))]
    fields.insert(draw.randrange(len(fields)), new_field(draw, language, 10 + step))
    return fields


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("language", PROMOTIONS)
def test_compatible_versions_resolve_to_the_newest(sql, language, seed):
    draw, topic = random.Random(seed), f"history_{language.lower()}_{seed}"
    fields, versions, records = [new_field(draw, language, number) for number in (1, 2, 3)], [], []
    for step in range(4):
        fields = change(draw, language, fields, step)
        written = [{each.number: draw_value(draw, each.type) for each in fields} for _ in range(5)]
        values = [{each.name: record[each.number] for each in fields} for record in written]
        versions.append((write_schema(language, fields), [{**each, "inner": each} for each in values]))
        records += written
    sql.fill_with_schemas(topic, language, versions)
    for field in fields:
        column = draw.choice(["", '"inner".']) + field.name
        check_column(sql, topic, column, [each.get(field.number, field.default) for each in records])
        assert sql.errors == ""


@pytest.mark.parametrize("seed", SEEDS)
def test_a_few_odd_records_do_not_change_the_answers_about_the_others(sql, seed):
    draw, topic = random.Random(seed), f"odd_{seed}"
    types = {"n": "integer", "x": "number", "s": "string"}
    columns = {name: [draw_value(draw, type_) for _ in range(80)] for name, type_ in types.items()}
    records = [{"n": n, "data": {"x": x, "items": [{"s": s}]}} for n, x, s in zip(*columns.values(), strict=True)]
    for at in draw.sample(range(80), 8):
        record, odd = records[at], draw.choice([True, [1], {"a": 1}])
        target, name, value, lost = draw.choice(
            [
                (record, "n", draw.choice([odd, "5 million"]), "n"),
                (record["data"], "x", draw.choice([odd, "0x1e9"]), "x"),
                (record["data"]["items"][0], "s", odd, "s"),
                (record["data"], "items", "B", "s"),
                (record, "data", draw.choice(["text", 5, []]), "xs"),
                (records, at, draw.choice(["text", [1]]), "nxs"),
            ]
        )
        target[name] = value
        for each in lost:
            columns[each][at] = None
    sql.fill(topic, map(json.dumps, records))
    for column, values in zip(("n", "data.x", "data.items[1].s"), columns.values(), strict=True):
        check_column(sql, topic, column, values, "--allow-partial")
        assert "NULL" in sql.errors or None not in values
        assert "mixed" not in sql.errors
