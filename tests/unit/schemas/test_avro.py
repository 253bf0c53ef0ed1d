"""Avro: prints, refusals, compatibility and values."""

from __future__ import annotations

import json
import re
from typing import Any

import pytest

from schemas import InvalidSchemaError, InvalidValueError, MissingReferenceError, parse
from tests.unit.schemas.support import avro, error_types, record


def enum(*symbols: str, **more: Any) -> dict[str, Any]:
    return {"type": "enum", "name": "E", "symbols": list(symbols), **more}


def fixed(size: int, **more: Any) -> dict[str, Any]:
    return {"type": "fixed", "name": "F", "size": size, **more}


def logical(kind: str, name: str, **more: Any) -> dict[str, Any]:
    return {"type": kind, "logicalType": name, **more}


MONEY = logical("bytes", "decimal", precision=5, scale=2)


def test_the_print_has_javas_order_names_and_numbers() -> None:
    text = """\ufeff{ // Java allows comments.
      "aliases": ["a.b.Old", "c.Older"], "own": 1e10, "doc": "é\\u001f // text", "name": "a.b.R", "type": "record",
      "fields": [
        {"z": 0.50, "aliases": ["y"], "order": "DESCENDING", "default": 1, "doc": "",
         "type": {"type": "int"}, "name": "x"},
        {"name": "e", "order": "ascending",
         "type": {"default": "A", "symbols": ["A"], "name": "a.b.E", "type": "enum"}},
        {"name": "f", "type": {"type": "fixed", "size": 1, "name": "F", "namespace": ""}},
        {"name": "g", "type": ["a.b.E", {"items": "R", "type": "array"}]}]}"""
    assert parse("AVRO", text).text == (
        '{"type":"record","name":"R","namespace":"a.b","doc":"é\\u001F // text","fields":['
        '{"name":"x","type":"int","doc":"","default":1,"order":"descending","aliases":["y"],"z":0.5},'
        '{"name":"e","type":{"type":"enum","name":"E","symbols":["A"],"default":"A"}},'
        '{"name":"f","type":{"type":"fixed","name":"F","namespace":"","size":1}},'
        '{"name":"g","type":["E",{"type":"array","items":"R"}]}],"own":1.0E10,"aliases":["Old","c.Older"]}'
    )


@pytest.mark.parametrize("attribute", [{"doc": "d"}, {"default": 1}, {"aliases": ["b"]}, {"own": 1}])
def test_docs_defaults_aliases_and_properties_count_also_when_normalized(attribute: dict[str, Any]) -> None:
    assert avro(record(a=("int", attribute))).normalized() != avro(record(a="int")).normalized()


def test_normalizing_sorts_properties_and_aliases_and_types_defaults() -> None:
    decimal = {"type": "bytes", "z": {"b": 1, "a": 2}, "scale": 2, "a": 1, "precision": 4, "logicalType": "decimal"}
    schema = avro(record(d=decimal, n=("double", {"default": 1, "aliases": ["z", "y"]})))
    assert schema.normalized() == (
        '{"type":"record","name":"R","fields":[{"name":"d","type":{"type":"bytes","logicalType":"decimal",'
        '"precision":4,"scale":2,"a":1,"z":{"a":2,"b":1}}},{"name":"n","type":"double","default":1.0,"aliases":["y","z"]}]}'
    )


def test_references_are_named_in_the_print_and_written_out_when_resolved() -> None:
    inner = avro(record("p.Inner", a="int"))
    middle = avro(record("p.Middle", inner="Inner"), inner=inner)
    outer = avro(record("Outer", m="p.Middle", i="p.Inner"), middle=middle)
    assert json.loads(outer.text) == record("Outer", m="p.Middle", i="p.Inner")
    assert outer.imports == ("p.Middle", "p.Inner")
    written_out = record("Outer", m=record("p.Middle", inner=record("Inner", a="int")), i="p.Inner")
    assert outer.formatted("resolved") == avro(written_out).text
    assert outer.formatted("serialized") == outer.text
    assert outer.encode({"m": {"inner": {"a": 1}}, "i": {"a": 2}}) == b"\x02\x04"


