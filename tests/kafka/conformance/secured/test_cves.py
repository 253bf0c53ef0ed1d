"""Regression tests for those Apache Kafka vulnerabilities that a client can trigger, run against both brokers.

`cves.py` has the whole list. Apache Kafka 4.3.1 has fixed all of them, so it confirms that each test matches its rule.
"""

from __future__ import annotations

import ast
import re
from typing import Any

import pytest

from protocol.errors import ErrorCode
from protocol.records.batch import iter_batches
from tests.kafka.conformance.client import Client, ConnectionClosedError, framed
from tests.kafka.conformance.records import batch
from tests.kafka.conformance.secured.access_matrix import SecuredBrokers
from tests.kafka.conformance.secured.cves import LISTED, RULES
from tests.kafka.conformance.secured.secured_listeners import ADMIN, CLEAR, FRONT, PASSWORD, SecuredBroker, authenticate
from tests.support.node import ROOT
from tests.support.sasl import Exchange, plain, scram

pytestmark = pytest.mark.extended

BROKER, TOPIC = 4, 2


@pytest.fixture(params=["kafka", "ours"])
def secured_broker(request: pytest.FixtureRequest, secured_brokers: SecuredBrokers) -> SecuredBroker:
    found = getattr(secured_brokers, request.param)
    assert isinstance(found, SecuredBroker)
    return found


def refusal(secured_broker: SecuredBroker, mechanism: str, exchange: Exchange) -> Any:
    """Returns the response to a client that must fail authentication."""
    connection = secured_broker.dial(CLEAR, None)(secured_broker.ports[CLEAR])
    try:
        with pytest.raises(ConnectionClosedError) as refused:
            authenticate(connection, mechanism, exchange)
    finally:
        connection.close()
    return refused.value.args[0]["error_code"] if refused.value.args else "closed"


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"])
def test_nobody_is_somebody_else(secured_broker: SecuredBroker, mechanism: str) -> None:
    """CVE-2017-12610: an authorization id other than the user's own is rejected with every mechanism."""
    if mechanism == "PLAIN":
        exchange = plain("mallory", PASSWORD, authorization_id=ADMIN)
    else:
        exchange = scram(mechanism, "mallory", PASSWORD, authorization_id=ADMIN)
    assert refusal(secured_broker, mechanism, exchange) == ErrorCode.SASL_AUTHENTICATION_FAILED


def test_a_proof_of_another_exchange_is_none(secured_broker: SecuredBroker) -> None:
    """CVE-2024-56128: a proof over the nonce of another exchange is refused, though the password is right."""
    exchange = scram("SCRAM-SHA-256", "mallory", PASSWORD, replayed_nonce="of-another-day")
    assert refusal(secured_broker, "SCRAM-SHA-256", exchange) == ErrorCode.SASL_AUTHENTICATION_FAILED


def a_topic(secured_broker: SecuredBroker, name: str) -> tuple[str, bytes]:
    admin = secured_broker.admin(name)
    made = admin.create()
    admin.close()
    return made


def guest(secured_broker: SecuredBroker, user: str) -> Client:
    return secured_broker.client(FRONT, user, "cves")


def test_transactional_records_need_rights_to_the_transaction(secured_broker: SecuredBroker) -> None:
    """CVE-2018-17196: even if the request does not declare the records as transactional."""
    name, topic_id = a_topic(secured_broker, "transactional-records")
    client = guest(secured_broker, "Produce")
    records = batch(b"a", producer_id=1, producer_epoch=0, base_sequence=0, is_transactional=True)
    for transactional_id in (None, "x"):
        topics = [{"name": name, "topic_id": topic_id, "partition_data": [{"index": 0, "records": records}]}]
        answer = client.quietly(
            "Produce", transactional_id=transactional_id, acks=-1, timeout_ms=10000, topic_data=topics
        )
        (partition,) = answer["responses"][0]["partition_responses"]
        assert partition["error_code"] == ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    client.close()


