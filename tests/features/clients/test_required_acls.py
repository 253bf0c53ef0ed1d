"""The node checks exactly the ACLs that the table of APIs lists for each request.

The authorizer's log shows which ones were checked.
"""

from __future__ import annotations

import re
from collections import defaultdict
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
from confluent_kafka import Producer

from broker.api.api import ListenerKind, served_on
from config.authorizer import STANDARD
from protocol.acls import Operation, ResourceType
from protocol.apis import APIS
from protocol.errors import ErrorCode
from protocol.ids import ZERO_UUID
from tests.kafka.conformance.acls.acl_cases import VISITS, Grant, acl, of_administrator
from tests.kafka.conformance.acls.clients import HostClient, grant
from tests.kafka.conformance.brokers import PROPERTIES, warm_up
from tests.kafka.conformance.cases import versions_of
from tests.kafka.conformance.client import Client, ConnectionClosedError
from tests.kafka.conformance.test_shapes import REQUESTS, CaseResources
from tests.support.node import BarnabasNode, running_node

pytestmark = pytest.mark.extended

ASKED = re.compile(r"operation = (\w+) from host = (\S+) on resource = (\w+):LITERAL:.* for request = (\w+) with")
SETTINGS = {"authorizer.class.name": STANDARD, "allow.everyone.if.no.acl.found": "true"}
LEVEL = {"BARNABAS_LOG_LEVEL": "kafka.authorizer.logger=debug"}

ON_DEMAND = ("CreateDelegationToken", "DescribeCluster", "DescribeDelegationToken")
"""These are checked only for authenticated users, or if the request asks for its authorized operations."""
FIRST_AND_LAST = [
    visit
    for number, visit in enumerate(VISITS)
    if not visit.permissions or VISITS[number + 1 : number + 2] == () or not VISITS[number + 1].permissions
]
"""For each API, the requests with no ACLs and with all ACLs."""


def test_each_api_checks_exactly_its_listed_acls(tmp_path: Path) -> None:
    node = BarnabasNode(tmp_path / "node", PROPERTIES | SETTINGS)
    with ExitStack() as stack:
        stack.callback(node.kill)
        node.start(LEVEL)
        ports = warm_up(node.port)
        admin = Client(ports.broker, "acls", controller_port=ports.controller)
        grant(admin, of_administrator())
        grant(admin, (acl(visit.host, permission) for visit in VISITS for permission in visit.permissions))
        for visit in FIRST_AND_LAST:
            at_controller = visit.listener is ListenerKind.CONTROLLER
            for version in {versions_of(visit.api)[0], versions_of(visit.api)[-1]}:
                admin.case = f"{visit.id}-v{version}"
                values = REQUESTS[visit.api](CaseResources(admin, version, at_controller=at_controller))
                guest = HostClient(ports.controller if at_controller else ports.broker, visit.host)
                with suppress(ConnectionClosedError):
                    guest.quietly(visit.api, version, **values)
                guest.close()
        admin.close()
        node.stop()  # A thread writes the log, so a line may come after its answer.
        log = node.log_text()
    hosts = {visit.host: visit for visit in VISITS}
    asked: dict[tuple[str, ListenerKind], set[tuple[Operation, ResourceType]]] = defaultdict(set)
    for operation, host, resource, api in ASKED.findall(log):
        if host in hosts:
            kind = re.sub("(?<!^)(?=[A-Z])", "_", resource).upper()
            asked[api, hosts[host].listener].add((Operation[operation], ResourceType[kind]))
    for listener in ListenerKind:
        for key, row in served_on(listener).items():
            name = APIS[key].name
            if name in REQUESTS:
                needs = row.required_acls(
                    ListenerKind.CONTROLLER if row.required_acls(listener).is_left_to_controller else listener
                )
                expected = {(need.operation, need.resource) for need in needs.whole + needs.each}
                expected |= {(need.instead, need.resource) for need in needs.whole if need.instead is not None}
                assert asked[name, listener] <= expected, (name, listener)
                assert asked[name, listener] or not expected or name in ON_DEMAND, (name, listener)


