"""No request stops a node, whatever the size of its strings and numbers.

Random requests rarely pass the first checks. So each request here is an ordinary one with a few extreme fields, and
many get as far as a record. The node then has to apply those records, write snapshots of them, and start from them.
"""

import asyncio
import socket
from collections import Counter
from contextlib import suppress
from math import inf, nan
from random import Random

import pytest

from broker.api.api import ListenerKind, served_on
from broker.environment.dns import resolver
from config.definition import Effect, Type, UpdateMode
from config.keys import BROKER_KEYS, CLIENT_METRICS_KEYS, GROUP_KEYS, TOPIC_KEYS
from protocol import fields
from protocol.apis import request_class, response_class
from protocol.compiler import resolve
from protocol.ids import METADATA_TOPIC_ID
from protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.support import requests_in_memory as requests
from tests.support.messages import structs_in
from tests.support.node_in_memory import Machine, connect
from tests.support.wire import produce_request

pytestmark = pytest.mark.extended

PROPERTIES = {
    "listeners": "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "metadata.log.max.record.bytes.between.snapshots": "2000000",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
}
CONTROLLER_PORT = 9093
METADATA = "__cluster_metadata"
WAIT_S = 0.5
"""How long a request may wait before the next is sent. Waiting is as good as a response."""
SET, DELETE, APPEND = 0, 1, 2
TOPIC, BROKER, CLIENT_METRICS, GROUP = 2, 4, 16, 32

LONGEST = ("x" * 32_767, "課" * 10_922, "User:" + "𝄞" * 8190, "9" * 32_767, "")
EXTREMES = {
    fields.String: LONGEST,
    fields.Bytes: (b"", b"\xff" * 100_000),
    fields.Uuid128: (bytes(16), b"\xff" * 16),
    fields.Bool: (False, True),
    fields.Float64: (inf, -inf, nan, 1.7e308, 5e-324),
    fields.Int8: (-(2**7), 2**7 - 1),
    fields.Int16: (-(2**15), 2**15 - 1),
    fields.Int32: (-(2**31), 2**31 - 1),
    fields.Int64: (-(2**63), 2**63 - 1),
    fields.Uint16: (0, 2**16 - 1),
    fields.Records: (None, *(build_batch([Record(0, time_ms, b"k", b"v")]) for time_ms in (-(2**63), 2**63 - 1))),
}
EXTREME_SETTINGS = {
    Type.SHORT: (-(2**15), 0, 2**15 - 1),
    Type.INT: (-(2**31), 0, 2**31 - 1),
    Type.LONG: (-(2**63), 0, 2**63 - 1),
    Type.DOUBLE: ("NaN", "Infinity", "-Infinity", "1.7e308", "5e-324"),
}

ORDINARY = {
    **dict.fromkeys(("name", "topic", "topic_name", "topic_names", "resource_name"), "t"),
    **dict.fromkeys(("subscribed_topic_names", "source_topics"), "t"),
    **dict.fromkeys(("timeout_ms", "rebalance_timeout_ms", "session_timeout_ms", "transaction_timeout_ms"), 30_000),
    **dict.fromkeys(("broker_id", "controller_id", "broker_ids", "replicas", "replication_factor"), 1),
    **dict.fromkeys(("num_partitions", "acks", "mechanism", "max_records", "batch_size"), 1),
    **dict.fromkeys(("resource_type", "count"), 2),
    **dict.fromkeys(("resource_pattern_type", "operation", "permission_type"), 3),
    "principal": "User:alice",
    "host": "127.0.0.1",
    "protocol_type": "consumer",
    "entity_type": "user",
    "iterations": 4096,
    "records": build_batch([Record(0, 0, b"k", b"v")]),
}
"""Values that pass the first checks, by the name of a field."""
ORDINARY_IN = {
    "CreatableTopic": {"assignments": []},
    "CreatableTopicConfig": {"name": "retention.ms", "value": "1000000"},
    "CreatePartitionsTopic": {"assignments": None},
    "AlterableConfig": {"name": "retention.ms", "value": "1000000"},
    "OpData": {"key": "producer_byte_rate", "value": 1e9},
    "AlterUserScramCredentialsRequest": {"deletions": []},
    "JoinGroupRequest": {"member_id": ""},
    "InitProducerIdRequest": {"producer_id": -1, "producer_epoch": -1},
    "ProduceRequest": {"transactional_id": None},
    "ConsumerGroupHeartbeatRequest": {"topic_partitions": [], "server_assignor": None},
    "StreamsGroupHeartbeatRequest": {key: [] for key in ("active_tasks", "standby_tasks", "warmup_tasks")}
    | {"task_offsets": None, "task_end_offsets": None},
    "Subtopology": {key: [] for key in ("state_changelog_topics", "repartition_source_topics", "copartition_groups")}
    | {"repartition_sink_topics": []},
    "DeleteTopicState": {"name": None},
    # A node that is unregistered leads nothing, and so would answer no later request in earnest.
    "UnregisterBrokerRequest": {"broker_id": 2},
    "BrokerRegistrationRequest": {"broker_id": 2},
}


