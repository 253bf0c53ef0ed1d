"""Validation of bearer tokens: signatures, times, audience, issuer, and key rotation."""

from __future__ import annotations

import asyncio
import json
from base64 import urlsafe_b64encode
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed448, rsa
from jwt.algorithms import ECAlgorithm, OKPAlgorithm, RSAAlgorithm

from broker.security import bearer_tokens
from broker.security.bearer_tokens import FILE_S, SignedTokens, UnsignedTokens, validator
from broker.security.mechanisms import AuthenticationPendingError, Identity, InvalidTokenError
from broker.security.signing_keys import COOL_DOWN_S
from credentials.errors import CredentialsError
from credentials.jaas import OAUTHBEARER
from credentials.jwt_keys import wrap_key
from credentials.sasl_properties import SaslProperties
from tests.support.clock import ManualClock
from tests.unit.broker.security.login_context import surroundings

URL = "file:///etc/keys.json"
RSA_KEY = rsa.generate_private_key(public_exponent=65537, key_size=2048)
EC_KEY = ec.generate_private_key(ec.SECP256R1())
ED448_KEY = ed448.Ed448PrivateKey.generate()
PROPERTIES = {
    "sasl.oauthbearer.jwks.endpoint.url": URL,
    "sasl.oauthbearer.expected.audience": "kafka, other",
    "sasl.oauthbearer.expected.issuer": "https://issuer",
    "org.apache.kafka.sasl.oauthbearer.allowed.urls": f"https://elsewhere , {URL}",
}


def public(key: Any, key_id: str, **other: str) -> dict[str, Any]:
    algorithm = RSAAlgorithm if isinstance(key, rsa.RSAPrivateKey) else ECAlgorithm
    return {**algorithm.to_jwk(key.public_key(), as_dict=True), "kid": key_id, **other}


class Issuer:
    """A set of keys in a file, and a listener that checks tokens by it."""

    def __init__(self, **properties: str) -> None:
        self.clock = ManualClock()
        self.keys = [public(RSA_KEY, "one"), public(EC_KEY, "two"), {"kty": "oct", "kid": "shared", "k": "c2VjcmV0"}]
        self.times_read = 0
        self.is_broken = False
        given = PROPERTIES | {name.replace("_", "."): text for name, text in properties.items()}
        tokens = validator(SaslProperties(given, self.read, "EXTERNAL"), surroundings(self.clock))
        assert isinstance(tokens, SignedTokens)
        self.check = tokens

    def read(self, path: str) -> bytes:
        assert path == "/etc/keys.json"
        self.times_read += 1
        return b"nothing" if self.is_broken else json.dumps({"keys": self.keys}).encode()

    def token(self, key: Any = RSA_KEY, key_id: str | None = "one", algorithm: str = "RS256", **claims: Any) -> str:
        now_s = self.clock.wall_ms() // 1000
        usual = {"sub": " alice ", "aud": ["kafka"], "iss": "https://issuer", "iat": now_s, "exp": now_s + 60}
        given = {name: value for name, value in (usual | claims).items() if value is not None}
        wrapped = None if key is None else wrap_key(key, algorithm)
        return jwt.encode(given, wrapped, algorithm, {} if key_id is None else {"kid": key_id})

    async def judge(self, token: str) -> Identity:
        """Checks a token, and once more if the keys have to be read for it."""
        try:
            return self.check(token)
        except AuthenticationPendingError as undecided:
            if undecided.ready is None:
                raise
            await undecided.ready
            return self.check(token)


async def loaded(**properties: str) -> Issuer:
    issuer = Issuer(**properties)
    await issuer.judge(issuer.token())
    return issuer


