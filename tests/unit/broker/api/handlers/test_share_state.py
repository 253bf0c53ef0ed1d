"""The share coordinator over sockets, and as the persister of its own node reaches it."""

from __future__ import annotations

from typing import Any, cast

import pytest

from broker.coordinator.share_state.messages import request_of, results_in
from broker.coordinator.share_state.values import (
    Call,
    Delete,
    Initialize,
    Read,
    ReadSummary,
    SharePartitionKey,
    StateBatch,
    StateResult,
    Write,
)
from protocol.apis import response_class
from protocol.errors import ErrorCode
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tests.support.wire import WireClient
from tests.unit.broker.mini_node import NODE_ID, MiniNode, node_fixture

node = node_fixture({"share.coordinator.state.topic.num.partitions": "2"}, topics={"t": 2})


def key_of(node: MiniNode, partition: int = 0) -> SharePartitionKey:
    return SharePartitionKey("a:b", node.metadata.image.topics.by_name["t"].id, partition)


async def ask(client: WireClient, key: SharePartitionKey, call: Call, version: int = 0) -> StateResult:
    request = request_of(type(call), key.group_id, {key: call})
    assert request.SPEC.key is not None
    return results_in(key.group_id, await client.ask(request, version, response_class(request.SPEC.key)))[key]


@pytest.mark.parametrize("version", [0, 1])
async def test_lifecycle_of_share_state(node: MiniNode, client: WireClient, version: int) -> None:
    key, batch = key_of(node), StateBatch(7, 9, 2, 1)
    request = FindCoordinatorRequest(key_type=2, coordinator_keys=[str(key)])
    (found,) = (await client.ask(request, 6, FindCoordinatorResponse)).coordinators
    assert (found.error_code, found.node_id) == (0, NODE_ID)
    assert await node.services.share_persister.call(key, ReadSummary()) == StateResult()
    assert await ask(client, key, Initialize(3, -1)) == StateResult()
    assert await ask(client, key, Read(4)) == StateResult(state_epoch=3)
    assert await ask(client, key, Write(3, 4, 5, 3, [batch]), version) == StateResult()
    assert await ask(client, key, Read(4)) == StateResult(state_epoch=3, start_offset=5, batches=[batch])
    summary = StateResult(state_epoch=3, start_offset=5, leader_epoch=4, delivery_complete_count=3 if version else -1)
    assert await ask(client, key, ReadSummary(), version) == summary
    assert await ask(client, key, Delete()) == StateResult()
    assert (await ask(client, key, Read(4))).error == ErrorCode.INVALID_REQUEST


async def test_all_writes_of_one_partition_in_a_request_count(node: MiniNode, client: WireClient) -> None:
    key, batches = key_of(node), [StateBatch(1, 2, 2, 1), StateBatch(5, 6, 2, 1)]
    await node.services.share_persister.call(key, Initialize(3, 0))
    for first_epoch, error in ((3, ErrorCode.NONE), (2, ErrorCode.FENCED_STATE_EPOCH)):
        writes = Write(first_epoch, 0, 0, 2, batches[:1]), Write(3, 0, 0, 4, batches[1:])
        request, other = (cast(Any, request_of(Write, key.group_id, {key: each})) for each in writes)
        request.topics[0].partitions += other.topics[0].partitions
        assert results_in(key.group_id, await client.ask(request, 1, response_class(85)))[key].error == error
        assert (await ask(client, key, Read(0))).batches == batches


async def test_the_first_call_makes_the_topic(node: MiniNode) -> None:
    persister, key = node.services.share_persister, key_of(node, 1)
    assert await persister.call(key, Initialize(1, 10)) == StateResult()
    assert node.metadata.image.configs.of_topic("__share_group_state")["cleanup.policy"] == "delete"
    assert await persister.write(key, 1, 0, 12, 0, ()) == StateResult()
    assert (await persister.call(key, Read(0))).start_offset == 12
    assert (await persister.call(key_of(node, 2), Read(0))).error == ErrorCode.INVALID_REQUEST
