"""SASL at the byte level: requests of old and unusual clients, and session expiry."""

from __future__ import annotations

import asyncio
import json
import re
import struct
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from unittest.mock import patch

import jwt
import pytest
from confluent_kafka.admin import AdminClient
from cryptography.hazmat.primitives.asymmetric import rsa
from jwt.algorithms import RSAAlgorithm

from broker.environment.environment import SystemClock
from credentials.jwt_keys import wrap_key
from protocol.errors import ErrorCode
from protocol.sasl.oauthbearer import encode_bearer
from protocol.sasl.plain import encode_plain
from tests.kafka.conformance.client import KEYS, Connection, ConnectionClosedError, framed
from tests.support.clock import ManualClock
from tests.support.node import BarnabasNode, running_node
from tests.support.node_in_memory import Life, LoopbackMachine
from tests.support.waiting import DEADLINE_S, Deadline, wait_until

MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule required"
BEARER_MODULE = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"
SESSION_MS = 400
PROPERTIES = {
    "listeners": "CLIENTS://127.0.0.1:0,BRIEF://127.0.0.1:0,OPEN://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
    "listener.security.protocol.map": "CLIENTS:SASL_PLAINTEXT,BRIEF:SASL_PLAINTEXT,OPEN:PLAINTEXT,CONTROLLER:PLAINTEXT",
    "inter.broker.listener.name": "OPEN",
    "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256",
    "listener.name.clients.plain.sasl.jaas.config": f'{MODULE} user_alice="a" user_bob="b";',
    "listener.name.brief.plain.sasl.jaas.config": f'{MODULE} user_alice="a" user_bob="b";',
    "listener.name.brief.plain.connections.max.reauth.ms": str(SESSION_MS),
}
ALICE, BOB = encode_plain("alice", "a"), encode_plain("bob", "b")


@pytest.fixture(scope="module")
def ports(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, int]]:
    with running_node(tmp_path_factory.mktemp("node"), PROPERTIES) as node:
        yield ports_of(node)


def ports_of(node: BarnabasNode) -> dict[str, int]:
    return {name: int(port) for name, port in re.findall(r"(\w+)://127\.0\.0\.1:([1-9]\d*)", node.log_text())}


class Client(Connection):
    def ask(self, api: str, version: int, **values: object) -> dict[str, object]:
        return self.receive(api, version, self.send(api, version, values))

    def log_in(self, token: bytes, mechanism: str = "PLAIN") -> tuple[object, object]:
        assert self.ask("SaslHandshake", 1, mechanism=mechanism)["error_code"] == 0
        answer = self.ask("SaslAuthenticate", 2, auth_bytes=token)
        return answer["error_code"], answer["session_lifetime_ms"]

    @property
    def is_served(self) -> bool:
        return self.ask("ListGroups", 0)["error_code"] == 0

    @property
    def is_closed(self) -> bool:
        try:
            self.receive_raw()
        except ConnectionClosedError:
            return True
        return False


def test_sasl_tokens_without_request_headers_are_accepted(ports: dict[str, int]) -> None:
    client = Client(ports["CLIENTS"])
    assert client.ask("SaslHandshake", 0, mechanism="PLAIN") == {
        "error_code": 0,
        "mechanisms": ["PLAIN", "SCRAM-SHA-256"],
    }
    client.send_raw(framed(ALICE))
    assert client.receive_raw() == b""
    assert client.is_served
    wrong = Client(ports["CLIENTS"])
    wrong.ask("SaslHandshake", 0, mechanism="PLAIN")
    wrong.send_raw(framed(encode_plain("alice", "b")))
    assert wrong.is_closed


@pytest.mark.parametrize("api", ["Metadata", "Produce", "SaslAuthenticate", "CreateTopics"])
def test_nothing_is_served_before_authentication(ports: dict[str, int], api: str) -> None:
    client = Client(ports["CLIENTS"])
    assert client.ask("ApiVersions", 3, client_software_name="a", client_software_version="1")["error_code"] == 0
    client.send_body(KEYS[api], 1, b"\0" * 64)
    assert client.is_closed


