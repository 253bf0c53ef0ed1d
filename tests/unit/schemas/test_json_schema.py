"""JSON Schema: prints, refusals, references and values."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import pytest

from schemas import InvalidSchemaError, InvalidValueError, MissingReferenceError, parse
from tests.unit.schemas.support import error_types, json_schema

DRAFT_4 = {"$schema": "http://json-schema.org/draft-04/schema#"}
DRAFT_2020 = {"$schema": "https://json-schema.org/draft/2020-12/schema"}


def test_whitespace_does_not_count_and_key_order_counts_until_normalized() -> None:
    schema = parse("JSON", '{ "type": "number", "title": "\\u00e9",\n "enum": [1.50, 1e2, -0.0, {"b": 1, "a": 2}] }')
    assert schema.text == '{"type":"number","title":"é","enum":[1.50,1E+2,0.0,{"b":1,"a":2}]}'
    assert schema.normalized() == '{"enum":[1.50,1E+2,0.0,{"a":2,"b":1}],"title":"é","type":"number"}'
    assert (schema.name, schema.formatted("resolved")) == ("é", schema.text)


@pytest.mark.parametrize(
    ("node", "sentence"),
    [
        ([], "The schema at '#' is [], but a schema is an object, true or false."),
        ({"properties": {"a": {"type": "text"}}}, "The schema at '#/properties/a' has 'text' as 'type', which must be"),
        ({"items": [{"maxLength": "1"}]}, "at '#/items/0' has '1' as 'maxLength', which must be an integer"),
        ({"required": True}, "has true as 'required', which must be an array of strings"),
        ({"multipleOf": 0}, "must be a number above 0"),
        ({"exclusiveMaximum": True}, "must be a number"),
        ({"pattern": "("}, "has the pattern '(', which is not valid: missing )"),
        ({"pattern": "(?R)"}, "has no groups that begin with '(?R'"),
        ({"$ref": "#/definitions/a"}, "refers to '#/definitions/a', which does not exist"),
        ({"$ref": "#"}, "is in a cycle of '$ref' that never reaches a schema"),
        ({"$ref": "http://["}, "in the place of a URI"),
    ],
)
def test_invalid_schemas_are_refused(node: Any, sentence: str) -> None:
    with pytest.raises(InvalidSchemaError, match=re.escape(sentence)):
        json_schema(node)


def test_a_reference_to_a_file_is_not_read(tmp_path: Path) -> None:
    file = tmp_path / "other.json"
    file.write_text('{"type": "string"}')
    for name in (file.as_uri(), str(file)):
        with pytest.raises(MissingReferenceError, match="nothing is fetched") as refusal:
            json_schema({"$ref": name})
        assert refusal.value.name == name
        assert parse("JSON", json.dumps({"$ref": name}), stored=True).encode(1) == b"1"


@pytest.mark.parametrize(
    ("outer", "name"),
    [
        ({"$ref": "id.json#/definitions/id"}, "id.json"),
        ({"$ref": "./id.json#/$defs/id"}, "id.json"),
        ({"$id": "https://a.example/x/order.json", "allOf": [{"$ref": "https://a.example/x/id.json#id"}]}, "id.json"),
        ({"$ref": "urn:example:id#id"}, "any name"),
    ],
)
def test_a_reference_is_found_by_its_name_or_its_id(outer: dict[str, Any], name: str) -> None:
    def with_ids_of(kind: str) -> Any:
        inner = json_schema({"$id": "urn:example:id", "definitions": {"id": {"$id": "#id", "type": kind}}})
        return json_schema(outer, {name: inner})

    numbers = with_ids_of("number")
    assert (numbers.imports, numbers.encode(1.5)) == ((name,), b"1.5")
    with pytest.raises(InvalidValueError):
        numbers.encode("a")
    assert error_types(with_ids_of("integer"), numbers) != []


@pytest.mark.parametrize(
    ("node", "fits", "does_not"),
    [
        ({"type": "integer"}, 1.0, True),
        ({"enum": [1, [0]]}, 1.0, [False]),
        ({"multipleOf": 0.1}, 0.3, 0.35),
        ({"pattern": r"^\d\p{L}$"}, "1é", "٣é"),
        ({"uniqueItems": True}, [1, True], [{"a": 1}, {"a": 1.0}]),
        ({"maximum": 1, "exclusiveMaximum": True} | DRAFT_4, 0, 1),
        ({"propertyNames": {"maxLength": 1}}, {"a": 1}, {"ab": 1}),
        ({"$ref": "#/definitions/a", "type": "null", "definitions": {"a": {"minimum": 1}}}, 1, 0),
        ({"$ref": "#/$defs/a", "maximum": 1, "$defs": {"a": {"minimum": 1}}} | DRAFT_2020, 1, 2),
        ({"prefixItems": [{"type": "null"}], "items": False} | DRAFT_2020, [None], [None, None]),
        ({"contains": {"const": 1}, "maxContains": 1, "unevaluatedItems": {"const": 2}} | DRAFT_2020, [1, 2], [1, 3]),
        ({"anyOf": [{"properties": {"a": True}}], "unevaluatedProperties": False} | DRAFT_2020, {"a": 1}, {"b": 1}),
        ({"dependentSchemas": {"a": {"required": ["b"]}}} | DRAFT_2020, {"b": 1}, {"a": 1}),
        ({"$dynamicAnchor": "n", "items": {"$dynamicRef": "#n"}, "type": "array"} | DRAFT_2020, [[]], [1]),
        ({"$schema": "unknown", "const": 1, "format": "email"}, 1, 2),
    ],
)
def test_validation_in_each_draft(node: Any, fits: Any, does_not: Any) -> None:
    schema = json_schema(node)
    assert schema.decode(schema.encode(fits)) == fits
    with pytest.raises(InvalidValueError):
        schema.encode(does_not)


def test_a_refused_value_names_its_field() -> None:
    item = {"properties": {"n": {"minimum": 1}}, "required": ["n"], "additionalProperties": False}
    schema = json_schema({"properties": {"items": {"anyOf": [{"type": "null"}, {"items": item}]}}})
    for value, sentence in [
        ({"n": 0}, "The field 'items[0].n' has 0, which breaks 'minimum': 1."),
        ({}, "The field 'items[0].n' is required, but missing."),
        ({"n": 1, "m": 1}, "The field 'items[0].m' is not allowed."),
    ]:
        with pytest.raises(InvalidValueError, match=re.escape(sentence)):
            schema.encode({"items": [value]})


def test_a_record_is_read_without_validation_but_must_be_json() -> None:
    assert json_schema(False).decode(b'{"a":1}') == {"a": 1}
    for data in (b"", b"{", b"NaN", b"\xff"):
        with pytest.raises(InvalidValueError, match="The value is not JSON"):
            json_schema(True).decode(data)
    with pytest.raises(InvalidValueError, match="The value is not JSON"):
        json_schema(True).encode(float("nan"))
