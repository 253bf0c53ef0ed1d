"""Cached responses and the fast path of ListOffsets equal the general path, while the cluster changes."""

from __future__ import annotations

from itertools import permutations
from random import Random

import pytest
from msgspec.structs import replace

from broker.api.handlers import list_offsets
from broker.metadata import cache
from broker.security.authorizer import Authorizer
from protocol.acls import Operation, PatternType, Permission, ResourceType
from protocol.apis import METADATA
from protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.metadata.brokers import RegisterBrokerRecord
from protocol.metadata.configs import FeatureLevelRecord
from protocol.metadata.security import AccessControlEntryRecord, RemoveAccessControlEntryRecord
from protocol.metadata.topics import PartitionChangeRecord
from protocol.schema import decode
from tests.support.quotas import quota_record
from tests.unit.broker.mini_node import batch, connected, node_fixture, produce

NAMES = ("a", "b", "c")

node = node_fixture({"auto.create.topics.enable": "false"})


def metadata_request(names):
    return MetadataRequest(topics=names and [MetadataRequest.MetadataRequestTopic(name=name) for name in names])


def acl(number, permission, topic):
    return AccessControlEntryRecord(
        id=bytes([number]) * 16,
        resource_type=ResourceType.TOPIC,
        resource_name=topic,
        pattern_type=PatternType.LITERAL,
        principal="User:ANONYMOUS",
        host="*",
        operation=Operation.ALL,
        permission_type=permission,
    )


async def change_cluster(node, random):
    name, image = random.choice(NAMES), node.metadata.image
    topic, denial = image.topics.by_name.get(name), acl(1 + NAMES.index(name), Permission.DENY, name)
    match random.randrange(4):
        case _ if topic is None:
            await node.create_topic(name, random.randint(1, 3), replicas=[1, 2])
        case 0:
            await node.delete_topic(name)
        case 1:
            await node.publish(PartitionChangeRecord(topic_id=topic.id, partition_id=0, leader=random.choice((1, -1))))
        case 2:
            listener = RegisterBrokerRecord.BrokerEndpoint(name="PLAINTEXT", host="127.0.0.1", port=random.randrange(9))
            await node.publish(RegisterBrokerRecord(broker_id=2, fenced=random.random() < 0.5, end_points=[listener]))
        case _:
            is_denied = denial.id in image.acls.acls
            await node.publish(RemoveAccessControlEntryRecord(id=denial.id) if is_denied else denial)


@pytest.mark.virtual_time
async def test_cached_metadata_follows_topics_brokers_and_acls(node, monkeypatch):
    node.services.authorizer = Authorizer((), None)
    node._quorum.loader.install(node.services.authorizer)
    await node.publish(acl(9, Permission.ALLOW, "*"))
    random, errors = Random(1), node.dispatcher.served[METADATA].stats.errors
    requests = [(metadata_request(names), version) for names in (None, "a", "ab", "ba", "cc") for version in (0, 12)]

    async def ask(request, version):
        errors.clear()
        return await client.ask(request, version, MetadataResponse), dict(errors)

    async with connected(node) as client:
        for _ in range(40):
            await change_cluster(node, random)
            for request, version in requests[1:]:  # Version 0 has no null.
                cached = await ask(request, version)
                with monkeypatch.context() as general:
                    general.setattr("broker.api.handlers.metadata.encode_response", lambda response, _: response)
                    general.setattr(cache.MetadataCache, "short_response", lambda _, key, build: build())
                    assert await ask(request, version) == cached
    assert node.metadata._short_responses


async def test_cached_metadata_is_throttled_without_changing_the_cache(node):
    await node.create_topic("a")
    async with connected(node) as client, connected(node) as other:
        expected = await client.ask(metadata_request("a"), 12, MetadataResponse)
        await node.publish(quota_record("request_percentage", 1e-6, client_id="test"))
        throttled = await client.ask(metadata_request("a"), 12, MetadataResponse)
        assert throttled.throttle_time_ms > 0 and throttled.topics == expected.topics
        assert await other.ask(metadata_request("a"), 12, MetadataResponse, client_id="other") == expected


async def test_the_metadata_cache_is_bounded(node, monkeypatch):
    monkeypatch.setattr(cache, "SHORT_RESPONSES_BYTES_MAX", 20_000)
    for name in "abcde":
        await node.create_topic(name)
    async with connected(node) as client:
        for names in permutations("abcde"):
            await client.ask(metadata_request(names), 12, MetadataResponse)
            assert 0 < len(node.metadata._short_responses) < 20_000 / cache.ENTRY_BYTES


@pytest.mark.virtual_time
async def test_end_offsets(node, monkeypatch):
    await node.create_topic("plain", 3, leader_epoch=2)
    await node.create_topic("leaderless", 3, leader=-1, leader_epoch=2)
    behind = await node.create_topic("behind", 3, replicas=[1, 2], isr=[1, 2])
    random, fast, end_offsets = Random(1), [], list_offsets._end_offsets

    def counted(request, count, context):
        if encoded := end_offsets(request, count, context):
            fast.extend(decode(ListOffsetsResponse, context.api_version, encoded.body).topics)
        return encoded

    def random_topic():
        partitions = [
            ListOffsetsRequest.ListOffsetsPartition(
                partition_index=random.choice((0, 0, 1, 2, 2, 3)),
                current_leader_epoch=random.choice((-1, -1, -1, 2, 2, 1, 3)),
                timestamp=random.choice((-1,) * 8 + (-2, 0)),
            )
            for _ in range(random.choice((0, 1, 1, 2)))
        ]
        name = random.choice(("plain", "plain", "plain", "behind", "leaderless", "missing"))
        return ListOffsetsRequest.ListOffsetsTopic(name=name, partitions=partitions)

    async with connected(node) as client:
        await produce(client, "plain", batch(b"a", b"b"))
        node.replicas.find("plain", 0).log._first_unstable_offset = 1
        await produce(client, "behind", batch(b"a"), acks=1)
        # The next leader epoch begins above the high watermark.
        await node.publish(PartitionChangeRecord(topic_id=behind, partition_id=0, leader=1))
        for _ in range(400):
            version, topics = random.choice((2, 4, 5, 6, 11)), [random_topic() for _ in range(random.choice((1, 1, 2)))]
            replica_id = random.choice((-1, -1, -1, -2, 2))
            request = ListOffsetsRequest(replica_id=replica_id, isolation_level=random.randrange(2), topics=topics)
            monkeypatch.setattr(list_offsets, "_end_offsets", counted)
            found = await client.ask(request, version, ListOffsetsResponse)
            monkeypatch.setattr(list_offsets, "_end_offsets", lambda *_: None)
            assert await client.ask(request, version, ListOffsetsResponse) == found
    assert {each.offset for topic in fast for each in topic.partitions} == {0, 1, 2}


async def test_cached_api_versions_follow_features_and_quotas(node):
    request = ApiVersionsRequest(client_software_name="test", client_software_version="1")
    async with connected(node) as client:
        for level in 1, 0, 1:
            image = await node.publish(FeatureLevelRecord(name="share.version", feature_level=level))
            cached = await client.ask(request, 4, ApiVersionsResponse)
            assert ("share.version" in {each.name for each in cached.finalized_features}) == bool(level)
            assert cached.finalized_features_epoch == image.offset
        await node.publish(quota_record("request_percentage", 1e-6, client_id="test"))
        general = await client.ask(request, 4, ApiVersionsResponse)
        assert general.throttle_time_ms > 0
        assert replace(general, throttle_time_ms=0, finalized_features_epoch=image.offset) == cached
