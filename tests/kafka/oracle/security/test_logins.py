"""Clients authenticate with Apache Kafka 4.4, and then with our node, which takes over its file, data and port.

Both accept and reject the same clients, except for non-ASCII names and passwords, which Kafka does not recognize from
every client.
"""

from __future__ import annotations

import asyncio
import json
import re
import ssl
import subprocess
import threading
import time
from base64 import b64decode, urlsafe_b64encode
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NamedTuple

import jwt
import pytest
from aiokafka.abc import AbstractTokenProvider
from aiokafka.client import AIOKafkaClient
from aiokafka.errors import KafkaError as AioError
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import (  # type: ignore[attr-defined]
    AdminClient,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)
from cryptography.hazmat.primitives.asymmetric import ec, rsa, x25519
from jwt.algorithms import ECAlgorithm, RSAAlgorithm

from credentials.jwt_keys import wrap_key
from tests.support.apache_kafka import ApacheKafka
from tests.support.certificates import Authority
from tests.support.kafka_commands import command
from tests.support.kafka_peer import QUICK, java_command
from tests.support.node import NodeWithFile
from tests.support.ports import free_ports
from tests.support.waiting import DEADLINE_S, Deadline

VERSION = "4.4.0"
PACKAGE = "org.apache.kafka.common.security"
MODULES = {
    "PLAIN": f"{PACKAGE}.plain.PlainLoginModule",
    "SCRAM-SHA-256": f"{PACKAGE}.scram.ScramLoginModule",
    "SCRAM-SHA-512": f"{PACKAGE}.scram.ScramLoginModule",
    "OAUTHBEARER": f"{PACKAGE}.oauthbearer.OAuthBearerLoginModule",
}
ALLOWED = "org.apache.kafka.sasl.oauthbearer.allowed.urls"
ISSUER = "https://issuer.example"


class Credentials(NamedTuple):
    mechanism: str
    name: str
    """For OAUTHBEARER, the name of a token."""
    password: str = ""


TOKENS: dict[str, dict[str, Any]] = {
    "usual": {"aud": "kafka"},
    "of several services": {"aud": ["payroll", "kafka"]},
    "without the name of a key": {"aud": "kafka"},
    "for another service": {"aud": "payroll"},
    "for no service": {},
    "of another issuer": {"aud": "kafka", "iss": "https://elsewhere.example"},
}
PLAIN_UMLAUT = Credentials("PLAIN", "j\u00f6rg", "p\u00e4ssword")
SCRAM_UMLAUT = Credentials("SCRAM-SHA-512", "j\u00f6rg", "p\u00e4ssword")
CREDENTIALS = (
    Credentials("PLAIN", "alice", "secret"),
    Credentials("PLAIN", "alice", "wrong"),
    PLAIN_UMLAUT,
    Credentials("SCRAM-SHA-256", "alice", "p\u00e4ssword"),
    Credentials("SCRAM-SHA-256", "alice", "password"),
    SCRAM_UMLAUT,
    *(Credentials("OAUTHBEARER", token) for token in TOKENS),
)
IN = {
    CREDENTIALS[0],
    PLAIN_UMLAUT,
    CREDENTIALS[3],
    SCRAM_UMLAUT,
    *(Credentials("OAUTHBEARER", token) for token in list(TOKENS)[:3]),
}
"""The credentials that Barnabas accepts from every client."""
NOT_AT_KAFKA = {
    "Java": {SCRAM_UMLAUT},
    # Kafka and the Java clients read the same file as ISO-8859-1. All other clients send its actual text.
    **{name: {PLAIN_UMLAUT, SCRAM_UMLAUT} for name in ("librdkafka", "aiokafka", "commands")},
}


class Issuer:
    """Serves tokens and their verification keys over HTTPS, with a certificate from a private CA."""

    def __init__(self, directory: Path) -> None:
        authority = Authority()
        self.authority = directory / "authority.pem"
        self.authority.write_text(authority.certificate)
        signing = rsa.generate_private_key(public_exponent=65537, key_size=2048)
        others = ec.generate_private_key(ec.SECP256R1()), x25519.X25519PrivateKey.generate().public_key()
        x = urlsafe_b64encode(others[1].public_bytes_raw()).rstrip(b"=").decode()
        keys = [
            {"kty": "OKP", "crv": "X25519", "x": x},
            ECAlgorithm.to_jwk(others[0].public_key(), as_dict=True),
            {**RSAAlgorithm.to_jwk(signing.public_key(), as_dict=True), "kid": "signs"},
        ]
        now_s = int(time.time())
        self.tokens = {
            name: jwt.encode(
                {"iss": ISSUER, "sub": "alice", "iat": now_s, "exp": now_s + 3600, **claims},
                wrap_key(signing, "RS256"),
                "RS256",
                {} if "without the name" in name else {"kid": "signs"},
            )
            for name, claims in TOKENS.items()
        }
        tokens = self.tokens

        class TokenHandler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                self.answer({"keys": keys})

            def do_POST(self) -> None:
                self.rfile.read(int(self.headers["Content-Length"]))
                client = b64decode(self.headers["Authorization"].removeprefix("Basic ")).decode().partition(":")[0]
                self.answer({"access_token": tokens[client], "token_type": "Bearer", "expires_in": 3600})

            def answer(self, what: object) -> None:
                body = json.dumps(what).encode()
                self.send_response(200)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, format: str, *arguments: object) -> None:
                """Disables logging."""

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), TokenHandler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        authority.issue().configure_cert(context)
        self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        self.url = f"https://localhost:{self.server.server_port}"
        self.allowed = f"{self.url}/keys,{self.url}/token"

    @property
    def trust(self) -> str:
        """Options of a login module."""
        return f'ssl.truststore.type="PEM" ssl.truststore.location="{self.authority}"'


