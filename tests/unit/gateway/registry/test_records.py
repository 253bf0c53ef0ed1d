"""The topic: the bytes that are written, the records of other registries, and compaction."""

from __future__ import annotations

import json
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from gateway.registry.state import parser
from gateway.registry.state.records import TopicRecord
from tests.support.registry import record_schema
from tests.unit.gateway.registry.in_memory import InMemory

ONE, TWO = record_schema("R", "a"), record_schema("R", "a", "b")


def key(subject: str, version: int = 1) -> dict[str, Any]:
    return {"keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1}


def value(subject: str, id: int, body: dict[str, str], **more: object) -> dict[str, Any]:
    return {"subject": subject, "version": 1, "id": id, **body, "deleted": False, **more}


def as_karapace_prints(body: dict[str, str]) -> dict[str, str]:
    return {**body, "schema": json.dumps(json.loads(body["schema"]), sort_keys=True, separators=(",", ":"))}


def test_records_have_confluents_bytes(registry: InMemory) -> None:
    registry.register(":.c:a", {"schema": '"int"'})
    registry.ask("PUT", "/config", {"compatibility": "FULL"})
    registry.ask("PUT", "/mode/:.c:a", {"mode": "READWRITE"})
    registry.erase("/subjects/:.c:a")
    assert [(each.key.decode(), each.value and each.value.decode()) for each in registry.records] == [
        ('{"keytype":"CONTEXT","tenant":"default","context":".c","magic":0}', '{"tenant":"default","context":".c"}'),
        (
            '{"keytype":"SCHEMA","subject":":.c:a","version":1,"magic":1}',
            r'{"subject":":.c:a","version":1,"id":1,"schema":"\"int\"","deleted":false}',
        ),
        ('{"keytype":"CONFIG","magic":0}', '{"compatibilityLevel":"FULL"}'),
        ('{"keytype":"MODE","subject":":.c:a","magic":0}', '{"subject":":.c:a","mode":"READWRITE"}'),
        ('{"keytype":"DELETE_SUBJECT","subject":":.c:a","magic":0}', '{"subject":":.c:a","version":1}'),
        ('{"keytype":"NOOP","magic":0}', '{"highestIds":{".c":1}}'),
        ('{"keytype":"SCHEMA","subject":":.c:a","version":1,"magic":1}', None),
        ('{"keytype":"MODE","subject":":.c:a","magic":0}', None),
    ]


def test_reading_parses_no_schema(registry: InMemory, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(parser, "parse")
    assert registry.write(key("a"), value("a", 4, ONE, schemaType="AVRO", references=None, ts=1)) is None
    assert registry.get("/schemas/ids/4") == ONE


def test_an_empty_value_deletes(registry: InMemory) -> None:
    registry.register("a", ONE)
    registry.write(key("a"), b"")
    assert registry.get("/subjects?deleted=true") == []


def test_a_deletion_removes_every_spelling_of_its_key(registry: InMemory) -> None:
    registry.ask("PUT", "/config", {"compatibility": "NONE"})
    registry.write({"keytype": "CONFIG", "subject": None, "magic": 0}, {"compatibilityLevel": "FULL"})
    registry.write({"subject": "a", "version": 1, "magic": 1, "keytype": "SCHEMA"}, value("a", 1, ONE))
    assert registry.ask("DELETE", "/config") == {"compatibilityLevel": "FULL"}
    registry.erase("/subjects/a")
    restarted = registry.compacted()
    assert (restarted.get("/config"), restarted.get("/subjects?deleted=true")) == (
        {"compatibilityLevel": "BACKWARD"},
        [],
    )


def test_karapaces_print_of_a_schema_is_the_same_schema(registry: InMemory) -> None:
    with_properties = {"schema": '{"type":"int","b":1,"a":2}'}
    registry.write(key("theirs"), value("theirs", 1, as_karapace_prints(with_properties)))
    assert registry.register("theirs", with_properties) == 1
    registry.register("ours", {**ONE, "metadata": {"properties": {"a": "b"}}})
    assert registry.write(key("both"), value("both", 2, as_karapace_prints(ONE))) is None
    assert registry.write(key("ours"), value("ours", 2, as_karapace_prints(ONE), deleted=True)) is None
    assert registry.get("/subjects") == ["both", "theirs"]
    assert registry.get("/schemas/ids/2") == {**ONE, "metadata": {"properties": {"a": "b"}}}


def test_a_json_schema_with_sorted_keys_is_found_in_any_order(registry: InMemory) -> None:
    body = {"schemaType": "JSON", "schema": '{"type":"object","properties":{"b":{},"a":{}}}'}
    registry.write(key("theirs"), value("theirs", 1, as_karapace_prints(body)))
    assert registry.register("theirs", body) == registry.ask("POST", "/subjects/theirs", body)["id"] == 1


@pytest.mark.parametrize("subject", ["a", "b"])
def test_an_id_keeps_its_first_schema_and_the_topic_is_repaired(registry: InMemory, subject: str) -> None:
    registry.register("a", ONE)
    assert "belongs to another schema" in str(registry.write(key(subject), value(subject, 1, TWO)))
    registry.append(*registry.state.repairs())
    assert not registry.state.repairs()
    for each in (registry, registry.compacted()):
        assert each.get("/schemas") == [{"subject": "a", "version": 1, "id": 1, **ONE}]


def test_clear_subject_removes_soft_deleted_versions(registry: InMemory) -> None:
    registry.register("a", ONE)
    registry.register("b", TWO)
    registry.ask("DELETE", "/subjects/a")
    registry.write({"keytype": "CLEAR_SUBJECT", "magic": 0}, {})
    assert registry.get("/subjects?deleted=true") == ["b"]


def test_associations_of_confluents_registry_are_served(registry: InMemory) -> None:
    path = "/associations/resources/-/orders?resourceType=topic&associationType={}&offset=0&limit=-1"
    assert registry.get(path.format("value")) == []
    fields = {"resourceName": "orders", "resourceNamespace": "c1", "resourceType": "topic", "associationType": "value"}
    association = {**fields, "subject": "a", "resourceId": "id", "lifecycle": "WEAK"}
    registry.write(
        {"keytype": "ASSOC", "tenant": "default", **fields, "magic": 0}, {"tenant": "default", **association}
    )
    assert registry.get(path.format("value")) == registry.get("/associations/subjects/a") == [association]
    assert registry.get(path.format("key")) == registry.get("/associations/resources/c2/orders") == []


@pytest.mark.parametrize(
    "record",
    [
        TopicRecord(b"", b"{}"),
        TopicRecord(b"\xff", None),
        TopicRecord(b'{"keytype":"NEW"}', b"{}"),
        TopicRecord(b'{"keytype":"SCHEMA","subject":"a","version":1}', b"{}"),
        TopicRecord(b'{"keytype":"MODE"}', b'{"x":' + b"[" * 100_000),
    ],
    ids=range(5),
)
def test_a_broken_record_is_skipped(registry: InMemory, record: TopicRecord) -> None:
    registry.register("a", ONE)
    assert registry.append(record) != [None]
    assert registry.get("/schemas/ids/1") == ONE


_SUBJECTS = st.sampled_from(["a", "b", ":.c:a"])
_PERMANENT = st.sampled_from(["", "?permanent=true"])
_STEPS = st.one_of(
    st.tuples(st.just("POST"), _SUBJECTS.map("/subjects/{}/versions".format), st.integers(0, 4)),
    st.tuples(st.just("DELETE"), st.builds("/subjects/{}{}".format, _SUBJECTS, _PERMANENT), st.none()),
    st.tuples(
        st.just("DELETE"),
        st.builds("/subjects/{}/versions/{}{}".format, _SUBJECTS, st.integers(1, 3), _PERMANENT),
        st.none(),
    ),
)


@settings(max_examples=20)
@given(st.lists(st.tuples(_STEPS, st.booleans()), min_size=10, max_size=25))
@pytest.mark.extended
def test_compaction_changes_no_answer_and_no_id_is_given_twice(
    steps: list[tuple[tuple[str, str, int | None], bool]],
) -> None:
    whole, restarted = InMemory(), InMemory()
    given: dict[tuple[bool, int], object] = {}
    for (method, path, size), compacts in steps:
        body = None if size is None else record_schema("R", *"abcd"[:size])
        answer = whole.ask(method, path, body)
        assert restarted.ask(method, path, body) == answer
        if body is not None:
            assert given.setdefault((":.c:" in path, answer["id"]), body) == body
        restarted = restarted.compacted() if compacts else restarted
    assert restarted.state.subjects == whole.state.subjects