def test_a_type_may_be_used_before_its_definition_and_be_defined_again_in_the_same_way() -> None:
    expected = avro(record(a=enum("A"), b="E")).text
    assert avro(record(a="E", b=enum("A"))).text == avro(record(a=enum("A"), b=enum("A"))).text == expected


@pytest.mark.parametrize(
    ("node", "sentence"),
    [
        (record(a="Missing"), "The field 'a' of 'R' uses the type 'Missing', which is not defined."),
        (record(a=("int", {"default": "x"})), "The field 'a' of 'R' has the default 'x', which is not of type int."),
        (record(a=("int", {"default": 2**31})), "has the default 2147483648"),
        (record(a=["int", "int"]), "The field 'a' of 'R' has 'int' twice in a union."),
        (record(a=["int", ["long"]]), "has a union directly inside a union"),
        (record(a={"type": "array"}), "has the type array without 'items'"),
        (record(a={"type": {"type": "int"}}), "as 'type', which must be a string"),
        (record(a=("int", {"order": 1})), "has the order 1"),
        (record(a=("int", {"aliases": "b"})), "'aliases', which must be an array of strings"),
        (record(a=enum("A"), b=enum("B")), "The type 'E' is defined twice, in different ways."),
        (record(**{"a-b": "int"}), "The record 'R' has 'a-b' as the name of a field"),
        (record("my-space.R"), "has 'my-space' as the name of a type or namespace"),
        ({"type": "record", "name": "R"}, "The record 'R' has a definition without 'fields'."),
        (record() | {"fields": [{"name": "a", "type": "int"}] * 2}, "has the field 'a' twice"),
        (record() | {"fields": [{"type": "int"}]}, "has no name for its field number 1"),
        (enum("A", "A"), "The enum 'E' has the symbol 'A' twice."),
        (enum("A", default="B"), "has the default 'B', which is none of its symbols"),
        (fixed(-1), "The fixed 'F' has the size -1."),
        (5, "The schema has 5 in the place of a type."),
        (record() | {"doc": "\ud800"}, "half of a surrogate pair"),
    ],
)
def test_invalid_schemas_are_refused(node: Any, sentence: str) -> None:
    with pytest.raises(InvalidSchemaError, match=re.escape(sentence)):
        avro(node)


def test_broken_json_is_refused_with_its_line_and_a_missing_type_with_its_name() -> None:
    with pytest.raises(InvalidSchemaError, match=r"The schema is not JSON: expecting value at line 2, column 9\."):
        parse("AVRO", '{\n"type": }')
    with pytest.raises(MissingReferenceError) as refusal:
        avro(record("p.R", a="Other"))
    assert refusal.value.name == "p.Other"


def test_a_stored_schema_may_have_the_faults_that_older_registries_accepted() -> None:
    text = json.dumps(record("my-space.R", a=("string", {"default": None})))
    assert parse("AVRO", text, stored=True).decode(b"\x02x") == {"a": "x"}
    dashed = json.dumps(record("my-type", **{"my-field": {"type": "enum", "name": "E", "symbols": ["a b"]}}))
    assert parse("AVRO", dashed, stored=True).decode(b"\x00") == {"my-field": "a b"}
    with pytest.raises(InvalidSchemaError, match="my-type"):
        parse("AVRO", dashed)