@pytest.fixture(scope="module")
def issuer(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Issuer]:
    issuer = Issuer(tmp_path_factory.mktemp("issuer"))
    thread = threading.Thread(target=issuer.server.serve_forever, kwargs={"poll_interval": 0.05})
    thread.start()
    yield issuer
    issuer.server.shutdown()
    thread.join()
    issuer.server.server_close()


class LoginBroker(NamedTuple):
    """A broker that requires authentication, and the files that its clients need."""

    port: int
    issuer: Issuer
    directory: Path

    @property
    def bootstrap(self) -> str:
        return f"127.0.0.1:{self.port}"

    def file(self, way: Credentials) -> str:
        """The client's property file, in UTF-8. For SCRAM it uses escapes, because Kafka has the real password."""
        options = f'username="{way.name}" password="{way.password}"'
        if way.mechanism == "OAUTHBEARER":
            options = f'clientId="{way.name}" clientSecret="x" extension_traceId="1 2" {self.issuer.trust}'
        settings = {
            "bootstrap.servers": self.bootstrap,
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": way.mechanism,
            "sasl.jaas.config": f"{MODULES[way.mechanism]} required {options};",
        }
        if way.mechanism == "OAUTHBEARER":
            settings |= {
                "sasl.login.callback.handler.class": f"{PACKAGE}.oauthbearer.OAuthBearerLoginCallbackHandler",
                "sasl.oauthbearer.token.endpoint.url": f"{self.issuer.url}/token",
                ALLOWED: self.issuer.allowed,
            }
        text = "".join(f"{key}={value}\n" for key, value in settings.items())
        if way.mechanism.startswith("SCRAM"):
            text = "".join(each if each.isascii() else f"\\u{ord(each):04x}" for each in text)
        path = self.directory / f"{CREDENTIALS.index(way)}.properties"
        path.write_text(text, encoding="utf-8")
        return str(path)


