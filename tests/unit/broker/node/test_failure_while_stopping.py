"""A sync that began before the stop, and fails during it, makes the stop fail."""

import asyncio

import pytest

from tests.support.hung_syncs import HungSyncs
from tests.support.virtual_topics import TopicCluster


@pytest.mark.parametrize("log_dirs", ["/data", "/data,/more"])
@pytest.mark.parametrize("fails", [False, True])
def test_the_stop_reports_the_result_of_a_running_sync(log_dirs, fails):
    cluster = TopicCluster(1, {"log.dirs": log_dirs, "metadata.log.dir": "/metadata", "log.flush.interval.ms": "1"})
    [machine] = cluster.machines

    async def test():
        await cluster.create("t", [1])
        segment = machine.node.broker.replicas.find("t", 0).log.active.path()
        syncs = HungSyncs(machine, segment)
        await cluster.produce("t")
        await asyncio.sleep(2)
        machine.ask_to_stop()
        await asyncio.sleep(3)
        assert machine.is_alive
        if fails:
            machine.disk.fail("sync", path=segment)
        syncs.end()
        await cluster.until(lambda: not machine.is_alive)
        assert ("Start the node again before you reboot" in str(machine.start_failures)) == fails

    cluster.run(test)