def test_an_unauthorized_broker_config_change_reveals_nothing(tmp_path: Path) -> None:
    """CVE-2026-112375, which Apache Kafka 4.3.1 has: the target of a setting was read before authorization."""
    secret = tmp_path / "secret"
    secret.write_text("hidden")
    curious = (
        {"listener.name.plaintext.ssl.keystore.type": "PEM", "listener.name.plaintext.ssl.keystore.location": secret},
        {"config.providers": "env", "log.cleaner.threads": "${env:PATH}"},
        {"node.id": "7"},
    )
    with running_node(tmp_path / "node", PROPERTIES | SETTINGS) as node:
        admin = Client(node.port, "acls")
        grant(admin, of_administrator())
        admin.close()
        guest = HostClient(node.port, "127.1.0.1")
        for values in curious:
            configs = [{"name": name, "value": str(value)} for name, value in values.items()]
            for api in ("IncrementalAlterConfigs", "AlterConfigs"):
                resources = [{"resource_type": 4, "resource_name": "1", "configs": configs}]
                (answer,) = guest.quietly(api, resources=resources)["responses"]
                assert answer["error_code"] == ErrorCode.CLUSTER_AUTHORIZATION_FAILED, (api, values)
        guest.close()


def test_offsets_of_replicas_and_topic_ids_are_hidden_without_their_acls(tmp_path: Path) -> None:
    topic, cluster = Grant(Operation.DESCRIBE, ResourceType.TOPIC), Grant(Operation.DESCRIBE, ResourceType.CLUSTER)
    consumer, follower, debugger = -1, 2, -2
    served = {
        (topic, Grant(Operation.READ, ResourceType.GROUP)): [consumer, follower],
        (cluster,): [],
        (topic, cluster): [consumer, follower, debugger],
        (Grant(Operation.CLUSTER_ACTION, ResourceType.CLUSTER),): [follower, debugger],
    }
    with running_node(tmp_path / "node", PROPERTIES | SETTINGS) as node:
        warm_up(node.port)
        admin = Client(node.port, "acls")
        name, _ = admin.create("t")
        grant(admin, of_administrator())
        topics = [{"name": name, "partitions": [{"partition_index": 0, "timestamp": -1}]}]
        for number, (grants, replica_ids) in enumerate(served.items(), 1):
            grant(admin, [acl(f"127.1.0.{number}", each) for each in grants])
            guest = HostClient(node.port, f"127.1.0.{number}")
            for replica_id in (consumer, follower, debugger):
                (result,) = guest.quietly("ListOffsets", replica_id=replica_id, topics=topics)["topics"]
                expected = ErrorCode.NONE if replica_id in replica_ids else ErrorCode.TOPIC_AUTHORIZATION_FAILED
                assert result["partitions"][0]["error_code"] == expected, (grants, replica_id)
            guest.close()
        admin.close()

        guest = HostClient(node.port, "127.1.0.1")
        starts = [{"topic_name": name, "partitions": [{"partition_index": 0, "start_offset": 0}]}]
        (result,) = guest.quietly("AlterShareGroupOffsets", group_id="g", topics=starts)["responses"]
        guest.close()
        assert result["partitions"][0]["error_code"] == ErrorCode.TOPIC_AUTHORIZATION_FAILED
        assert result["topic_id"] == ZERO_UUID


def test_a_monitor_that_sends_a_brokers_id_gets_only_committed_offsets(tmp_path: Path) -> None:
    with running_node(tmp_path / "node", PROPERTIES | SETTINGS) as node:
        warm_up(node.port)
        admin = Client(node.port, "acls")
        name, _ = admin.create("t")
        grant(admin, of_administrator())
        grant(admin, [acl("127.1.0.1", Grant(Operation.DESCRIBE, ResourceType.TOPIC))])
        producer = Producer({"bootstrap.servers": node.bootstrap, "transactional.id": "open"})
        producer.init_transactions()
        producer.begin_transaction()
        producer.produce(name, b"uncommitted", partition=0)
        producer.flush()
        monitor = HostClient(node.port, "127.1.0.1")
        topics = [{"name": name, "partitions": [{"partition_index": 0, "timestamp": -1}]}]
        for client, offset in (monitor, 0), (admin, 1):
            (result,) = client.quietly("ListOffsets", replica_id=1, isolation_level=1, topics=topics)["topics"]
            assert result["partitions"][0]["offset"] == offset
            client.close()
        producer.abort_transaction()
