"""Exchanges of both sides by each mechanism, and those that must fail."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from broker.security.mechanisms import (
    BearerServer,
    CredentialsRejectedError,
    Identity,
    InvalidTokenError,
    PlainServer,
    SaslServer,
    ScramSecret,
    ScramServer,
)
from credentials.errors import AuthenticationError
from credentials.exchange import BearerClient, PlainClient, ScramClient, ScramLogin
from credentials.outgoing import SaslClient
from protocol.sasl import scram
from protocol.sasl.plain import encode_plain
from protocol.sasl.scram import SCRAM_SHA_256, SCRAM_SHA_512, ScramMechanism

SALT = b"salt"


def secret_of(mechanism: ScramMechanism, name: str = "alice", password: str = "pencil") -> ScramSecret:
    keys = scram.keys_of(mechanism, scram.salted_password(mechanism, password, SALT, 4096))
    return ScramSecret(Identity(name), SALT, keys.stored_key, keys.server_key, 4096)


def log_in(client: SaslClient, server: SaslServer) -> Identity | None:
    token = client.respond(b"")
    while token is not None:
        token = client.respond(server.evaluate(token))
    return server.identity


@pytest.mark.parametrize("mechanism", [SCRAM_SHA_256, SCRAM_SHA_512])
def test_scram_accepts_only_the_right_password(mechanism: ScramMechanism) -> None:
    secret = secret_of(mechanism)
    login = ScramLogin(mechanism, "alice", "pencil")
    for nonce in ("one", "two"):
        server = ScramServer(mechanism, lambda _, name, is_token: secret, nonce)
        assert log_in(ScramClient(login, "client"), server) == Identity("alice")
    wrong = ScramClient(ScramLogin(mechanism, "alice", "crayon"), "client")
    with pytest.raises(CredentialsRejectedError) as refusal:
        log_in(wrong, ScramServer(mechanism, lambda _, name, is_token: secret, "one"))
    assert refusal.value.client_message is None
    assert "hidden" in repr(secret)


def exchange(change: Callable[[bytes], bytes], secret: ScramSecret | None = None) -> ScramServer:
    """Changes the client's last message."""
    made = secret or secret_of(SCRAM_SHA_256)
    server = ScramServer(SCRAM_SHA_256, lambda _, name, is_token: made, "server")
    client = ScramClient(ScramLogin(SCRAM_SHA_256, "alice", "pencil"), "client")
    first = client.respond(b"")
    assert first is not None
    last = client.respond(server.evaluate(first))
    assert last is not None
    server.evaluate(change(last))
    return server


@pytest.mark.parametrize(
    "change",
    [
        lambda last: last.replace(b"r=clientserver", b"r=client"),
        lambda last: last.replace(b"r=clientserver", b"r=otherserver"),
        lambda last: last.replace(b"r=clientserver", b"r=xclientserver"),
        lambda last: last.replace(b"c=biws", b"c=eSws"),
        lambda last: last[:-5] + b"AAAA=",
        lambda last: b"",
    ],
)
def test_scram_with_a_last_message_of_another_exchange(change: Callable[[bytes], bytes]) -> None:
    """The server that did not check the nonce is CVE-2024-56128."""
    assert exchange(bytes).identity == Identity("alice")
    with pytest.raises(CredentialsRejectedError):
        exchange(change)


def test_scram_for_an_unknown_user_fails_only_at_the_end() -> None:
    nobody = secret_of(SCRAM_SHA_256)._replace(identity=None)
    with pytest.raises(CredentialsRejectedError, match="unknown, or a wrong password"):
        exchange(bytes, nobody)


def test_scram_accepts_no_message_after_its_end() -> None:
    server = exchange(bytes)
    with pytest.raises(CredentialsRejectedError):
        server.evaluate(b"n,,n=alice,r=abc")


def test_scram_of_an_older_librdkafka() -> None:
    """It has its own nonce twice, which Kafka's servers took until 4.0."""
    server = ScramServer(SCRAM_SHA_256, lambda _, name, is_token: secret_of(SCRAM_SHA_256), "server")
    first = scram.client_first("alice", "client")
    answer = server.evaluate((first.header + first.bare).encode()).decode()
    unproved = scram.without_proof(first.header, "clientclientserver")
    salted = scram.salted_password(SCRAM_SHA_256, "pencil", SALT, 4096)
    signed = scram.auth_message(first.bare, answer, unproved)
    server.evaluate(scram.client_final(unproved, scram.client_proof(SCRAM_SHA_256, salted, signed)))
    assert server.identity == Identity("alice")


