"""A consumer's responses fit its link."""

import asyncio
import socket
import sys

import pytest

from broker.metadata.image import ConfigResourceType
from common.tcp_info import read_tcp_info
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from protocol.messages.share_fetch import ShareFetchRequest, ShareFetchResponse
from protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse
from tests.faults.simulation.distant_cluster import (
    BACKLOG,
    CONSUMER_HOST,
    MBIT,
    REQUEST_TIMEOUT_S,
    DistantCluster,
    DistantConsumer,
)
from tests.faults.simulation.loop import Life
from tests.faults.simulation.workers import GROUP_RESOURCE
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="TCP_INFO needs Linux")


def read(partitions, link, until, settings=None, *, is_compacted=False, allows_timeouts=False, **options):
    cluster, consumers = DistantCluster(1, {}), []

    async def test():
        await (cluster.fill_compacted if is_compacted else cluster.fill)(partitions)
        if settings:
            await cluster.configure(ConfigResourceType.BROKER, "", settings)
        cluster.move_away(CONSUMER_HOST, *link)
        consumers.append(consumer := DistantConsumer(cluster, **options))
        reading = consumer.read(lambda: until(consumer) or (consumer.timeouts and not allows_timeouts))
        await asyncio.wait_for(reading, 120)

    cluster.run(test)
    return consumers[0]


@pytest.mark.parametrize("has_session", [False, True])
def test_every_partition_gets_its_turn_even_with_a_batch_above_the_limit(has_session):
    partitions = [[30_000] * 30] * 3 + [[600_000]]
    consumer = read(partitions, (0.1, 1), lambda each: all(each.offsets), has_session=has_session)
    assert not consumer.timeouts and len(consumer.response_sizes) <= len(partitions) + 1


def test_without_the_setting_the_same_response_times_out():
    settings = {"barnabas.fetch.link.sizing.enable": "false"}
    assert read([[300_000] * 3] * 3, (0.1, 1), lambda each: any(each.offsets), settings).timeouts


@pytest.mark.parametrize(("round_trip_s", "responses"), [(0.001, 1), (0.1, 3)])
def test_a_fast_link_soon_has_no_limit_and_a_near_one_never(round_trip_s, responses):
    consumer = read([[100_000] * 10] * 6, (round_trip_s, 1000), lambda each: each.offsets == [10] * 6)
    assert len(consumer.response_sizes) == responses


@pytest.mark.parametrize("round_trip_s", [0.003, 0.05])
@pytest.mark.parametrize("pause_s", [4, 2 * REQUEST_TIMEOUT_S])
def test_a_pausing_consumer_has_no_limit_from_its_fourth_response_on(round_trip_s, pause_s):
    """After the longer pause, each fetch has timed out, and the consumer repeats it on a new connection."""
    link, partitions = (round_trip_s, 1000), [[500_000] * 12] * 3
    consumer = read(partitions, link, lambda each: len(each.response_sizes) == 5, allows_timeouts=True, pause_s=pause_s)
    assert bool(consumer.timeouts) == (pause_s > REQUEST_TIMEOUT_S)
    assert consumer.response_sizes[0] < 1 << 20 and consumer.response_sizes[3:] == [3 << 20] * 2


def test_a_pausing_consumer_on_a_slow_link_keeps_a_small_limit():
    consumer = read([[30_000] * 30] * 3, (0.1, 1), lambda each: len(each.response_sizes) == 6, pause_s=4)
    assert not consumer.timeouts and max(consumer.response_sizes) < 3 * MBIT


@pytest.mark.parametrize("has_session", [False, True])
@pytest.mark.parametrize(
    "partitions",
    [
        pytest.param([[[None], [500_000]]], id="an empty batch"),
        pytest.param([[[None]] * 200 + [[500_000]]], id="many empty batches"),
        pytest.param([[[100, None, None], [500_000]]], id="a batch without its last records"),
        pytest.param([[[None], [500_000]]] * 3, id="several partitions"),
        pytest.param([[[100]], [[None], [500_000]]], id="behind a short partition"),
    ],
)
def test_every_limited_response_has_a_whole_batch_with_records(partitions, has_session):
    ends, positions = [sum(map(len, batches)) + 1 for batches in partitions], []

    def has_ended(consumer):
        if len(consumer.response_sizes) == len(positions):
            assert consumer.offsets not in positions, f"no record in {consumer.response_sizes[-1]} bytes"
            positions.append(consumer.offsets.copy())
        return consumer.offsets == ends

    assert not read(partitions, (0.05, 1), has_ended, is_compacted=True, has_session=has_session).timeouts


