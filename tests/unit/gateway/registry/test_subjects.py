"""Registration, look-ups, levels and deletions."""

from __future__ import annotations

import json

import pytest

from tests.support.registry import record_schema
from tests.unit.gateway.registry.in_memory import NEW_CLIENT, InMemory

ONE, TWO, THREE = (record_schema("R", *"abc"[:count]) for count in (1, 2, 3))
INT, LONG, STRING = ({"schema": f'"{name}"'} for name in ("int", "long", "string"))


def test_equal_content_has_one_id_under_all_subjects(registry: InMemory) -> None:
    assert [registry.register("a", ONE), registry.register("a", TWO), registry.register("b%2Fc", ONE)] == [1, 2, 1]
    assert registry.get("/subjects") == ["a", "b/c"]
    assert registry.get("/schemas/ids/1") == ONE
    assert registry.get("/schemas/ids/1/subjects") == ["a", "b/c"]
    assert registry.get("/schemas/ids/1/versions") == [{"subject": "a", "version": 1}, {"subject": "b/c", "version": 1}]
    assert registry.get("/subjects/a/versions/latest") == {"subject": "a", "version": 2, "id": 2, **TWO}
    assert (
        registry.get("/subjects/a/versions/1/schema")
        == registry.get("/schemas/ids/1/schema")
        == json.loads(ONE["schema"])
    )


def test_another_spelling_is_the_same_schema_and_writes_nothing(registry: InMemory) -> None:
    registry.register("a", INT)
    registry.register("a", LONG)
    spelled = {"schema": '\ufeff{ "type": "int" }\r\n', "schemaType": "avro", "references": []}
    assert registry.register("a", spelled) == 1
    assert registry.ask("POST", "/subjects/a", spelled) == {"subject": "a", "version": 1, "id": 1, **INT}
    assert len(registry.records) == 2


@pytest.mark.parametrize("by_setting", [False, True])
def test_the_order_of_keys_counts_unless_schemas_are_normalized(registry: InMemory, by_setting: bool) -> None:
    texts = ('{"type":"string","title":"a"}', '{"title":"a","type":"string"}')
    first, second = ({"schemaType": "JSON", "schema": text} for text in texts)
    assert registry.register("plain", first) != registry.register("plain", second)
    registry.ask("PUT", "/config/sorted", {"normalize": by_setting})
    query = "" if by_setting else "?normalize=True"
    assert registry.register("sorted", first, query) == registry.register("sorted", second, query)


@pytest.mark.parametrize("query", ["", "?normalize=true"])
@pytest.mark.parametrize(
    ("one", "other"), [('"b":1,"a":2', '"a":2,"b":1'), ('"aliases":["Z","Y"]', '"aliases":["Y","Z"]')]
)
def test_a_subject_finds_its_avro_schema_with_properties_and_aliases_in_any_order(
    registry: InMemory, one: str, other: str, query: str
) -> None:
    first, second = ({"schema": f'{{"type":"fixed","name":"F","size":1,{each}}}'} for each in (one, other))
    assert registry.register("a", first, query) == 1
    for spelled in (first, second):
        assert (registry.register("a", spelled), registry.ask("POST", "/subjects/a", spelled)["version"]) == (1, 1)
    assert registry.register("b", first if query else second) == 2


def test_new_clients_get_the_fields_of_version_8(registry: InMemory) -> None:
    guid = "095d71cf-1255-6b9d-5e33-0ad575b3df5d"  # printf '"string"' | md5sum
    answer = registry.ask("POST", "/subjects/a/versions", STRING, NEW_CLIENT)
    assert answer == {"id": 1, "version": 1, "guid": guid, "schemaType": "AVRO", **STRING}
    assert registry.get(f"/schemas/guids/{guid.upper()}") == {"guid": guid, **STRING}
    assert registry.get(f"/schemas/guids/{guid}/ids") == [{"context": ".", "id": 1}]
    assert registry.ask("GET", "/schemas/ids/1?subject=a&fetchMaxId=true", None, NEW_CLIENT) == {
        "subject": "a",
        "version": 1,
        "guid": guid,
        "schemaType": "AVRO",
        "maxId": 1,
        **STRING,
    }
    assert registry.ask("POST", "/subjects/a/versions", STRING, {"user-agent": "franz-go"}) == answer
    assert registry.ask("POST", "/subjects/a/versions", STRING) == {"id": 1}


def test_an_incompatible_schema_is_refused_with_the_field(registry: InMemory) -> None:
    registry.register("a", ONE)
    without_default = {"schema": '{"type":"record","name":"R","fields":[{"name":"amount","type":"int"}]}'}
    error = registry.ask("POST", "/subjects/a/versions", without_default)
    assert error["error_code"] == 409
    plain, details = error["message"].split(", details: ")
    assert plain.startswith('Schema being registered is incompatible with an earlier schema for subject "a"')
    assert "amount" in plain
    checked = registry.ask("POST", "/compatibility/subjects/a/versions/latest?verbose=True", without_default)
    assert not checked["is_compatible"]
    assert details == f"[{', '.join(checked['messages'])}]"
    assert checked["messages"][-1] == "{validateFields: 'false', compatibility: 'BACKWARD'}"


def test_a_transitive_level_checks_all_live_versions(registry: InMemory) -> None:
    def fits(versions: str) -> bool:
        return bool(registry.ask("POST", f"/compatibility/subjects/a/{versions}", LONG)["is_compatible"])

    assert fits("versions") and fits("versions/latest")
    registry.ask("PUT", "/config/a", {"compatibility": "none"})
    registry.register("a", STRING)
    registry.register("a", INT)
    registry.ask("PUT", "/config/a", {"compatibility": "BACKWARD"})
    assert fits("versions") and not fits("versions/1")
    registry.ask("PUT", "/config/a", {"compatibility": "BACKWARD_TRANSITIVE"})
    assert not fits("versions") and fits("versions/2")
    assert registry.code("POST", "/subjects/a/versions", LONG) == 409
    registry.ask("DELETE", "/subjects/a/versions/1")
    assert registry.register("a", LONG) == 3


