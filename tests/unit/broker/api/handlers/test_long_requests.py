"""Long Produce and DeleteRecords requests let other work run in between, and stay correct whatever that work changes.

Each slice here has one step. `python -m bench.long_requests` measures the real ones.
"""

import asyncio
from itertools import pairwise

import pytest

from broker.api.handlers import produce_fast_path
from broker.environment import time_slicing
from protocol.errors import ErrorCode
from protocol.messages.delete_records import DeleteRecordsRequest, DeleteRecordsResponse
from protocol.messages.produce import ProduceResponse
from protocol.metadata.brokers import RegisterBrokerRecord
from protocol.metadata.topics import PartitionChangeRecord
from protocol.records import batch as batch_module
from protocol.records.compression import CompressionType, decompress
from storage import validation
from tests.support.waiting import NEVER_MS, Deadline
from tests.unit.broker.api.handlers.test_delete_records import follower_fetches
from tests.unit.broker.mini_node import batch, node_fixture, produce, produce_request

COUNT = 40
REPLICATED = {"replicas": [1, 2], "isr": [1, 2], "directories": [bytes(16)] * 2}
node = node_fixture(topics={"t": COUNT}, known=[RegisterBrokerRecord(broker_id=2, broker_epoch=5, fenced=False)])


@pytest.fixture(autouse=True)
async def short_slices(client, monkeypatch):
    await produce(client, "missing", batch(b"x"))  # The first request only loads the fast path.
    monkeypatch.setattr(time_slicing, "SLICE_S", -1.0)
    monkeypatch.setattr(time_slicing, "slice_end_s", lambda clock: clock.monotonic())
    monkeypatch.setattr(produce_fast_path, "PARTITIONS_MAX", COUNT - 1)


def to_all(records, count=COUNT, first=(), last=()):
    return produce_request(dict.fromkeys([*first, *(("t", index) for index in range(count)), *last], records))


def deletion_of_all(*names):
    ends = [DeleteRecordsRequest.DeleteRecordsPartition(partition_index=index, offset=-1) for index in range(COUNT)]
    topics = [DeleteRecordsRequest.DeleteRecordsTopic(name=name, partitions=ends[:1]) for name in names]
    topics.append(DeleteRecordsRequest.DeleteRecordsTopic(name="t", partitions=ends))
    return DeleteRecordsRequest(topics=topics, timeout_ms=NEVER_MS)


def logs(node):
    return [node.replicas.replica("t", index).log for index in range(COUNT)]


def results(response):
    return [each for topic in response.responses for each in topic.partition_responses]


async def watch(measure, goal):
    """Returns the largest growth of `measure` in one iteration of the event loop, on its way to `goal`."""
    seen, deadline = [measure()], Deadline()
    while seen[-1] < goal:
        assert not deadline.has_passed
        await asyncio.sleep(0)
        seen.append(measure())
    return max(after - before for before, after in pairwise(seen))


async def test_requests_for_many_partitions_run_in_slices_and_in_order(node, client):
    client.send(to_all(batch(b"first")), 12)
    client.send(deletion_of_all(), 2)
    client.send(produce_request({("t", COUNT - 1): batch(b"second")}), 12)
    assert await watch(lambda: sum(log.log_end_offset for log in logs(node)), COUNT) == 1
    assert await watch(lambda: sum(log.log_start_offset for log in logs(node)), COUNT) == 1
    assert {(each.error_code, each.base_offset) for each in results(await client.receive(ProduceResponse, 12))} == {
        (0, 0)
    }
    [topic] = (await client.receive(DeleteRecordsResponse, 2)).topics
    assert [(each.error_code, each.low_watermark) for each in topic.partitions] == [(0, 1)] * COUNT
    assert results(await client.receive(ProduceResponse, 12))[0].base_offset == 1


async def test_the_limit_on_decompression_counts_for_the_whole_request(client, monkeypatch):
    calls = []
    for module in (validation, batch_module):
        monkeypatch.setattr(module, "decompress", lambda *arguments: calls.append(1) or decompress(*arguments))
    monkeypatch.setattr(produce_fast_path, "DECOMPRESSED_BYTES_MAX", 25_000)
    client.send(to_all(batch(bytes(10_000), compression=CompressionType.GZIP), 20), 12)
    assert await watch(lambda: len(calls), 20) == 3
    assert [each.error_code for each in results(await client.receive(ProduceResponse, 12))] == [0] * 20


@pytest.mark.parametrize("code", [ErrorCode.NONE, ErrorCode.NOT_LEADER_OR_FOLLOWER])
async def test_a_batch_gets_its_result_if_that_comes_between_two_slices(node, client, code):
    topic_id = await node.create_topic("two", **REPLICATED)
    replica = node.replicas.replica("two", 0)
    client.send(to_all(batch(b"x"), first=[("two", 0)]), 12)
    await watch(lambda: replica.log.log_end_offset, 1)
    if code:
        await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=2))
    else:
        await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, isr=[1]))
    assert logs(node)[-1].log_end_offset == 0, "the request is still running"
    assert [each.error_code for each in results(await client.receive(ProduceResponse, 12))] == [code] + [0] * COUNT


async def test_an_early_result_does_not_end_the_wait_for_a_later_partition(node, client):
    topic_id = await node.create_topic("two", 2, **REPLICATED)
    request = to_all(batch(b"x"), first=[("two", 0)])
    request.topic_data += produce_request({("two", 1): batch(b"x")}).topic_data
    request.timeout_ms = 1
    client.send(request, 12)
    await watch(lambda: node.replicas.replica("two", 0).log.log_end_offset, 1)
    await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, isr=[1]))
    codes = [each.error_code for each in results(await client.receive(ProduceResponse, 12))]
    assert codes == [0] * (COUNT + 1) + [ErrorCode.REQUEST_TIMED_OUT]


async def test_a_batch_whose_isr_shrinks_between_two_slices_waits_for_earlier_responses(node, client):
    topic_id = await node.create_topic("two", configs={"min.insync.replicas": "2"}, **REPLICATED)
    replica = node.replicas.replica("two", 0)
    client.send(produce_request({("two", 0): batch(b"earlier")}), 12)
    client.send(to_all(batch(b"x"), last=[("two", 0)]), 12)
    await watch(lambda: logs(node)[0].log_end_offset, 1)
    await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, isr=[1]))
    await watch(lambda: logs(node)[-1].log_end_offset, 1)
    for _ in range(10):
        await asyncio.sleep(0)
    assert replica.stats.total_produce_requests == 1
    await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=2))
    await client.receive(ProduceResponse, 12)
    assert results(await client.receive(ProduceResponse, 12))[-1].error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


async def test_a_deletion_gets_its_result_if_that_comes_between_two_slices(node, client):
    topic_id = await node.create_topic("two", **REPLICATED)
    await produce(client, "two", batch(b"x"), acks=1)
    await follower_fetches(node, "two", 1, 0)
    client.send(deletion_of_all("two"), 2)
    await watch(lambda: node.replicas.replica("two", 0).log.log_start_offset, 1)
    await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=2))
    response = await client.receive(DeleteRecordsResponse, 2)
    assert response.topics[0].partitions[0].error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
