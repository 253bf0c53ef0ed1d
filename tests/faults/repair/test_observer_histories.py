"""A broker without a vote protects its history as a voter does, and ordinary events never stop it."""

import asyncio
import itertools

import pytest

from broker.metadata.committed_end import read_committed_end
from fsck.history.export import read_export
from protocol.extensions.files import COMMITTED_METADATA_END, HISTORY_EXPORT
from tests.faults.repair.cluster import RepairCluster
from tests.faults.simulation.power_cluster import DURABLE
from tests.support.memory_files import SimulatedCrashError
from tests.support.snapshot_cluster import (
    IDLE_RECORDS,
    check_equal_replicas,
    keep_history,
    list_offered_nodes,
    read_values,
    refusal,
)
from tests.support.virtual_cluster import DATA, format_new_disk

FOLDER = f"{DATA}/__cluster_metadata-0"
STRAY = r"events-0\..*-stray"


def run_with_observer(test, kind="broker"):
    """Node 1 is the only voter. Node 2 is only a broker, or a controller that has joined and got no vote yet."""
    cluster = RepairCluster(
        2, IDLE_RECORDS | DURABLE | {"barnabas.election.wait.ms": "2000", "min.insync.replicas": "1"}
    )
    for machine in cluster.machines:
        if kind == "broker":
            roles = {"process.roles": "broker", "listeners": "PLAINTEXT://10.0.0.2:9092"} if machine.id == 2 else {}
            machine.reconfigure({"controller.quorum.voters": "1@10.0.0.1:9093"} | roles)
        else:
            machine.reconfigure(
                {"controller.quorum.voters": "", "controller.quorum.bootstrap.servers": "10.0.0.1:9093"}
            )
            format_new_disk(machine, b"1" * 16 if machine.id == 1 else None)
    cluster.run(lambda: test(cluster))


async def revert_the_voter(cluster, *, elections=0, stops_observer=True):
    await cluster.write([b"both"])
    saved = cluster.save_disk(1)
    for _ in range(elections):
        await cluster.restart(loses_power=False)
    await cluster.create("before", [2, 1])
    await cluster.write([b"old"])
    await asyncio.sleep(1)
    await cluster.crash(*((1, 2) if stops_observer else (1,)))
    cluster.restore_disk(1, saved)
    await cluster.boot(1)
    await cluster.write([b"new"])


@pytest.mark.parametrize(
    ("kind", "kept", "elections"),
    [
        ("broker", 2, 0),
        ("joined", 1, 3),
        pytest.param("broker", 1, 3, marks=pytest.mark.extended),
        pytest.param("joined", 2, 0, marks=pytest.mark.extended),
    ],
)
def test_it_stops_at_every_start_and_either_history_can_be_kept(kind, kept, elections):
    async def test(cluster):
        await revert_the_voter(cluster, elections=elections)
        for _ in range(2):
            assert list_offered_nodes(await refusal(cluster, 2)) == [2, 1]
            assert read_values(cluster, 2) == [b"both", b"old"]
        await cluster.stop(cluster.nodes[1])
        keep_history(cluster, [kept], 2)
        imported = read_export(cluster.nodes[2].disk, f"{DATA}/{HISTORY_EXPORT}") if kept == 2 else None
        keep_history(cluster, [kept], 1, imported=imported)
        await cluster.boot()
        await check_equal_replicas(cluster)
        assert await cluster.read() == [b"both", b"old" if kept == 2 else b"new"]
        assert read_values(cluster, 3 - kept, STRAY) == [b"both", b"new" if kept == 2 else b"old"]
        assert ("before" in cluster.running[0].quorum.cache.image.topics.by_name) == (kept == 2)

    run_with_observer(test, kind)


def test_a_running_broker_stops_and_a_restart_adopts_nothing(caplog):
    async def test(cluster):
        await revert_the_voter(cluster, stops_observer=False)
        await cluster.until(lambda: not cluster.nodes[2].is_alive)
        assert "keep-history" in caplog.text
        await asyncio.sleep(1)
        assert list_offered_nodes(await refusal(cluster, 2)) == [2, 1]
        assert read_values(cluster, 2) == [b"both", b"old"]

    run_with_observer(test)


@pytest.mark.extended
def test_the_export_and_the_import_continue_after_power_failures_and_a_forgotten_file(caplog):
    def interrupt_at_every_step(cluster, node, imported=None):
        disk = cluster.nodes[node].disk
        for steps in itertools.count():
            disk.crash_at_step = disk.steps + steps
            try:
                return keep_history(cluster, [2], node, imported=imported)
            except SimulatedCrashError:
                pass
            finally:
                disk.power_cut()

    async def test(cluster):
        await revert_the_voter(cluster)
        await cluster.stop(cluster.nodes[1])
        interrupt_at_every_step(cluster, 2)
        keep_history(cluster, [2], 1)
        for machine in cluster.machines:
            machine.start()
        await asyncio.sleep(10)
        assert not cluster.running and HISTORY_EXPORT in caplog.text
        await cluster.crash()
        interrupt_at_every_step(cluster, 1, read_export(cluster.nodes[2].disk, f"{DATA}/{HISTORY_EXPORT}"))
        await cluster.boot()
        await check_equal_replicas(cluster)
        assert await cluster.read() == [b"both", b"old"]

    run_with_observer(test, "joined")


def test_ordinary_events_raise_no_alarm():
    async def test(cluster):
        observer = cluster.nodes[2]
        for number in range(2):
            await cluster.create(f"topic-{number}", [1, 2])
            await cluster.restart(keeps_some=True)

        # The voter's snapshot lacks only idle records.
        await asyncio.sleep(5)
        saved = cluster.save_disk(1)
        await asyncio.sleep(2)
        await cluster.crash(loses_power=False)
        cluster.restore_disk(1, saved)
        await cluster.boot(1)
        await cluster.boot(2)

        # An earlier release stores no offset, or leaves an old one.
        old = observer.disk.read_bytes(f"{FOLDER}/{COMMITTED_METADATA_END}")
        for content in (None, old):
            await cluster.stop(observer)
            observer.disk.tamper(f"{FOLDER}/{COMMITTED_METADATA_END}", content)
            await cluster.boot(2)

        # The leader has deleted all that the observer knows.
        await cluster.stop(observer)
        end = read_committed_end(observer.disk, FOLDER)
        await cluster.create("later", [1])
        cluster.folder(1, "__cluster_metadata").flip(0)
        await cluster.scrub()
        await cluster.until(lambda: cluster.nodes[1].node.quorum.raft.log_start_offset > end.offset)
        await cluster.boot(2)
        await cluster.restart()
        assert read_committed_end(observer.disk, FOLDER) > end

    run_with_observer(test)