@pytest.mark.parametrize(
    ("method", "path", "body", "code"),
    [
        ("GET", "/subjects/b/versions", None, 40401),
        ("GET", "/subjects/b/versions/1", None, 40401),
        ("GET", "/subjects/a/versions/2", None, 40402),
        *(("GET", f"/subjects/a/versions/{text}", None, 42202) for text in ("0", "-2", "x", "2147483648", "%C2%B2")),
        ("GET", "/schemas/ids/2", None, 40403),
        ("GET", "/schemas/ids/-1", None, 40403),
        ("GET", "/schemas/ids/x", None, 404),
        ("GET", "/schemas/guids/x", None, 40403),
        ("GET", "/subjects?offset=-1", None, 400),
        ("POST", "/subjects/b", ONE, 40401),
        ("POST", "/subjects/a", TWO, 40403),
        ("POST", "/subjects/a", {"schema": "{"}, 42201),
        ("POST", "/subjects/a/versions", {}, 42201),
        ("POST", "/subjects/a/versions", {"schema": 1}, 422),
        ("POST", "/subjects/a/versions", {**TWO, "schemaType": "XML"}, 42201),
        ("POST", "/subjects/a/versions", {**TWO, "id": 7}, 42205),
        ("POST", "/subjects/a/versions", {**TWO, "version": 7}, 42201),
        ("POST", "/subjects/a/versions", {**TWO, "schemaTagsToAdd": [{}]}, 42205),
        *(
            ("POST", f"/subjects/{name}/versions", ONE, 42208)
            for name in ("a%0Ab", "__GLOBAL", ":.c:", ":*:a", "x" * 5000)
        ),
        ("POST", "/compatibility/subjects/a/versions/2", ONE, 40402),
        ("POST", "/compatibility/subjects/a/versions/1", {"schema": "{"}, 42201),
        ("DELETE", "/subjects/b", None, 40401),
        ("DELETE", "/subjects/a?permanent=true", None, 40405),
        ("DELETE", "/subjects/a/versions/2", None, 40402),
        ("DELETE", "/subjects/a/versions/1?permanent=true", None, 40407),
    ],
    ids=lambda value: str(value)[:40],
)
def test_errors_have_confluents_codes(registry: InMemory, method: str, path: str, body: object, code: int) -> None:
    registry.register("a", ONE)
    assert registry.code(method, path, body) == code


def test_a_soft_deletion_hides_a_version_and_keeps_its_id(registry: InMemory) -> None:
    for body in (ONE, TWO):
        registry.register("a", body)
    assert registry.ask("DELETE", "/subjects/a/versions/latest") == 2
    assert registry.code("DELETE", "/subjects/a/versions/2") == 40406
    assert registry.get("/schemas/ids/2") == TWO
    assert (registry.code("GET", "/subjects/a/versions/2"), registry.code("POST", "/subjects/a", TWO)) == (40402, 40403)
    assert registry.ask("POST", "/subjects/a?deleted=true", TWO) == registry.get("/subjects/a/versions/2?deleted=true")
    queries = ("", "deleted=true", "deletedOnly=true", "deletedAsNegative=true")
    assert [registry.get(f"/subjects/a/versions?{query}") for query in queries] == [[1], [1, 2], [2], [1, -2]]
    assert registry.ask("DELETE", "/subjects/a") == [1]
    assert registry.code("DELETE", "/subjects/a") == 40404
    assert [registry.get(f"/subjects?{query}") for query in queries[:3]] == [[], ["a"], ["a"]]


def test_a_deleted_schema_returns_with_its_id_under_a_new_version(registry: InMemory) -> None:
    for body in (ONE, TWO):
        registry.register("a", body)
    registry.ask("DELETE", "/subjects/a")
    assert registry.register("a", ONE) == 1
    assert registry.get("/subjects/a/versions?deletedAsNegative=true") == [-2, 3]


def test_a_permanent_deletion_frees_no_id_even_after_compaction(registry: InMemory) -> None:
    registry.register("a", ONE)
    registry.register("b", TWO)
    registry.ask("PUT", "/config/b", {"compatibility": "NONE"})
    registry.erase("/subjects/b")
    assert (registry.code("GET", "/schemas/ids/2"), registry.code("GET", "/config/b")) == (40403, 40408)
    restarted = registry.compacted()
    assert restarted.register("b", THREE) == 3
    assert restarted.get("/subjects/b/versions") == [1]


def test_lists_have_pages_and_filters(registry: InMemory) -> None:
    for subject, body in (("b", ONE), ("ab", ONE), ("ab", TWO), ("aa", THREE), (":.c:a", ONE)):
        registry.register(subject, body)

    def listed(query: str) -> list[tuple[str, int]]:
        return [(each["subject"], each["version"]) for each in registry.get(f"/schemas?{query}")]

    assert registry.get("/subjects?offset=1&limit=2") == ["aa", "ab"]
    assert registry.get("/subjects?subjectPrefix=a&limit=-1") == ["aa", "ab"]
    assert registry.get("/subjects?subjectPrefix=:*:a") == [":.c:a", "aa", "ab"]
    assert listed("") == [("aa", 1), ("ab", 1), ("ab", 2), ("b", 1)]
    assert listed("latestOnly=true&subjectPrefix=a&offset=1") == [("ab", 2)]
