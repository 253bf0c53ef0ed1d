"""A reported group whose offsets expire is a loss for 15 minutes. Deleting them is none."""

import asyncio

import pytest

from admin.diagnosis.findings.refusals import describe_refusals
from client.advice import command
from protocol.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse
from tests.faults.simulation.group_client import OF_ONE_GROUP
from tests.faults.simulation.power_cluster import PowerCluster, try_commit

SETTINGS = {
    "barnabas.lag.sample.interval.ms": "1000",
    "barnabas.lag.stuck.ms": "4000",
    "offsets.retention.minutes": "1",
    "offsets.retention.check.interval.ms": "3000",
}


@pytest.mark.parametrize("has_restart", [False, True])
def test_only_the_expiry_of_a_reported_group_is_a_loss(has_restart):
    cluster = PowerCluster(1, SETTINGS | {"log.flush.interval.messages": "1"})

    async def commit(*names):
        for group in map(cluster.group, names):
            while not await try_commit(group, 1):
                await asyncio.sleep(0.5)

    def find_stopped():
        return {each.group for each in cluster.running[0].broker.lag.report_backlogs() if each.kind == "group-stopped"}

    def find_losses():
        return list(describe_refusals(cluster.running[0].broker.lag._refusals, command))

    async def test():
        await cluster.write([b"read"])
        await commit("test")
        for _ in range(16):  # They become steady although their offsets never move.
            await commit("billing", "retired")
            await asyncio.sleep(1)
        await cluster.write([b"unread"] * 50)
        await cluster.until(lambda: find_stopped() == {"billing", "retired"})
        await asyncio.sleep(2)
        if has_restart:
            await cluster.restart()
            await cluster.until(find_stopped)
        request = DeleteGroupsRequest(groups_names=["retired"])
        await cluster.group("retired").coordinator.ask(request, DeleteGroupsResponse, OF_ONE_GROUP)
        await cluster.until(lambda: find_stopped() == {"billing"})
        assert find_losses() == []
        await cluster.until(lambda: not find_stopped(), 70)
        await asyncio.sleep(2)
        [loss] = find_losses()
        assert (loss.kind, loss.group) == ("offsets-expired", "billing") and "up to 50 records" in loss.text
        await cluster.until(lambda: not find_losses(), 31)

    cluster.run(test)