def test_an_unsupported_mechanism_is_rejected(ports: dict[str, int]) -> None:
    client, began_s = Client(ports["CLIENTS"]), time.monotonic()
    answer = client.ask("SaslHandshake", 1, mechanism="GSSAPI")
    assert answer == {"error_code": ErrorCode.UNSUPPORTED_SASL_MECHANISM, "mechanisms": ["PLAIN", "SCRAM-SHA-256"]}
    assert time.monotonic() - began_s >= 0.098  # uvloop's timers count whole milliseconds, and can be early.
    assert client.is_closed


def test_requests_pipelined_after_a_failed_login_are_not_served(ports: dict[str, int]) -> None:
    client = Client(ports["CLIENTS"])
    client.ask("SaslHandshake", 1, mechanism="PLAIN")
    login = client.send("SaslAuthenticate", 2, {"auth_bytes": BOB[:-1] + b"x"})
    client.send("ListGroups", 0, {})
    answer = client.receive("SaslAuthenticate", 2, login)
    assert answer["error_code"] == ErrorCode.SASL_AUTHENTICATION_FAILED
    assert client.is_closed


def test_large_frames_require_authentication(ports: dict[str, int]) -> None:
    client = Client(ports["CLIENTS"])
    client.send_raw(struct.pack(">i", 512 * 1024 + 1))
    assert client.is_closed
    client = Client(ports["CLIENTS"])
    assert client.log_in(ALICE) == (0, 0)
    client.send_raw(struct.pack(">i", 512 * 1024 + 1))
    client.socket.settimeout(0.2)
    with pytest.raises(TimeoutError):
        client.receive_raw()


def with_brief_session(use: Callable[[Client, ManualClock], None]) -> None:
    with_manual_clock(lambda _, port, clock: use(Client(port), clock))


def with_manual_clock(use: Callable[[Life, int, ManualClock], None]) -> None:
    """Runs a node whose clock moves only when the test moves it. The port is that of the brief sessions."""
    clock = ManualClock()
    is_manual = False

    def monotonic() -> float:
        return clock.now_s if is_manual else max(clock.now_s, time.monotonic())

    async def work(life: Life) -> None:
        nonlocal is_manual
        clock.now_s = time.monotonic()
        is_manual = True
        (port,) = (each.port for each in life.node.endpoints if each.listener_name == "BRIEF")
        await asyncio.to_thread(use, life, port, clock)
        is_manual = False

    clock.now_s = time.monotonic()
    with patch.object(SystemClock, "monotonic", staticmethod(monotonic)):
        LoopbackMachine(PROPERTIES).run(work)


def test_an_expired_session_is_closed_at_the_next_request() -> None:
    def use(client: Client, clock: ManualClock) -> None:
        assert client.log_in(ALICE) == (0, SESSION_MS)
        assert client.is_served
        clock.now_s += SESSION_MS / 1000 + 0.05
        client.send("ListGroups", 0, {})
        assert client.is_closed

    with_brief_session(use)


def test_api_versions_is_refused_after_the_handshake(ports: dict[str, int]) -> None:
    client = Client(ports["CLIENTS"])
    assert client.ask("SaslHandshake", 1, mechanism="PLAIN")["error_code"] == ErrorCode.NONE
    assert client.ask("ApiVersions", 0)["error_code"] == ErrorCode.ILLEGAL_SASL_STATE
    assert client.is_closed


def test_reauthentication_extends_a_session() -> None:
    def use(client: Client, clock: ManualClock) -> None:
        client.log_in(ALICE)
        clock.now_s += SESSION_MS / 1000 + 0.05
        assert client.log_in(ALICE) == (
            0,
            SESSION_MS,
        )  # This is how a client with an expired session authenticates again.
        assert client.is_served
        # Reauthentication is rate-limited.
        assert client.ask("SaslHandshake", 1, mechanism="PLAIN")["error_code"] == ErrorCode.ILLEGAL_SASL_STATE
        assert client.is_served

    with_brief_session(use)


