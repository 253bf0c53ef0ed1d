"""Callers are cluster users, and their ACLs on `_schemas` decide. Two registries speak TLS to each other."""

from __future__ import annotations

import ssl
import time
from collections.abc import Callable, Iterator

import jwt
import pytest

from client.acls import Entry, Pattern, create_acls
from client.addresses import Address
from client.client import Client
from client.schemas.access import basic
from client.users import NewPassword, alter_passwords
from protocol.acls import Operation, PatternType, Permission, ResourceType
from protocol.sasl.scram import MECHANISMS
from tests.features.console.secured import PLAIN_PASSWORD, PLAIN_USER, secured
from tests.support.certificate_files import CertificateFolder
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.registry import Answer, ask, record_schema, running_registry
from tests.support.waiting import wait_until

type Ask = Callable[[str | None, str, str, object], Answer]
TOPIC = Pattern(ResourceType.TOPIC, "_schemas", PatternType.LITERAL)
GROUP = Pattern(ResourceType.GROUP, "schema-registry", PatternType.LITERAL)
ACLS = (
    *((PLAIN_USER, TOPIC, each) for each in (Operation.CREATE, Operation.READ, Operation.WRITE)),
    (PLAIN_USER, GROUP, Operation.READ),
    ("reader", TOPIC, Operation.READ),
    ("viewer", TOPIC, Operation.DESCRIBE),
    ("writer", TOPIC, Operation.WRITE),
)
LOGIN = {
    "kafkastore.security.protocol": "SASL_PLAINTEXT",
    "kafkastore.sasl.mechanism": "PLAIN",
    "kafkastore.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule required "
    f'username="{PLAIN_USER}" password="{PLAIN_PASSWORD}";',
}


@pytest.fixture(scope="module")
def follower(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Ask]:
    directory = tmp_path_factory.mktemp("secured")
    open_port, users_port, *ports = free_ports(4)
    certificates = CertificateFolder(directory / "certificates")
    stores = {"ssl.keystore.location": certificates.issue("registry"), "ssl.truststore.location": certificates.file}
    tls = {key: str(path) for key, path in stores.items()} | {"ssl.keystore.type": "PEM", "ssl.truststore.type": "PEM"}
    properties = {**LOGIN, **tls, "listeners": "https://127.0.0.1:0"}
    trust = ssl.create_default_context(cafile=certificates.file)

    def asked(authorization: str | None, method: str, path: str, body: object) -> Answer:
        headers = {} if authorization is None else {"authorization": authorization}
        return ask(f"https://127.0.0.1:{ports[1]}", method, path, body, headers, trust)

    with running_node(directory / "node", secured(open_port, users_port)):
        with Client([Address("127.0.0.1", open_port)]) as admin:
            for user, pattern, operation in ACLS:
                create_acls(admin, pattern, [Entry(f"User:{user}", "*", operation, Permission.ALLOW)])
            alter_passwords(admin, "writer", {MECHANISMS["SCRAM-SHA-256"]: NewPassword("secret", 4096)})
        bootstrap = f"127.0.0.1:{users_port}"
        with (
            running_registry(directory, bootstrap, properties, ports[0]),
            running_registry(directory, bootstrap, {**properties, "leader.eligibility": "false"}, ports[1]),
        ):
            wait_until(lambda: asked(basic("writer", "secret"), "GET", "/subjects", None).status == 200)
            yield asked


@pytest.mark.parametrize(
    ("authorization", "reading", "changing"),
    [
        (None, 401, 401),
        (basic("writer", "wrong"), 401, 401),
        ("stranger", 403, 403),
        ("viewer", 403, 403),
        ("reader", 200, 403),
        ("writer", 200, 200),
        (basic("writer", "secret"), 200, 200),
    ],
)
def test_acls_decide_who_reads_and_who_changes(
    follower: Ask, unique: Callable[[str], str], authorization: str | None, reading: int, changing: int
) -> None:
    if authorization is not None and " " not in authorization:
        claims = {"sub": authorization, "exp": int(time.time()) + 3600}
        authorization = f"Bearer {jwt.encode(claims, '', 'none')}"
    subject, schema = unique("subject"), record_schema("R")
    assert follower(authorization, "GET", "/subjects", None).status == reading
    assert follower(authorization, "POST", f"/compatibility/subjects/{subject}/versions", schema).status == reading
    assert follower(authorization, "POST", f"/subjects/{subject}/versions", schema).status == changing
    assert (subject in follower(basic("writer", "secret"), "GET", "/subjects", None).json) == (changing == 200)
    assert follower(authorization, "PUT", f"/config/{subject}", {"compatibility": "NONE"}).status == changing
    assert follower(authorization, "DELETE", f"/subjects/{subject}", None).status == changing
