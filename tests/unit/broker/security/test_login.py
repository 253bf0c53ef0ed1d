"""Authentication and re-authentication of a client on a SASL listener."""

from __future__ import annotations

import pytest

from broker.metadata.image import MetadataImage
from broker.security.login import Login, LoginFailedError, Session
from broker.security.sasl_config import SaslListenerConfig
from broker.security.scram_arguments import credential_record
from broker.security.tokens import TokenSecret
from credentials.errors import CredentialsError
from credentials.exchange import ScramClient, ScramLogin
from credentials.jaas import PLAIN, SCRAM
from protocol.errors import ErrorCode
from protocol.metadata.security import DelegationTokenRecord
from protocol.sasl.plain import encode_plain
from protocol.sasl.scram import MECHANISMS
from tests.support.clock import ManualClock
from tests.support.controller import image_of
from tests.unit.broker.security.login_context import surroundings

PASSWORDS = f'{PLAIN} required username="broker" password="b" user_alice="a" user_bob="b";'
PROPERTIES = {
    "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256, SCRAM-SHA-512",
    "plain.sasl.jaas.config": PASSWORDS,
    "delegation.token.secret.key": "the secret",
}


class Bench:
    def __init__(self, image: MetadataImage | None = None, **properties: str) -> None:
        self.clock = ManualClock()
        self.image = image_of() if image is None else image
        given = PROPERTIES | {name.replace("_", "."): text for name, text in properties.items()}
        self.demands = SaslListenerConfig("EXTERNAL", given, self.read, surroundings(self.clock, lambda: self.image))

    def read(self, path: str) -> bytes:
        if path != "/etc/jaas.conf":
            raise FileNotFoundError(path)
        return f"external.KafkaServer {{ {PLAIN} required user_carol=c; }};".encode()

    def login(self, before: Session | None = None) -> Login:
        login = self.demands.login(before)
        assert login is not None
        return login

    def by_plain(self, name: str, password: str, before: Session | None = None) -> tuple[Session | None, int]:
        login = self.login(before)
        assert login.handshake("PLAIN", 1) == ErrorCode.NONE
        answer = login.authenticate(encode_plain(name, password))
        return answer.session, answer.lifetime_ms

    def by_scram(
        self, mechanism: str, name: str, password: str, *, is_token: bool = False
    ) -> tuple[Session | None, int]:
        login = self.login()
        assert login.handshake(mechanism, 1) == ErrorCode.NONE
        client = ScramClient(ScramLogin(MECHANISMS[mechanism], name, password, is_token=is_token), "client")
        token = client.respond(b"")
        while token is not None:
            answer = login.authenticate(token)
            token = client.respond(answer.token)
        return answer.session, answer.lifetime_ms


def test_sasl_handshakes() -> None:
    bench = Bench()
    assert bench.demands.mechanisms == ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
    login = bench.login()
    assert login.handshake("GSSAPI", 1) == ErrorCode.UNSUPPORTED_SASL_MECHANISM
    assert not login.has_handshake
    assert login.handshake("PLAIN", 0) == ErrorCode.NONE
    assert login.takes_tokens
    assert login.handshake("PLAIN", 1) == ErrorCode.ILLEGAL_SASL_STATE


def test_a_login_without_expiry() -> None:
    assert Bench().by_plain("alice", "a") == (Session("PLAIN", "User:alice", 100.0), 0)
    with pytest.raises(LoginFailedError) as failure:
        Bench().by_plain("alice", "b")
    assert "Invalid username or password" in failure.value.client_message


def test_users_outside_ascii() -> None:
    """Each is known by the name that was sent, as in Kafka."""
    bench = Bench(plain_sasl_jaas_config=f'{PLAIN} required user_jos\u00e9="\u20ac" user_jos\u00c3\u00a9b="b";')
    for name, password in (("jos\u00e9", "\u20ac"), ("jos\u00c3\u00a9", "\u00e2\u0082\u00ac")):
        session, _ = bench.by_plain(name, password)
        assert session is not None and session.principal == f"User:{name}"


def test_users_who_cannot_log_in(caplog: pytest.LogCaptureFixture) -> None:
    bench = Bench(plain_sasl_jaas_config=f'{PLAIN} required user_alice="" user_="b" user_bob="b";')
    assert "'alice' of PLAIN has no password" in caplog.text and "'' of PLAIN has no name" in caplog.text
    for name, password in (("alice", ""), ("", "b")):
        with pytest.raises(LoginFailedError):
            bench.by_plain(name, password)
    assert "bob" not in caplog.text


def test_a_login_that_must_be_renewed() -> None:
    bench = Bench(connections_max_reauth_ms="60000")
    before, lifetime_ms = bench.by_plain("alice", "a")
    assert (before, lifetime_ms) == (Session("PLAIN", "User:alice", 100.0, 160.0), 60000)
    bench.clock.now_s += 50
    renewed = Session("PLAIN", "User:alice", 150.0, 210.0, is_renewed=True)
    assert bench.by_plain("alice", "a", before) == (renewed, 60000)
    assert bench.demands.login(renewed) is None  # It was renewed just now.
    with pytest.raises(LoginFailedError, match="of User:alice cannot be renewed by User:bob"):
        bench.by_plain("bob", "b", before)
    other = bench.login(before)
    assert other.handshake("SCRAM-SHA-256", 1) == ErrorCode.NONE
    with pytest.raises(LoginFailedError, match="by PLAIN cannot be renewed by SCRAM-SHA-256"):
        other.authenticate(b"")