def test_the_promotions_between_primitives() -> None:
    names = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"]
    pairs = [(old, new) for old in names for new in names if old != new]
    verdicts = {f"{old}>{new}": error_types(avro(new), avro(old)) for old, new in pairs}
    allowed = "int>long int>float int>double long>float long>double float>double bytes>string string>bytes"
    assert " ".join(pair for pair, found in verdicts.items() if found != ["TYPE_MISMATCH"]) == allowed
    assert all(verdicts[pair] == [] for pair in allowed.split())


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (record(), record(a=("int", {"default": 0})), ""),
        (record(), record(a="int"), "READER_FIELD_MISSING_DEFAULT_VALUE"),
        (record(), record(a=["null", "int"]), "READER_FIELD_MISSING_DEFAULT_VALUE"),
        (record(), record(a=enum("A", default="A")), "TYPE_MISMATCH"),
        (record(a="int"), record(), ""),
        (record(a="int", b="int"), record(b=("int", {"doc": "d", "default": 1}), a="int"), ""),
        (MONEY, logical("bytes", "decimal", precision=3, scale=0), ""),
        (logical("long", "timestamp-millis"), logical("long", "timestamp-micros"), ""),
        (record("A"), record("B"), "NAME_MISMATCH"),
        (enum("A"), enum("A", name="G"), "NAME_MISMATCH"),
        (fixed(1), fixed(1, name="G"), "NAME_MISMATCH"),
        (record("p.A"), record("q.B") | {"aliases": ["p.A"]}, ""),
        (record("p.A"), record("q.B") | {"aliases": ["A"]}, "NAME_MISMATCH"),
        (record("p.A"), record("q.A"), ""),
        (record(a="int"), record(b=("int", {"aliases": ["a"]})), ""),
        (record(a="int", b="int"), record(b=("int", {"aliases": ["a"]})), "AMBIGUOUS_ALIASES"),
        (enum("A"), enum("B", "A"), ""),
        (enum("A", "B"), enum("A"), "MISSING_ENUM_SYMBOLS"),
        (enum("A", "B"), enum("A", default="A"), ""),
        (fixed(1), fixed(2), "FIXED_SIZE_MISMATCH"),
        ("int", ["null", "long"], ""),
        (["int", "long"], "long", ""),
        (["null", "int"], "int", "TYPE_MISMATCH"),
        (["null", "int"], ["int", "string"], "MISSING_UNION_BRANCH"),
        ([record("A")], [record("B") | {"aliases": ["A"]}], ""),
        ({"type": "array", "items": "int"}, {"type": "array", "items": "long"}, ""),
        ({"type": "map", "values": "long"}, {"type": "map", "values": "int"}, "TYPE_MISMATCH"),
        (record(next=["null", "R"], a="int"), record(next=["null", "R"], a="long"), ""),
    ],
)
def test_compatibility_reports_the_expected_errors(old: Any, new: Any, expected: str) -> None:
    assert error_types(avro(new), avro(old)) == expected.split()


def test_a_sentence_names_the_changed_field_inside_an_optional_record() -> None:
    old, new = (avro(record(home=["null", record("Address", zip=kind)])) for kind in ("string", "int"))
    [fault] = new.incompatibilities(old)
    assert "MISSING_UNION_BRANCH" in fault.message
    assert "at path '/fields/0/type/1'" in fault.message
    assert fault.sentence == (
        "The field 'zip' of 'Address' has the type int in the new schema, which cannot read string of the old schema."
    )


@pytest.mark.parametrize(
    ("node", "plain", "avro_json", "data"),
    [
        (["null", "string"], "a", {"string": "a"}, b"\x02\x02a"),
        (["null", "string"], None, None, b"\x00"),
        (["null", record("p.R", a="int")], {"a": 1}, {"p.R": {"a": 1}}, b"\x02\x02"),
        ([record("A", a="int"), record("B", b="int")], {"b": 1}, {"B": {"b": 1}}, b"\x02\x02"),
        ([record("A", a=("int", {"default": 0})), record("B")], {}, {"B": {}}, b"\x02"),
        (["int", "long"], 2**31, {"long": 2**31}, b"\x02\x80\x80\x80\x80\x10"),
        (["float", "double"], 0.1, {"double": 0.1}, b"\x02\x9a\x99\x99\x99\x99\x99\xb9?"),
        ("float", 0.1, 0.1, b"\xcd\xcc\xcc="),
        ("float", "-Infinity", "-Infinity", b"\x00\x00\x80\xff"),
        ("bytes", "\x00ÿ", "\x00ÿ", b"\x04\x00\xff"),
        (MONEY, "-1.28", "\x80", b"\x02\x80"),
        (fixed(2, logicalType="decimal", precision=4, scale=1), "0.1", "\x00\x01", b"\x00\x01"),
        (fixed(16, logicalType="uuid"), "00000000-0000-0000-0000-000000000000", "\0" * 16, bytes(16)),
        (logical("int", "date"), "1969-12-31", -1, b"\x01"),
        (logical("int", "time-millis"), "00:00:00.001", 1, b"\x02"),
        (logical("long", "timestamp-micros"), "1969-12-31T23:59:59.999999Z", -1, b"\x01"),
        (logical("long", "local-timestamp-nanos"), "1970-01-01T00:00:00.000000001", 1, b"\x02"),
        (logical("long", "timestamp-millis"), 2**62, 2**62, b"\x80" * 9 + b"\x01"),
        (logical("string", "date"), "soon", "soon", b"\x08soon"),
    ],
)
def test_both_forms_of_json_go_in_and_come_out(node: Any, plain: Any, avro_json: Any, data: bytes) -> None:
    schema = avro(node)
    assert schema.encode(plain) == schema.encode(avro_json) == schema.encode(avro_json, avro_json=True) == data
    assert (schema.decode(data), schema.decode(data, avro_json=True)) == (plain, avro_json)