def ordinary(cls, version, values, places):
    """Builds an ordinary message. Adds (struct, field name, kind, is a list) to `places` for each of its values."""
    message, own = cls(), ORDINARY_IN.get(cls.__name__, {})
    for name, field, default, element in resolve(cls):
        if not field.is_present(version):
            continue
        is_list = isinstance(field, fields.Array)
        kind = field.of if is_list else type(field)
        if element is None:
            places.append((message, name, kind, is_list))
        if name in own and (own[name] is not None or field.is_nullable(version)):
            setattr(message, name, own[name])
            continue
        if element is not None:
            value = ordinary(element, version, values, places)
        else:
            blank = {fields.String: values["id"], fields.Bytes: b"x", fields.Uuid128: b"x" * 16}
            value = values.get(name, blank.get(kind, 0 if is_list else default))
            if isinstance(value, str) != (kind is fields.String):
                value = blank.get(kind, 0)
        setattr(message, name, [value] if is_list else value)
    return message


def extreme_requests(random, api, values):
    """Yields requests in which each field is extreme once, alone or with another."""
    cls = request_class(api.key)
    ordinary(cls, api.highest_version, values | {"id": "g"}, places := [])
    for number in range(len(places)):
        is_newest = random.random() < 0.8
        version = api.highest_version if is_newest else random.randint(api.lowest_version, api.highest_version)
        request = ordinary(cls, version, values | {"id": f"id-{random.randrange(10**6)}"}, places := [])
        if not places:
            continue
        for message, name, kind, is_list in [
            places[number % len(places)],
            *random.sample(places, random.randint(0, 1)),
        ]:
            value = random.choice(EXTREMES[kind])
            setattr(message, name, [value] if is_list else value)
        yield request, version


def extreme_settings(random):
    """Yields, for each setting that can be changed, the requests that give it an extreme value and remove it again."""
    changeable = {name: key for name, key in BROKER_KEYS.items() if key.update_mode is not UpdateMode.READ_ONLY}
    for kind, resource, keys in [
        (TOPIC, "t", TOPIC_KEYS),
        (GROUP, "g", GROUP_KEYS),
        (CLIENT_METRICS, "m", CLIENT_METRICS_KEYS),
        (BROKER, "1", changeable),
    ]:
        for name, key in keys.items():
            # A limit of 0 would keep the test out. Without a backoff, the cleaner would keep virtual time from passing.
            if name.startswith("max.connection") or name == "log.cleaner.backoff.ms":
                changes = [(SET, str(2**31 - 1))]
            elif key.type is Type.LIST:
                # Each is short enough, and both together have few enough characters, but too many bytes.
                changes = [(APPEND, f"RULE:[1:$1]({letter * 8000})") for letter in "課部"]
            elif key.effect is Effect.EFFECT and key.type is not Type.BOOLEAN:
                changes = [(SET, str(random.choice(EXTREME_SETTINGS.get(key.type, LONGEST))))]
            else:
                continue
            yield [alteration(kind, resource, name, *each) for each in (*changes, (DELETE, None))]


