"""Each node that does not respond delays a command or the console's poll by one timeout."""

import time
from unittest.mock import patch

import pytest

from admin.diagnosis.sampler import ClusterSampler
from client.addresses import Address
from client.client import Client
from client.partial_reader import BROKER_TIMEOUT_S
from commands.main import main
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tests.support.virtual_cluster import PORT
from tests.support.virtual_commands import run_blocking, run_command
from tests.support.virtual_topics import TopicCluster


def list_groups(address):
    with patch("commands.client.main.prepare"):
        main(["group", "list", "--table", "-b", str(address)])


def sample(address):
    with Client([address]) as client:
        assert len(ClusterSampler(client, time.monotonic).sample().silent) == 2


@pytest.mark.parametrize("read", [list_groups, sample])
def test_a_silent_node_is_waited_for_once(read, capsys):
    cluster = TopicCluster(3, {"offsets.topic.num.partitions": "1"})

    async def test():
        await cluster.create("orders", [1], [2], [3])
        reset = await run_command(cluster, "group", "seek", "billing", "--topic", "orders", "--to", "start", "--yes")
        assert reset.code == 0, reset
        found = await cluster.ask(FindCoordinatorRequest(key="billing"), 3, FindCoordinatorResponse)
        for each in cluster.machines:
            if each.id != found.node_id:
                cluster.cut_off_clients(each)
        began_s = cluster.loop.now
        await run_blocking(cluster, lambda: read(Address(found.host, PORT)))
        assert 2 <= (cluster.loop.now - began_s) / BROKER_TIMEOUT_S < 3

    cluster.run(test)
    assert read is sample or "billing" in capsys.readouterr().out


def test_a_node_that_falls_silent_between_two_samples_is_waited_for_once():
    cluster = TopicCluster(3, {})

    def sample_twice():
        with Client([Address(cluster.machines[0].host, PORT)]) as client:
            sampler = ClusterSampler(client, time.monotonic)
            assert not sampler.sample().silent
            cluster.cut_off_clients(cluster.machines[1])
            began_s = time.monotonic()
            assert list(sampler.sample().silent) == [2]
            assert 1 <= round((time.monotonic() - began_s) / BROKER_TIMEOUT_S, 3) < 2

    async def test():
        await cluster.create("orders", [1], [2], [3])
        await run_blocking(cluster, sample_twice)

    cluster.run(test)
