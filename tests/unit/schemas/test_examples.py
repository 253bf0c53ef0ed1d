import pytest

from schemas.examples import example_of
from tests.unit.schemas.support import avro, json_schema, proto, record

TIMES = {name.replace("-", "_"): {"type": "long", "logicalType": name} for name in ("timestamp-millis", "time-micros")}
TREE = {"type": "record", "name": "Tree", "fields": [{"name": "next", "type": ["null", "Tree"]}]}
SCHEMAS = [
    avro(
        record(
            **TIMES,
            tree=TREE,
            either=["int", "long"],
            money={"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2},
            hash={"type": "fixed", "name": "Hash", "size": 4},
            state={"type": "enum", "name": "State", "symbols": ["NEW"]},
            tags={"type": "array", "items": {"type": "map", "values": "int"}},
        )
    ),
    proto(
        'import "google/protobuf/struct.proto"; import "google/protobuf/duration.proto";'
        "message M { oneof kind { string a = 1; int64 b = 2; } repeated M children = 3; bytes data = 4;"
        "google.protobuf.Struct extra = 5; google.protobuf.Duration took = 6; }"
    ),
    json_schema(
        {"properties": {"state": {"enum": ["new"]}, "self": {"$ref": "#"}, "n": {"type": ["number", "string"]}}}
    ),
]


@pytest.mark.parametrize("schema", SCHEMAS, ids=lambda each: each.schema_type)
def test_an_example_fits_its_schema_and_has_all_fields(schema):
    example = example_of(schema)
    schema.encode(example)
    assert example.keys() == set(schema.field_names) - {"b"}


def test_an_optional_field_whose_rule_the_example_breaks_is_left_out():
    properties = {"id": {"type": "integer"}, "code": {"type": "string", "pattern": "^[0-9]+$"}}
    assert example_of(json_schema({"properties": properties, "required": ["id"]})) == {"id": 0}