def test_librdkafka_keeps_its_connection_by_reauthenticating(monkeypatch: pytest.MonkeyPatch) -> None:
    # librdkafka follows the real clock, so it may renew twice while the node's clock stands still.
    monkeypatch.setattr("broker.security.sasl_config.RENEWAL_PAUSE_S", 0)
    session_s = SESSION_MS / 1000
    login = {"sasl.mechanism": "PLAIN", "sasl.username": "alice", "sasl.password": "a"}

    def use(life: Life, port: int, clock: ManualClock) -> None:
        server = life.node.broker.server
        admin = AdminClient({"bootstrap.servers": f"127.0.0.1:{port}", "security.protocol": "sasl_plaintext", **login})
        first_seen_s, deadline = {}, Deadline()

        def list_authenticated():
            return [each for each in list(server.connections) if each.login.session is not None]

        while True:
            assert admin.list_topics(timeout=DEADLINE_S).brokers
            ages_s = [clock.now_s - first_seen_s.setdefault(each, clock.now_s) for each in list_authenticated()]
            if max(ages_s, default=0) > 2 * session_s:
                break
            deadline.check("no connection outlives two sessions")
            clock.now_s += 0.75 * session_s
            wait_until(
                lambda: all(each.login.session.began_s == clock.now_s for each in list_authenticated()), "a renewal"
            )
        assert server.renewed_logins["BRIEF"] >= 3
        assert (server.expired_sessions, server.failed_reauthentications.total()) == (0, 0)

    with_manual_clock(use)


def test_reauthentication_cannot_change_the_principal(ports: dict[str, int]) -> None:
    client = Client(ports["CLIENTS"])
    client.log_in(ALICE)
    assert client.log_in(BOB) == (ErrorCode.SASL_AUTHENTICATION_FAILED, 0)
    assert client.is_closed
    client = Client(ports["CLIENTS"])
    client.log_in(ALICE)
    assert client.log_in(b"n,,n=alice,r=abc", "SCRAM-SHA-256") == (ErrorCode.SASL_AUTHENTICATION_FAILED, 0)


def test_sasl_requests_are_rejected_on_a_listener_without_sasl(ports: dict[str, int]) -> None:
    client = Client(ports["OPEN"])
    assert client.ask("SaslHandshake", 1, mechanism="PLAIN")["error_code"] == ErrorCode.ILLEGAL_SASL_STATE
    assert client.ask("SaslAuthenticate", 2, auth_bytes=ALICE)["error_code"] == ErrorCode.ILLEGAL_SASL_STATE
    assert client.is_served


@pytest.mark.extended
@pytest.mark.parametrize("version", [0, 1])
def test_tokens_are_not_accepted_before_the_issuers_keys_are_loaded(tmp_path: Path, version: int) -> None:
    keys, key = tmp_path / "keys.json", rsa.generate_private_key(public_exponent=65537, key_size=2048)
    properties = PROPERTIES | {
        "listener.name.clients.sasl.enabled.mechanisms": "OAUTHBEARER",
        "listener.name.clients.oauthbearer.sasl.jaas.config": f"{BEARER_MODULE};",
        "sasl.oauthbearer.jwks.endpoint.url": f"file://{keys}",
        "org.apache.kafka.sasl.oauthbearer.allowed.urls": f"file://{keys}",
    }

    def begin(subject: str = "alice") -> Client:
        """Sends a token after a handshake. An old client sends it without a header."""
        now_s = int(time.time())
        claims = {"sub": subject, "iat": now_s, "exp": now_s + 60}
        token = encode_bearer(jwt.encode(claims, wrap_key(key, "RS256"), "RS256"), {})
        client = Client(ports_of(node)["CLIENTS"])
        assert client.ask("SaslHandshake", version, mechanism="OAUTHBEARER")["error_code"] == 0
        if version == 0:
            client.send_raw(framed(token))
        else:
            client.send("SaslAuthenticate", 2, {"auth_bytes": token})
        return client

    with running_node(tmp_path / "node", properties) as node:
        assert begin().is_closed  # The node sends no response, so the client may retry.
        keys.write_text(json.dumps({"keys": [RSAAlgorithm.to_jwk(key.public_key(), as_dict=True)]}))
        time.sleep(0.15)
        client = begin()
        client.receive_raw()
        assert client.is_served
        client = begin(subject="")
        client.receive_raw()
        client.send("ListGroups", 0, {})  # This client ignores the error in the response.
        assert client.is_closed
        # The log is written by a thread of its own.
        said = "cannot be read", "its claim sub has no name"
        wait_until(lambda: all(text in node.log_text() for text in said), "the log says why")