def alteration(kind, resource, name, operation, value):
    cls = IncrementalAlterConfigsRequest
    change = cls.AlterableConfig(name=name, config_operation=operation, value=value)
    return cls(resources=[cls.AlterConfigsResource(resource_type=kind, resource_name=resource, configs=[change])])


async def is_accepted(life, port, request, version):
    client = await connect(port)
    response = None
    with suppress(TimeoutError, OSError, EOFError):
        response = await asyncio.wait_for(client.ask(request, version, response_class(request.SPEC.key)), WAIT_S)
    client.close()
    assert not life.node.failed.is_set(), f"the node has stopped after {request!r:.2000}"
    return response is not None and not any(getattr(each, "error_code", 0) for each in structs_in(response))


async def prepare(life):
    """Returns the ordinary values that only the running node knows."""
    client = await life.connect()
    await requests.create(client, "t", {})
    await requests.make_offsets_topic(client)
    cluster = await client.ask(DescribeClusterRequest(), 0, DescribeClusterResponse)
    topic_id = (await requests.topic_ids(client))["t"]
    client.close()
    return ORDINARY | {"topic_id": topic_id, "cluster_id": cluster.cluster_id}


async def assert_serving(life):
    client = await life.connect()
    await requests.create(client, "afterwards", {})
    assert await requests.produce_keyed(client, "afterwards", b"k", b"v") == 0


@pytest.fixture(autouse=True)
def no_name_server(monkeypatch):
    def refuse(*_, **__):
        raise socket.gaierror(socket.EAI_NONAME, "no address")

    monkeypatch.setattr(resolver, "resolve", refuse)


SEEDS = [1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 6))]


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("listener", ListenerKind, ids=lambda each: each.value)
def test_no_field_of_any_request_stops_a_node(listener, seed):
    random, machine, accepted = Random(seed), Machine(seed, PROPERTIES), Counter()

    async def send_all(life):
        is_broker = listener is ListenerKind.BROKER
        apis = list(served_on(listener).values()) * (1 if is_broker else 2)  # Only the controller's faults are fatal.
        random.shuffle(apis)
        port = life.port if is_broker else CONTROLLER_PORT
        for api in apis:
            values = await prepare(life)  # A request may have deleted the topic.
            if not is_broker and api.on_controller == "quorum_request":
                values |= {"topic_id": METADATA_TOPIC_ID, "topic": METADATA, "topic_name": METADATA}
            for request, version in extreme_requests(random, api, values):
                accepted[api.name] += await is_accepted(life, port, request, version)
        await assert_serving(life)

    machine.run(send_all)
    machine.run(assert_serving)
    assert len(+accepted) > len(accepted) / 5, "too few requests have passed the first checks"


@pytest.mark.ignored_settings  # The controller cannot check all that a broker can.
@pytest.mark.parametrize("seed", SEEDS)
def test_no_value_of_any_setting_stops_a_node(seed):
    random, machine, accepted = Random(seed), Machine(seed, PROPERTIES), Counter()

    async def send_all(life):
        await prepare(life)
        for *changes, removal in extreme_settings(random):
            is_set = any([await is_accepted(life, CONTROLLER_PORT, request, 1) for request in changes])
            accepted[is_set] += 1
            await is_accepted(life, life.port, produce_request("t", b"v"), 9)
            await asyncio.sleep(WAIT_S * is_set)
            # Some stay for the restart. Those of the broker could make it refuse the final write.
            if removal.resources[0].resource_type == BROKER or random.random() < 0.5:
                is_removed = await is_accepted(life, CONTROLLER_PORT, removal, 1)
                assert is_removed or not is_set, removal
        await assert_serving(life)

    machine.run(send_all)
    machine.run(assert_serving)
    assert min(accepted[True], accepted[False]) > 20
