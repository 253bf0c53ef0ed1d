"""Schemas that refer to others."""

from __future__ import annotations

import json
from typing import Any

import pytest

from tests.support.registry import record_schema
from tests.unit.gateway.registry.in_memory import InMemory

PART = record_schema("Part", "a")


def using(name: str, subject: str, version: int = 1, own: str = "Whole") -> dict[str, Any]:
    schema = {"type": "record", "name": own, "fields": [{"name": "part", "type": name}]}
    return {"schema": json.dumps(schema), "references": [{"name": name, "subject": subject, "version": version}]}


def test_the_latest_version_is_stored_as_its_number(registry: InMemory) -> None:
    registry.register("part", PART)
    registry.register("part", record_schema("Part", "a", "b"))
    assert registry.register("whole", using("Part", "part", -1)) == 3
    assert registry.get("/schemas/ids/3")["references"] == [{"name": "Part", "subject": "part", "version": 2}]
    assert [registry.get(f"/subjects/part/versions/{number}/referencedby") for number in (1, 2)] == [[], [3]]


def test_avro_with_its_references_written_out_is_found(registry: InMemory) -> None:
    registry.register("part", PART)
    registry.register("whole", using("Part", "part"))
    resolved = registry.get("/schemas/ids/2?format=resolved")["schema"]
    assert json.loads(resolved)["fields"][0]["type"] == json.loads(PART["schema"])
    assert registry.register("whole", {"schema": resolved}) == 2


def test_a_version_stays_while_a_schema_refers_to_it(registry: InMemory) -> None:
    registry.register("part", PART)
    registry.register("whole", using("Part", "part"))
    assert registry.code("DELETE", "/subjects/part") == registry.code("DELETE", "/subjects/part/versions/1") == 42206
    assert registry.ask("DELETE", "/subjects/part")["message"] == (
        "One or more references exist to the schema {magic=1,keytype=SCHEMA,subject=part,version=1}."
    )
    registry.ask("DELETE", "/subjects/whole")
    assert registry.ask("DELETE", "/subjects/part") == [1]
    assert registry.code("POST", "/subjects/other/versions", using("Part", "part")) == 42201
    assert registry.code("DELETE", "/subjects/part?permanent=true") == 42206
    assert registry.register("part", PART) == 1
    assert "fields" in json.loads(registry.get("/schemas/ids/2?format=resolved")["schema"])["fields"][0]["type"]


def test_a_reference_is_in_the_context_of_its_schema(registry: InMemory) -> None:
    registry.register(":.c:part", PART)
    assert registry.code("POST", "/subjects/whole/versions", using("Part", "part")) == 42201
    registry.register(":.c:whole", using("Part", "part"))
    path = "/subjects/:.c:whole/versions/1?referenceFormat=qualified"
    assert registry.get(path)["references"][0]["subject"] == ":.c:part"
    assert registry.code("DELETE", "/subjects/:.c:part") == 42206


@pytest.mark.parametrize(("length", "words"), [(3, "cycle"), (10_000, "limit of 1,000 references")])
@pytest.mark.extended
def test_a_circle_in_the_topic_is_refused(registry: InMemory, length: int, words: str) -> None:
    for number in range(length):
        after = (number + 1) % length
        value = {
            "subject": f"s{number}",
            "version": 1,
            "id": number + 1,
            **using(f"R{after}", f"s{after}", 1, f"R{number}"),
        }
        registry.write({"keytype": "SCHEMA", "subject": f"s{number}", "version": 1, "magic": 1}, value)
    error = registry.ask("POST", "/subjects/whole/versions", using("R0", "s0"))
    assert error["error_code"] == 42201
    assert words in error["message"]


def test_too_many_references_are_refused(registry: InMemory) -> None:
    registry.register("part", PART)
    body = using("Part", "part")
    error = registry.ask("POST", "/subjects/whole/versions", {**body, "references": body["references"] * 10_000})
    assert "limit of 1,000 references" in error["message"]


@pytest.mark.parametrize("second", [("Part", "part", 2), ("Outer", "outer", 1)])
def test_two_versions_of_a_type_are_refused_unless_the_schema_is_stored(registry: InMemory, second: Any) -> None:
    registry.register("part", PART)
    registry.register("part", record_schema("Part", "a", "b"))
    registry.register("outer", using("Part", "part", 2, own="Outer"))
    body = using("Part", "part")
    body["references"] += using(*second)["references"]
    error = registry.ask("POST", "/subjects/whole/versions", body)
    assert error["error_code"] == 42201 and "define 'Part' in different ways" in error["message"]
    place = {"subject": "whole", "version": 1}
    registry.write({"keytype": "SCHEMA", **place, "magic": 1}, {**place, "id": 9, **body})
    assert registry.get("/schemas/ids/9") == body
    assert registry.register("whole", body) == registry.ask("POST", "/subjects/whole", body)["id"] == 9
    assert registry.register("whole", using("Part", "part", 2)) == 10
