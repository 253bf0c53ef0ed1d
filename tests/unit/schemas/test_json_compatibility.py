"""JSON Schema: each rule of compatibility, from an old schema to a new one that must read its values."""

from __future__ import annotations

from typing import Any

import jsonschema
import pytest

from tests.unit.schemas.support import error_types, json_schema

STRING, NUMBER, INTEGER, NULL = ({"type": name} for name in ("string", "number", "integer", "null"))
DRAFT_2020 = {"$schema": "https://json-schema.org/draft/2020-12/schema"}
DEFAULTED = STRING | {"default": ""}


def holding(others: Any = True, required: str = "", **properties: Any) -> dict[str, Any]:
    return {"type": "object", "properties": properties, "required": list(required), "additionalProperties": others}


def tuple_of(others: Any, *items: Any) -> dict[str, Any]:
    return {"type": "array", "items": list(items), "additionalItems": others}


def verdict(old: Any, new: Any, lenient: bool = False) -> str:
    return " ".join(error_types(json_schema(new), json_schema(old), lenient))


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (holding(False), holding(False, a=STRING), ""),
        (holding(False), holding(False, "a", a=STRING), "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"),
        (holding(), holding(a=STRING), "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"),
        (holding(), holding(True, "a", a=STRING), "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"),
        (holding(), holding(True, "a", a=DEFAULTED), "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL"),
        (holding(), holding(a={}, b=True), ""),
        (holding(INTEGER), holding(INTEGER, a=NUMBER), ""),
        (
            holding(False) | {"patternProperties": {"^a": INTEGER}},
            holding(False, ab=STRING) | {"patternProperties": {"^a": INTEGER}},
            "TYPE_CHANGED PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        ),
        (holding(a=STRING), holding(), ""),
        (holding(False, a=STRING), holding(False), "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"),
        (holding(False, a=False), holding(False), ""),
        (holding(False, a=INTEGER), holding(NUMBER), ""),
        (
            holding(False, a=STRING),
            holding(NUMBER),
            "TYPE_CHANGED PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        ),
        (STRING, STRING | {"title": "t", "description": "d", "default": "", "$id": "urn:a"}, ""),
        (INTEGER, INTEGER | {"format": "int32"}, ""),
        (STRING, NUMBER, "TYPE_CHANGED"),
        ({"const": 1}, {"const": 2}, "ENUM_ARRAY_CHANGED"),
        ({"enum": [1, 2]}, {"enum": [2, 3]}, "ENUM_ARRAY_CHANGED"),
        ({"pattern": "a"}, {"pattern": "a|b"}, "PATTERN_CHANGED"),
        ({"multipleOf": 2}, {"multipleOf": 3}, "MULTIPLE_OF_CHANGED"),
        ({"dependencies": {"a": ["b"]}}, {"dependencies": {"a": ["c"]}}, "DEPENDENCY_ARRAY_CHANGED"),
        ({"anyOf": [NUMBER, INTEGER]}, {"anyOf": [NUMBER, INTEGER | {"title": "t"}]}, ""),
        ({"anyOf": [INTEGER, NUMBER]}, {"anyOf": [NUMBER, INTEGER]}, ""),
        ({"allOf": [STRING]}, {"oneOf": [STRING]}, ""),
        (STRING | {"enum": ["a"]} | DRAFT_2020, {"anyOf": [NULL, STRING | {"enum": ["a"]}]} | DRAFT_2020, ""),
        (tuple_of(False, NULL), tuple_of(False, NULL, STRING), ""),
        (tuple_of(False, NULL, STRING), tuple_of(False, NULL), "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL"),
        (tuple_of(INTEGER, NULL), tuple_of(INTEGER, NULL, NUMBER), ""),
        (
            tuple_of(NULL, NULL),
            tuple_of(NULL, NULL, STRING),
            "TYPE_CHANGED ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        ),
    ],
)
def test_each_change_has_the_expected_verdict(old: Any, new: Any, expected: str) -> None:
    assert verdict(old, new) == expected


@pytest.mark.parametrize(
    ("wide", "narrow", "expected"),
    [
        (holding(a=STRING), holding(True, "a", a=STRING), "REQUIRED_ATTRIBUTE_ADDED"),
        (holding(True), holding(False), "ADDITIONAL_PROPERTIES_REMOVED"),
        (holding(True), holding(STRING), "ADDITIONAL_PROPERTIES_NARROWED"),
        (holding(NUMBER), holding(INTEGER), "TYPE_NARROWED"),
        ({}, STRING, "TYPE_CHANGED"),
        (STRING, False, "TYPE_CHANGED"),
        ({"type": ["null", "string"]}, STRING, "TYPE_CHANGED"),
        ({"oneOf": [NULL, STRING]}, STRING, "TYPE_CHANGED"),
        ({"enum": [1, 2]}, {"enum": [1]}, "ENUM_ARRAY_NARROWED"),
        (STRING | {"enum": ["a", "b"]}, STRING | {"enum": ["a"]}, "COMBINED_TYPE_SUBSCHEMAS_CHANGED"),
        (STRING, STRING | {"enum": ["a"]}, "TYPE_CHANGED"),
        ({"oneOf": [NULL, STRING | {"const": "a"}]}, STRING | {"const": "a"}, "COMBINED_TYPE_CHANGED"),
        ({"oneOf": [NULL, STRING, NUMBER]}, {"oneOf": [STRING, NULL]}, "SUM_TYPE_NARROWED"),
        ({"allOf": [STRING]}, {"allOf": [STRING, {"enum": ["a"]}]}, "PRODUCT_TYPE_EXTENDED"),
        ({"anyOf": [NULL, STRING]}, {"oneOf": [NULL, STRING]}, "COMBINED_TYPE_CHANGED"),
        ({"anyOf": [NULL, STRING]}, {"allOf": [NULL, STRING]}, "COMBINED_TYPE_CHANGED"),
        ({"not": INTEGER}, {"not": NUMBER}, "NOT_TYPE_EXTENDED"),
        (STRING, STRING | {"pattern": "a"}, "PATTERN_ADDED"),
        (NUMBER, NUMBER | {"multipleOf": 2}, "MULTIPLE_OF_ADDED"),
        ({"multipleOf": 0.1}, {"multipleOf": 0.3}, "MULTIPLE_OF_EXPANDED"),
        ({"type": "array"}, {"type": "array", "uniqueItems": True}, "UNIQUE_ITEMS_ADDED"),
        ({"type": "array"}, {"type": "array", "items": STRING}, "SCHEMA_ADDED"),
        (holding(), holding() | {"dependencies": {"a": ["b"]}}, "DEPENDENCY_ARRAY_ADDED"),
        ({"dependencies": {"a": ["b"]}}, {"dependencies": {"a": ["b", "c"]}}, "DEPENDENCY_ARRAY_EXTENDED"),
        (holding(), holding() | {"dependencies": {"a": holding()}}, "DEPENDENCY_SCHEMA_ADDED"),
        (tuple_of(True, NULL), tuple_of(True, NULL, STRING), "ITEM_ADDED_TO_OPEN_CONTENT_MODEL"),
        (tuple_of(True, NULL), tuple_of(False, NULL), "ADDITIONAL_ITEMS_REMOVED"),
        (tuple_of(True, NULL), {"prefixItems": [NULL], "items": STRING} | DRAFT_2020, "ADDITIONAL_ITEMS_NARROWED"),
        (holding(), holding() | {"unevaluatedProperties": False} | DRAFT_2020, "UNEVALUATED_PROPERTIES_REMOVED"),
        ({"type": "array"}, {"unevaluatedItems": STRING} | DRAFT_2020, "UNEVALUATED_ITEMS_NARROWED"),
        ({"contains": NULL} | DRAFT_2020, {"contains": NULL, "minContains": 2} | DRAFT_2020, "MIN_CONTAINS_INCREASED"),
        ({"contains": NULL} | DRAFT_2020, {"contains": NULL, "maxContains": 2} | DRAFT_2020, "MAX_CONTAINS_ADDED"),
    ],
)
def test_a_schema_may_become_wider_but_not_narrower(wide: Any, narrow: Any, expected: str) -> None:
    assert (verdict(narrow, wide), verdict(wide, narrow)) == ("", expected)


@pytest.mark.parametrize(
    ("kind", "keyword", "name"),
    [
        ("string", "{}Length", "{}_LENGTH"),
        ("array", "{}Items", "{}_ITEMS"),
        ("object", "{}Properties", "{}_PROPERTIES"),
        ("number", "{}imum", "{}IMUM"),
        ("number", "exclusive{}imum", "EXCLUSIVE_{}IMUM"),
    ],
)
def test_a_bound_may_be_loosened_or_removed(kind: str, keyword: str, name: str) -> None:
    for end, wide, narrow, change in (("max", 2, 1, "DECREASED"), ("min", 1, 2, "INCREASED")):
        key, error = keyword.format(end if keyword[0] == "{" else end.title()), name.format(end.upper())
        free, loose, tight = {"type": kind}, {"type": kind, key: wide}, {"type": kind, key: narrow}
        assert (verdict(tight, loose), verdict(loose, free)) == ("", "")
        assert (verdict(loose, tight), verdict(free, loose)) == (f"{error}_{change}", f"{error}_ADDED")


def test_the_lenient_policy_allows_optional_properties_in_open_objects() -> None:
    assert verdict(holding(), holding(a=STRING), lenient=True) == ""
    assert verdict(holding(False, a=STRING), holding(False), lenient=True) == ""
    assert verdict(holding(), holding(True, "a", a=STRING), lenient=True) != ""


def test_a_recursive_schema_is_compared_to_its_end() -> None:
    def tree(leaf: Any) -> Any:
        return holding(children={"items": {"$ref": "#"}}, value=leaf)

    assert (verdict(tree(INTEGER), tree(NUMBER)), verdict(tree(NUMBER), tree(INTEGER))) == ("", "TYPE_NARROWED")


def test_a_sentence_names_the_property_also_inside_a_branch() -> None:
    old, new = (holding(lines={"items": {"anyOf": [NULL, holding(price=each)]}}) for each in (NUMBER, STRING))
    [fault] = json_schema(new).incompatibilities(json_schema(old))
    assert fault.sentence == "The property 'lines[].price' is string in the new schema and number in the old schema."
    assert fault.message.startswith('{errorType:"COMBINED_TYPE_SUBSCHEMAS_CHANGED", description:"The property')
    assert fault.message.endswith("(path '#/properties/lines/items')\"}")


@pytest.mark.parametrize(
    ("old", "new", "value"),
    [
        (holding(a=DEFAULTED), holding(True, "a", a=DEFAULTED), {}),
        (holding(False), holding(False, "a", a=DEFAULTED), {}),
        (holding(), holding(True, "a"), {}),
        ({"oneOf": [INTEGER]}, {"oneOf": [INTEGER, NUMBER]}, 1),
        (holding(), holding() | {"patternProperties": {"a": STRING}}, {"a": 1}),
        (holding(), holding() | {"propertyNames": {"maxLength": 0}}, {"a": 1}),
        ({"type": "array"}, {"type": "array", "contains": STRING}, []),
        ({"if": STRING, "then": True}, {"if": STRING, "then": False}, ""),
    ],
)
def test_confluents_rules_allow_these_changes_although_old_values_do_not_fit(old: Any, new: Any, value: Any) -> None:
    assert verdict(old, new) == ""
    assert jsonschema.Draft7Validator(old).is_valid(value)
    assert not jsonschema.Draft7Validator(new).is_valid(value)


def test_an_enum_may_become_optional_as_pydantic_writes_it() -> None:
    def model(color: Any, *symbols: str) -> dict[str, Any]:
        return holding(color=color) | {"$defs": {"Color": STRING | {"enum": symbols, "title": "Color"}}}

    required = {"$ref": "#/$defs/Color"}
    optional = {"anyOf": [required, NULL], "default": None}
    assert verdict(model(required, "red", "blue"), model(optional, "red", "blue")) == ""
    assert verdict(model(required, "red", "blue"), model(optional, "red")) == "COMBINED_TYPE_SUBSCHEMAS_CHANGED"
    assert verdict(model(optional, "red"), model(required, "red")) == "COMBINED_TYPE_CHANGED"
