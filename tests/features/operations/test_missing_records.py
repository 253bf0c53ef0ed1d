"""Files that were deleted from outside are reported, also where the log stays in service."""

import asyncio

import pytest

from protocol.messages.fetch import FetchRequest, FetchResponse
from tests.support.virtual_cluster import DATA
from tests.unit.broker.backup.cluster import BackupCluster

FOLDER = f"{DATA}/orders-0"


def reports_after(deleted, *, crashes=False, policy="delete"):
    """Fills three segments with one record each, deletes the files that begin with `deleted`, and reads offset 1."""
    cluster = BackupCluster(1, {"barnabas.backup.url": "", "log.initial.task.delay.ms": "0"})
    (machine,) = cluster.machines
    found = []

    async def scenario():
        await cluster.create("orders", config={"segment.ms": "1", "flush.messages": "1", "cleanup.policy": policy})
        for number in range(3):
            await cluster.produce("orders", b"value", key=b"%d" % number)
            await asyncio.sleep(1)
        await machine.node.broker.maintenance.checkpoint_offsets()
        await asyncio.sleep(1)
        if crashes:
            machine.end(with_power=False)
            await asyncio.sleep(1)
        else:
            await cluster.stop(machine)
        if deleted == "folder":
            machine.disk.remove_tree(FOLDER)
        for name in machine.disk.list_dir(FOLDER) if isinstance(deleted, int) else ():
            if name.startswith(f"{deleted:020d}"):
                machine.disk.remove(f"{FOLDER}/{name}")
        await cluster.start(machine)
        await cluster.until(lambda: cluster.leader("orders"))
        wanted = FetchRequest.FetchPartition(partition=0, fetch_offset=1, partition_max_bytes=1 << 20)
        request = FetchRequest(topics=[FetchRequest.FetchTopic(topic="orders", partitions=[wanted])])
        await cluster.ask(machine, request, 12, FetchResponse)
        await asyncio.sleep(10)
        found.extend(
            (each.reason, each.subject, each.detail) for each in machine.node.broker.replicas.safeguards.listed()
        )

    cluster.run(scenario)
    return found


@pytest.mark.parametrize(
    ("deleted", "crashes", "offsets"),
    [(0, False, "0 to 0"), (1, False, "1 to 1"), (1, True, "1 to 1"), (2, True, "2 to 2"), ("folder", True, "0 to 2")],
)
def test_lost_records_are_reported(deleted, crashes, offsets):
    ((reason, subject, detail),) = reports_after(deleted, crashes=crashes)
    assert (reason, subject) == ("records-missing", "orders-0")
    assert f"the offsets {offsets}:" in detail


@pytest.mark.parametrize("crashes", [False, True])
def test_a_whole_log_is_not_reported(crashes):
    assert reports_after(None, crashes=crashes) == []


@pytest.mark.parametrize("deleted", [0, 1])
def test_lost_segments_of_a_compacted_log_are_reported(deleted):
    ((reason, _, detail),) = reports_after(deleted, policy="compact")
    assert reason == "records-missing" and f"the offsets {deleted} to {deleted}:" in detail
