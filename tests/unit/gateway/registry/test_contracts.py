"""Metadata and rule sets."""

from __future__ import annotations

from hashlib import md5
from typing import Any
from uuid import UUID

import pytest

from tests.support.registry import record_schema
from tests.unit.gateway.registry.in_memory import NEW_CLIENT, InMemory

ONE, TWO = record_schema("R", "a"), record_schema("R", "a", "b")
RULE = {"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT", "tags": ["PII"], "disabled": False}
CONTRACT = {"metadata": {"tags": {"R.a": ["PII"]}, "properties": {"owner": "x"}}, "ruleSet": {"domainRules": [RULE]}}


def properties(**values: object) -> dict[str, Any]:
    return {"metadata": {"properties": values}}


def test_a_contract_is_kept_and_is_part_of_the_content(registry: InMemory) -> None:
    assert [registry.register("a", ONE), registry.register("a", ONE | CONTRACT)] == [1, 2]
    assert registry.compacted().get("/schemas/ids/2") == ONE | CONTRACT
    hashed = f"{ONE['schema']}\x01R.aPIIownerx\x01hideTRANSFORMWRITEREADENCRYPTPII"
    assert registry.ask("GET", "/schemas/ids/2", None, NEW_CLIENT)["guid"] == str(
        UUID(md5(hashed.encode()).hexdigest())
    )
    assert [each["id"] for each in registry.get("/schemas?ruleType=ENCRYPT")] == [2]


def test_a_new_version_inherits_the_contract_and_its_client_is_told(registry: InMemory) -> None:
    registry.register("a", ONE | CONTRACT)
    assert registry.ask("POST", "/subjects/a/versions", TWO) == {"id": 2, "version": 2, **TWO, **CONTRACT}
    assert registry.register("a", TWO) == registry.ask("POST", "/subjects/a", TWO)["id"] == 2
    assert registry.register("a", {"metadata": {}, "ruleSet": {}}) == 3
    assert registry.get("/schemas/ids/3") == {"metadata": {}, "ruleSet": {}, **TWO}


def test_defaults_lie_below_a_contract_and_overrides_above(registry: InMemory) -> None:
    layers = {
        "defaultMetadata": {"properties": {"a": "default", "b": "default"}},
        "overrideMetadata": {"properties": {"c": "over"}},
    }
    registry.ask("PUT", "/config", {**layers, "defaultRuleSet": CONTRACT["ruleSet"]})
    body = ONE | properties(b=True, c="own")
    assert registry.register("a", body) == registry.register("a", body) == 1
    expected = {**ONE, **CONTRACT, **properties(a="default", b="true", c="over")}
    assert registry.get("/schemas/ids/1") == expected


def test_only_versions_of_one_compatibility_group_are_compared(registry: InMemory) -> None:
    registry.ask("PUT", "/config/a", {"compatibilityGroup": "major"})
    registry.register("a", ONE | properties(major=1))
    assert registry.code("POST", "/subjects/a/versions", {"schema": '"int"'}) == 409
    registry.register("a", {"schema": '"int"'} | properties(major=2))
    assert registry.get("/subjects/a/metadata?key=major&value=1")["version"] == 1
    assert registry.code("GET", "/subjects/a/metadata?key=major&value=3") == 40403


def test_a_request_with_a_version_gets_it_as_a_property(registry: InMemory) -> None:
    registry.register("a", ONE)
    registry.register("a", TWO)
    assert registry.register("a", {**ONE, "version": -1}) == registry.register("a", {**ONE, "version": -1}) == 3
    assert registry.get("/schemas/ids/3")["metadata"] == {"properties": {"confluent:version": "3"}}


@pytest.mark.parametrize(
    "rule_set",
    [
        {"domainRules": [RULE, RULE]},
        {"migrationRules": [RULE]},
        {"domainRules": [RULE | {"name": "1st"}]},
        {"domainRules": [{"name": "a"}]},
        {"encodingRules": [RULE | {"mode": "READ", "onFailure": "ERROR,NONE"}]},
    ],
)
def test_rules_that_no_client_could_run_are_refused(registry: InMemory, rule_set: object) -> None:
    assert registry.code("POST", "/subjects/a/versions", {**ONE, "ruleSet": rule_set}) == 42210
    assert registry.code("PUT", "/config", {"overrideRuleSet": rule_set}) == 42210


@pytest.mark.parametrize(
    "schema",
    [
        TWO,
        {"schemaType": "JSON", "schema": '{"properties": {"a": {"properties": {"c": {}}}, "b": {}}}'},
        {"schemaType": "PROTOBUF", "schema": "message M { optional int32 b = 1; message N { optional int32 c = 1; } }"},
    ],
)
def test_validate_fields_keeps_reserved_names_free(registry: InMemory, schema: dict[str, str]) -> None:
    def reserving(names: str) -> dict[str, Any]:
        return schema | properties(**{"confluent:reserved": names})

    assert registry.register("unchecked", reserving("b")) == 1
    registry.ask("PUT", "/config/a", {"validateFields": True, "compatibility": "NONE"})
    refusal = registry.ask("POST", "/subjects/a/versions", reserving("c, b"))
    assert (refusal["error_code"], "has the field 'b'" in refusal["message"]) == (409, True)
    assert registry.register("a", reserving("c, d")) == 2
    assert registry.ask("POST", "/compatibility/subjects/a/versions?verbose=true", reserving("d"))["messages"] == [
        "The new schema no longer has 'c' in confluent:reserved.",
        "{validateFields: 'true', compatibility: 'NONE'}",
    ]
    assert registry.register("a", reserving("c,d,e")) == 3
    hidden = {"schemaType": "JSON", "schema": '{"properties": {"$$a": {}}}'}
    assert (registry.code("POST", "/subjects/a/versions", hidden), registry.register("other", hidden)) == (42201, 4)