async def test_signed_tokens() -> None:
    issuer = await loaded()
    ends_ms = (issuer.clock.wall_ms() // 1000 + 60) * 1000
    assert issuer.check(issuer.token()) == Identity("alice", ends_ms)
    assert issuer.check(issuer.token(EC_KEY, "two", "ES256", scope=["a", "b"])) == Identity("alice", ends_ms)
    late = issuer.clock.wall_ms() // 1000 - 29
    assert issuer.check(issuer.token(exp=late, iat=late - 5)).name == "alice"


@pytest.mark.parametrize(
    ("claims", "why"),
    [
        ({"exp": 1_700_000_000}, "has expired"),
        ({"exp": None}, "exp"),
        ({"exp": 1e400}, "not numbers"),
        ({"iat": 1_900_000_000}, "has expired"),
        ({"iat": None}, "iat"),
        ({"nbf": 1_900_000_000}, "not valid yet"),
        ({"aud": "another"}, "Audience"),
        ({"aud": None}, "aud"),
        ({"iss": "https://another"}, "Issuer"),
        ({"iss": "https://issue"}, "Issuer"),
        ({"iss": "https://issuer/tenant"}, "Issuer"),
        ({"sub": None}, "has no name"),
        ({"sub": " "}, "has no name"),
        ({"sub": 5}, "has no name"),
        ({"scope": ["a", "a"]}, "scope"),
        ({"scope": [5]}, "scope"),
        ({"key": rsa.generate_private_key(public_exponent=65537, key_size=2048)}, "no key of the issuer"),
        ({"key": "secret", "key_id": "shared", "algorithm": "HS256"}, "no key of the issuer"),
        ({"key": "s" * 64, "algorithm": "HS256"}, "no key of the issuer"),
        ({"key": None, "algorithm": "none"}, "no key of the issuer"),
        ({"key_id": "three"}, "no key of the issuer"),
    ],
)
@pytest.mark.filterwarnings("ignore:The HMAC key is")
async def test_tokens_that_are_refused(claims: dict[str, Any], why: str) -> None:
    """CVE-2026-33557, CVE-2026-110985: a token without the issuer's signature is refused. CVE-2026-110952: so is a
    token of another issuer, or for another audience."""
    issuer = await loaded()
    with pytest.raises(InvalidTokenError, match=why):
        issuer.check(issuer.token(**claims))


async def test_malformed_tokens_are_refused() -> None:
    issuer = await loaded()
    whole = issuer.token()
    for text in ("", "a", "a.b.c", whole[:-8], whole.replace(".", ""), "." * 1000, "[" * 5000 + "..", "e30.e30.e30"):
        with pytest.raises(InvalidTokenError):
            issuer.check(text)


async def test_the_first_login_waits_for_the_keys() -> None:
    issuer = Issuer()
    first = [asyncio.ensure_future(issuer.judge(issuer.token())) for _ in range(3)]
    assert [identity.name for identity in await asyncio.gather(*first)] == ["alice"] * 3
    assert issuer.times_read == 1


async def test_nobody_is_refused_before_the_keys_are_known() -> None:
    issuer = Issuer()
    issuer.is_broken = True
    for _ in range(2):  # No second request is made, because the first was a moment ago.
        with pytest.raises(AuthenticationPendingError):
            await issuer.judge(issuer.token())
    assert issuer.times_read == 1
    issuer.is_broken = False
    issuer.clock.now_s += 0.1
    assert (await issuer.judge(issuer.token())).name == "alice"


REMOTE = {"sasl_oauthbearer_jwks_endpoint_url": "https://elsewhere"}


@pytest.fixture
def remote(monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes reads of https://elsewhere return the file."""
    monkeypatch.setattr(bearer_tokens, "reader", lambda url, read, context: lambda: read("/etc/keys.json"))


@pytest.mark.usefixtures("remote")
async def test_a_new_key_is_read_at_once_and_not_too_often() -> None:
    issuer = await loaded(**REMOTE)
    new_key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    token = issuer.token(new_key, "new")
    with pytest.raises(InvalidTokenError):
        await issuer.judge(token)
    assert issuer.times_read == 1  # It was read a moment ago.
    issuer.keys.append(public(new_key, "new"))
    issuer.clock.now_s += COOL_DOWN_S
    assert (await issuer.judge(token)).name == "alice"
    assert issuer.times_read == 2


@pytest.mark.parametrize("key_id", ["one", "another", None])
async def test_a_new_key_under_the_name_of_the_old_one(key_id: str | None) -> None:
    """Issuers in test environments do this on each start, and a key set may have no key ids at all."""
    issuer, new_key = Issuer(), rsa.generate_private_key(public_exponent=65537, key_size=2048)
    issuer.keys = [without(public(RSA_KEY, "one"), *(["kid"] if key_id is None else []))]
    await issuer.judge(issuer.token())
    issuer.keys = [{**issuer.keys[0], **without(public(new_key, key_id or ""), *(["kid"] if key_id is None else []))}]
    issuer.clock.now_s += COOL_DOWN_S
    assert (await issuer.judge(issuer.token(new_key, key_id))).name == "alice"


def without(key: dict[str, Any], *names: str) -> dict[str, Any]:
    return {name: value for name, value in key.items() if name not in names}


OTHER_KEY = rsa.generate_private_key(public_exponent=65537, key_size=2048)
X25519 = {"kty": "OKP", "crv": "X25519", "kid": "encrypt", "x": "hSDwCYkwp1R0i33ctD73Wg2_Og0mOBr066SpjqqbTmo"}
UNUSABLE = [X25519, {"kty": "RSA", "kid": "one", "n": "?"}, {"kty": "new", "kid": "one"}, {"kty": 5}, "text", {}]


@pytest.mark.parametrize(
    ("keys", "signing", "key_id", "algorithm"),
    [
        ([*UNUSABLE, public(RSA_KEY, "one")], RSA_KEY, "one", "RS256"),
        ([without(public(RSA_KEY, ""), "kid", "alg")], RSA_KEY, "one", "RS512"),
        ([without(public(RSA_KEY, ""), "kid", "alg")], RSA_KEY, None, "PS384"),
        ([public(RSA_KEY, "one", alg="RS256"), public(RSA_KEY, "one", alg="PS256")], RSA_KEY, "one", "PS256"),
        ([public(OTHER_KEY, "one"), public(EC_KEY, "two"), public(RSA_KEY, "three")], RSA_KEY, None, "RS256"),
        ([without(public(each, ""), "kid") for each in (OTHER_KEY, EC_KEY, RSA_KEY)], RSA_KEY, "one", "RS256"),
        ([without(public(each, ""), "kid") for each in (OTHER_KEY, RSA_KEY, EC_KEY)], EC_KEY, None, "ES256"),
        ([{**public(RSA_KEY, "one"), "key_ops": ["verify"], "use": None, "x5c": ["?"]}], RSA_KEY, "one", "RS256"),
        ([{**RSAAlgorithm.to_jwk(RSA_KEY, as_dict=True), "key_ops": None, "kid": "one"}], RSA_KEY, "one", "RS256"),
        ([{**OKPAlgorithm.to_jwk(ED448_KEY.public_key(), as_dict=True)}], ED448_KEY, "one", "EdDSA"),
    ],
)
async def test_sets_of_keys(keys: list[Any], signing: Any, key_id: str | None, algorithm: str) -> None:
    """RFC 7517: unknown entries are ignored, and the ids and algorithms of keys are optional."""
    issuer = Issuer()
    issuer.keys = keys
    assert (await issuer.judge(issuer.token(signing, key_id, algorithm))).name == "alice"


@pytest.mark.parametrize(
    "key",
    [
        public(RSA_KEY, "one", use="enc"),
        public(RSA_KEY, "one", alg="RSA-OAEP"),
        {**public(RSA_KEY, "one"), "key_ops": ["encrypt"]},
    ],
)
async def test_keys_that_sign_nothing(key: dict[str, Any]) -> None:
    issuer = Issuer()
    issuer.keys = [key]
    with pytest.raises(InvalidTokenError, match="no key of the issuer"):
        await issuer.judge(issuer.token())


NOT_SET = {"sasl_oauthbearer_expected_audience": "", "sasl_oauthbearer_expected_issuer": ""}


async def test_without_an_expected_audience_and_issuer(caplog: pytest.LogCaptureFixture) -> None:
    """Apache Kafka 4.3 starts with this configuration, and 4.4 does not. We follow 4.3."""
    issuer = await loaded(**NOT_SET, oauthbearer_sasl_oauthbearer_expected_audience="kafka")
    assert "expected.audience" not in caplog.text
    assert "sasl.oauthbearer.expected.issuer is not set" in caplog.text
    assert issuer.check(issuer.token(iss="https://another")).name == "alice"
    issuer = Issuer(**NOT_SET)
    assert "sasl.oauthbearer.expected.audience is not set" in caplog.text
    assert (await issuer.judge(issuer.token(aud=None))).name == "alice"
    for audience in ("kafka", ["payroll"], []):
        with pytest.raises(InvalidTokenError, match=r"expected\.audience is not set"):
            issuer.check(issuer.token(aud=audience))


async def test_every_audience_and_issuer(caplog: pytest.LogCaptureFixture) -> None:
    allowed = {f"sasl_oauthbearer_allow_unverified_{name}": "True " for name in ("audience", "issuer")}
    issuer = Issuer(**NOT_SET, **allowed)
    assert not caplog.text
    for audience in (None, "payroll", ["payroll", "kafka"]):
        assert (await issuer.judge(issuer.token(aud=audience, iss="https://another"))).name == "alice"
    issuer = await loaded(**allowed)
    with pytest.raises(InvalidTokenError):  # The expected claims are still checked.
        issuer.check(issuer.token(aud="payroll"))


async def test_a_key_that_was_taken_out_of_a_file_counts_no_more() -> None:
    issuer = await loaded()
    token = issuer.token(EC_KEY, "two", "ES256")
    assert (await issuer.judge(token)).name == "alice"
    del issuer.keys[1]
    issuer.clock.now_s += FILE_S
    with pytest.raises(InvalidTokenError, match="no key of the issuer"):
        await issuer.judge(token)
    issuer.is_broken = True
    issuer.clock.now_s += FILE_S
    assert (await issuer.judge(issuer.token())).name == "alice"


@pytest.mark.usefixtures("remote")
@pytest.mark.virtual_time
async def test_known_keys_count_on_while_the_issuer_is_away() -> None:
    issuer = await loaded(**REMOTE, sasl_oauthbearer_jwks_endpoint_refresh_ms="20000")
    issuer.is_broken = True
    issuer.clock.now_s += 20
    for times_read in (2, 2, 3):
        assert issuer.check(issuer.token()).name == "alice"
        await asyncio.sleep(0.01)
        assert issuer.times_read == times_read
        issuer.clock.now_s += 0.06


def test_addresses_must_be_allowed() -> None:
    """CVE-2025-27817: a configuration alone cannot make the node read a file or contact an address."""
    for url in ("https://issuer/keys", "file:///etc/keys.json/", "ftp://elsewhere", "/etc/keys.json"):
        with pytest.raises(CredentialsError):
            Issuer(sasl_oauthbearer_jwks_endpoint_url=url)
    with pytest.raises(CredentialsError, match="is not allowed"):
        Issuer(org_apache_kafka_sasl_oauthbearer_allowed_urls="")


def unsigned(claims: Any, algorithm: str = "none", signature: str = "") -> str:
    parts = [
        urlsafe_b64encode(json.dumps(each).encode()).rstrip(b"=").decode() for each in ({"alg": algorithm}, claims)
    ]
    return ".".join([*parts, signature])


def test_tokens_without_a_signature(caplog: pytest.LogCaptureFixture) -> None:
    """CVE-2026-33557, CVE-2026-110985: they are accepted only if the operator has enabled them, and the log says so."""
    clock = ManualClock()
    options = 'unsecuredValidatorRequiredScope="LOGIN KAFKA" unsecuredValidatorAllowableClockSkewMs="1000"'
    given = {"oauthbearer.sasl.jaas.config": f"{OAUTHBEARER} required {options};"}
    check = validator(SaslProperties(given, lambda path: b"", "EXTERNAL"), surroundings(clock))
    assert isinstance(check, UnsignedTokens)
    assert "accepts unsigned tokens" in caplog.text
    now_s = clock.wall_ms() / 1000
    good = {"sub": "alice", "exp": now_s + 60.5, "iat": now_s, "scope": ["LOGIN", "KAFKA"]}
    assert check(unsigned(good)) == Identity("alice", clock.wall_ms() + 60500)
    assert check(unsigned(good | {"exp": now_s - 0.5, "iat": None, "scope": "KAFKA LOGIN"})).name == "alice"
    for change in (
        {"exp": now_s - 1},
        {"exp": None},
        {"exp": "soon"},
        {"iat": now_s + 2},
        {"iat": now_s + 60.5, "exp": now_s + 60.5},
        {"sub": ""},
        {"scope": "LOGIN"},
        {"scope": 5},
    ):
        with pytest.raises(InvalidTokenError):
            check(unsigned(good | change))
    for text in (unsigned(good, "RS256"), unsigned(good, signature="x"), unsigned([]), "", "a.b.", "[" * 9000 + ".x."):
        with pytest.raises(InvalidTokenError):
            check(text)
