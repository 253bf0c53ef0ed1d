"""One full disk is one failure: a cluster of three nodes keeps accepting writes with acks=all."""

from __future__ import annotations

import asyncio

import pytest

from protocol.errors import ErrorCode
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse
from protocol.messages.fetch import FetchRequest, FetchResponse
from tests.support import requests_in_memory as requests
from tests.support.virtual_cluster import DATA
from tests.support.virtual_topics import TopicCluster

pytestmark = pytest.mark.extended

CAPACITY = 8 << 20
BALANCE_S = 10
TOPIC = requests.TOPIC_OF_COMMITS
OFFSETS = requests.OFFSETS_TOPIC
SETTINGS = {
    "min.insync.replicas": "2",
    "offsets.topic.num.partitions": "1",
    "leader.imbalance.check.interval.seconds": str(BALANCE_S),
    "metadata.max.idle.interval.ms": "2000",
}


def new_cluster(**settings):
    cluster = TopicCluster(3, SETTINGS | settings)
    for machine in cluster.machines:
        machine.disk.capacity_bytes = CAPACITY
    return cluster


def fill(machine, leaving=0):
    machine.disk.allocate("/other", machine.disk.disk_usage(DATA)[1] - leaving)


def others(cluster, machine):
    return [each for each in cluster.nodes if each != machine.id]


@pytest.mark.parametrize("is_controller", [False, True])
def test_writes_continue_and_the_broker_returns_when_it_has_space(is_controller):
    cluster = new_cluster()

    async def test():
        full = cluster.controller if is_controller else cluster.nodes[others(cluster, cluster.controller)[0]]
        rest = others(cluster, full)
        await cluster.create(TOPIC, [full.id, *rest], [*rest, full.id], [full.id, *rest])
        await cluster.longest_write_s(TOPIC, for_s=1)
        fill(full)
        writers = [cluster.longest_write_s(TOPIC, number, pause_s=0.5, for_s=2.5 * BALANCE_S) for number in (0, 1)]
        assert max(await asyncio.gather(*writers)) < 1
        assert [set(cluster.partition(TOPIC, number).isr) for number in (0, 1)] == [set(rest)] * 2
        idle = cluster.partition(TOPIC, 2)
        assert (idle.leader, idle.leader_epoch, len(idle.isr)) == (rest[0], 1, 3), "no election has moved it back"
        assert await cluster.longest_write_s(TOPIC, 2, for_s=1) < 1

        full.disk.remove("/other")
        await cluster.until(lambda: all(len(cluster.partition(TOPIC, each).isr) == 3 for each in range(3)), 5)
        await cluster.until(lambda: cluster.partition(TOPIC).leader == full.id, 2 * BALANCE_S)
        assert await cluster.longest_write_s(TOPIC, for_s=1) < 1

    cluster.run(test)


