"""The identity that a client's properties define, for each mechanism."""

from __future__ import annotations

import json
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Callable
from typing import Any

import pytest

from credentials.bearer_source import BearerSource
from credentials.errors import AuthenticationError, CredentialsError
from credentials.jaas import OAUTHBEARER, PLAIN, SCRAM
from credentials.sasl_login import SaslLogin
from credentials.sasl_properties import SaslProperties
from protocol.sasl.oauthbearer import decode_bearer
from protocol.sasl.scram import as_text

ALLOWED = "org.apache.kafka.sasl.oauthbearer.allowed.urls"
URL = "sasl.oauthbearer.token.endpoint.url"


def no_file(path: str) -> bytes:
    raise FileNotFoundError(path)


def login(
    mechanism: str, jaas: str | None, read: Callable[[str], bytes] = no_file, now: list[int] | None = None, **other: str
) -> SaslLogin:
    properties = {name.replace("_", "."): text for name, text in other.items()}
    if jaas is not None:
        properties["sasl.jaas.config"] = jaas
    times = [1_000_000] if now is None else now
    return SaslLogin(SaslProperties(properties, read), mechanism, lambda: b"0123456789abcdef", lambda: times[0])


def test_names_and_passwords() -> None:
    for module in (PLAIN, SCRAM):
        plain = login("PLAIN", f'{module} required username="alice" password="secret";')
        assert plain.is_ready
        assert plain.client("host").respond(b"") == b"\0alice\0secret"
        scram = login("SCRAM-SHA-256", f'{module} required username="alice" password="secret";')
        first, second = (scram.client("host").respond(b"") for _ in range(2))
        assert first == second == f"n,,n=alice,r={as_text(b'0123456789abcdef')}".encode()
    token = login("SCRAM-SHA-512", f'{SCRAM} required username="id" password="hmac" tokenauth="true";')
    assert (token.client("host").respond(b"") or b"").endswith(b",tokenauth=true")


def test_a_client_of_a_jaas_file() -> None:
    def read(path: str) -> bytes:
        assert path == "/etc/jaas.conf"
        return f"KafkaClient {{ {PLAIN} required username=a password=b; }};".encode()

    properties = {"java.security.auth.login.config": "/etc/jaas.conf"}
    made = SaslLogin(SaslProperties(properties, read), "PLAIN")
    assert made.client("host").respond(b"") == b"\0a\0b"
    with pytest.raises(CredentialsError, match=r"login\.config: /etc/jaas\.conf cannot be read"):
        SaslLogin(SaslProperties(properties, no_file), "PLAIN")


@pytest.mark.parametrize(
    ("settings", "why"),
    [
        ({}, None),
        ({"allowed": f"{SCRAM}, {PLAIN}"}, None),
        ({"allowed": f" {PLAIN} ", "disallowed": PLAIN}, None),
        ({"disallowed": SCRAM}, None),
        ({"allowed": SCRAM}, f"{PLAIN} is not allowed: add it to org.apache.kafka.allowed.login.modules"),
        ({"allowed": ""}, "is not allowed"),
        ({"disallowed": f"{SCRAM},{PLAIN}"}, "disallowed.login.modules names it"),
    ],
)
def test_the_operator_says_which_login_modules_are_allowed(settings: dict[str, str], why: str | None) -> None:
    """As Java's system properties do for Apache Kafka, wherever the module stands."""
    keys = {f"org.apache.kafka.{name}.login.modules": text for name, text in settings.items()}
    module = f"{PLAIN} required username=a password=b;"
    in_file = {"java.security.auth.login.config": "/etc/jaas.conf"}
    for properties in ({"sasl.jaas.config": module}, in_file):
        made = SaslProperties(properties | keys, lambda path: f"KafkaClient {{ {module} }};".encode())
        if why is None:
            assert made.module("PLAIN").name == PLAIN
        else:
            with pytest.raises(CredentialsError, match=why):
                made.module("PLAIN")


