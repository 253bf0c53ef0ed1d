"""TxnOffsetCommit and WriteTxnMarkers over sockets, in all versions, with the transaction's coordinator beside them."""

from __future__ import annotations

import asyncio

import pytest

from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest, AddOffsetsToTxnResponse
from protocol.messages.end_txn import EndTxnRequest, EndTxnResponse
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.messages.txn_offset_commit import TxnOffsetCommitRequest, TxnOffsetCommitResponse
from protocol.messages.write_txn_markers import WriteTxnMarkersRequest, WriteTxnMarkersResponse
from protocol.metadata.configs import FeatureLevelRecord
from tests.support.waiting import DEADLINE_S, until
from tests.support.wire import WireClient
from tests.unit.broker.mini_node import MiniNode, batch, fetch, node_fixture, produce_request, values_of, versions_of
from tests.unit.broker.transactions import marker

ID, GROUP = "x", "g"
Topic = TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic
Partition = TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition
UNKNOWN_ID = Uuid(bytes(15) + b"u")


node = node_fixture(
    {
        "transaction.state.log.num.partitions": "1",
        "transaction.state.log.min.isr": "1",
        "offsets.topic.num.partitions": "1",
        "add.partitions.to.txn.retry.backoff.max.ms": "20000",
    },
    topics={"t": 1},
    known=[FeatureLevelRecord(name="transaction.version", feature_level=2)],
)


@pytest.fixture
async def client(node: MiniNode, client: WireClient) -> WireClient:
    for key_type in (0, 1):
        await client.ask(FindCoordinatorRequest(key_type=key_type, coordinator_keys=[ID]), 4, FindCoordinatorResponse)
    await until(lambda: node.services.transactions.active_shards() and node.services.groups.active_shards())
    return client


async def init(client: WireClient) -> tuple[int, int]:
    request = InitProducerIdRequest(transactional_id=ID, transaction_timeout_ms=60_000)
    async with asyncio.timeout(DEADLINE_S):
        while (response := await client.ask(request, 5, InitProducerIdResponse)).error_code:
            await asyncio.sleep(0.01)
    return response.producer_id, response.producer_epoch


async def add_offsets(client: WireClient, producer_id: int, epoch: int) -> None:
    """Sends AddOffsetsToTxn, like clients that do not leave this to the broker."""
    request = AddOffsetsToTxnRequest(transactional_id=ID, producer_id=producer_id, producer_epoch=epoch, group_id=GROUP)
    async with asyncio.timeout(DEADLINE_S):
        while (response := await client.ask(request, 3, AddOffsetsToTxnResponse)).error_code:
            assert response.error_code == ErrorCode.CONCURRENT_TRANSACTIONS
            await asyncio.sleep(0.01)


async def commit(
    node: MiniNode, client: WireClient, producer_id: int, epoch: int, version: int, *topics: tuple[str, int]
) -> dict[tuple[str, int], int]:
    """Commits the same offset for each topic. A topic that does not exist gets an unknown id."""
    by_name = node.metadata.image.topics.by_name
    ids = {name: by_name[name].id if name in by_name else UNKNOWN_ID for name in ("t", "nope")}
    request = TxnOffsetCommitRequest(
        transactional_id=ID,
        group_id=GROUP,
        producer_id=producer_id,
        producer_epoch=epoch,
        topics=[
            Topic(
                name=name, topic_id=ids[name], partitions=[Partition(partition_index=index, committed_offset=epoch + 1)]
            )
            for name, index in topics or (("t", 0),)
        ],
    )
    response = await client.ask(request, version, TxnOffsetCommitResponse)
    names = {each: name for name, each in ids.items()}
    return {
        (topic.name or names[topic.topic_id], each.partition_index): each.error_code
        for topic in response.topics
        for each in topic.partitions
    }


async def end(client: WireClient, producer_id: int, epoch: int, version: int, *, is_commit: bool) -> tuple[int, int]:
    """Ends the transaction. The result includes the epoch of the next one."""
    request = EndTxnRequest(transactional_id=ID, producer_id=producer_id, producer_epoch=epoch, committed=is_commit)
    response = await client.ask(request, version, EndTxnResponse)
    return response.error_code, response.producer_epoch if version >= 5 else epoch


async def fetched(client: WireClient, *, require_stable: bool = True) -> tuple[int, int]:
    request = OffsetFetchRequest(
        groups=[
            OffsetFetchRequest.OffsetFetchRequestGroup(
                group_id=GROUP,
                topics=[OffsetFetchRequest.OffsetFetchRequestTopics(name="t", partition_indexes=[0])],
            )
        ],
        require_stable=require_stable,
    )
    (partition,) = (await client.ask(request, 9, OffsetFetchResponse)).groups[0].topics[0].partitions
    return partition.committed_offset, partition.error_code


