"""Token requests to an issuer, and invalid responses."""

from __future__ import annotations

import json
import ssl
import threading
from base64 import b64decode, urlsafe_b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.parse import parse_qs

import jwt
import pytest
import trustme
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from credentials.allowed_resources import ANSWER_BYTES_MAX, fetch
from credentials.bearer_source import BearerSource
from credentials.errors import AuthenticationError, CredentialsError
from credentials.jaas import OAUTHBEARER
from credentials.jwt_keys import wrap_key
from credentials.outgoing import read_file
from credentials.sasl_properties import SaslProperties

BY_ASSERTION = "org.apache.kafka.common.security.oauthbearer.JwtBearerJwtRetriever"
NOW_MS = 1_000_000
TOKEN = f"e30.{urlsafe_b64encode(json.dumps({'exp': 2000}).encode()).decode().rstrip('=')}.x"
URL, ALLOWED = "sasl.oauthbearer.token.endpoint.url", "org.apache.kafka.sasl.oauthbearer.allowed.urls"


class Issuer(HTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), TokenHandler)
        self.url = f"http://127.0.0.1:{self.server_port}/token"
        self.answer: tuple[int, bytes, dict[str, str]] = 200, json.dumps({"access_token": TOKEN}).encode(), {}
        self.forms: list[dict[str, list[str]]] = []
        self.authorizations: list[str | None] = []


class TokenHandler(BaseHTTPRequestHandler):
    server: Issuer

    def do_POST(self) -> None:
        self.server.forms.append(parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        self.server.authorizations.append(self.headers["Authorization"])
        self.do_GET()

    def do_GET(self) -> None:
        status, body, headers = self.server.answer
        self.send_response(status)
        for name, value in {"Content-Length": str(len(body)), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *arguments: object) -> None:
        """Logs nothing."""


@contextmanager
def running() -> Iterator[Issuer]:
    issuer = Issuer()
    thread = threading.Thread(target=issuer.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    try:
        yield issuer
    finally:
        issuer.shutdown()
        thread.join()
        issuer.server_close()


def source(
    issuer: Issuer, options: str = 'clientId="me" clientSecret="hush" scope="kafka"', **other: str
) -> BearerSource:
    properties = {"sasl.jaas.config": f"{OAUTHBEARER} required {options};", URL: issuer.url, ALLOWED: issuer.url}
    properties |= {name.replace("_", "."): text for name, text in other.items()}
    return BearerSource(SaslProperties(properties, read_file), lambda: NOW_MS)


def test_a_token_for_a_secret() -> None:
    with running() as issuer:
        assert source(issuer).token() == TOKEN
        assert issuer.forms == [{"grant_type": ["client_credentials"], "scope": ["kafka"]}]
        [authorization] = issuer.authorizations
        assert authorization is not None and b64decode(authorization.removeprefix("Basic ")) == b"me:hush"
        with pytest.raises(CredentialsError, match="must both be set"):
            source(issuer, 'clientId="me"')


@pytest.mark.parametrize(
    ("of_client", "of_module", "is_trusted"),
    [
        (None, None, False),
        ("its own", None, True),
        ("another", None, False),
        ("not there", None, False),
        (None, "its own", True),
        ("another", "its own", True),
        ("its own", "another", False),
    ],
)
def test_an_issuer_of_a_private_authority(
    tmp_path: Path, of_client: str | None, of_module: str | None, is_trusted: bool
) -> None:
    """As in Kafka, options of the login module override all other settings."""
    authorities = {"its own": trustme.CA(), "another": trustme.CA()}
    for name, authority in authorities.items():
        authority.cert_pem.write_to_path(str(tmp_path / name))
    options, properties = 'clientId="me" clientSecret="hush"', {}
    if of_module is not None:
        options += f' ssl.truststore.type="PEM" ssl.truststore.location="{tmp_path / of_module}"'
    if of_client is not None:
        properties = {"ssl_truststore_type": "PEM", "ssl_truststore_location": str(tmp_path / of_client)}
    with running() as issuer:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        authorities["its own"].issue_cert("127.0.0.1").configure_cert(context)
        issuer.socket = context.wrap_socket(issuer.socket, server_side=True)
        issuer.url = issuer.url.replace("http:", "https:")
        asked = source(issuer, options, **properties)
        if is_trusted:
            assert asked.token() == TOKEN
        else:
            with pytest.raises(AuthenticationError, match=r"ssl\.truststore lacks its issuer"):
                asked.token()


def test_a_token_for_a_signature(tmp_path: Path) -> None:
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    private, template = tmp_path / "key.pem", tmp_path / "template.json"
    private.write_bytes(
        key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.BestAvailableEncryption(b"hush"),
        )
    )
    template.write_text(json.dumps({"header": {"kid": "one"}, "payload": {"sub": "nobody", "more": 1}}))
    with running() as issuer:
        settings = {
            "sasl_oauthbearer_jwt_retriever_class": BY_ASSERTION,
            "sasl_oauthbearer_assertion_private_key_file": str(private),
            "sasl_oauthbearer_assertion_private_key_passphrase": "hush",
            "sasl_oauthbearer_assertion_template_file": str(template),
            "sasl_oauthbearer_assertion_claim_sub": "me",
        }
        with pytest.raises(CredentialsError, match=r"is not allowed: add it to .*allowed\.files"):
            source(issuer, "", **settings)
        allowed = f"{private},{template}"
        settings["org_apache_kafka_sasl_oauthbearer_allowed_files"] = allowed
        assert source(issuer, "", **settings).token() == TOKEN
        [form] = issuer.forms
        assert (form["grant_type"], issuer.authorizations) == (["urn:ietf:params:oauth:grant-type:jwt-bearer"], [None])
        [assertion] = form["assertion"]
        assert jwt.get_unverified_header(assertion)["kid"] == "one"
        claims = jwt.decode(assertion, wrap_key(key.public_key(), "RS256"), ["RS256"], options={"verify_exp": False})
        assert claims == {"sub": "me", "more": 1, "iat": 1000, "exp": 1300, "nbf": 940}


def test_responses_without_a_token() -> None:
    with running() as issuer:
        elsewhere = f"http://127.0.0.1:{issuer.server_port}/elsewhere"
        for answer in (
            (302, b"", {"Location": elsewhere}),
            (401, b"hush", {}),
            (200, b"hush", {}),
            (200, b"[]", {}),
            (200, b'{"access_token": 5}', {}),
            (200, b'{"access_token": "hush"}', {}),
            (200, b" " * (ANSWER_BYTES_MAX + 1), {}),
        ):
            issuer.answer = answer
            with pytest.raises(AuthenticationError) as failure:
                source(issuer).token()
            assert "hush" not in str(failure.value)
        assert len(issuer.forms) == 7  # Nobody was asked elsewhere.
    with pytest.raises(OSError):
        fetch(issuer.url, new_context=ssl.create_default_context)
