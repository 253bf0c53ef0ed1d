"""A data directory with users and ACLs goes from Apache Kafka to this node, is changed here, and goes back."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from protocol.errors import ErrorCode
from tests.kafka.conformance.client import Client, ConnectionClosedError
from tests.kafka.conformance.records import batch
from tests.kafka.conformance.secured.minimal_acls import acls_of
from tests.kafka.conformance.secured.secured_listeners import CLEAR, ENDPOINTS, SecuredBroker
from tests.support.apache_kafka import ApacheKafka
from tests.support.kafka_peer import kafka_libs
from tests.support.node import running_node

TOPIC = "moved"
EVERYTHING = {
    "resource_type_filter": 1,
    "resource_name_filter": None,
    "pattern_type_filter": 1,
    "principal_filter": None,
    "host_filter": None,
    "operation": 1,
    "permission_type": 1,
}


def known(house: SecuredBroker) -> tuple[list[Any], list[Any]]:
    """Returns all ACLs and users that the node reports."""
    admin = house.admin("known")
    acls = admin.quietly("DescribeAcls", **EVERYTHING)
    users = admin.quietly("DescribeUserScramCredentials", users=None)
    admin.close()
    assert acls["error_code"] == users["error_code"] == 0
    found = [
        (each["resource_type"], each["resource_name"], each["pattern_type"], sorted(map(repr, each["acls"])))
        for each in acls["resources"]
    ]
    return sorted(found), sorted(
        (each["user"], sorted(map(repr, each["credential_infos"]))) for each in users["results"]
    )


def produces(house: SecuredBroker, user: str) -> int:
    """Produces a record as a user with a valid password, and returns the error code."""
    admin = house.admin("known")
    topic_id = admin.await_topic(TOPIC)
    admin.close()
    client = house.client(CLEAR, user, "produces")
    data = [{"index": 0, "records": batch(b"a")}]
    topics = [{"name": TOPIC, "topic_id": topic_id, "partition_data": data}]
    answer = client.quietly("Produce", acks=-1, timeout_ms=10000, topic_data=topics)
    client.close()
    return int(answer["responses"][0]["partition_responses"][0]["error_code"])


def changes(house: SecuredBroker, api: str, field: str, values: list[dict[str, Any]]) -> None:
    admin = house.admin("changes")
    answer = admin.quietly(api, **{field: values})
    admin.settle()
    admin.close()
    (results,) = (value for value in answer.values() if isinstance(value, list))
    assert {each["error_code"] for each in results} == {0}


@pytest.mark.long
def test_users_and_acls_survive_a_move_from_kafka_and_back(tmp_path: Path) -> None:
    kafka_libs()
    house = SecuredBroker(tmp_path / "certificates")
    kafka = ApacheKafka(tmp_path / "kafka", properties=house.properties, heap="256m")
    kafka.port = house.ports[ENDPOINTS[0]]
    kafka.format("--standalone")

    @contextmanager
    def apache_kafka() -> Iterator[None]:
        try:
            kafka.start()
            yield
            kafka.stop()
        finally:
            kafka.kill()

    with apache_kafka():
        house.let_in()
        admin: Client = house.admin(TOPIC)
        admin.quietly(
            "CreateTopics", topics=[{"name": TOPIC, "num_partitions": 1, "replication_factor": 1, "configs": []}]
        )
        admin.close()
        assert produces(house, "Produce") == 0
        before = known(house)

    with running_node(tmp_path / "ours", {**house.properties, "node.id": "1", "log.dirs": str(kafka.data)}) as node:
        assert known(house) == before
        assert produces(house, "Produce") == 0
        assert produces(house, "Fetch") == ErrorCode.TOPIC_AUTHORIZATION_FAILED
        changes(house, "CreateAcls", "creations", acls_of("Produce", "User:Fetch"))
        changes(house, "AlterUserScramCredentials", "deletions", [{"name": "Produce", "mechanism": 1}])
        after = known(house)
        assert after != before
        assert node.stop() == 0

    with apache_kafka():
        assert known(house) == after
        assert produces(house, "Fetch") == 0
        try:
            produces(house, "Produce")
        except ConnectionClosedError:
            return
        raise AssertionError("a user who was removed is let in")
