"""What `doctor` says about a client that repeats its requests to a whole node, in virtual time."""

import asyncio

import pytest

from admin.diagnosis.findings import refusals
from admin.diagnosis.snapshot import Broker, Snapshot
from protocol.acls import ANONYMOUS, Operation, Permission, ResourceType
from protocol.apis import response_class
from protocol.messages.api_versions import ApiVersionsRequest
from protocol.messages.create_acls import CreateAclsRequest
from protocol.messages.delete_acls import DeleteAclsRequest
from protocol.messages.fetch import FetchRequest
from protocol.messages.find_coordinator import FindCoordinatorRequest
from protocol.messages.init_producer_id import InitProducerIdRequest
from protocol.messages.join_group import JoinGroupRequest
from protocol.messages.metadata import MetadataRequest
from protocol.messages.produce import ProduceRequest
from protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.support.node_in_memory import Machine, connect
from tests.support.requests_in_memory import create
from tests.support.wire import api_key

SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
    "listeners": "PLAINTEXT://127.0.0.1:9092,SASL_PLAINTEXT://127.0.0.1:9094,CONTROLLER://127.0.0.1:9093",
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
    "metadata.max.idle.interval.ms": "0",
    "transaction.state.log.num.partitions": "1",
}


def deny(resource, name, operation=Operation.ALL):
    acl = CreateAclsRequest.AclCreation(
        resource_type=resource,
        resource_name=name,
        principal=ANONYMOUS,
        host="*",
        operation=operation,
        permission_type=Permission.DENY,
    )
    return CreateAclsRequest(creations=[acl])


def write(key=b"key", timestamp=0, count=1):
    batch = build_batch([Record(offset, timestamp, key, bytes(100)) for offset in range(count)])
    partition = ProduceRequest.PartitionProduceData(index=0, records=batch)
    topic = ProduceRequest.TopicProduceData(name="orders", partition_data=[partition])
    return ProduceRequest(acks=1, topic_data=[topic])


def look_up(topic):
    return MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name=topic)])


READ = FetchRequest(topics=[FetchRequest.FetchTopic(topic="orders", partitions=[FetchRequest.FetchPartition()])])
JAVA = ApiVersionsRequest(client_software_name="apache-kafka-java", client_software_version="4")
CASES = {
    "a producer has mistyped a topic": ([look_up("typo"), write()], "denied-recently", "topic typo"),
    "its only topic is denied": ([look_up("typo"), look_up("orders")], "access-denied", "topic typo"),
    "an existing topic is denied": ([look_up("hidden"), write()], "access-denied", "topic hidden"),
    "a consumer needs no group": ([FindCoordinatorRequest(key="other"), READ], "denied-recently", "group other"),
    "it waits for its group": ([FindCoordinatorRequest(key="other")], "access-denied", "group other"),
    "no key": ([write(key=None)], "requests-invalid", "invalid records to orders"),
    "nanoseconds": ([write(timestamp=2 * 10**18)], "requests-invalid", "timestamps out of range to orders"),
    "a short session": (
        [FindCoordinatorRequest(key="billing"), JoinGroupRequest(group_id="billing", session_timeout_ms=4000)],
        "requests-invalid",
        "group billing with its session timeout",
    ),
    "a long transaction": (
        [
            FindCoordinatorRequest(key="sink", key_type=1),
            InitProducerIdRequest(transactional_id="sink", transaction_timeout_ms=3_600_000),
        ],
        "requests-invalid",
        "sink cannot start with its transaction timeout",
    ),
    "an unknown client's large batch": ([write(count=10)], "records-too-large", "orders"),
    "Java splits it": ([JAVA, write(count=10)], None, ""),
}
"""The repeated requests, and the finding's kind and a part of its text."""


async def send(client, *requests):
    for each in requests:
        await client.ask(each, 4 if each is READ else 3, response_class(api_key(each)))
    await asyncio.sleep(5)


def diagnose(life):
    broker = Broker(id=1, host="host", port=9092, refusals=life.node.broker.refusal_monitor.report())
    return list(refusals.find(Snapshot(taken_ms=0, brokers=[broker])))


@pytest.mark.parametrize("case", CASES)
def test_repeated_requests_are_a_problem_if_the_application_fails(case):
    requests, kind, text = CASES[case]

    async def work(life):
        client = await life.connect()
        await create(client, "orders", {"cleanup.policy": "compact", "max.message.bytes": "500"})
        await create(client, "hidden", {})
        topics = [deny(ResourceType.TOPIC, each) for each in ("typo", "hidden")]
        await send(client, *topics, deny(ResourceType.GROUP, "other"))
        for _ in range(6):
            await send(client, *requests)
        return diagnose(life)

    found = Machine(1, SETTINGS).run(work)
    assert [each.kind for each in found] == ([kind] if kind else [])
    assert all(text in each.text for each in found)


def test_a_refused_producer_id_is_a_problem_until_the_user_may_write():
    async def work(life):
        client = await life.connect()
        administration = deny(ResourceType.CLUSTER, "kafka-cluster", Operation.ALTER)
        administration.creations[0].permission_type = Permission.ALLOW  # Nothing else is allowed by default then.
        await send(client, deny(ResourceType.TOPIC, "*"), administration)
        for _ in range(6):
            await send(client, InitProducerIdRequest(transactional_id=None))
        [finding] = diagnose(life)
        assert finding.kind == "access-denied" and "may not write to any topic" in finding.text
        assert "produce,describe-configs topic TOPIC" in finding.remedy
        removed = DeleteAclsRequest.DeleteAclsFilter(
            resource_type_filter=ResourceType.TOPIC,
            resource_name_filter="*",
            principal_filter=ANONYMOUS,
            host_filter="*",
            operation=Operation.ALL,
            permission_type=Permission.DENY,
        )
        await send(client, DeleteAclsRequest(filters=[removed]))
        assert diagnose(life) == []

    Machine(1, SETTINGS).run(work)


def test_a_disabled_mechanism_is_named_but_no_other_text():
    async def work(life):
        for mechanism in ["SCRAM-SHA-256", "", "any text"] * 6:
            client = await connect(9094)
            await client.ask(SaslHandshakeRequest(mechanism=mechanism), 1, SaslHandshakeResponse)
            client.close()
            await asyncio.sleep(2)
        return diagnose(life)

    [finding] = Machine(1, SETTINGS).run(work)
    assert finding.text.startswith("a client at 127.0.0.1 tries to log in with SCRAM-SHA-256, which is not enabled")
