"""Transactional produce requests over sockets, with a scripted coordinator."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from broker.coordinator.transactions.transaction_verification import ProducerTransaction
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.fetch import FetchResponse
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.messages.write_txn_markers import WriteTxnMarkersRequest
from protocol.metadata.configs import ConfigRecord
from protocol.records.batch import iter_batches
from tests.support.waiting import DEADLINE_S, NEVER_MS, until
from tests.support.wire import WireClient
from tests.unit.broker.mini_node import (
    MiniNode,
    batch,
    connected,
    fetch,
    fetch_request,
    mini_node,
    node_fixture,
    produce_request,
    values_of,
)

PRODUCER = 7
T0 = TopicPartition("t", 0)
READ_COMMITTED = 1
VERSIONS = (3, 10, 11, 12, 13)


class Coordinator:
    """Returns the queued error codes in order, and then NONE."""

    def __init__(self) -> None:
        self.asked: list[tuple[ProducerTransaction, list[TopicPartition], bool]] = []
        """With whether it is only to be verified."""
        self.answers: list[ErrorCode] = []
        self.gate: asyncio.Event | None = None

    def __call__(self, transaction, partitions, verify_only):
        self.asked.append((transaction, sorted(partitions), verify_only))
        error = self.answers.pop(0) if self.answers else ErrorCode.NONE
        return asyncio.ensure_future(self._answer(partitions, error))

    async def _answer(self, partitions, error):
        if self.gate is not None:
            await self.gate.wait()
        return dict.fromkeys(partitions, error)


node = node_fixture({"add.partitions.to.txn.retry.backoff.max.ms": "60000"}, topics={"t": 2, "__transaction_state": 3})


@pytest.fixture
def coordinator(node: MiniNode) -> Coordinator:
    made = Coordinator()
    node.add_partitions.local = made
    return made


def transactional(*values: bytes, sequence: int = 0, epoch: int = 0, producer_id: int = PRODUCER, **more: Any) -> bytes:
    return batch(
        *values, producer_id=producer_id, producer_epoch=epoch, base_sequence=sequence, is_transactional=True, **more
    )


def request_of(
    node: MiniNode, records: Mapping[tuple[str, int], bytes], version: int = 12, transactional_id: str | None = "id"
) -> ProduceRequest:
    request = produce_request(records)
    request.transactional_id = transactional_id
    if version >= 13:
        for topic in request.topic_data:
            topic.topic_id = node.metadata.image.topics.by_name[topic.name].id
    return request


async def send(
    node: MiniNode,
    client: WireClient,
    records: bytes,
    *,
    version: int = 12,
    transactional_id: str | None = "id",
) -> ProduceResponse.PartitionProduceResponse:
    asked = request_of(node, {("t", 0): records}, version, transactional_id)
    response = await client.ask(asked, version, ProduceResponse)
    return response.responses[0].partition_responses[0]


async def end(node: MiniNode, *, is_commit: bool = True, epoch: int = 0, version: int = 0) -> None:
    marker = WriteTxnMarkersRequest.WritableTxnMarker(
        producer_id=PRODUCER,
        producer_epoch=epoch,
        transaction_result=is_commit,
        coordinator_epoch=0,
        transaction_version=version,
        topics=[WriteTxnMarkersRequest.WritableTxnMarkerTopic(name="t", partition_indexes=[0])],
    )
    answer = node.services.transaction_markers.write(WriteTxnMarkersRequest(markers=[marker]))
    response = await answer if isinstance(answer, asyncio.Future) else answer
    assert response.markers[0].topics[0].partitions[0].error_code == 0


# ---- requests to the coordinator


@pytest.mark.parametrize("version", VERSIONS)
async def test_first_append_of_a_transaction_is_verified_or_added(
    node: MiniNode, client: WireClient, coordinator: Coordinator, version: int
) -> None:
    for epoch in (0, 1):
        assert (await send(node, client, transactional(b"a", epoch=epoch), version=version)).error_code == 0
        second = await send(node, client, transactional(b"b", sequence=1, epoch=epoch), version=version)
        assert second.error_code == 0
        await end(node, epoch=epoch)
    assert coordinator.asked == [
        (ProducerTransaction("id", PRODUCER, epoch), [T0], version < 12) for epoch in (0, 1)
    ], "once a transaction"
    assert node.replicas.replica("t", 0).log.last_stable_offset == 6


async def test_all_partitions_of_a_request_are_asked_about_at_once(
    node: MiniNode, client: WireClient, coordinator: Coordinator
) -> None:
    asked = request_of(
        node, {("t", 0): transactional(b"a"), ("t", 1): transactional(b"b"), ("nope", 0): transactional(b"c")}
    )
    response = await client.ask(asked, 12, ProduceResponse)
    codes = {
        (topic.name, each.index): each.error_code for topic in response.responses for each in topic.partition_responses
    }
    assert codes == {("t", 0): 0, ("t", 1): 0, ("nope", 0): ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}
    assert [partitions for _, partitions, _ in coordinator.asked] == [[T0, TopicPartition("t", 1)]]


async def test_non_transactional_records_need_no_coordinator(
    node: MiniNode, client: WireClient, coordinator: Coordinator
) -> None:
    idempotent = batch(b"a", producer_id=PRODUCER, producer_epoch=0, base_sequence=0)
    for records in (batch(b"a"), batch(b"b", compression=3), idempotent):
        assert (await send(node, client, records)).error_code == 0
    assert coordinator.asked == []


async def test_verification_can_be_turned_off_while_the_node_runs(
    node: MiniNode, client: WireClient, coordinator: Coordinator
) -> None:
    await node.publish(
        ConfigRecord(resource_type=4, resource_name="", name="transaction.partition.verification.enable", value="false")
    )
    assert (await send(node, client, transactional(b"a"), version=11)).error_code == 0
    assert coordinator.asked == []
    # A producer that leaves adding partitions to the broker has added none itself.
    assert (await send(node, client, transactional(b"b", epoch=1), version=12)).error_code == 0
    assert len(coordinator.asked) == 1


# ---- refusals


async def test_transactional_records_need_a_transactional_id(
    node: MiniNode, client: WireClient, coordinator: Coordinator
) -> None:
    answer = await send(node, client, transactional(b"a"), transactional_id=None)
    assert answer.error_code == ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    assert node.replicas.replica("t", 0).log.log_end_offset == 0


async def test_a_request_is_of_one_producer(node: MiniNode, client: WireClient, coordinator: Coordinator) -> None:
    asked = request_of(node, {("t", 0): transactional(b"a"), ("t", 1): transactional(b"b", producer_id=8)})
    response = await client.ask(asked, 12, ProduceResponse)
    assert [each.error_code for each in response.responses[0].partition_responses] == [
        ErrorCode.INVALID_PRODUCER_ID_MAPPING,
        ErrorCode.INVALID_PRODUCER_ID_MAPPING,
    ]
    assert coordinator.asked == []


@pytest.mark.parametrize(
    ("error", "told_before_11", "told_in_11", "told_since"),
    [
        ("NETWORK_EXCEPTION", "NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS"),
        ("COORDINATOR_LOAD_IN_PROGRESS", "NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS"),
        ("COORDINATOR_NOT_AVAILABLE", "NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS"),
        ("NOT_COORDINATOR", "NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS"),
        ("CONCURRENT_TRANSACTIONS", "NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS", "NONE"),
        ("INVALID_TXN_STATE", "INVALID_TXN_STATE", "INVALID_TXN_STATE", "INVALID_TXN_STATE"),
        ("TRANSACTION_ABORTABLE", "INVALID_TXN_STATE", "TRANSACTION_ABORTABLE", "TRANSACTION_ABORTABLE"),
        ("PRODUCER_FENCED", "INVALID_PRODUCER_EPOCH", "INVALID_PRODUCER_EPOCH", "INVALID_PRODUCER_EPOCH"),
        ("INVALID_PRODUCER_ID_MAPPING",) + 3 * ("INVALID_PRODUCER_ID_MAPPING",),
    ],
)
async def test_producers_get_the_error_codes_of_their_version(
    node: MiniNode,
    client: WireClient,
    coordinator: Coordinator,
    error: str,
    told_before_11: str,
    told_in_11: str,
    told_since: str,
) -> None:
    expected = {10: told_before_11, 11: told_in_11, 12: told_since, 13: told_since}
    for epoch, (version, name) in enumerate(expected.items()):
        coordinator.answers.append(ErrorCode[error])
        answer = await send(node, client, transactional(b"a", epoch=epoch), version=version)
        assert ErrorCode(answer.error_code).name == name, version
        if name in ("NOT_ENOUGH_REPLICAS", "INVALID_TXN_STATE"):
            assert answer.error_message
    written = node.replicas.replica("t", 0).log.log_end_offset
    # Where the one before is being completed, newer versions have the broker ask again.
    assert (written, len(coordinator.asked)) == ((2, 6) if error == "CONCURRENT_TRANSACTIONS" else (0, 4))


async def test_retries_are_limited(tmp_path: Path) -> None:
    async with mini_node(tmp_path, {"add.partitions.to.txn.retry.backoff.max.ms": "0"}) as node:
        await node.create_topic("t")
        await node.create_topic("__transaction_state")
        node.add_partitions.local = coordinator = Coordinator()
        coordinator.answers += [ErrorCode.CONCURRENT_TRANSACTIONS] * 2
        async with connected(node) as client:
            answer = await send(node, client, transactional(b"a"))
            assert answer.error_code == ErrorCode.CONCURRENT_TRANSACTIONS
            assert len(coordinator.asked) == 1


async def test_the_first_retry_pauses_are_short(
    node: MiniNode, client: WireClient, coordinator: Coordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    pauses: list[float] = []
    right = asyncio.sleep

    async def sleep(delay_s: float, *_: object) -> None:
        if delay_s:
            pauses.append(delay_s)
        await right(0)

    coordinator.answers += [ErrorCode.CONCURRENT_TRANSACTIONS] * 7
    monkeypatch.setattr("broker.coordinator.transactions.transaction_verifier.asyncio.sleep", sleep)
    assert (await send(node, client, transactional(b"a"))).error_code == 0
    assert pauses == [0.001, 0.002, 0.004, 0.008, 0.016, 0.02, 0.02]


async def test_without_a_coordinator_producers_try_again(node: MiniNode, client: WireClient) -> None:
    await node.delete_topic("__transaction_state")
    assert (await send(node, client, transactional(b"a"))).error_code == ErrorCode.NOT_ENOUGH_REPLICAS
    assert node.replicas.replica("t", 0).log.log_end_offset == 0


async def test_older_epochs_are_refused_without_asking(
    node: MiniNode, client: WireClient, coordinator: Coordinator
) -> None:
    assert (await send(node, client, transactional(b"a", epoch=3))).error_code == 0
    answer = await send(node, client, transactional(b"b", epoch=2))
    assert answer.error_code == ErrorCode.INVALID_PRODUCER_EPOCH
    assert len(coordinator.asked) == 1


async def test_a_transaction_that_ended_while_it_was_verified_takes_no_records(
    node: MiniNode, client: WireClient, coordinator: Coordinator
) -> None:
    coordinator.gate = asyncio.Event()
    client.send(request_of(node, {("t", 0): transactional(b"late")}, 11), 11)
    async with asyncio.timeout(DEADLINE_S):
        while not coordinator.asked:
            await asyncio.sleep(0.01)
        await end(node, is_commit=False)
        coordinator.gate.set()
        response = await client.receive(ProduceResponse, 11)
    answer = response.responses[0].partition_responses[0]
    assert answer.error_code == ErrorCode.INVALID_TXN_STATE
    log = node.replicas.replica("t", 0).log
    assert log.last_stable_offset == log.log_end_offset == 1, "nothing hangs"


async def test_requests_of_a_connection_keep_their_order_while_one_is_verified(
    node: MiniNode, client: WireClient, coordinator: Coordinator
) -> None:
    coordinator.gate = asyncio.Event()
    for sequence in range(4):
        client.send(request_of(node, {("t", 0): transactional(b"%d" % sequence, sequence=sequence)}), 12)
    await until(lambda: coordinator.asked)
    assert node.replicas.replica("t", 0).log.log_end_offset == 0
    coordinator.gate.set()
    for sequence in range(4):
        response = await client.receive(ProduceResponse, 12)
        answer = response.responses[0].partition_responses[0]
        assert (answer.error_code, answer.base_offset) == (0, sequence)
    assert len(coordinator.asked) == 1


async def test_compressed_batches_are_transactional_too(
    node: MiniNode, client: WireClient, coordinator: Coordinator
) -> None:
    await node.create_topic("other codec", configs={"compression.type": "gzip"})
    asked = request_of(node, {("other codec", 0): transactional(b"a" * 100, compression=3)})
    response = await client.ask(asked, 12, ProduceResponse)
    assert response.responses[0].partition_responses[0].error_code == 0
    (written,) = iter_batches((await fetch(client, "other codec", 0)).records)  # type: ignore[arg-type]
    assert (written.is_transactional, written.compression) == (True, 1)
    assert len(coordinator.asked) == 1


# ---- what consumers see


async def committed(client: WireClient, offset: int = 0, **more: Any) -> FetchResponse.PartitionData:
    return await fetch(client, "t", offset, isolation_level=READ_COMMITTED, **more)


async def end_offset(client: WireClient, isolation_level: int) -> int:
    asked = ListOffsetsRequest(
        replica_id=-1,
        isolation_level=isolation_level,
        topics=[
            ListOffsetsRequest.ListOffsetsTopic(
                name="t",
                partitions=[ListOffsetsRequest.ListOffsetsPartition(partition_index=0, timestamp=-1)],
            )
        ],
    )
    return (await client.ask(asked, 6, ListOffsetsResponse)).topics[0].partitions[0].offset


async def test_read_committed_ends_at_the_first_open_transaction(
    node: MiniNode, client: WireClient, coordinator: Coordinator
) -> None:
    await send(node, client, batch(b"before"))
    await send(node, client, transactional(b"a", b"b"))
    await send(node, client, batch(b"behind"))
    assert values_of(await committed(client)) == [b"before"]
    assert values_of(await fetch(client, "t", 0)) == [b"before", b"a", b"b", b"behind"]
    assert [await end_offset(client, level) for level in (0, 1)] == [4, 1]
    assert (await committed(client)).last_stable_offset == 1
    await end(node)
    data = await committed(client)
    assert data.aborted_transactions == []
    assert [each.is_control for each in iter_batches(data.records)] == [False, False, False, True]  # type: ignore[arg-type]
    assert [await end_offset(client, level) for level in (0, 1)] == [5, 5]


async def test_read_committed_gets_the_aborted_transactions(
    node: MiniNode, client: WireClient, coordinator: Coordinator
) -> None:
    await send(node, client, transactional(b"a"))
    await send(node, client, batch(b"between"))
    await send(node, client, transactional(b"b", sequence=1))
    await end(node, is_commit=False)
    await send(node, client, transactional(b"c", sequence=2))
    await end(node)
    for offset in (0, 1, 2, 3):
        data = await committed(client, offset)
        aborted = [(each.producer_id, each.first_offset) for each in data.aborted_transactions or ()]
        assert aborted == [(PRODUCER, 0)], "also where it began before"
    assert (await committed(client, 4)).aborted_transactions == []
    assert (await fetch(client, "t", 0)).aborted_transactions is None


@pytest.mark.parametrize("is_commit", [True, False])
@pytest.mark.virtual_time
async def test_fetch_that_waits_is_woken_when_a_transaction_ends(
    node: MiniNode, client: WireClient, coordinator: Coordinator, is_commit: bool
) -> None:
    await send(node, client, transactional(b"a"))
    async with connected(node) as reader:
        reader.send(fetch_request("t", 0, max_wait_ms=NEVER_MS, isolation_level=READ_COMMITTED), 12)
        await send(node, client, transactional(b"b", sequence=1))
        await asyncio.sleep(0.05)
        await end(node, is_commit=is_commit)
        response = await reader.receive(FetchResponse, 12)
    data = response.responses[0].partitions[0]
    assert values_of(data)[:2] == [b"a", b"b"]
    assert len(data.aborted_transactions or ()) == (0 if is_commit else 1)
