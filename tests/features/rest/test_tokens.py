"""A bearer token goes through the proxy to the cluster and to the registry, and its user's ACLs decide in both."""

from __future__ import annotations

import time
from pathlib import Path

import jwt
import pytest

from client.acls import Entry, Pattern, create_acls
from client.addresses import Address
from client.client import Client
from protocol.acls import Operation, PatternType, Permission, ResourceType
from tests.features.console.secured import PLAIN_USER, secured
from tests.features.registry.test_security import LOGIN
from tests.features.rest.languages import AVRO, ORDER
from tests.features.rest.proxy import apis_of
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.registry import ask
from tests.support.waiting import wait_until

ACLS = (
    (PLAIN_USER, ResourceType.TOPIC, "_schemas", Operation.ALL),
    (PLAIN_USER, ResourceType.GROUP, "schema-registry", Operation.READ),
    *(("ann", ResourceType.TOPIC, topic, Operation.ALL) for topic in ("orders", "_schemas")),
    ("cat", ResourceType.TOPIC, "orders", Operation.ALL),
    ("bob", ResourceType.GROUP, "bob", Operation.READ),
    *(("bob", ResourceType.TOPIC, topic, Operation.READ) for topic in ("orders", "_schemas")),
)


def _bearer(user: str, lifetime_s: int = 3600) -> str:
    return f"Bearer {jwt.encode({'sub': user, 'exp': int(time.time()) + lifetime_s}, '', 'none')}"


@pytest.mark.extended
def test_a_token_is_a_login_at_the_proxy_and_at_the_registry(tmp_path: Path) -> None:
    open_port, users_port = free_ports(2)
    of_registry = [f"{key}={value}" for key, value in LOGIN.items()]
    of_proxy = ["client.security.protocol=SASL_PLAINTEXT", "authentication.method=BEARER"]
    with running_node(tmp_path / "node", secured(open_port, users_port)):
        with Client([Address("127.0.0.1", open_port)]) as admin:
            for user, kind, name, operation in ACLS:
                entry = Entry(f"User:{user}", "*", operation, Permission.ALLOW)
                create_acls(admin, Pattern(kind, name, PatternType.LITERAL), [entry])
        with apis_of(f"127.0.0.1:{users_port}", tmp_path, of_registry, of_proxy) as proxy:
            ann, bob, cat = (proxy._replace(authorization=_bearer(user)) for user in ("ann", "bob", "cat"))
            of_bob = {"authorization": _bearer("bob")}
            wait_until(lambda: ask(proxy.registry_url, "GET", "/subjects", None, of_bob).status == 200, "ACLs count")
            for bad in (_bearer("ann", -3600), "Bearer no.token.", "Bearer"):
                assert proxy._replace(authorization=bad).ask("GET", "/topics").error == (401, 40101)
                assert ask(proxy.registry_url, "GET", "/subjects", None, {"authorization": bad}).status == 401

            ann.topic("orders")
            refused = cat.produce("orders", "avro", {"value": ORDER}, value_schema=AVRO)
            assert (refused.error, "Schema Registry" in refused.json["message"]) == ((403, 40301), True)
            assert ann.produce("orders", "avro", {"value": ORDER}, value_schema=AVRO).json["value_schema_id"] == 1
            assert bob.produce("orders", "json", {"value": 1}).json["offsets"][0]["error_code"] == 40301

            consumer = bob.consumer("bob", "orders", format="avro")
            assert cat.ask("GET", f"{consumer.url}/records").error == (404, 40403)
            renewed = consumer._replace(proxy=proxy._replace(authorization=_bearer("bob", 7200)))
            assert renewed.values(1)[0]["total"] == 12
            renewed.delete()
