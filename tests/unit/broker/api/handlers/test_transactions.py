"""The transaction APIs over sockets, in all versions: what handlers add to the coordinator."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from protocol.errors import ErrorCode
from protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest, AddOffsetsToTxnResponse
from protocol.messages.add_partitions_to_txn import AddPartitionsToTxnRequest, AddPartitionsToTxnResponse
from protocol.messages.describe_transactions import DescribeTransactionsRequest, DescribeTransactionsResponse
from protocol.messages.end_txn import EndTxnRequest, EndTxnResponse
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from protocol.messages.list_transactions import ListTransactionsRequest, ListTransactionsResponse
from protocol.metadata.configs import FeatureLevelRecord
from tests.support.waiting import DEADLINE_S, until
from tests.support.wire import WireClient
from tests.unit.broker.mini_node import NODE_ID, MiniNode, connected, node_fixture, versions_of

ID = "x"
Topic = AddPartitionsToTxnRequest.AddPartitionsToTxnTopic
Asked = AddPartitionsToTxnRequest.AddPartitionsToTxnTransaction
NONE, FENCED = ErrorCode.NONE, ErrorCode.PRODUCER_FENCED
OLD_FENCED, UNKNOWN = ErrorCode.INVALID_PRODUCER_EPOCH, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


node = node_fixture(
    {"transaction.state.log.num.partitions": "2", "offsets.topic.num.partitions": "3"},
    topics={"t": 2},
    known=[FeatureLevelRecord(name="transaction.version", feature_level=2)],
)


@pytest.fixture
async def client(node: MiniNode, client: WireClient) -> WireClient:
    await find(client, 4)
    await until(lambda: len(node.services.transactions.active_shards()) >= 2)
    return client


async def find(client: WireClient, version: int) -> FindCoordinatorResponse:
    request = FindCoordinatorRequest(key_type=1)
    if version < 4:
        request.key = ID
    else:
        request.coordinator_keys = [ID]
    return await client.ask(request, version, FindCoordinatorResponse)


async def init(
    client: WireClient, version: int = 5, *, timeout_ms: int = 60_000, transactional_id: str = ID, **fields: Any
) -> tuple[int, int, int]:
    request = InitProducerIdRequest(transactional_id=transactional_id, transaction_timeout_ms=timeout_ms, **fields)
    response = await client.ask(request, version, InitProducerIdResponse)
    return response.error_code, response.producer_id, response.producer_epoch


async def add(
    client: WireClient, producer_id: int, epoch: int, version: int = 3, topics: dict[str, list[int]] | None = None
) -> dict[tuple[str, int], int]:
    asked = [Topic(name=name, partitions=each) for name, each in (topics or {"t": [0, 1]}).items()]
    request = AddPartitionsToTxnRequest(
        v3_and_below_transactional_id=ID,
        v3_and_below_producer_id=producer_id,
        v3_and_below_producer_epoch=epoch,
        v3_and_below_topics=asked,
    )
    response = await client.ask(request, version, AddPartitionsToTxnResponse)
    return results(response.results_by_topic_v3_and_below)


def results(topics: list[AddPartitionsToTxnResponse.AddPartitionsToTxnTopicResult]) -> dict[tuple[str, int], int]:
    return {
        (topic.name, each.partition_index): each.partition_error_code
        for topic in topics
        for each in topic.results_by_partition
    }


async def end(
    client: WireClient, producer_id: int, epoch: int, version: int = 4, *, is_commit: bool = True
) -> EndTxnResponse:
    request = EndTxnRequest(transactional_id=ID, producer_id=producer_id, producer_epoch=epoch, committed=is_commit)
    return await client.ask(request, version, EndTxnResponse)


async def state_of(client: WireClient, transactional_id: str = ID) -> str:
    (described,) = (
        await client.ask(
            DescribeTransactionsRequest(transactional_ids=[transactional_id]), 0, DescribeTransactionsResponse
        )
    ).transaction_states
    return described.transaction_state


async def until_state(client: WireClient, state: str) -> None:
    async with asyncio.timeout(DEADLINE_S):
        while await state_of(client) != state:
            await asyncio.sleep(0.01)


# ---- FindCoordinator


@pytest.mark.parametrize("version", versions_of(10)[1:])
async def test_coordinator_is_found_once_its_topic_exists(node: MiniNode, version: int) -> None:
    async with connected(node) as client:
        response = await find(client, version)
        topic = node.metadata.image.topics.by_name["__transaction_state"]
        assert len(topic.partitions) == 2
        assert node.metadata.image.configs.of_topic("__transaction_state") == {
            "cleanup.policy": "compact",
            "compression.type": "uncompressed",
            "min.insync.replicas": "2",
            "segment.bytes": "104857600",
            "unclean.leader.election.enable": "false",
        }
        found = response if version < 4 else response.coordinators[0]
        assert (found.error_code, found.node_id, found.host, found.port) == (0, NODE_ID, "127.0.0.1", node.port)


# ---- producers


@pytest.mark.parametrize("version", versions_of(22))
async def test_producers_of_a_transactional_id(client: WireClient, version: int) -> None:
    error_code, producer_id, epoch = await init(client, version)
    assert (error_code, epoch) == (NONE, 0)
    assert await init(client, version) == (NONE, producer_id, 1)
    if version >= 3:
        assert await init(client, version, producer_id=producer_id, producer_epoch=1) == (NONE, producer_id, 2)
        fenced = FENCED if version >= 4 else OLD_FENCED
        assert await init(client, version, producer_id=producer_id, producer_epoch=0) == (fenced, -1, -1)
    assert await init(client, version, timeout_ms=900_001) == (ErrorCode.INVALID_TRANSACTION_TIMEOUT, -1, -1)
    assert await init(client, version, transactional_id="") == (ErrorCode.INVALID_REQUEST, -1, -1)


# ---- transactions


@pytest.mark.parametrize("version", range(4))
async def test_partitions_are_added_by_producers(node: MiniNode, client: WireClient, version: int) -> None:
    _, producer_id, epoch = await init(client)
    assert await add(client, producer_id, epoch, version) == {("t", 0): NONE, ("t", 1): NONE}
    fenced = FENCED if version >= 2 else OLD_FENCED
    assert set((await add(client, producer_id, 5, version)).values()) == {fenced}
    assert set((await add(client, 99, epoch, version)).values()) == {ErrorCode.INVALID_PRODUCER_ID_MAPPING}
    assert await add(client, producer_id, epoch, version, {"t": [0, 2], "?": [0]}) == {
        ("t", 0): ErrorCode.OPERATION_NOT_ATTEMPTED,
        ("t", 2): UNKNOWN,
        ("?", 0): UNKNOWN,
    }


@pytest.mark.parametrize("version", [4, 5])
async def test_partitions_are_added_and_verified_by_brokers(client: WireClient, version: int) -> None:
    _, producer_id, epoch = await init(client)
    _, other_id, other_epoch = await init(client, transactional_id="y")

    async def ask(*asked: Asked) -> dict[str, dict[tuple[str, int], int]]:
        request = AddPartitionsToTxnRequest(transactions=list(asked))
        response = await client.ask(request, version, AddPartitionsToTxnResponse)
        assert response.error_code == NONE
        return {each.transactional_id: results(each.topic_results) for each in response.results_by_transaction}

    def asked(transactional_id: str, producer_id: int, epoch: int, *partitions: int, verify_only: bool) -> Asked:
        return Asked(
            transactional_id=transactional_id,
            producer_id=producer_id,
            producer_epoch=epoch,
            verify_only=verify_only,
            topics=[Topic(name="t", partitions=list(partitions))],
        )

    assert await ask(
        asked(ID, producer_id, epoch, 0, verify_only=False), asked("y", other_id, other_epoch, 0, verify_only=True)
    ) == {ID: {("t", 0): NONE}, "y": {("t", 0): ErrorCode.TRANSACTION_ABORTABLE}}
    assert await ask(
        asked(ID, producer_id, epoch, 1, 0, verify_only=True), asked("y", other_id, 9, 0, 1, verify_only=False)
    ) == {
        ID: {("t", 1): ErrorCode.TRANSACTION_ABORTABLE, ("t", 0): NONE},
        "y": {("t", 0): FENCED, ("t", 1): FENCED},
    }
    assert await ask(asked(ID, producer_id, epoch, 7, verify_only=True), asked("", 1, 1, 0, verify_only=False)) == {
        ID: {("t", 7): UNKNOWN},
        "": {("t", 0): ErrorCode.INVALID_REQUEST},
    }
    assert await ask() == {}


@pytest.mark.parametrize("version", versions_of(25))
async def test_offsets_are_a_partition(client: WireClient, version: int) -> None:
    _, producer_id, epoch = await init(client)

    async def ask(epoch: int) -> int:
        request = AddOffsetsToTxnRequest(
            transactional_id=ID, producer_id=producer_id, producer_epoch=epoch, group_id="g"
        )
        return (await client.ask(request, version, AddOffsetsToTxnResponse)).error_code

    assert await ask(epoch) == NONE
    assert await ask(7) == (FENCED if version >= 2 else OLD_FENCED)
    described = await client.ask(DescribeTransactionsRequest(transactional_ids=[ID]), 0, DescribeTransactionsResponse)
    assert [topic.topic for topic in described.transaction_states[0].topics] == ["__consumer_offsets"]


@pytest.mark.parametrize("version", versions_of(26))
@pytest.mark.parametrize("is_commit", [True, False])
async def test_ending_transactions(node: MiniNode, client: WireClient, version: int, is_commit: bool) -> None:
    _, producer_id, epoch = await init(client)
    assert set((await add(client, producer_id, epoch)).values()) == {NONE}
    fenced = FENCED if version >= 2 else OLD_FENCED
    assert (await end(client, producer_id, epoch + 1, version)).error_code == fenced
    ended = await end(client, producer_id, epoch, version, is_commit=is_commit)
    expected = (producer_id, epoch + 1) if version >= 5 else (-1, -1)
    assert (ended.error_code, ended.producer_id, ended.producer_epoch) == (NONE, *expected)
    await until_state(client, "CompleteCommit" if is_commit else "CompleteAbort")
    for partition in range(2):
        assert node.replicas.replica("t", partition).log.log_end_offset == 1, "its marker"
    again = await end(client, producer_id, epoch, version, is_commit=is_commit)
    assert (again.error_code, again.producer_id, again.producer_epoch) == (NONE, *expected)
    # From version 5 on, a commit after an abort looks like one after the transaction's timeout.
    refusal = FENCED if version >= 5 and not is_commit else ErrorCode.INVALID_TXN_STATE
    assert (await end(client, producer_id, epoch, version, is_commit=not is_commit)).error_code == refusal


async def test_a_new_producer_aborts_the_transaction_of_its_predecessor(client: WireClient) -> None:
    _, producer_id, epoch = await init(client)
    await add(client, producer_id, epoch)
    assert (await init(client))[0] == ErrorCode.CONCURRENT_TRANSACTIONS
    await until_state(client, "CompleteAbort")
    assert await init(client) == (NONE, producer_id, 2)


# ---- describing and listing


async def test_describing_transactions(client: WireClient) -> None:
    _, producer_id, epoch = await init(client)
    await add(client, producer_id, epoch, 3, {"t": [1]})
    response = await client.ask(
        DescribeTransactionsRequest(transactional_ids=[ID, "?", ""]), 0, DescribeTransactionsResponse
    )
    found, missing, invalid = response.transaction_states
    assert (found.error_code, found.transactional_id, found.transaction_state) == (NONE, ID, "Ongoing")
    assert (found.producer_id, found.producer_epoch, found.transaction_timeout_ms) == (producer_id, epoch, 60_000)
    assert [(topic.topic, topic.partitions) for topic in found.topics] == [("t", [1])]
    assert missing.error_code == ErrorCode.TRANSACTIONAL_ID_NOT_FOUND
    assert invalid.error_code == ErrorCode.INVALID_REQUEST


@pytest.mark.parametrize("version", versions_of(66))
async def test_listing_transactions(client: WireClient, version: int) -> None:
    _, producer_id, epoch = await init(client)
    await init(client, transactional_id="idle")
    await add(client, producer_id, epoch)

    async def listed(**filters: object) -> tuple[int, list[str], list[str]]:
        request = ListTransactionsRequest(**filters)  # type: ignore[arg-type]
        response = await client.ask(request, version, ListTransactionsResponse)
        ids = sorted(each.transactional_id for each in response.transaction_states)
        return response.error_code, ids, response.unknown_state_filters

    assert await listed() == (NONE, ["idle", ID], [])
    assert await listed(state_filters=["Ongoing", "Strange", "Dead"]) == (NONE, [ID], ["Strange"])
    assert await listed(state_filters=["Strange"]) == (NONE, [], ["Strange"])
    assert await listed(producer_id_filters=[producer_id]) == (NONE, [ID], [])
    if version >= 1:
        assert await listed(duration_filter=3_600_000, state_filters=["Ongoing"]) == (NONE, [], [])
    if version >= 2:
        assert await listed(transactional_id_pattern="id.*") == (NONE, ["idle"], [])
        assert await listed(transactional_id_pattern="") == (NONE, ["idle", ID], [])
        assert await listed(transactional_id_pattern="(") == (ErrorCode.INVALID_REGULAR_EXPRESSION, [], [])
