"""Settings, modes, contexts, aliases, and the keys of a registry."""

from __future__ import annotations

import pytest

from client.errors import ClientError
from gateway.registry.options import Options, options_of
from tests.support.registry import record_schema
from tests.unit.gateway.registry.in_memory import InMemory

ONE, TWO = record_schema("R", "a"), record_schema("R", "a", "b")


def level(registry: InMemory, scope: str) -> str:
    return str(registry.get(f"/config/{scope}?defaultToGlobal=true")["compatibilityLevel"])


def test_the_narrowest_scope_decides(registry: InMemory) -> None:
    assert registry.get("/config") == {"compatibilityLevel": "BACKWARD"}
    assert registry.code("GET", "/config/a") == 40408
    for scope, name in (("", "FULL"), (":.c:", "NONE"), (":.c:a", "FORWARD"), (":.__GLOBAL:", "FULL_TRANSITIVE")):
        assert registry.ask("PUT", f"/config/{scope}", {"compatibility": name.lower()}) == {"compatibility": name}
    assert [level(registry, each) for each in ("a", ":.c:a", ":.c:b", ":.d:a")] == [
        "FULL",
        "FORWARD",
        "NONE",
        "FULL_TRANSITIVE",
    ]
    assert registry.ask("DELETE", "/config/:.c:a") == {"compatibilityLevel": "FORWARD"}
    assert level(registry, ":.c:a") == "NONE"


def test_a_change_keeps_the_settings_that_it_does_not_name(registry: InMemory) -> None:
    registry.ask("PUT", "/config/a", {"compatibility": "FULL", "normalize": True, "compatibilityGroup": "major"})
    registry.ask("PUT", "/config/a", {"compatibility": "NONE", "compatibilityGroup": None})
    assert registry.get("/config/a") == {"compatibilityLevel": "NONE", "normalize": True}


@pytest.mark.parametrize(
    ("method", "path", "body", "code"),
    [
        ("PUT", "/config", {"compatibility": "SIDEWAYS"}, 42203),
        ("PUT", "/config", {"compatibility": 1}, 422),
        ("PUT", "/config", [], 422),
        ("PUT", "/config/a%00", {"compatibility": "FULL"}, 42208),
        ("DELETE", "/config/a", None, 40401),
        ("GET", "/mode/a", None, 40409),
        ("PUT", "/mode", {"mode": "SLOW"}, 42204),
        ("PUT", "/mode/a", {"mode": "FORWARD"}, 42204),
        ("DELETE", "/mode/a", None, 40401),
        ("GET", "/contexts/a:b/subjects", None, 400),
        ("POST", "/associations", {}, 42205),
    ],
)
def test_errors_have_confluents_codes(registry: InMemory, method: str, path: str, body: object, code: int) -> None:
    assert registry.code(method, path, body) == code


def test_a_wrong_default_passes_where_new_schemas_are_not_validated(registry: InMemory) -> None:
    wrong = {"schema": ONE["schema"].replace(":0", ':"null"')}
    assert registry.code("POST", "/subjects/a/versions", wrong) == 42201
    registry.ask("PUT", "/config/a", {"validateNewSchemas": False})
    assert registry.register("a", wrong) == 1


def test_read_only_refuses_changes_and_finds_known_schemas(registry: InMemory) -> None:
    registry.register("a", ONE)
    assert registry.ask("PUT", "/mode", {"mode": "readonly"}) == {"mode": "READONLY"}
    assert registry.register("a", ONE) == 1
    changes = (
        ("POST", "/subjects/a/versions", TWO),
        ("DELETE", "/subjects/a", None),
        ("DELETE", "/subjects/a/versions/1", None),
        ("PUT", "/config/a", {"compatibility": "NONE"}),
        ("DELETE", "/config", None),
    )
    assert {registry.code(*each) for each in changes} == {42205}
    registry.ask("PUT", "/mode/a", {"mode": "READWRITE"})
    assert registry.register("a", TWO) == 2
    registry.ask("PUT", "/mode", {"mode": "READONLY_OVERRIDE"})
    assert registry.code("DELETE", "/subjects/a") == 42205
    registry.ask("DELETE", "/mode?recursive=true")
    assert (registry.get("/mode"), registry.code("GET", "/mode/a")) == ({"mode": "READWRITE"}, 40409)


