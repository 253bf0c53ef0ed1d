"""The series of three whole nodes in virtual time, read through the private API. A "minute" takes two seconds."""

import asyncio
import random
from unittest.mock import patch

import msgspec
import pytest

from admin.series import ClusterSeries
from broker.node import node as node_module
from broker.node.series_wiring import start_series
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC
from protocol.extensions.private_api import PrivateCallRequest, PrivateCallResponse
from protocol.extensions.series_call import POINTS_KEPT, ReadSeries, SeriesReply
from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.power_cluster import PowerCluster, try_commit
from tests.support.loop_executor import LoopExecutor, Slowness


@pytest.fixture(autouse=True)
def with_files():
    """Other simulations keep the series in memory, so that they do not change what a seed does."""

    def start(broker, environment, *others):
        environment.clock._life.skew_ms //= 100  # in proportion to the short minutes
        executor = LoopExecutor(random.Random(0), Slowness(0))
        return start_series(broker, environment._replace(new_detached_executor=lambda: executor), *others)

    with patch.object(node_module, "start_series", start):
        yield


async def read(cluster, resolution, **options):
    call = ReadSeries(resolution=resolution, count=POINTS_KEPT[resolution], **options)
    request = PrivateCallRequest(call=msgspec.msgpack.encode(call))
    responses = {each: await cluster.ask(request, 0, PrivateCallResponse, each) for each in cluster.nodes}
    return ClusterSeries(
        call, {n: msgspec.msgpack.decode(each.reply, type=SeriesReply) for n, each in responses.items()}
    )


def test_an_outage_between_two_samples_shows_as_out_of_sync_replicas():
    cluster = PowerCluster(3, {"barnabas.series.interval.ms": "40000"})

    async def sleep_past_next_sample():
        reply = (await read(cluster, 1, with_node=True)).replies[1]
        await asyncio.sleep(reply.next_sample_in_ms / 1000 + 1)
        series = await read(cluster, 1, with_node=True)
        return sum(series.read_node(each, lambda node: node.replicas_out_of_sync)[-1].number for each in (1, 2))

    async def test():
        await cluster.write([b"x"])
        assert await sleep_past_next_sample() == 0
        await cluster.stop(cluster.machines[2])
        await cluster.boot(3)
        await cluster.until_healthy()
        assert await sleep_past_next_sample() > 0
        assert await sleep_past_next_sample() == 0

    cluster.run(test)


def test_moved_leaders_and_coordinators_count_nothing_twice():
    cluster = PowerCluster(3, {"barnabas.series.interval.ms": "2000", "barnabas.lag.sample.interval.ms": "500"})

    async def test():
        await cluster.write([b"x"] * 100)
        while not await try_commit(cluster.group(), 40):
            await asyncio.sleep(0.5)
        await asyncio.sleep(6)
        with patch.object(type(cluster.running[0].quorum.loader), "is_replayed", False):
            await asyncio.sleep(2)
        assert not any(each.is_partial for each in (await read(cluster, 1, with_topics=True)).sum_sizes()[-2:])
        for machine in cluster.machines:
            await cluster.create("again", [machine.id])
            assert not await cluster.produce("again")
            await cluster.ask(DeleteTopicsRequest(topic_names=["again"], timeout_ms=5000), 5, DeleteTopicsResponse)
            await cluster.stop(machine)
            await asyncio.sleep(6)
            await cluster.boot(machine.id)
            await cluster.until_healthy()
            await asyncio.sleep(4)
        coordinator = cluster.partition(GROUP_METADATA_TOPIC).leader
        await cluster.crash(coordinator, loses_power=False)
        await asyncio.sleep(15)
        await cluster.boot(coordinator)
        await asyncio.sleep(30)
        for resolution in POINTS_KEPT:
            totals = await read(cluster, resolution, with_topics=True, with_groups=True, with_node=True)
            points = [point for reply in totals.replies.values() for point in reply.points]
            assert sum(each.topics.records_written for each in points if each.topics) == 103
            assert not any(each.topics.bytes_read for each in points if each.topics), "the search for records counts"
            assert {each.number for each in totals.sum_lags() if each} - {0} == {60}
            assert [broker for _, broker in totals.list_starts()][3:] == [1, 2, 3, coordinator]
            assert {one for each in totals.sum_lags() if each for one in each.missing_brokers} == {1, 2, 3}
            assert max(each.node.replicas_out_of_sync or 0 for each in points) > 0
            sizes = (await read(cluster, resolution, with_topics=True, name=TOPIC)).sum_sizes()
            assert {each.number for each in sizes if each} - {0} == {cluster.leader_log(TOPIC).size_bytes}
            for series in (sizes, totals.sum_lags()):
                numbers = [each.number for each in series if each]
                assert numbers == sorted(numbers), "a move was drawn as zero"

    cluster.run(test)
