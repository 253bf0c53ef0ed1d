"""The listeners, users and properties of a secured node; the same for both brokers."""

from __future__ import annotations

import ssl
from collections.abc import Callable
from enum import Enum
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from tests.kafka.conformance.client import Client, Connection, ConnectionClosedError
from tests.kafka.conformance.secured.minimal_acls import NEEDS, acls_of
from tests.support.certificate_files import NAME_RULE, CertificateFolder
from tests.support.ports import free_ports
from tests.support.sasl import HASHES, ITERATIONS, Exchange, salted, scram

PASSWORD = "a-password-of-this-test"
SALT = b"salt-of-this-test"
NODE, ADMIN = "node", "admin"


class Endpoint(NamedTuple):
    listener: str
    title: str
    protocol: str
    mechanism: str = ""
    """The SASL mechanism; without one, the certificate identifies the client."""
    at: str = "broker"

    @property
    def is_encrypted(self) -> bool:
        return self.protocol in ("SSL", "SASL_SSL")


ENDPOINTS = (
    Endpoint("TLS", "TLS", "SSL"),
    Endpoint("USERS", "SCRAM over TLS", "SASL_SSL", "SCRAM-SHA-512"),
    Endpoint("CLEAR", "SCRAM", "SASL_PLAINTEXT", "SCRAM-SHA-256"),
    Endpoint("CONTROLLER", "TLS", "SSL", at="controller"),
    Endpoint("OPERATORS", "SCRAM over TLS", "SASL_SSL", "SCRAM-SHA-512", at="controller"),
)
FRONT, CLEAR, CONTROLLERS = ENDPOINTS[0], ENDPOINTS[2], ENDPOINTS[3]


class UserKind(Enum):
    NOBODY = "nobody"
    """Without a certificate, or without SASL authentication."""
    WRONG = "a wrong user"
    RIGHT = "the right user"
    SUPER = "a super user"


def user(user_kind: UserKind, api: str) -> str | None:
    """Each API has its own right user."""
    names = {UserKind.NOBODY: None, UserKind.WRONG: "mallory", UserKind.RIGHT: api, UserKind.SUPER: ADMIN}
    return names[user_kind]


USERS = ("mallory", ADMIN, *NEEDS)


def sasl_settings(endpoint: Endpoint) -> dict[str, str]:
    """The plaintext listener accepts every mechanism."""
    mechanisms = ["PLAIN", *HASHES] if endpoint is CLEAR else [endpoint.mechanism] if endpoint.mechanism else []
    prefix = f"listener.name.{endpoint.listener.lower()}"
    security = "org.apache.kafka.common.security"
    users = " ".join(f'user_{name}="{PASSWORD}"' for name in (ADMIN, "mallory"))
    settings = {f"{prefix}.sasl.enabled.mechanisms": ",".join(mechanisms)} if mechanisms else {}
    for mechanism in mechanisms:
        module = f"{security}.scram.ScramLoginModule required;"
        if mechanism == "PLAIN":
            module = f"{security}.plain.PlainLoginModule required {users};"
        settings[f"{prefix}.{mechanism.lower()}.sasl.jaas.config"] = module
    return settings