def test_an_import_keeps_ids_and_versions_and_checks_no_level(registry: InMemory) -> None:
    registry.register("a", TWO)
    assert registry.code("PUT", "/mode", {"mode": "IMPORT"}) == 42205
    registry.ask("DELETE", "/subjects/a")
    registry.ask("PUT", "/mode", {"mode": "IMPORT"})
    assert registry.get("/subjects?deleted=true") == []
    assert registry.code("POST", "/subjects/a/versions", ONE) == 42205
    assert registry.register("a", {**ONE, "id": 70, "version": 5}) == 70
    assert registry.register("a", {**ONE, "id": 70, "version": 5}) == 70
    assert registry.register("a", {"schema": '"int"', "id": 1, "version": 2}) == 1
    assert registry.code("POST", "/subjects/b/versions", {**TWO, "id": 70}) == 42205
    assert registry.code("POST", "/subjects/a/versions", {**TWO, "id": 9, "version": 5}) == 42205
    assert registry.code("POST", "/subjects/b/versions", {**TWO, "id": 2**31}) == 42205
    registry.ask("DELETE", "/mode")
    assert registry.register("a", TWO) == 71
    assert registry.get("/subjects/a/versions") == [2, 5, 6]
    assert registry.ask("PUT", "/mode/a?force=true", {"mode": "IMPORT"}) == {"mode": "IMPORT"}


def test_each_context_has_its_own_ids(registry: InMemory) -> None:
    assert registry.register(":.:a", ONE) == registry.register(":.c:b", TWO) == 1
    assert registry.get("/contexts") == [".", ".c"]
    assert registry.get("/schemas/ids/1") == registry.get("/schemas/ids/1?subject=unknown") == ONE
    for path in ("/schemas/ids/1?subject=:.c:", "/schemas/ids/1?subject=b", "/contexts/c/schemas/ids/1"):
        assert registry.get(path) == TWO
    assert (
        registry.get("/subjects/b/versions/1")["subject"]
        == registry.ask("POST", "/subjects/b", TWO)["subject"]
        == ":.c:b"
    )


def test_a_context_may_stand_before_any_path(registry: InMemory) -> None:
    registry.register("a", ONE)
    assert registry.ask("POST", "/contexts/.c/subjects/subjects/versions", TWO) == {"id": 1}
    assert registry.get("/contexts/:.c:/subjects") == [":.c:subjects"]
    assert [each["subject"] for each in registry.get("/contexts/c/schemas")] == [":.c:subjects"]
    registry.ask("PUT", "/contexts/c/config", {"compatibility": "NONE"})
    assert (level(registry, ":.c:x"), level(registry, "x")) == ("NONE", "BACKWARD")
    assert registry.code("DELETE", "/contexts/.c") == 42211
    registry.erase("/contexts/c/subjects/subjects")
    assert registry.ask("DELETE", "/contexts/.c") is None
    assert registry.get("/contexts") == ["."]


def test_an_alias_redirects_subjects_and_not_settings(registry: InMemory) -> None:
    registry.register("real", ONE)
    registry.ask("PUT", "/config/other", {"alias": "real"})
    assert registry.register("other", TWO) == 2
    assert registry.get("/subjects/other/versions/2")["subject"] == "real"
    assert registry.get("/subjects") == ["real"]
    assert registry.get("/schemas?aliases=true")[0]["aliases"] == ["other"]
    assert registry.code("GET", "/config/real") == 40408


def test_keys_have_confluents_names() -> None:
    assert options_of(
        {
            "kafkastore.topic": " schemas ",
            "master.eligibility": "FALSE",
            "avro.compatibility.level": "none",
            "schema.compatibility.level": "full",
            "kafkastore.topic.config.max.message.bytes": "5",
        }
    ) == Options(topic="schemas", is_eligible=False, level="FULL", topic_configs={"max.message.bytes": "5"})


@pytest.mark.parametrize(
    "pair",
    [
        "kafkastore.topic=a b",
        "kafkastore.topic.replication.factor=0",
        "leader.eligibility=yes",
        "schema.compatibility.level=SIDEWAYS",
        "kafkagroup.heartbeat.interval.ms=10000",
    ],
)
def test_a_bad_value_is_refused_with_its_key(pair: str) -> None:
    key, value = pair.split("=")
    with pytest.raises(ClientError, match=key):
        options_of({key: value})
