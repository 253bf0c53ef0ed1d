"""Which requests the guard admits."""

from __future__ import annotations

import pytest
from starlette.responses import PlainTextResponse

from gateway.http.guard import BODY_BYTES_MAX, ApiGuard, Guard, refusal_of
from tests.support.asgi import ask

HERE = {"host": "127.0.0.1:8080"}
OWN_FORM = {**HERE, "origin": "http://127.0.0.1:8080", "sec-fetch-site": "same-origin"}


@pytest.mark.parametrize(
    "host", ["127.0.0.1:8080", "localhost", "LOCALHOST:8080", "[::1]:8080", "10.0.0.7", "kafka-1.example.org:80"]
)
def test_a_page_is_served_under_the_names_of_this_server(host: str) -> None:
    assert refusal_of("GET", {"host": host}, {"kafka-1.example.org"}) is None


@pytest.mark.parametrize(
    "host",
    ["evil.example:8080", "127.0.0.1.evil.example", "localhost.evil.example", "", "a b", "[::1", "user@localhost"],
)
def test_a_foreign_host_name_that_points_here_is_refused(host: str) -> None:
    refusal = refusal_of("GET", {"host": host}, {"kafka-1.example.org"})
    assert refusal is not None and refusal.status == 421


@pytest.mark.parametrize(
    "headers",
    [
        {},
        {"sec-fetch-site": "none", "sec-fetch-mode": "navigate"},
        {"sec-fetch-site": "same-origin", "sec-fetch-mode": "cors"},
        {"sec-fetch-site": "cross-site", "sec-fetch-mode": "navigate", "sec-fetch-dest": "document"},
    ],
)
def test_pages_open_from_links_and_by_hand(headers: dict[str, str]) -> None:
    assert refusal_of("GET", HERE | headers, ()) is None


@pytest.mark.parametrize(
    "headers",
    [
        {"sec-fetch-site": "cross-site", "sec-fetch-mode": "no-cors", "sec-fetch-dest": "image"},
        {"sec-fetch-site": "same-site", "sec-fetch-mode": "cors", "sec-fetch-dest": "empty"},
        {"sec-fetch-site": "cross-site", "sec-fetch-mode": "navigate", "sec-fetch-dest": "iframe"},
    ],
)
def test_pages_of_other_sites_load_nothing(headers: dict[str, str]) -> None:
    refusal = refusal_of("GET", HERE | headers, ())
    assert refusal is not None and refusal.status == 403


def test_changes_come_from_own_pages_alone() -> None:
    assert refusal_of("POST", OWN_FORM, ()) is None
    for other in ({"origin": "http://127.0.0.1:9999"}, {"origin": "null"}, {"sec-fetch-site": "cross-site"}):
        refusal = refusal_of("POST", OWN_FORM | other, ())
        assert refusal is not None and refusal.status == 403
    without = refusal_of("POST", HERE, ())
    assert without is not None and without.status == 403
    unusual = refusal_of("DELETE", OWN_FORM, ())
    assert unusual is not None and unusual.status == 405


def test_every_answer_keeps_the_browser_from_loading_anything_from_elsewhere() -> None:
    guard = Guard(PlainTextResponse("hello"))
    for answer in (ask(guard, "/"), ask(guard, "/", headers={"host": "evil.example"})):
        assert answer.headers["content-security-policy"].startswith("default-src 'none'; script-src 'self'")
        assert answer.headers["x-content-type-options"] == "nosniff"
        assert answer.headers["cache-control"] == "no-store"


def test_large_requests_are_refused_before_they_are_read() -> None:
    guard = Guard(PlainTextResponse("hello"))
    assert ask(guard, "/", "POST", {**OWN_FORM, "content-length": str(BODY_BYTES_MAX + 1)}).status == 413
    assert ask(guard, "/", "POST", {**OWN_FORM, "transfer-encoding": "chunked"}).status == 413
    assert ask(guard, "/", "POST", {**OWN_FORM, "content-length": "5"}).text == "hello"


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({}, 200),
        ({"host": "registry:8081", "sec-fetch-site": "none"}, 200),
        ({"host": "evil.example:8081"}, 421),
        ({"origin": "http://evil.example"}, 403),
        ({"origin": "null"}, 403),
        ({"origin": "http://127.0.0.1:8080"}, 403),
        ({"sec-fetch-site": "cross-site"}, 403),
        ({"origin": "https://ui.example", "sec-fetch-site": "cross-site"}, 200),
    ],
)
def test_an_api_serves_programs_and_the_sites_that_are_named(headers: dict[str, str], status: int) -> None:
    answer = ask(ApiGuard(PlainTextResponse(""), {"registry"}, "https://ui.example/"), "/subjects", "POST", headers)
    assert answer.status == status
    assert answer.headers.get("access-control-allow-origin") == (headers.get("origin") if status == 200 else None)


@pytest.mark.parametrize(
    ("host", "status"), [("barnabas-node1-1:8081", 200), ("kafka.example", 200), ("site.example", 421), ("a@b", 421)]
)
def test_an_api_in_a_container_serves_the_names_of_containers(host, status) -> None:
    guard = ApiGuard(PlainTextResponse(""), {"kafka.example"}, serves_containers=True)
    assert ask(guard, "/", headers={"host": host}).status == status


def test_an_api_for_other_machines_has_any_name() -> None:
    assert ask(ApiGuard(PlainTextResponse(""), None), "/", headers={"host": "schemas.example.org"}).status == 200


def test_web_pages_may_use_only_the_allowed_methods_and_headers():
    guard, page = (
        ApiGuard(PlainTextResponse(""), None, "*", "get, HEAD", "authorization"),
        {"origin": "http://a.example"},
    )

    def preflight(method, header):
        wish = {"access-control-request-method": method, "access-control-request-headers": header}
        return ask(guard, "/", "OPTIONS", page | wish).status

    assert [preflight("GET", "authorization"), preflight("DELETE", "authorization")] == [200, 400]
    assert preflight("GET", "x-other") == 400
    assert [ask(guard, "/", "GET", page).status, ask(guard, "/", "POST", page).status] == [200, 403]
    assert ask(guard, "/", "POST").status == 200