class SecuredBroker:
    """The certificates and passwords of all users, and the properties of the node that accepts them."""

    def __init__(self, directory: Path) -> None:
        self.authority = CertificateFolder(directory)
        self.ports = dict(zip(ENDPOINTS, free_ports(len(ENDPOINTS)), strict=True))
        for name in (NODE, *USERS):
            self.authority.issue(name)
        self._contexts: dict[str | None, ssl.SSLContext] = {}

    @cached_property
    def properties(self) -> dict[str, str]:
        def listeners(at: str) -> list[Endpoint]:
            return [endpoint for endpoint in ENDPOINTS if endpoint.at == at]

        def addresses(endpoints: list[Endpoint]) -> str:
            return ",".join(f"{endpoint.listener}://127.0.0.1:{self.ports[endpoint]}" for endpoint in endpoints)

        return {
            "process.roles": "broker,controller",
            "node.id": "1",
            "offsets.topic.replication.factor": "1",
            "transaction.state.log.replication.factor": "1",
            "share.coordinator.state.topic.replication.factor": "1",
            "share.coordinator.state.topic.min.isr": "1",
            "transaction.state.log.min.isr": "1",
            "listeners": addresses(list(ENDPOINTS)),
            "advertised.listeners": addresses(listeners("broker")),
            "controller.listener.names": ",".join(endpoint.listener for endpoint in listeners("controller")),
            "inter.broker.listener.name": FRONT.listener,
            "listener.security.protocol.map": ",".join(
                f"{endpoint.listener}:{endpoint.protocol}" for endpoint in ENDPOINTS
            ),
            "controller.quorum.bootstrap.servers": f"127.0.0.1:{self.ports[CONTROLLERS]}",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": str(self.authority.directory / f"{NODE}.pem"),
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": str(self.authority.file),
            "ssl.client.auth": "requested",
            "ssl.principal.mapping.rules": NAME_RULE,
            **{key: value for endpoint in ENDPOINTS for key, value in sasl_settings(endpoint).items()},
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": f"User:{NODE};User:{ADMIN}",
            "connection.failed.authentication.delay.ms": "0",
            "delegation.token.secret.key": "a-secret-of-this-test",
        }

    def _context(self, name: str | None) -> ssl.SSLContext:
        if name not in self._contexts:
            context = ssl.create_default_context(cafile=str(self.authority.file))
            if name is not None:
                context.load_cert_chain(self.authority.directory / f"{name}.pem")
            self._contexts[name] = context
        return self._contexts[name]

    def dial(self, endpoint: Endpoint, name: str | None) -> Callable[[int], Connection]:
        """Returns a function that connects to a listener as a user, or anonymously."""

        def connect(port: int) -> Connection:
            connection = Connection(port)
            if endpoint.is_encrypted:
                context = self._context(None if endpoint.mechanism else name)
                connection.socket = context.wrap_socket(connection.socket, server_hostname="127.0.0.1")
            if endpoint.mechanism and name is not None:
                authenticate(connection, endpoint.mechanism, scram(endpoint.mechanism, name, PASSWORD))
            return connection

        return connect

    def client(self, endpoint: Endpoint, name: str | None, case: str) -> Client:
        return Client(self.ports[endpoint], case, dial=self.dial(endpoint, name), listener=endpoint.at)

    def admin(self, case: str) -> Client:
        """Returns the client that creates resources for the others. It authenticates with a certificate."""
        return Client(self.ports[FRONT], case, self.ports[CONTROLLERS], dial=self.dial(FRONT, ADMIN))

    def let_in(self) -> None:
        """Creates passwords for all users, and grants each API's user exactly the ACLs that the API needs."""
        client = self.admin("let-in")
        for number, mechanism in enumerate(HASHES, 1):
            key = salted(mechanism, PASSWORD, SALT)
            value = {"mechanism": number, "iterations": ITERATIONS, "salt": SALT, "salted_password": key}
            upsertions = [{"name": name, **value} for name in USERS]
            results = client.quietly("AlterUserScramCredentials", upsertions=upsertions)["results"]
            assert {each["error_code"] for each in results} == {0}, results
        creations = [acl for api in NEEDS for acl in acls_of(api, f"User:{api}")]
        results = client.quietly("CreateAcls", creations=creations)["results"]
        assert {each["error_code"] for each in results} == {0}, results
        client.settle()
        client.close()


def authenticate(connection: Connection, mechanism: str, exchange: Exchange) -> None:
    """Runs the whole SASL exchange. Raises ConnectionClosedError with the broker's response if it fails."""
    answer = connection.receive("SaslHandshake", 1, connection.send("SaslHandshake", 1, {"mechanism": mechanism}))
    if answer["error_code"]:
        raise ConnectionClosedError(answer)
    message = next(exchange)
    while True:
        sent = connection.send("SaslAuthenticate", 2, {"auth_bytes": message})
        answer = connection.receive("SaslAuthenticate", 2, sent)
        if answer["error_code"]:
            raise ConnectionClosedError(answer)
        try:
            message = exchange.send(answer["auth_bytes"])
        except StopIteration:
            return
