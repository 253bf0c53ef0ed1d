"""A name has one definition in a schema and its references."""

import json

import pytest

from schemas import InvalidSchemaError, InvalidValueError, parse
from tests.unit.schemas.support import avro, json_schema, proto, record

MONEY = record("Money", cents="long", tax="long")


def avro_order(first, second, *, stored=False):
    parts = {
        name: avro(record(name, m="Money"), Money=avro(each)) for name, each in (("Fee", first), ("Price", second))
    }
    text = json.dumps(record("Order", fee=["null", "Fee"], price=["null", "Price"]))
    return parse("AVRO", text, parts, stored=stored)


def proto_order(first, second, *, stored=False):
    parts = {
        name: proto(f'import "Money"; message {name} {{ M m = 1; }}', {"Money": proto(f"message M {{ {each} }}")})
        for name, each in (("Fee", first), ("Price", second))
    }
    text = 'syntax = "proto3"; import "Fee"; import "Price"; message O { Fee fee = 1; Price price = 2; }'
    return parse("PROTOBUF", text, parts, stored=stored)


def json_order(first, second, *, stored=False):
    fee, price = (json_schema({"$ref": "Money"}, {"Money": json_schema(each)}) for each in (first, second))
    return parse("JSON", '{"anyOf": [{"$ref": "Fee"}, {"$ref": "Price"}]}', {"Fee": fee, "Price": price}, stored=stored)


@pytest.mark.parametrize(
    ("order", "first", "same", "other"),
    [
        (avro_order, MONEY, MONEY | {"doc": "d"}, record("Money", cents="long")),
        (proto_order, "int32 a = 1; int32 b = 2;", "int32 b = 2; int32 a = 1;", "int32 a = 1;"),
        (json_order, {"minimum": 0, "maximum": 9}, {"maximum": 9, "minimum": 0}, {"minimum": 0}),
    ],
)
def test_only_a_stored_schema_may_have_two_definitions(order, first, same, other):
    assert order(first, same).find_conflict() is None
    assert order(first, other, stored=True).find_conflict() == "Money"
    with pytest.raises(InvalidSchemaError, match="define 'Money' in different ways"):
        order(first, other)


def test_two_files_may_not_define_one_message_differently():
    with pytest.raises(InvalidSchemaError, match="define 'M' in different ways"):
        proto('import "a"; import "b";', {"a": proto("message M {}"), "b": proto("message M { int32 n = 1; }")})


def test_a_stored_conflict_refuses_only_the_values_that_depend_on_it():
    schema = avro_order(MONEY, record("Money", tax="long", cents="long"), stored=True)
    for part in None, {"m": {"cents": 1, "tax": 1}}:
        value = {"fee": part, "price": part}
        assert schema.decode(schema.encode(value)) == value
    value = {name: {"m": {"cents": 1, "tax": 2}} for name in ("fee", "price")}
    with pytest.raises(InvalidValueError, match=r"would read another value.*'Money'"):
        schema.encode(value)
    with pytest.raises(InvalidValueError, match=r"ambiguous.*'Money'"):
        schema.decode(avro_order(MONEY, MONEY).encode(value))


def test_a_value_that_an_earlier_release_wrote_with_both_definitions_is_read():
    schema = avro_order(MONEY, record("Money", cents="long"), stored=True)
    assert schema.decode(b"\x02\x06\x08\x02\x0a") == {
        "fee": {"m": {"cents": 3, "tax": 4}},
        "price": {"m": {"cents": 5}},
    }
