"""Sessions of a console with logins, and the login that it passes on to a registry."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest

from client.acls import Entry, Pattern, create_acls
from client.addresses import parse_addresses
from client.groups import commit
from client.produce import write_record
from client.schemas.access import Access, basic
from client.schemas.wire import framed
from client.settings import Settings
from client.topics import NewTopic
from client.users import NewPassword, alter_passwords
from gateway.console.serving import console_of
from gateway.http import logins
from gateway.http.sessions import ATTEMPTS_MAX
from protocol.acls import Operation, PatternType, Permission, ResourceType
from protocol.ids import TopicPartition
from protocol.records.record import Record
from protocol.sasl.scram import MECHANISMS
from tests.features.console import shop
from tests.features.console.conftest import Served
from tests.features.console.forms import ORIGIN, cookie_in, send
from tests.features.console.secured import PLAIN_PASSWORD, PLAIN_USER, WITHOUT_CREDENTIALS
from tests.features.console.tour import WITH_DATA
from tests.support.asgi import ask
from tests.support.waiting import wait_until


class RefusingRegistry(ThreadingHTTPServer):
    """Notes the login of each request."""

    def __init__(self) -> None:
        logins = self.logins = list[str | None]()

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                logins.append(self.headers["authorization"])
                self.send_response(403)
                self.end_headers()
                self.wfile.write(b'{"error_code": 40301, "message": "Not for you"}')

            def log_message(self, *_: Any) -> None:
                pass

        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"


@pytest.fixture
def registry() -> Iterator[RefusingRegistry]:
    with RefusingRegistry() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


def test_no_address_answers_without_a_session(served: Served) -> None:
    for address in (*WITH_DATA, "/topics/a/download", "/topics/a/records/0/0/value", "/logout"):
        for method in ("GET", "POST"):
            answer = ask(served.with_logins, address, method, {**ORIGIN, "cookie": "barnabas-console-session-8080=x"})
            assert answer.status == 403 or answer.headers["location"].startswith("/login?next=")


@pytest.mark.parametrize("to", ["//evil.example", "/%5Cevil.example", "https://evil.example", "/%09/evil.example"])
def test_a_login_leads_to_no_other_host(served: Served, to: str) -> None:
    answer = send(served.with_logins, f"/login?next={to}", user=PLAIN_USER, password=PLAIN_PASSWORD)
    location = answer.headers["location"]
    assert location[0] == "/" and location[1] not in "/\\\t"
    assert "HttpOnly" in answer.headers["set-cookie"] and "SameSite=lax" in answer.headers["set-cookie"]


def test_a_consumer_has_its_group_explained_without_an_acl_for_the_offsets_topic(served: Served) -> None:
    with served.connect() as client:
        shop.create(client, NewTopic("own", 1))
        commit(client, "own", {TopicPartition("own", 0): 0})
        entry = Entry(f"User:{PLAIN_USER}", "*", Operation.READ, Permission.ALLOW)
        for kind in (ResourceType.TOPIC, ResourceType.GROUP):
            create_acls(client, Pattern(kind, "own", PatternType.LITERAL), [entry])
    session = {"cookie": cookie_in(send(served.with_logins, "/login", user=PLAIN_USER, password=PLAIN_PASSWORD))}
    wait_until(lambda: ask(served.with_logins, "/group?id=own", headers=session).status == 200)
    assert "own is Empty" in ask(served.with_logins, "/group/explanation?id=own", headers=session).text


def test_a_session_ends_with_its_password(served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(logins, "GOOD_S", 0)
    with served.connect() as client:
        alter_passwords(client, "anna", {MECHANISMS["SCRAM-SHA-512"]: NewPassword("old", 4096)})
        wait_until(lambda: "anna" in ask(served.app, "/access/users").text)
        session = {"cookie": cookie_in(send(served.with_logins, "/login", user="anna", password="old"))}
        assert ask(served.with_logins, "/topics", headers=session).status == 200
        alter_passwords(client, "anna", {MECHANISMS["SCRAM-SHA-512"]: NewPassword("new", 4096)})
    wait_until(lambda: ask(served.with_logins, "/topics", headers=session).status == 303)


def test_guesses_at_the_own_password_are_limited_under_any_name(
    served: Served, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("gateway.http.sessions.ATTEMPTS_S", 3600)
    app = console_of(parse_addresses(served.bootstrap), Settings(), password="right")
    assert {send(app, "/login", user=str(each), password="wrong").status for each in range(ATTEMPTS_MAX)} == {403}
    assert send(app, "/login", password="right").status == 429


def test_the_registry_gets_the_users_login_and_never_the_consoles(served: Served, registry: RefusingRegistry) -> None:
    app = console_of(
        parse_addresses(served.for_users),
        WITHOUT_CREDENTIALS,
        has_logins=True,
        registry_url=registry.url,
        registry_access=Access().logged_in(basic("console", "its own")),
    )
    session = {"cookie": cookie_in(send(app, "/login", user=PLAIN_USER, password=PLAIN_PASSWORD))}
    answer = ask(app, "/schemas", headers=session)
    assert answer.status == 403 and "Not for you" in answer.text
    assert registry.logins == [basic(PLAIN_USER, PLAIN_PASSWORD)]


def test_only_a_record_with_the_magic_byte_wakes_the_registry(served: Served, registry: RefusingRegistry) -> None:
    app = console_of(parse_addresses(served.bootstrap), Settings(), registry_url=registry.url)
    with served.connect() as client:
        shop.create(client, NewTopic("mixed", 1, configs={"retention.ms": "-1"}))
        write_record(client, TopicPartition("mixed", 0), Record(0, 1, (7).to_bytes(8), b"text"))
        for each in ("/", "/topics", *(f"/topics/mixed{tab}" for tab in ("", "?q=x", "/records/0/0"))):
            assert ask(app, each).status == 200
        assert registry.logins == []
        write_record(client, TopicPartition("mixed", 0), Record(0, 1, None, framed(7, b"abc")))
    assert r"\x07abc" in ask(app, "/topics/mixed").text and len(registry.logins) == 1
    assert "Not for you" in ask(app, "/topics/mixed/records/0/1").text
