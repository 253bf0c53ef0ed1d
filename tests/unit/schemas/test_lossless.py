"""Bytes become JSON and the same bytes again. Input that is ambiguous or does not fit is refused with its path."""

import json
import re

import pytest
from google.protobuf import json_format

from schemas import InvalidValueError, parse
from schemas.field_types import FieldType, Kind
from tests.support import written_values
from tests.unit.schemas.support import avro, json_schema, proto, record

pytestmark = pytest.mark.extended

MONEY = {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}
WIDE = MONEY | {"precision": 38}
INSTANT = {"type": "long", "logicalType": "timestamp-micros"}
EVENTS = [record("Opened", id="int"), record("Closed", id="int")]


@pytest.mark.parametrize("avro_json", [False, True])
@pytest.mark.parametrize(
    ("write", "seeds"), [(written_values.avro, 300), (written_values.protobuf, 40), (written_values.json_schema, 3)]
)
def test_bytes_of_other_libraries_survive_json(write, seeds, avro_json):
    for seed in range(seeds):
        schema_type, text, payloads = write(seed)
        schema = parse(schema_type, text)
        for payload in payloads:
            shown = schema.decode_json(payload, avro_json=avro_json)
            assert schema.encode_json(shown, avro_json=avro_json) == payload, (seed, shown)


@pytest.mark.parametrize("json_names", [False, True])
def test_protobuf_has_the_json_of_its_library(json_names):
    for seed in range(40):
        _, text, payloads = written_values.protobuf(seed, has_unknown=False)
        schema, first = parse("PROTOBUF", text), written_values.message_classes(text)[0]
        for payload in (each for each in payloads if each[0] == 0 and b"x/" not in each):
            options = {"always_print_fields_with_no_presence": True, "preserving_proto_field_name": not json_names}
            theirs = json_format.MessageToDict(first.FromString(payload[1:]), **options)
            ours = schema.decode(payload, avro_json=json_names)
            assert (ours, list(ours)) == (theirs, list(theirs))


@pytest.mark.parametrize(
    ("union", "named", "shown"),
    [
        (EVENTS, {"Opened": {"id": 7}}, None),
        ([record("A", a="int"), record("B", a="string")], {"B": {"a": "x"}}, {"a": "x"}),
        (["null", "int", "long"], {"int": 5}, 5),
        (["null", "int", "long"], {"long": 5}, None),
        (["null", "int", "long"], {"long": 2**40}, 2**40),
        (["float", "double"], {"float": 0.5}, None),
        (["string", "double"], {"string": "a"}, "a"),
        (["string", "double"], {"string": "NaN"}, None),
        (["string", INSTANT], {"string": "soon"}, "soon"),
    ],
)
def test_plain_json_names_a_branch_only_where_the_value_is_ambiguous(union, named, shown):
    schema = avro(union)
    assert schema.decode(schema.encode(named)) == (named if shown is None else shown)


@pytest.mark.parametrize(
    ("type_", "text", "shown"),
    [
        (MONEY, '".5"', "0.50"),
        (WIDE, "123456789012345678901234567890.12", "123456789012345678901234567890.12"),
        ("int", "3.0", 3),
        ("long", "9007199254740993.0", 2**53 + 1),
        (["double", WIDE], "12345678901234567890.12", "12345678901234567890.12"),
        ({"type": "bytes", "logicalType": "big-decimal"}, "19.990", "19.990"),
    ],
)
def test_avro_keeps_all_digits(type_, text, shown):
    schema = avro(type_)
    assert schema.decode(schema.encode_json(text.encode())) == shown


@pytest.mark.parametrize(
    ("type_", "text", "cause"),
    [
        *(
            (WIDE, json.dumps(each), "is not a decimal number")
            for each in ("19,99", "n/a", "", "£5", "5\n", "1\xa0000")
        ),
        (EVENTS, '{"id": 7}', 'fits Opened and Closed: name one, as in {"Opened": ...}'),
        (["string", "bytes"], '"x"', "fits string and bytes"),
        ("long", "1.5", "is not of type long"),
        ("float", "16777217", "has more digits than a float keeps"),
        ("double", "9007199254740993", "has more digits than a double keeps"),
        ("double", "1e400", "is too large"),
        ("float", "1e-60", "is too small"),
        (INSTANT, '"2026-01-31T12:00:00"', "has no time zone"),
        (INSTANT, '"2026-01-31T12.5Z"', "is not a timestamp-micros"),
    ],
)
def test_avro_refuses_with_the_path(type_, text, cause):
    with pytest.raises(InvalidValueError, match=rf"The field 'a\[0\]' has .*{re.escape(cause)}"):
        avro(record(a={"type": "array", "items": type_})).encode_json(f'{{"a": [{text}]}}'.encode())


