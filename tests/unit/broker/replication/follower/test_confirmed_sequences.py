"""A new replica of a compacted topic enforces a quiet producer's sequence only if its leader is certain of it."""

import asyncio
from unittest.mock import patch

import pytest

from broker.api.handlers import describe_producers
from protocol.errors import ErrorCode
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.faults.repair.cluster import VALUES, on_cluster
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.quiet_producers import hiding_producers


async def write(cluster, sequence, key=b"own"):
    records = [Record(0, cluster.clock.wall_ms(), key, b"1")]
    batch = build_batch(records, producer_id=7, producer_epoch=0, base_sequence=sequence)
    partitions = [ProduceRequest.PartitionProduceData(index=0, records=batch)]
    topics = [ProduceRequest.TopicProduceData(name=TOPIC, partition_data=partitions)]
    request = ProduceRequest(acks=1, timeout_ms=3000, topic_data=topics)
    response = await cluster.ask(request, 9, ProduceResponse, cluster.partition(TOPIC).leader)
    return ErrorCode(response.responses[0].partition_responses[0].error_code)


async def start_quiet_producer(cluster):
    await cluster.reassign([1])
    await cluster.set({"cleanup.policy": "compact", "min.insync.replicas": 1})
    assert not await write(cluster, 0)


async def compact(cluster):
    for value in VALUES:
        assert not await cluster.put(b"shared", value)
    await asyncio.sleep(3)


async def move(cluster, node):
    await cluster.reassign([node])
    await asyncio.sleep(1)
    assert cluster.log(node).producer_state.gap_end


@pytest.mark.parametrize("then", [None, "copy", "restart", "kill"])
@on_cluster()
async def test_a_later_batch_does_not_overtake_the_next(cluster, then):
    await start_quiet_producer(cluster)
    await compact(cluster)
    await move(cluster, 2)
    if then == "copy":
        await move(cluster, 3)
    elif then:
        await cluster.stop(cluster.nodes[2]) if then == "restart" else cluster.nodes[2].end(with_power=True)
        await cluster.boot(2)
        await cluster.until(lambda: cluster.partition(TOPIC).leader == 2)
        await asyncio.sleep(1)
    assert [await write(cluster, each) for each in (2, 1, 2)] == [ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, 0, 0]


@pytest.mark.parametrize("copies", [1, 2])
@on_cluster(settings={"producer.id.expiration.ms": "60000", "producer.id.expiration.check.interval.ms": "1000"})
async def test_a_copy_of_an_uncertain_copy_lets_the_producer_continue(cluster, copies):
    await start_quiet_producer(cluster)
    assert not await write(cluster, 1, b"shared")
    await asyncio.sleep(62)
    await compact(cluster)
    with hiding_producers():
        await move(cluster, 2)
    if copies == 2:
        await move(cluster, 3)
    assert cluster.log(1 + copies).producer_state.producers[7].last_sequence == 0
    assert not await write(cluster, 2)


@on_cluster()
async def test_a_leader_without_the_tag_confirms_nothing_until_it_is_upgraded(cluster):
    await start_quiet_producer(cluster)
    await compact(cluster)
    with patch.object(describe_producers, "read_tag", return_value=None):
        await cluster.reassign([1, 2])
        await asyncio.sleep(3)
    assert not cluster.log(2).producer_state.knows_next_sequence(7)
    await cluster.stop(cluster.nodes[2])
    await cluster.boot(2)
    await cluster.until(lambda: cluster.log(2).producer_state.knows_next_sequence(7), 10)
