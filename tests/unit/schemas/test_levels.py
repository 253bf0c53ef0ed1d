"""The seven levels: the direction of the comparison, and the versions that count."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from schemas import InvalidSchemaError, Schema, parse
from schemas.levels import Level, check
from tests.unit.schemas.support import avro, json_schema, record

INT, LONG, STRING = avro("int"), avro("long"), avro("string")


@pytest.mark.parametrize(
    ("new", "earlier", "allowed"),
    [
        (LONG, [INT], "BACKWARD BACKWARD_TRANSITIVE"),
        (INT, [LONG], "FORWARD FORWARD_TRANSITIVE"),
        (INT, [STRING], ""),
        (INT, [INT, STRING], "BACKWARD FORWARD FULL"),
        (INT, [INT, LONG], "BACKWARD FORWARD FULL FORWARD_TRANSITIVE"),
        (LONG, [LONG, INT], "BACKWARD FORWARD FULL BACKWARD_TRANSITIVE"),
        (INT, [], " ".join(Level)),
        (json_schema({}), [INT], ""),
    ],
)
def test_the_levels_that_allow_a_schema(new: Schema, earlier: list[Schema], allowed: str) -> None:
    found = {level for level in Level if check(level, new, enumerate(earlier)) is None}
    assert found == {"NONE", *allowed.split()}


def test_a_transitive_check_stops_at_the_newest_conflict() -> None:
    def earlier() -> Iterator[tuple[int, Schema]]:
        yield from ((3, INT), (2, STRING))
        raise AssertionError("version 1 is not needed")

    conflict = check(Level.FULL_TRANSITIVE, INT, earlier())
    assert conflict
    assert conflict.version == 2


def test_messages_have_the_form_of_confluents_registry() -> None:
    conflict = check(Level.FULL, avro(record(a="int")), [(7, avro(record(b="int")))])
    assert conflict
    assert conflict.messages() == [
        "{errorType:'READER_FIELD_MISSING_DEFAULT_VALUE', description:'The field 'b' at path '/fields/0' in the old "
        "schema has no default value and is missing in the new schema', additionalInfo:'b'}",
        "{errorType:'READER_FIELD_MISSING_DEFAULT_VALUE', description:'The field 'a' at path '/fields/0' in the new "
        "schema has no default value and is missing in the old schema', additionalInfo:'a'}",
        "{oldSchemaVersion: 7}",
        """{oldSchema: '{"type":"record","name":"R","fields":[{"name":"b","type":"int"}]}'}""",
    ]
    assert conflict.sentences() == [
        "The field 'b' of 'R' has no default in the old schema, and the new schema does not have it.",
        "The field 'a' of 'R' has no default in the new schema, and the old schema does not have it.",
    ]


def test_another_language_is_one_fault() -> None:
    conflict = check(Level.FULL, json_schema({}), [(1, INT)])
    assert conflict
    assert [each.message for each in conflict.incompatibilities] == ["Incompatible because of different schema type"]


def test_an_unknown_language_and_a_reference_of_another_are_refused() -> None:
    with pytest.raises(InvalidSchemaError, match="'XML' is none of AVRO, JSON, PROTOBUF"):
        parse("XML", "<a/>")
    with pytest.raises(InvalidSchemaError, match="The reference 'a' is AVRO, not JSON"):
        parse("JSON", "{}", {"a": INT})
