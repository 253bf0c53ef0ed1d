"""A sync that fails during the stop makes the stop fail, even if it began earlier."""

import asyncio

import pytest

from storage.checkpoints import CLEAN_SHUTDOWN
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


def test_a_stop_that_cannot_close_the_metadata_log_is_not_clean():
    cluster = TopicCluster(1, {})
    [machine] = cluster.machines

    async def test():
        machine.disk.fail("sync", path=".timeindex")
        await cluster.stop(machine)
        assert "Start the node again before you reboot" in str(machine.start_failures)
        assert not machine.disk.exists(f"/data/{CLEAN_SHUTDOWN}")

    cluster.run(test)