@pytest.mark.parametrize("restarted", ["the controller", "the full broker"])
def test_a_restart_does_not_make_a_full_broker_the_leader_again(restarted):
    cluster = new_cluster()

    async def test():
        controller = cluster.controller
        full, third = (cluster.nodes[each] for each in others(cluster, controller))
        await cluster.create(TOPIC, [full.id, third.id, controller.id])
        fill(full, leaving=CAPACITY // 20)
        await cluster.until(lambda: cluster.partition(TOPIC).leader == third.id, 10)
        machine = controller if restarted == "the controller" else full
        await cluster.stop(machine)
        await cluster.start(machine)
        await asyncio.sleep(2.5 * BALANCE_S)
        partition = cluster.partition(TOPIC)
        assert (partition.leader, partition.leader_epoch, len(partition.isr)) == (third.id, 1, 3)
        response = await cluster.ask(ElectLeadersRequest(topic_partitions=None), 2, ElectLeadersResponse)
        [result] = response.replica_election_results[0].partition_result
        assert result.error_code == ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE
        assert await cluster.longest_write_s(TOPIC, for_s=1) < 1

    cluster.run(test)


def test_commits_continue_when_the_coordinator_is_full_and_then_another_node_stops():
    cluster = new_cluster()

    async def commit(offset):
        async with asyncio.timeout(5):
            while await requests.commit(
                await cluster.connect(cluster.nodes[cluster.partition(OFFSETS).leader]), offset
            ):
                await asyncio.sleep(0.1)

    async def test():
        await cluster.create(TOPIC, [1, 2, 3])
        await cluster.create(OFFSETS, [1, 2, 3])
        full = cluster.nodes[cluster.partition(OFFSETS).leader]
        fill(full, leaving=CAPACITY // 20)
        for offset in range(10):
            await commit(offset)
            await asyncio.sleep(1)
        successor = cluster.partition(OFFSETS).leader
        assert successor != full.id
        await cluster.stop(cluster.nodes[successor])
        await commit(10)
        assert full.id in cluster.partition(OFFSETS).isr, "its reserve takes the commits"

    cluster.run(test)


def test_a_full_follower_stays_in_an_isr_that_needs_it_and_leaves_once_another_is_back():
    cluster = new_cluster()

    async def test():
        await cluster.create(TOPIC, [1, 2, 3])
        await cluster.stop(cluster.nodes[2])
        fill(cluster.nodes[3], leaving=CAPACITY // 20)
        await asyncio.sleep(6)
        write = asyncio.ensure_future(cluster.produce(TOPIC))
        await asyncio.sleep(3)
        assert set(cluster.partition(TOPIC).isr) == {1, 3} and not write.done()
        await cluster.start(cluster.nodes[2])
        assert await asyncio.wait_for(write, 5) == ErrorCode.NONE
        assert set(cluster.partition(TOPIC).isr) == {1, 2}

    cluster.run(test)


def test_a_full_broker_sends_consumers_to_the_leader_once_it_has_left_the_isr():
    cluster = new_cluster()

    async def fetch():
        topic = FetchRequest.FetchTopic(topic=TOPIC, partitions=[FetchRequest.FetchPartition(partition_max_bytes=1)])
        response = await cluster.ask(FetchRequest(topics=[topic]), 11, FetchResponse, node=3)
        return response.responses[0].partitions[0].error_code

    async def test():
        await cluster.create(TOPIC, [3, 1, 2])
        fill(cluster.nodes[3])
        await cluster.until(lambda: cluster.partition(TOPIC).leader != 3)
        await asyncio.sleep(1)
        assert await fetch() == ErrorCode.NONE, "the leader may still name it as the preferred read replica"
        await cluster.longest_write_s(TOPIC, for_s=2)
        assert await fetch() == ErrorCode.NOT_LEADER_OR_FOLLOWER
        cluster.nodes[3].disk.remove("/other")
        await cluster.until(lambda: 3 in cluster.partition(TOPIC).isr)
        assert await fetch() == ErrorCode.NONE

    cluster.run(test)


def test_only_the_partitions_in_the_full_directory_move():
    cluster = new_cluster(**{"log.dirs": f"{DATA},/second"})

    async def test():
        await cluster.create(TOPIC, [1, 2, 3], [1, 2, 3])
        disk, usage = cluster.nodes[1].disk, cluster.nodes[1].disk.disk_usage
        disk.disk_usage = lambda path: (CAPACITY, 1000) if path == "/second" else usage(path)
        replicas = cluster.nodes[1].node.broker.replicas
        numbers = {replicas.find(TOPIC, number).log.log_dir: number for number in (0, 1)}
        await asyncio.sleep(8)
        for number in (0, 1):
            assert await cluster.longest_write_s(TOPIC, number, for_s=1) < 1
        moved, kept = (cluster.partition(TOPIC, numbers[path]) for path in ("/second", DATA))
        assert (moved.leader, set(moved.isr)) == (2, {2, 3})
        assert (kept.leader, kept.partition_epoch < moved.partition_epoch, len(kept.isr)) == (1, True, 3)

    cluster.run(test)


def test_a_new_topic_avoids_the_full_broker():
    cluster = new_cluster()

    async def test():
        fill(cluster.nodes[2], leaving=1000)
        await asyncio.sleep(8)
        topic = CreateTopicsRequest.CreatableTopic(name=TOPIC, num_partitions=6, replication_factor=1)
        await cluster.ask(CreateTopicsRequest(topics=[topic]), 7, CreateTopicsResponse)
        await asyncio.sleep(1)
        assert {cluster.partition(TOPIC, number).leader for number in range(6)} == {1, 3}

    cluster.run(test)
