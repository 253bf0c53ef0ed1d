"""The compiled reader of chosen Avro fields agrees with the general decoder, or leaves the value to it."""

import random

import pytest

from schemas import InvalidValueError
from tests.unit.schemas.support import avro, record

INNER = {"type": "record", "name": "Inner", "fields": [{"name": "x", "type": ["null", "long"]}]}
FIELDS = {
    "small": ("int", [0, -1, 63, 64, -(2**31), 2**31 - 1]),
    "large": ("long", [0, 8191, 8192, -(2**63), 2**63 - 1]),
    "text": (["null", "string"], [None, "", "é😀\0", "x" * 200]),
    "single": ("float", [0.1, -3.5e30]),
    "double": ("double", [0.1, -0.0, 1e300]),
    "flag": ("boolean", [True, False]),
    "data": ("bytes", ["", "\0\xff"]),
    "id": ({"type": "fixed", "name": "Id", "size": 2}, ["ab"]),
    "state": ({"type": "enum", "name": "State", "symbols": ["NEW", "OLD"]}, ["NEW", "OLD"]),
    "price": ({"type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 2}, ["19.99", "-0.01"]),
    "at": ({"type": "long", "logicalType": "timestamp-micros"}, ["2026-01-31T12:00:00.000001Z", 0, 2**62]),
    "either": (["long", "string"], [1, "a"]),
    "items": ({"type": "array", "items": INNER}, [[], [{"x": 1}, {"x": None}]]),
    "lists": ({"type": "map", "values": {"type": "array", "items": "int"}}, [{}, {"a": [], "b": [1, 2]}]),
}
SCHEMA = avro(record(**{name: each[0] for name, each in FIELDS.items()}))


def encode_random(rng):
    return SCHEMA.encode({name: rng.choice(values) for name, (_, values) in FIELDS.items()})


@pytest.mark.parametrize("seed", range(5))
def test_chosen_fields_equal_those_of_the_decoder(seed):
    rng = random.Random(seed)
    names = rng.sample(list(FIELDS), rng.randrange(len(FIELDS))) if seed else list(FIELDS)
    read = SCHEMA.field_reader(names)
    for _ in range(50):
        data = encode_random(rng)
        whole = SCHEMA.decode(data)
        assert read(b"head" + data, 4) == {name: whole[name] for name in names}
        assert read(data[:-1], 0) is read(data + b"\0", 0) is None


def test_damaged_data_is_never_read_otherwise_than_by_the_decoder():
    rng, read, refused = random.Random(0), SCHEMA.field_reader(FIELDS), 0
    for _ in range(2000):
        data = bytearray(encode_random(rng))
        data[rng.randrange(len(data))] = rng.randrange(256)
        found = read(bytes(data), 0)
        try:
            assert found in (SCHEMA.decode(data), None)
        except InvalidValueError:
            refused += 1
            assert found is None
    assert refused > 100


def test_unusual_types_and_values_are_left_to_the_decoder():
    chain = {"type": "record", "name": "Link", "fields": [{"name": "next", "type": ["null", "Link"]}]}
    assert avro(chain).field_reader(["next"]) is None
    rivals = avro(record(number=["int", "long"], name="string"))
    assert rivals.field_reader(["number"]) is None
    assert rivals.field_reader(["name"])(rivals.encode({"number": {"long": 1}, "name": "a"}), 0) == {"name": "a"}
    number = avro(record(x="double"))
    assert number.field_reader(["x"])(number.encode({"x": "NaN"}), 0) is None
    nulls = avro(record(x={"type": "array", "items": "null"}))
    assert nulls.field_reader(["x"])(b"\xfe\xff\xff\xff\x0f\0", 0) is None