@pytest.mark.parametrize(
    ("mechanism", "jaas", "why"),
    [
        ("PLAIN", None, "PLAIN needs a login module"),
        ("PLAIN", f"{PLAIN} required;", "username and password"),
        ("SCRAM-SHA-256", f'{SCRAM} required username="alice" password="";', "neither may be empty"),
        ("PLAIN", f"{OAUTHBEARER} required;", "PLAIN needs"),
        ("DIGEST-MD5", None, "there is no SASL mechanism DIGEST-MD5"),
        ("OAUTHBEARER", f"{OAUTHBEARER} required;", "unsecuredLoginStringClaim_sub"),
        ("OAUTHBEARER", f"{OAUTHBEARER} required unsecuredLoginNumberClaim_exp=x;", "cannot be chosen"),
        ("OAUTHBEARER", f"{OAUTHBEARER} required unsecuredLoginExtension_trace-id=x;", "extension trace-id"),
    ],
)
def test_missing_settings_are_reported(mechanism: str, jaas: str | None, why: str) -> None:
    with pytest.raises(CredentialsError, match=why):
        login(mechanism, jaas)


def claims_of(token: str) -> Any:
    return json.loads(urlsafe_b64decode(token.split(".")[1] + "=="))


def test_tokens_of_its_own() -> None:
    options = (
        'unsecuredLoginStringClaim_sub="alice" unsecuredLoginListClaim_scope=",a,b" unsecuredLoginNumberClaim_n="5" '
        'unsecuredLoginExtension_traceId="7" unsecuredLoginLifetimeSeconds="60"'
    )
    made = login("OAUTHBEARER", f"{OAUTHBEARER} required {options};")
    assert not made.is_ready
    message = decode_bearer(made.client("host").respond(b"") or b"")
    assert made.is_ready
    assert message.extensions == {"traceId": "7"}
    assert claims_of(message.token) == {"sub": "alice", "scope": ["a", "b"], "n": 5.0, "exp": 1060, "iat": 1000}


def a_token(expires_s: float) -> bytes:
    return b"e30." + urlsafe_b64encode(json.dumps({"exp": expires_s}).encode()).rstrip(b"=") + b".x\n"


def test_a_refresh_factor_that_is_no_number_is_named() -> None:
    properties = {"sasl.login.refresh.window.factor": "0,8"}
    with pytest.raises(CredentialsError, match=r"window\.factor must be a number, not '0,8'"):
        BearerSource(SaslProperties(properties, lambda _: b""), lambda: 0)


def test_tokens_of_a_file_are_read_again_in_time() -> None:
    now, files = [1_000_000], {"/run/token": a_token(1100)}

    def read(path: str) -> bytes:
        if path not in files:
            raise FileNotFoundError(path)
        return files[path]

    properties = {
        "sasl.jaas.config": f"{OAUTHBEARER} required extension_a=b;",
        URL: "file:///run/token",
        ALLOWED: "file:///run/token",
    }
    source = BearerSource(SaslProperties(properties, read), lambda: now[0])
    first = source.token()
    assert (first, source.extensions) == (a_token(1100).decode().strip(), {"a": "b"})
    files["/run/token"] = a_token(1200)
    now[0] += 79_000
    assert source.token() == first
    now[0] += 1_000
    second = source.token()
    assert second == a_token(1200).decode().strip()
    files.clear()
    now[0] = 1_199_000
    assert source.token() == second  # The token is used until it expires if there is no other.
    now[0] = 1_200_000
    with pytest.raises(AuthenticationError, match="no token to log in with"):
        source.token()
    with pytest.raises(CredentialsError, match="is not allowed"):
        BearerSource(SaslProperties(properties | {ALLOWED: "file:///run"}, read), lambda: now[0])


def test_a_token_that_is_no_jwt_is_read_from_its_file_at_each_login() -> None:
    files = {"/run/token": b"not a token"}
    properties = {
        "sasl.jaas.config": f"{OAUTHBEARER} required;",
        URL: "file:///run/token",
        ALLOWED: "file:///run/token",
    }
    source = BearerSource(SaslProperties(properties, files.__getitem__), lambda: 0)
    with pytest.raises(AuthenticationError, match="must contain one token"):
        source.token()
    for content, token in ((b"\xef\xbb\xbfaHR0cHM6Ly9r_-\r\n", "aHR0cHM6Ly9r_-"), (b"a.b", "a.b"), (b"", "a.b")):
        files["/run/token"] = content  # The file is empty for a moment while a script rewrites it.
        assert source.token() == token