def by_java(login_broker: LoginBroker) -> set[Credentials]:
    files = [login_broker.file(way) for way in CREDENTIALS]
    line = java_command("Logins", files, version=VERSION, options=(f"-D{ALLOWED}={login_broker.issuer.allowed}",))
    done = subprocess.run(line, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stderr
    answers = done.stdout.split()
    assert len(answers) == len(CREDENTIALS)
    return {way for way, answer in zip(CREDENTIALS, answers, strict=True) if answer == "in"}


def by_librdkafka(login_broker: LoginBroker) -> set[Credentials]:
    return {way for way in CREDENTIALS if is_let_in_by_librdkafka(login_broker, way)}


def is_let_in_by_librdkafka(login_broker: LoginBroker, way: Credentials) -> bool:
    refusals: list[KafkaError] = []
    settings: dict[str, Any] = {
        "bootstrap.servers": login_broker.bootstrap,
        "security.protocol": "sasl_plaintext",
        "sasl.mechanism": way.mechanism,
        "log_level": 0,
        "error_cb": lambda error: refusals.append(error) if error.code() == KafkaError._AUTHENTICATION else None,
    }
    if way.mechanism == "OAUTHBEARER":
        token = login_broker.issuer.tokens[way.name], time.time() + 3000, "alice", {"traceId": "1 2"}
        settings["oauth_cb"] = lambda _: token
    else:
        settings |= {"sasl.username": way.name, "sasl.password": way.password}
    admin, deadline = AdminClient(settings), Deadline()
    while True:
        try:
            admin.list_topics(timeout=1)
            return True
        except KafkaException:
            admin.poll(0)
            if refusals:
                return False
            deadline.check(way)


class Tokens(AbstractTokenProvider):  # type: ignore[misc]
    def __init__(self, text: str) -> None:
        self.text = text

    async def token(self) -> str:
        return self.text

    def extensions(self) -> dict[str, str]:
        return {"traceId": "1 2"}


def by_aiokafka(login_broker: LoginBroker) -> set[Credentials]:
    async def is_let_in(way: Credentials) -> bool:
        token = login_broker.issuer.tokens.get(way.name)
        client = AIOKafkaClient(
            bootstrap_servers=login_broker.bootstrap,
            security_protocol="SASL_PLAINTEXT",
            sasl_mechanism=way.mechanism,
            sasl_plain_username=way.name,
            sasl_plain_password=way.password,
            sasl_oauth_token_provider=None if token is None else Tokens(token),
        )
        try:
            await client.bootstrap()
            # It ignores that a token was rejected. Kafka then responds to its first request without brokers.
            return bool(client.cluster.brokers())
        except AioError:
            return False
        finally:
            await client.close()

    return {way for way in CREDENTIALS if asyncio.run(is_let_in(way))}


def by_our_commands(login_broker: LoginBroker) -> set[Credentials]:
    found = set()
    for way in CREDENTIALS:
        done = command(
            f"kafka-topics --bootstrap-server {login_broker.bootstrap} --list --command-config {login_broker.file(way)}"
        )
        assert done.code == 0 or re.search("uthentication failed|invalid_token", done.out), done
        found |= {way} if done.code == 0 else set()
    return found


CLIENTS: dict[str, Callable[[LoginBroker], set[Credentials]]] = {
    "Java": by_java,
    "librdkafka": by_librdkafka,
    "aiokafka": by_aiokafka,
    "commands": by_our_commands,
}
Seen = dict[str, dict[str, set[Credentials]]]


@pytest.fixture(scope="module")
def seen(tmp_path_factory: pytest.TempPathFactory, issuer: Issuer) -> Seen:
    """Returns the accepted logins by client, for Apache Kafka and for the node that replaced it."""
    directory = tmp_path_factory.mktemp("houses")
    kafka = ApacheKafka(directory, version=VERSION, jvm=(*QUICK, f"-D{ALLOWED}={issuer.allowed}"))
    [port] = free_ports(1)
    login_broker = LoginBroker(port, issuer, directory)
    listener = "listener.name.clients"
    kafka.properties = {
        "listeners": f"PLAINTEXT://{kafka.bootstrap},CLIENTS://127.0.0.1:{port},"
        f"CONTROLLER://127.0.0.1:{kafka.controller_port}",
        "advertised.listeners": f"PLAINTEXT://{kafka.bootstrap},CLIENTS://127.0.0.1:{port}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms": ",".join(MODULES),
        f"{listener}.plain.sasl.jaas.config": f'{MODULES["PLAIN"]} required user_alice="secret" '
        f'user_{PLAIN_UMLAUT.name}="{PLAIN_UMLAUT.password}";',
        f"{listener}.scram-sha-256.sasl.jaas.config": f"{MODULES['SCRAM-SHA-256']} required;",
        f"{listener}.scram-sha-512.sasl.jaas.config": f"{MODULES['SCRAM-SHA-512']} required;",
        f"{listener}.oauthbearer.sasl.jaas.config": f"{MODULES['OAUTHBEARER']} required {issuer.trust} "
        # Kafka's broker needs a token of its own, although it never presents it.
        'unsecuredLoginStringClaim_sub="broker";',
        f"{listener}.oauthbearer.sasl.server.callback.handler.class": f"{PACKAGE}.oauthbearer."
        "OAuthBearerValidatorCallbackHandler",
        "sasl.oauthbearer.jwks.endpoint.url": f"{issuer.url}/keys",
        "sasl.oauthbearer.expected.audience": "kafka",
        "sasl.oauthbearer.expected.issuer": ISSUER,
        ALLOWED: issuer.allowed,
    }
    kafka.format("--standalone")
    with standing(kafka):
        kafka.await_broker()
        add_users(kafka.bootstrap)
        there = {name: client(login_broker) for name, client in CLIENTS.items()}
    node = NodeWithFile(directory / "node", directory / "server.properties")
    with standing(node):
        here = {name: client(login_broker) for name, client in CLIENTS.items()}
    return {"there": there, "here": here}


@contextmanager
def standing(broker: ApacheKafka | NodeWithFile) -> Iterator[None]:
    try:
        broker.start()
        yield
        broker.stop()
    finally:
        broker.kill()


def add_users(bootstrap: str) -> None:
    admin = AdminClient({"bootstrap.servers": bootstrap})
    for way in (CREDENTIALS[3], SCRAM_UMLAUT):
        information = ScramCredentialInfo(ScramMechanism[way.mechanism.replace("-", "_")], 4096)
        user = UserScramCredentialUpsertion(way.name, information, way.password.encode())
        admin.alter_user_scram_credentials([user])[way.name].result(DEADLINE_S)


@pytest.mark.long
@pytest.mark.parametrize("client", CLIENTS)
def test_logins_are_accepted_as_in_kafka(seen: Seen, client: str) -> None:
    assert seen["here"][client] == IN
    assert seen["there"][client] == IN - NOT_AT_KAFKA[client]
