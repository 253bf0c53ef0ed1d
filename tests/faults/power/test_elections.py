"""The longest log leads after all replicas have failed. Node 1 is the last leader."""

import asyncio
from itertools import permutations
from unittest.mock import patch

import pytest

from protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.power_cluster import DURABLE, PowerCluster
from tests.support.requests_in_memory import TOPIC_RESOURCE, delete


async def write_unevenly(cluster, longest):
    await cluster.write([b"old"])
    cluster.write_back()
    await cluster.write([b"new"])
    cluster.write_back(nodes=[longest])


async def has_leader_later(cluster):
    await asyncio.sleep(45)
    return cluster.partition(TOPIC).has_leader


async def elect_uncleanly(cluster):
    await cluster.ask(ElectLeadersRequest(election_type=1, topic_partitions=None), 2, ElectLeadersResponse)


@pytest.mark.parametrize("order", list(permutations((1, 2, 3))))
@pytest.mark.parametrize("has_elr", [True, pytest.param(False, marks=pytest.mark.extended)])
def test_the_longest_log_leads_in_any_order_of_starting(order, has_elr):
    cluster = PowerCluster(3, has_elr=has_elr)

    async def test():
        await write_unevenly(cluster, 2)
        await cluster.crash()
        await cluster.boot(*order, pause_s=12)
        await cluster.until_healthy()
        assert await cluster.read() == [b"old", b"new"]
        assert cluster.unclean_elections == 0

    cluster.run(test)


@pytest.mark.parametrize("is_durable", [False, True])
@pytest.mark.parametrize(("back", "min_isr", "has_elr"), [((1, 2), 2, True), ((2, 3), 1, True), ((2, 3), 2, False)])
def test_two_nodes_that_provably_lost_nothing_serve(is_durable, back, min_isr, has_elr):
    cluster = PowerCluster(3, {"min.insync.replicas": str(min_isr), **(DURABLE if is_durable else {})}, has_elr=has_elr)

    async def test():
        await cluster.write([b"old"])
        await cluster.crash(loses_power=is_durable)
        await cluster.boot(*back)
        await cluster.until(lambda: cluster.partition(TOPIC).has_leader, 6)
        await cluster.until_healthy()
        await cluster.write([b"new"])
        assert await cluster.read() == [b"old", b"new"]
        assert (cluster.unclean_elections, cluster.adjustments) == (0, "")

    cluster.run(test)


@pytest.mark.parametrize(("back", "settings"), [((1, 3), {}), ((2, 3), {"unclean.leader.election.enable": "true"})])
def test_without_proof_the_election_is_reported(back, settings):
    cluster = PowerCluster(3, settings)

    async def test():
        await write_unevenly(cluster, 3)
        await cluster.crash()
        await cluster.boot(*back)
        assert await has_leader_later(cluster)
        assert await cluster.read() == [b"old", b"new"]
        assert cluster.unclean_elections > 0
        assert "events-0 continues at 2" in cluster.adjustments

    cluster.run(test)


@pytest.mark.parametrize("then", ["nothing", "kill -9", "clean stop", "flush.messages=1"])
def test_without_the_last_leader_the_operator_decides_and_no_later_restart_is_a_proof(then):
    cluster = PowerCluster(3)

    async def test():
        await write_unevenly(cluster, 3)
        await cluster.crash()
        await cluster.boot(2, 3)
        if then == "flush.messages=1":
            await cluster.configure(TOPIC_RESOURCE, TOPIC, {"flush.messages": 1})
            await asyncio.sleep(1)
        if then == "clean stop":
            await cluster.stop(cluster.nodes[2], cluster.nodes[3])
        if then != "nothing":
            await cluster.crash(2, 3, loses_power=then != "kill -9")
            await cluster.boot(2, 3)
        assert not await has_leader_later(cluster)
        assert [each.broker.services.log_reporter.status().end_offsets["events-0"] for each in cluster.running] == [
            1,
            2,
        ]
        await elect_uncleanly(cluster)
        await cluster.until_healthy()
        assert await cluster.read() == [b"old", b"new"]

    cluster.run(test)


@pytest.mark.parametrize("has_diverged", [True, False])
def test_a_replica_out_of_sync_leads_only_if_its_later_epoch_continues_the_log(has_diverged):
    cluster = PowerCluster(3, {"min.insync.replicas": "1", "unclean.leader.election.enable": "true"})

    async def test():
        await delete(await cluster.connect(cluster.nodes[1]), TOPIC)
        await cluster.create(TOPIC, [1, 3])
        await cluster.write([b"old"])
        await cluster.stop(cluster.nodes[3])
        if has_diverged:
            await cluster.write([b"of 1"])
        await cluster.stop(cluster.nodes[1])
        await cluster.boot(3)
        await cluster.write([b"of 3"] * 2)
        await cluster.stop(cluster.nodes[3])
        await cluster.boot(1)
        await cluster.until(lambda: cluster.partition(TOPIC).leader == 1)
        await cluster.crash(1, 2)
        await cluster.boot()
        await cluster.until(lambda: len(cluster.partition(TOPIC).isr) == 2)
        assert await cluster.read() == ([b"old", b"of 1"] if has_diverged else [b"old", b"of 3", b"of 3"])

    cluster.run(test)


def test_syncing_that_begins_after_the_failure_is_no_proof():
    cluster = PowerCluster(1)

    async def test():
        await cluster.write([b"lost"])
        cluster.nodes[1].reconfigure(DURABLE)
        await cluster.crash()
        await cluster.boot()
        assert cluster.partition(TOPIC).has_leader, "a sole replica never waits"
        assert "events-0 continues at 0" in cluster.adjustments

    cluster.run(test)


def test_beside_an_older_broker_the_last_known_leader_is_elected():
    cluster = PowerCluster(3)

    async def test():
        await cluster.stop(cluster.nodes[3])
        with patch("broker.node.node.LOG_RECOVERY_FEATURE", "another.feature"):
            await cluster.boot(3)
            await cluster.until_healthy()
            await cluster.crash()
            cluster.nodes[3].start()
            await asyncio.sleep(2)
        await cluster.boot(1, 2, pause_s=3)
        await cluster.until_healthy()
        assert cluster.unclean_elections > 0
        assert not any(each.losses or each.pending_election for each in cluster.all_partitions())

    cluster.run(test)
