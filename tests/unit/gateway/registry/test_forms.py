"""Media types, encodings, and the messages that clients compare."""

from __future__ import annotations

import pytest

from gateway.registry.calls.media import GIVEN
from tests.support.asgi import ask
from tests.support.registry import record_schema
from tests.unit.gateway.registry.in_memory import InMemory

USUAL, UNVERSIONED, PLAIN = GIVEN
LEVEL = '{"compatibility": "FULL"}'


@pytest.mark.parametrize(
    ("accept", "status", "given"),
    [
        ("", 200, USUAL),
        ("Application/JSON", 200, PLAIN),
        ("*/*, application/json", 200, PLAIN),
        ("application/*", 200, USUAL),
        ("text/html, image/gif, *; q=.2", 200, USUAL),
        (f"{USUAL}; q=0.1, {UNVERSIONED}; q=0.9", 200, UNVERSIONED),
        (f"{PLAIN};q=much", 200, PLAIN),
        (f"{PLAIN};q=0", 406, USUAL),
        ("application/vnd.schemaregistry.v2+json", 406, USUAL),
        ("text/*", 406, USUAL),
    ],
)
def test_accept_chooses_the_type_of_the_answer(registry: InMemory, accept: str, status: int, given: str) -> None:
    answer = ask(registry.api, "/subjects", "GET", {"accept": accept})
    assert (answer.status, answer.headers["content-type"]) == (status, given)


@pytest.mark.parametrize(
    ("content_type", "encoding", "status"),
    [
        (f"{USUAL}; charset=utf-8", "utf-8-sig", 200),
        (f"{USUAL}; charset=utf-16", "utf-16", 200),
        ("application/octet-stream", "utf-8", 200),
        ("application/x-www-form-urlencoded", "utf-8", 200),
        ("text/html", "utf-8", 415),
    ],
)
def test_a_body_is_json(registry: InMemory, content_type: str, encoding: str, status: int) -> None:
    assert ask(registry.api, "/config", "PUT", {"content-type": content_type}, LEVEL.encode(encoding)).status == status
    assert registry.get("/config") == {"compatibilityLevel": "FULL" if status == 200 else "BACKWARD"}


def test_messages_are_confluents(registry: InMemory) -> None:
    assert registry.ask("POST", "/subjects/a/versions", {"schema": ""}) == {
        "error_code": 42201,
        "message": "Empty schema",
    }
    message = registry.ask("PUT", "/config", {"compatibility": "SIDEWAYS"})["message"]
    assert message.startswith("Invalid compatibility level. Valid values are none, backward, forward, full, ")


def test_a_schema_comes_with_its_subjects_on_request(registry: InMemory) -> None:
    schema = record_schema("R")
    assert {registry.register(subject, schema) for subject in "abc"} == {1}
    registry.ask("DELETE", "/subjects/b")
    assert registry.get("/schemas/ids/1?includeSubjects=True") == schema | {"subjects": ["a", "c"]}
    assert registry.get("/schemas/ids/1") == schema