def test_clients_are_no_replicas(secured_broker: SecuredBroker) -> None:
    """CVE-2018-1288: read access to a topic does not allow fetching it as a follower."""
    name, topic_id = a_topic(secured_broker, "replicas")
    client = guest(secured_broker, "Fetch")
    partition = {"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1000}
    topics = [{"topic": name, "topic_id": topic_id, "partitions": [partition]}]
    for version in (4, 12, 15):
        values: dict[str, Any] = {"replica_id": 1, "replica_state": {"replica_id": 1, "replica_epoch": 1}}
        answer = client.quietly("Fetch", version, max_bytes=1000, session_epoch=-1, topics=topics, **values)
        (partition,) = answer["responses"][0]["partitions"]
        assert partition["error_code"] == ErrorCode.TOPIC_AUTHORIZATION_FAILED, version
    client.close()


def test_secrets_are_not_told(secured_broker: SecuredBroker) -> None:
    """CVE-2019-12399: DescribeConfigs names settings that hold secrets, and leaves their values out."""
    client = secured_broker.admin("secrets")
    (result,) = client.quietly("DescribeConfigs", resources=[{"resource_type": BROKER, "resource_name": "1"}])[
        "results"
    ]
    configs = {each["name"]: each for each in result["configs"]}
    for name in ("delegation.token.secret.key", "ssl.keystore.password", "sasl.jaas.config"):
        assert configs[name]["is_sensitive"] and configs[name]["value"] is None
    assert not [each for each in configs.values() if PASSWORD in str(each["value"])]
    client.close()


def altered(secured_broker: SecuredBroker, resource_type: int, resource: str, name: str, value: str) -> int:
    client = secured_broker.admin("altered")
    configs = [{"name": name, "config_operation": 0, "value": value}]
    resources = [{"resource_type": resource_type, "resource_name": resource, "configs": configs}]
    (answer,) = client.quietly("IncrementalAlterConfigs", resources=resources)["responses"]
    client.close()
    return int(answer["error_code"])


@pytest.mark.parametrize(
    "module",
    [
        "com.sun.security.auth.module.JndiLoginModule",
        "com.sun.security.auth.module.LdapLoginModule",
    ],
)
def test_no_login_module_is_loaded_for_a_client(secured_brokers: SecuredBrokers, module: str) -> None:
    """CVE-2023-25194, CVE-2025-27818, CVE-2025-27819: a setting that names another module than Kafka's is refused.
    Apache Kafka stores it, and refuses it once it is used."""
    value = f"{module} required debug=false;"
    assert altered(secured_brokers.ours, BROKER, "1", "listener.name.clear.scram-sha-256.sasl.jaas.config", value)


def test_references_in_altered_configs_are_not_looked_up(secured_broker: SecuredBroker) -> None:
    """CVE-2024-31141: `${env:...}` in a value from a client is plain text, and not a valid value."""
    topic, _ = a_topic(secured_broker, "references")
    assert altered(secured_broker, TOPIC, topic, "compression.type", "${env:HOME}") == ErrorCode.INVALID_CONFIG


def test_requests_that_break_off_leave_nothing_in_others(secured_broker: SecuredBroker) -> None:
    """CVE-2026-35554: a buffer that was released too early put records of one topic into another."""
    admin = secured_broker.admin("canary")
    topics = [admin.create(f"canary{number}") for number in range(8)]
    values = {name: name.encode() * 500 for name, _ in topics}
    clients = [secured_broker.client(FRONT, ADMIN, "canary") for _ in topics]
    for _ in range(5):
        for client, (name, _) in zip(clients, topics, strict=True):
            data = [{"index": 0, "records": batch(values[name])}]
            asked = {"acks": -1, "timeout_ms": 10000, "topic_data": [{"name": name, "partition_data": data}]}
            broken = secured_broker.dial(FRONT, ADMIN)(secured_broker.ports[FRONT])
            broken.send_raw(framed(bytes(10_000))[:5000])
            sent = client.main.send("Produce", 9, asked)
            broken.close()
            answer = client.main.receive("Produce", 9, sent)
            assert answer["responses"][0]["partition_responses"][0]["error_code"] == 0
    for client, (name, topic_id) in zip(clients, topics, strict=True):
        partition = {"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1 << 20}
        wanted = [{"topic": name, "topic_id": topic_id, "partitions": [partition]}]
        answer = client.quietly("Fetch", max_bytes=1 << 20, session_epoch=-1, topics=wanted)
        records = answer["responses"][0]["partitions"][0]["records"]
        found = [record.value for each in iter_batches(memoryview(records)) for record in each.records(1 << 20)]
        assert found == [values[name]] * 5
        client.close()
    admin.close()


SECRET = re.compile(r"password|proof|secret|digest|signature|hmac|(stored|server|salted)_?key")
GUARDED = ("broker/security", "credentials", "protocol/sasl")


def test_secrets_are_compared_in_constant_time() -> None:
    """CVE-2021-38153: by hmac.compare_digest, never by an operator, which stops at the first difference."""
    files = [file for folder in GUARDED for file in sorted((ROOT / folder).rglob("*.py"))]
    assert files
    found = []
    for file in files:
        for node in ast.walk(ast.parse(file.read_text())):
            if not isinstance(node, ast.Compare) or not isinstance(node.ops[0], ast.Eq | ast.NotEq):
                continue
            sides = [node.left, *node.comparators]
            if any(isinstance(side, ast.Constant) for side in sides):
                continue
            if any(SECRET.search(ast.unparse(side)) and "len(" not in ast.unparse(side) for side in sides):
                found.append(f"{file.relative_to(ROOT)}:{node.lineno}: {ast.unparse(node)}")
    assert found == []


def test_every_rule_has_its_tests() -> None:
    assert {rule.cve for rule in RULES} == set(LISTED.split())
    for rule in RULES:
        for place in rule.tests:
            file, _, name = place.partition("::")
            tree = ast.parse((ROOT / "tests" / file).read_text())
            functions = [each for each in ast.walk(tree) if isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef)]
            (test,) = [each for each in functions if each.name == name]
            assert rule.cve in (ast.get_docstring(test) or ""), (
                f"{place} does not say what it has to do with {rule.cve}"
            )