def test_the_flag_decides_where_a_value_can_be_either_form() -> None:
    assert (avro(MONEY).encode("1"), avro(MONEY).encode("\x001", avro_json=True)) == (b"\x02d", b"\x021")
    either = avro(["string", {"type": "map", "values": "string"}])
    assert (either.encode({"string": ""})[0], either.encode({"string": ""}, avro_json=True)[0]) == (2, 0)


def test_defaults_fill_missing_fields_and_zones_are_converted() -> None:
    schema = avro(record(a=(["null", "int"], {"default": None}), m=(MONEY, {"default": "1"})))
    assert schema.decode(schema.encode({})) == {"a": None, "m": "0.49"}
    assert avro(logical("long", "timestamp-millis")).encode("1970-01-01T01:00:00.001+01:00") == b"\x02"


def test_blocks_with_their_size_are_read() -> None:
    assert avro({"type": "array", "items": "int"}).decode(b"\x03\x04\x02\x04\x02\x06\x00") == [1, 2, 3]


@pytest.mark.parametrize(
    ("node", "value", "sentence"),
    [
        (record(a="int"), {}, "The field 'a' is missing and has no default."),
        (record(), {"b": 1}, "The field 'b' is not in the record R."),
        (record(a="int"), {"a": True}, "The field 'a' has true, which is not of type int."),
        ("int", 2**31, "The value is 2147483648, which is not of type int."),
        (record(a=["null", {"type": "array", "items": record("S", b="int")}]), {"a": [{"b": "x"}]}, "'a[0].b' has 'x'"),
        (["int", "boolean"], "x", "fits no branch of [int, boolean]"),
        (enum("A"), "B", "which is not a symbol of the enum E"),
        (fixed(2), "a", "has 1 bytes, and the fixed F has 2"),
        ("bytes", "€", "U+20AC, which stands for no byte"),
        ("float", 1e300, "too large for a float"),
        (MONEY, "1.234", "does not fit a decimal of 5 digits with 2 after the point"),
        (logical("long", "timestamp-millis"), "1970-01-01T00:00:00.0001Z", "has 4 digits after the second"),
    ],
)
def test_values_that_do_not_fit(node: Any, value: Any, sentence: str) -> None:
    with pytest.raises(InvalidValueError, match=re.escape(sentence)):
        avro(node).encode(value)


@pytest.mark.parametrize(
    ("node", "data", "sentence"),
    [
        (record(a="int"), b"", "The field 'a' is cut off"),
        ("int", b"\x02\x02", "The value ends after 1 of its 2 bytes."),
        ("string", b"\x02\xff", "is not UTF-8"),
        ("string", b"\x01", "claims -1 bytes"),
        (["null", "int"], b"\x01", "has the number -1, which stands for nothing in [null, int]"),
        (enum("A"), b"\x02", "has the number 1"),
        ("boolean", b"\x02", "has the number 2"),
    ],
)
def test_bytes_that_do_not_fit(node: Any, data: bytes, sentence: str) -> None:
    with pytest.raises(InvalidValueError, match=re.escape(sentence)):
        avro(node).decode(data)