def test_a_user_cannot_act_as_another_user() -> None:
    """CVE-2017-12610."""
    plain = PlainServer({"alice": "a", "bob": "b"})
    with pytest.raises(CredentialsRejectedError, match="alice asks to be bob"):
        plain.evaluate(b"bob\0alice\0a")
    server = ScramServer(SCRAM_SHA_256, lambda _, name, is_token: secret_of(SCRAM_SHA_256), "server")
    with pytest.raises(CredentialsRejectedError, match="alice asks to be bob"):
        server.evaluate(b"n,a=bob,n=alice,r=client")
    bearer = BearerServer(lambda token: Identity("alice"))
    with pytest.raises(CredentialsRejectedError, match="alice asks to be bob"):
        bearer.evaluate(b"n,a=bob,\x01auth=Bearer t\x01\x01")
    assert plain.identity is server.identity is bearer.identity is None


def test_plain_authentication() -> None:
    passwords = {"alice": "secret", "empty": ""}
    assert log_in(PlainClient("alice", "secret"), PlainServer(passwords)) == Identity("alice")
    assert PlainServer(passwords).evaluate(b"alice\0alice\0secret") == b""
    for name, password in (("alice", "Secret"), ("bob", "secret"), ("empty", "x"), ("empty", ""), ("", "secret")):
        with pytest.raises(CredentialsRejectedError) as refusal:
            PlainServer(passwords).evaluate(encode_plain(name, password))
        assert "ecret" not in f"{refusal.value}{refusal.value.client_message}"


def test_plain_outside_ascii() -> None:
    """Java reads property files as ISO-8859-1, others read UTF-8, and all of them have the same file."""
    passwords = {"alice": "p\u00e4ssword", "eve": "\udce4"}  # The last one comes from a variable that is not UTF-8.
    for password in ("p\u00e4ssword", "p\u00c3\u00a4ssword"):
        assert log_in(PlainClient("alice", password), PlainServer(passwords)) == Identity("alice")
    assert log_in(PlainClient("eve", "\u00e4"), PlainServer(passwords)) == Identity("eve")
    for password in ("password", "p\u00c3\u0083\u00c2\u00a4ssword", "p\ufffdssword"):
        with pytest.raises(CredentialsRejectedError):
            log_in(PlainClient("alice", password), PlainServer(passwords))


def test_a_bearer_token_that_is_refused() -> None:
    def validate(token: str) -> Identity:
        if token != "good":
            raise InvalidTokenError("bad", "insufficient_scope", "[kafka]")
        return Identity("alice", 5000)

    assert log_in(BearerClient("good", {}), BearerServer(validate)) == Identity("alice", 5000)
    server, client = BearerServer(validate), BearerClient("bad", {})
    refusal = server.evaluate(client.respond(b"") or b"")
    assert refusal == b'{"status":"insufficient_scope", "scope":"[kafka]"}'
    assert client.respond(refusal) == b"\x01"
    with pytest.raises(CredentialsRejectedError) as refused:
        server.evaluate(b"\x01")
    assert refused.value.client_message == refusal.decode()


def test_a_server_that_does_not_know_the_password() -> None:
    client = ScramClient(ScramLogin(SCRAM_SHA_256, "alice", "pencil"), "client")
    client.respond(b"")
    client.respond(b"r=clientserver,s=c2FsdA==,i=4096")
    with pytest.raises(AuthenticationError, match="does not know the password"):
        client.respond(b"v=AAAA")
    with pytest.raises(AuthenticationError):
        client.respond(b"")


@pytest.mark.parametrize(
    "answer",
    [
        b"",
        b"r=client,s=c2FsdA==,i=4096",
        b"r=other,s=c2FsdA==,i=4096",
        b"r=clientserver,s=c2FsdA==,i=4095",
        b"r=clientserver,s=c2FsdA==,i=100000000",
    ],
)
def test_a_server_that_would_weaken_the_login(answer: bytes) -> None:
    client = ScramClient(ScramLogin(SCRAM_SHA_256, "alice", "pencil"), "client")
    client.respond(b"")
    with pytest.raises(AuthenticationError):
        client.respond(answer)