def test_a_batch_behind_an_empty_one_is_the_first_and_so_is_sent_whole():
    options = {"is_compacted": True, "partition_max_bytes": 200_000}
    consumer = read([[[None], [500_000]]], (0.05, 1), lambda each: each.response_sizes, **options)
    assert consumer.offsets == [2] and 500_000 < consumer.response_sizes[0] < 500_100


def test_the_consumers_own_minimum_holds():
    consumer = read([[100_000] * 10], (0.1, 10), lambda each: each.response_sizes, min_bytes=400_000)
    assert consumer.response_sizes[0] >= 400_000


def test_the_limit_follows_a_link_that_gets_slower():
    cluster = DistantCluster(1, {})

    async def test():
        await cluster.fill([[50_000] * 40] * 4)
        consumer = DistantConsumer(cluster)

        def slow_down():
            cluster.move_away(CONSUMER_HOST, 0.05, 8 / 2 ** len(consumer.response_sizes))
            return len(consumer.response_sizes) == 6 or consumer.timeouts

        await consumer.read(until=slow_down)
        assert not consumer.timeouts

    cluster.run(test)


def test_the_kernel_has_the_fields_where_they_are_read():
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()):
        with server.accept()[0] as accepted:
            accepted.sendall(bytes(5000))
            wait_until(lambda: read_tcp_info(accepted).acked_bytes == 5000)
            info = read_tcp_info(accepted)
            assert 0 < info.round_trip_s < DEADLINE_S and 0 < info.smoothed_round_trip_s < DEADLINE_S
            assert info.window_bytes > 5000 and info.delivery_rate > 0 and info.window_full_s == 0
            accepted.setblocking(False)
            accepted.send(bytes(50 << 20))  # The peer reads none of it.
            wait_until(lambda: (info := read_tcp_info(accepted)).busy_s >= info.window_full_s > 0)
        assert read_tcp_info(accepted) is None


def test_a_queues_worker_gets_small_responses_from_every_partition():
    cluster, sizes, served = DistantCluster(1, {}), [], set()

    async def work():
        client = await cluster.connect(cluster.nodes[1])
        topic_id = cluster.nodes[1].node.broker.replicas.find(BACKLOG, 0).topic_id
        partitions = [ShareFetchRequest.FetchPartition(partition_index=each) for each in cluster.numbers]
        request = ShareFetchRequest(group_id="jobs", member_id="far", max_wait_ms=500, min_bytes=1, max_records=500)
        request.topics = [ShareFetchRequest.FetchTopic(topic_id=topic_id, partitions=partitions)]
        request.max_bytes, request.batch_size = 50 << 20, 500
        while len(served) < len(partitions):
            async with asyncio.timeout(REQUEST_TIMEOUT_S):
                response = await client.ask(request, 1, ShareFetchResponse)
            assert not response.error_code
            request.share_session_epoch += 1
            if found := [each for topic in response.responses for each in topic.partitions if each.records]:
                served.update(each.partition_index for each in found)
                sizes.append(sum(len(each.records) for each in found))

    async def test():
        await cluster.fill([[100_000] * 10] * 3)
        await cluster.configure(GROUP_RESOURCE, "jobs", {"share.auto.offset.reset": "earliest"})
        await cluster.ask(FindCoordinatorRequest(key="jobs"), 3, FindCoordinatorResponse)
        await asyncio.sleep(2)
        joining = ShareGroupHeartbeatRequest(group_id="jobs", member_id="far", subscribed_topic_names=[BACKLOG])
        assert not (await cluster.ask(joining, 1, ShareGroupHeartbeatResponse)).error_code
        await asyncio.sleep(5)
        cluster.move_away(CONSUMER_HOST, 0.1, 1)
        await asyncio.wait_for(cluster.loop.live(Life("worker", CONSUMER_HOST), work()), 120)
        assert len(sizes) <= 4 and max(sizes) < 3 * MBIT, sizes

    cluster.run(test)