def test_avros_json_encoding_never_takes_digits_for_bytes():
    narrow, wide = avro(MONEY), avro(WIDE)
    assert narrow.decode(narrow.encode("19.99", avro_json=True)) == "19.99"
    assert wide.decode(wide.encode("\x07\xcf", avro_json=True)) == "19.99"
    with pytest.raises(InvalidValueError, match=r"may be digits, or the bytes of 2114127281\.21"):
        wide.encode("19.99", avro_json=True)
    with pytest.raises(InvalidValueError, match="neither a number nor the bytes of a decimal of 9 digits"):
        narrow.encode("19,99", avro_json=True)
    assert wide.decode(wide.encode("0.49"), avro_json=True) == "\x001"


@pytest.mark.parametrize(
    ("value", "cause"),
    [
        ('{"m": {"n": 1.5}}', "'m.n' has 1.5, which is not of type int64"),
        ('{"m": {"b": "not base64!"}}', "'m.b' has 'not base64!', which is not Base64"),
        ('{"f": [1, 1e39]}', "'f[1]' has 1E+39, which is too large"),
        ('{"x": 1, "y": 2}', "'y' cannot be given together with 'x'"),
        ('{"the_map": {}, "theMap": {}}', "'theMap' cannot be given together with 'the_map'"),
        ('{"the_map": {"1": "a", "01": "b"}}', "'the_map.01' is given twice"),
        ('{"n": 1, "n": 2}', "The field 'n' is given twice"),
        ('{"d": "0.0000000001s"}', "is not a Duration"),
        ('{"any": {"@type": "x/Other", "a": 1}}', "'x/Other', which names no message of the schema"),
        ('{"@unknown": "/w=="}', "does not hold Protobuf fields"),
    ],
)
def test_protobuf_refuses_with_the_path(value, cause):
    schema = proto(
        "message M { M m = 1; int64 n = 2; bytes b = 3; repeated float f = 4; oneof o { int32 x = 5; int32 y = 6; }"
        "map<int32, string> the_map = 7; google.protobuf.Duration d = 8; google.protobuf.Any any = 9; }"
    )
    assert schema.decode(schema.encode_json(b'{"n": 9007199254740993.0}'))["n"] == "9007199254740993"
    with pytest.raises(InvalidValueError, match=re.escape(cause)):
        schema.encode_json(value.encode())


@pytest.mark.parametrize(
    ("keywords", "good", "bad"),
    [
        ('"maximum": 0.1', "0.10", "0.10000000000000000001"),
        ('"multipleOf": 0.01', "12345678901234567890.12", "12345678901234567890.123"),
        ('"enum": [0.1, 100]', "1E2", "0.10000000000000000001"),
        ('"type": "integer"', "1e30", "9007199254740993.5"),
        ('"uniqueItems": true', "[0.1,0.10000000000000000001]", "[0.1,0.10]"),
        ('"type": "number"', "1e1000", "1e999999999"),
    ],
)
def test_json_schema_validates_the_digits_that_it_stores(keywords, good, bad):
    schema = parse("JSON", f"{{{keywords}}}")
    assert schema.encode_json(good.encode()) == good.encode()
    with pytest.raises(InvalidValueError):
        schema.encode_json(bad.encode())


def test_each_field_path_has_its_exact_type():
    items = {"type": "array", "items": record("Item", price=MONEY)}
    root = avro(record(id="long", at=["null", INSTANT], items=items, event=EVENTS, next=["null", "R"])).value_type()
    assert root.at(["next", "next", "items", 0, "price"]) == FieldType(Kind.DECIMAL, precision=9, scale=2)
    assert root.at(["at"]) == FieldType(Kind.TIMESTAMP, is_nullable=True, scale=6)
    assert [root.at(["id"]), root.at(["event", "Closed", "id"])] == [FieldType(Kind.INT64), FieldType(Kind.INT32)]
    assert root.at(["id", "x"]) is root.at(["items", "x"]) is None
    root = proto("message A {} message B { map<string, fixed64> m = 1; google.protobuf.Timestamp t = 2; }").value_type(
        "B"
    )
    assert [root.at(["m", "k"]), root.at(["t"])] == [FieldType(Kind.UINT64), FieldType(Kind.TIMESTAMP, True, scale=9)]
    day = {"oneOf": [{"type": "null"}, {"type": "string", "format": "date"}]}
    root = json_schema({"properties": {"day": day, "self": {"$ref": "#"}, "n": {"enum": [1, 2]}}}).value_type()
    assert [root.at(["self", "day"]), root.at(["n"])] == [FieldType(Kind.DATE, True), FieldType(Kind.INTEGER)]


def test_a_long_chain_of_branches_that_look_alike_stays_within_the_limits():
    schema = avro(record("A", next=["null", "A", record("B", next=["null", "A", "B"])]))
    data = b"\2\4" * 40 + b"\0"
    assert schema.encode(schema.decode(data)) == data