def test_users_of_the_metadata() -> None:
    record = credential_record("SCRAM-SHA-256=[name=alice,password=secret]", b"0123456789abcdef")
    bench = Bench(image_of((record, 0)))
    session, _ = bench.by_scram("SCRAM-SHA-256", "alice", "secret")
    assert session is not None and session.principal == "User:alice"
    for name, password in (("alice", "Secret"), ("bob", "secret")):
        with pytest.raises(LoginFailedError) as failure:
            bench.by_scram("SCRAM-SHA-256", name, password)
        assert failure.value.client_message == (
            "Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256"
        )


def test_only_a_failed_proof_speaks_against_a_user() -> None:
    """A login that times out before it would otherwise be reported as a wrong password."""
    bench = Bench(image_of((credential_record("SCRAM-SHA-256=[name=alice,password=secret]", b"0123456789abcdef"), 0)))
    login = bench.login()
    login.handshake("SCRAM-SHA-256", 1)
    client = ScramClient(ScramLogin(MECHANISMS["SCRAM-SHA-256"], "alice", "wrong"), "client")
    proof = client.respond(login.authenticate(client.respond(b"")).token)
    assert login.find_known_user("alice".__eq__) is None
    with pytest.raises(LoginFailedError):
        login.authenticate(proof)
    assert login.find_known_user("alice".__eq__) == "alice"


def test_an_unknown_user_looks_the_same_on_every_node() -> None:
    record = credential_record("SCRAM-SHA-512=[name=alice,password=secret,iterations=8192]", b"0123456789abcdef")

    def first_answer(bench: Bench, name: str) -> bytes:
        login = bench.login()
        login.handshake("SCRAM-SHA-512", 1)
        return login.authenticate(f"n,,n={name},r=client".encode()).token.partition(b",")[2]

    one, other = Bench(image_of((record, 0))), Bench(image_of((record, 0)))
    other.demands.server("SCRAM-SHA-512")
    answers = {name: first_answer(one, name) for name in ("alice", "bob", "carol")}
    assert answers == {name: first_answer(other, name) for name in answers}
    assert len(set(answers.values())) == 3
    assert all(answer.endswith(b",i=8192") for answer in answers.values())
    assert len({len(answer) // 4 for answer in answers.values()}) == 1


def test_delegation_tokens() -> None:
    expires_ms = ManualClock().wall_ms() + 5000
    token = DelegationTokenRecord(
        owner="User:alice",
        requester="User:bob",
        max_timestamp=expires_ms,
        expiration_timestamp=expires_ms,
        token_id="id",
    )
    bench = Bench(image_of((token, 0)))
    password = TokenSecret("the secret").password_of("id")
    for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
        session, lifetime_ms = bench.by_scram(mechanism, "id", password, is_token=True)
        expected = Session(mechanism, "User:alice", 100.0, 105.0, is_by_token=True, credential=session.credential)
        assert (session, lifetime_ms) == (expected, 5000)
        assert (session.credential.name, session.credential.is_token) == ("id", True)
    for name, shown, is_token in (("id", password, False), ("id", "x", True), ("other", password, True)):
        with pytest.raises(LoginFailedError):
            bench.by_scram("SCRAM-SHA-256", name, shown, is_token=is_token)
    bench.clock.now_s += 6
    with pytest.raises(LoginFailedError):
        bench.by_scram("SCRAM-SHA-256", "id", password, is_token=True)


def test_passwords_in_a_jaas_file() -> None:
    bench = Bench(plain_sasl_jaas_config=PASSWORDS)
    with pytest.raises(LoginFailedError):
        bench.by_plain("carol", "c")
    properties = {
        "sasl.enabled.mechanisms": "PLAIN",
        "java.security.auth.login.config": "/etc/jaas.conf",
        # As in Kafka, this one applies to no listener.
        "sasl.jaas.config": PASSWORDS,
    }
    bench.demands = SaslListenerConfig("EXTERNAL", properties, bench.read, surroundings(bench.clock))
    assert bench.by_plain("carol", "c")[0] is not None


@pytest.mark.parametrize(
    ("properties", "why"),
    [
        ({"sasl_enabled_mechanisms": ""}, "is empty"),
        ({"sasl_enabled_mechanisms": "DIGEST-MD5"}, "DIGEST-MD5 is none of PLAIN"),
        (
            {"plain_sasl_jaas_config": f"{SCRAM} required;"},
            "listener.name.external.plain.sasl.jaas.config: PLAIN needs",
        ),
        ({"plain_sasl_jaas_config": "org.example.X required;"}, "org.example.X is not served"),
        ({"plain_sasl_server_callback_handler_class": "org.example.X"}, "Java classes are not loaded"),
        ({"connections_max_reauth_ms": "soon"}, "connections.max.reauth.ms = soon"),
    ],
)
def test_settings_that_prevent_a_start(properties: dict[str, str], why: str) -> None:
    with pytest.raises(CredentialsError) as refusal:
        Bench(None, **properties)
    assert why in str(refusal.value)
