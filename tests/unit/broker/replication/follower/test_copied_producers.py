"""A new replica keeps the producers that its leader knows, whatever the timestamps of their records."""

import asyncio

import pytest

from broker.replication.follower import copied_producers
from protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsRequest as Reassignments
from protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from storage.producer_state import ProducerState
from tests.faults.simulation.quiet_producers import hiding_producers
from tests.support.virtual_topics import TopicCluster
from tests.unit.storage.logs import batch

EXPIRED, BACKFILL = range(20), 99
PROPERTIES = {
    "producer.id.expiration.ms": "60000",
    "producer.id.expiration.check.interval.ms": "1000",
    "log.retention.ms": "-1",
    "replica.fetch.max.bytes": "1",
}


async def write(cluster, producer_id):
    """Returns the offset."""
    partitions = [ProduceRequest.PartitionProduceData(index=0, records=batch(producer_id=producer_id, timestamp=1))]
    topics = [ProduceRequest.TopicProduceData(name="t", partition_data=partitions)]
    request = ProduceRequest(acks=-1, timeout_ms=60_000, topic_data=topics)
    response = await cluster.ask(request, 9, ProduceResponse, cluster.partition("t").leader)
    return response.responses[0].partition_responses[0].base_offset


async def move_to_new_replica(cluster):
    await cluster.create("t", [1])
    for producer_id in EXPIRED:
        await write(cluster, producer_id)
    await asyncio.sleep(62)
    await write(cluster, BACKFILL)
    partitions = [Reassignments.ReassignablePartition(partition_index=0, replicas=[2])]
    request = Reassignments(topics=[Reassignments.ReassignableTopic(name="t", partitions=partitions)])
    await cluster.ask(request, 0, AlterPartitionReassignmentsResponse)
    await cluster.until(lambda: cluster.partition("t").leader == 2)
    await asyncio.sleep(1)


def list_producers(cluster):
    return set(cluster.nodes[2].node.broker.replicas.find("t", 0).log.producer_state.producers)


@pytest.mark.parametrize("is_hidden", [False, True])
def test_only_the_leaders_answer_drops_producers_and_a_kill_revives_none(is_hidden):
    cluster = TopicCluster(2, PROPERTIES)
    expected = {BACKFILL, *EXPIRED} if is_hidden else {BACKFILL}

    async def test():
        await move_to_new_replica(cluster)
        assert list_producers(cluster) == expected
        assert await write(cluster, BACKFILL) == len(EXPIRED)
        cluster.nodes[2].end(with_power=True)
        await cluster.start(cluster.nodes[2])
        assert list_producers(cluster) == expected

    with hiding_producers(is_hidden):
        cluster.run(test)


def test_a_long_copy_holds_a_limited_number_of_expired_producers(monkeypatch):
    counts, remove_others = [], ProducerState.remove_others

    def count(state, *arguments):
        counts.append(len(state.producers))
        return remove_others(state, *arguments)

    monkeypatch.setattr(copied_producers, "PRODUCERS_PER_CHECK", 8)
    monkeypatch.setattr(ProducerState, "remove_others", count)
    cluster = TopicCluster(2, PROPERTIES)
    cluster.run(lambda: move_to_new_replica(cluster))
    assert counts == [8, 8, 5]