async def until_stable(client: WireClient) -> int:
    async with asyncio.timeout(DEADLINE_S):
        while (found := await fetched(client))[1]:
            assert found[1] == ErrorCode.UNSTABLE_OFFSET_COMMIT
            await asyncio.sleep(0.01)
    return found[0]


@pytest.mark.parametrize("version", versions_of(28))
async def test_offsets_become_visible_with_the_end_of_the_transaction(
    node: MiniNode, client: WireClient, version: int
) -> None:
    producer_id, epoch = await init(client)
    for is_commit in (True, False, True):
        before = await until_stable(client)
        if version < 5:
            await add_offsets(client, producer_id, epoch)
        async with asyncio.timeout(DEADLINE_S):
            while (codes := await commit(node, client, producer_id, epoch, version)) != {("t", 0): 0}:
                assert codes == {("t", 0): ErrorCode.CONCURRENT_TRANSACTIONS}
                await asyncio.sleep(0.01)
        assert await fetched(client) == (-1, ErrorCode.UNSTABLE_OFFSET_COMMIT)
        assert await fetched(client, require_stable=False) == (before, 0)
        offset = epoch + 1
        error, epoch = await end(client, producer_id, epoch, 5 if version >= 5 else 4, is_commit=is_commit)
        assert error == 0
        assert await until_stable(client) == (offset if is_commit else before)


@pytest.mark.parametrize("version", versions_of(28))
async def test_offsets_outside_a_transaction_are_refused(node: MiniNode, client: WireClient, version: int) -> None:
    producer_id, epoch = await init(client)
    refused = (await commit(node, client, producer_id, epoch, version))["t", 0]
    if version >= 5:
        assert refused == 0, "it was made part of one"
    else:
        expected = ErrorCode.TRANSACTION_ABORTABLE if version == 4 else ErrorCode.INVALID_TXN_STATE
        assert refused == expected
        assert await fetched(client) == (-1, 0)


@pytest.mark.parametrize("version", [5, 6])
async def test_unknown_partitions(node: MiniNode, client: WireClient, version: int) -> None:
    producer_id, epoch = await init(client)
    codes = await commit(node, client, producer_id, epoch, version, ("t", 0), ("t", 1), ("nope", 0))
    unknown = ErrorCode.UNKNOWN_TOPIC_ID if version >= 6 else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert codes == {("t", 1): ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ("nope", 0): unknown, ("t", 0): 0}
    assert await commit(node, client, producer_id, epoch, version, ("nope", 0)) == {("nope", 0): unknown}


@pytest.mark.parametrize("version", versions_of(28))
async def test_old_producers_are_not_told_that_a_group_is_loaded(
    node: MiniNode, client: WireClient, version: int
) -> None:
    producer_id, epoch = await init(client)
    await add_offsets(client, producer_id, epoch)
    node.services.groups.on_resignation(0, 1)
    node.services.groups.on_election(0, 1)
    node.services.groups.runtime.contexts[0]._loading.cancel()  # type: ignore[union-attr]
    loading = ErrorCode.COORDINATOR_NOT_AVAILABLE if version < 2 else ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    assert await commit(node, client, producer_id, epoch, version) == {("t", 0): loading}


@pytest.mark.parametrize("version", versions_of(27))
async def test_markers_of_other_brokers(node: MiniNode, client: WireClient, version: int) -> None:
    producer_id, epoch = await init(client)
    records = batch(b"a", producer_id=producer_id, producer_epoch=epoch, base_sequence=0, is_transactional=True)
    request: ProduceRequest = produce_request({("t", 0): records})
    request.transactional_id = ID
    response = await client.ask(request, 12, ProduceResponse)
    assert response.responses[0].partition_responses[0].error_code == 0
    markers = [
        marker(("t", 0), ("nope", 0), producer_id=producer_id, epoch=epoch + version - 1, transaction_version=version)
    ]
    answer = await client.ask(WriteTxnMarkersRequest(markers=markers), version, WriteTxnMarkersResponse)
    (written,) = answer.markers
    assert written.producer_id == producer_id
    assert [
        (topic.name, each.partition_index, each.error_code) for topic in written.topics for each in topic.partitions
    ] == [
        ("t", 0, 0),
        ("nope", 0, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
    ]
    assert values_of(await fetch(client, "t", 0, isolation_level=1))[0] == b"a"
