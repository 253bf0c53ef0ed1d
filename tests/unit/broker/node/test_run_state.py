"""The proof that a crash lost nothing survives a kill during the start, and no such kill makes up a proof."""

import asyncio
import errno
from itertools import count
from unittest.mock import patch

import pytest

from broker.cluster.registration import BrokerLifecycle
from broker.node.node_logs import is_disk_failure
from broker.node.run_state import RunStateFile
from broker.replication.log_reporter import LogReporter
from protocol.errors import StorageError
from protocol.extensions.files import RUN_STATE
from storage.failures import DiskFullError
from tests.faults.repair.cluster import on_cluster
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.power_cluster import DURABLE, LEDGER

PROOF = f"/data/{RUN_STATE}"


async def kill_start_at_step(cluster, step):
    """Returns False if the node has started before that change of its disk."""
    machine = cluster.nodes[1]
    machine.disk.crash_at_step = machine.disk.steps + step
    machine.start()
    await cluster.until(lambda: machine.is_started or not machine.is_alive)
    machine.disk.crash_at_step = None
    await asyncio.sleep(0.1)
    return not machine.is_alive


async def interrupt_start(cluster, *, is_registered, loses_power=False):
    """Ends a start that has loaded its logs, just before or just after its registration."""
    hold = (RunStateFile, "begin", lambda *_: asyncio.Future()) if is_registered else (BrokerLifecycle, "start")
    with patch.object(*hold):
        cluster.nodes[1].start()
        await asyncio.sleep(2)
        await cluster.crash(loses_power=loses_power)


async def topics_with_loss(cluster):
    await cluster.boot()
    await cluster.until_healthy()
    return {each for each in (TOPIC, LEDGER) if cluster.partition(each).losses}


async def end_run(cluster, is_clean):
    await cluster.write([b"value"])
    await (cluster.stop(cluster.nodes[1]) if is_clean else cluster.crash(loses_power=False))


@pytest.mark.extended
@pytest.mark.parametrize("is_clean", [True, False])
@on_cluster(1)
async def test_a_kill_at_any_step_of_a_start_is_no_loss(cluster, is_clean):
    for step in count(1):
        await end_run(cluster, is_clean)
        if not await kill_start_at_step(cluster, step):
            break
        assert not await topics_with_loss(cluster), step
    assert step > 10


@pytest.mark.parametrize("is_clean", [True, False])
@on_cluster(1)
async def test_several_killed_starts_in_a_row_are_no_loss(cluster, is_clean):
    await end_run(cluster, is_clean)
    for is_registered in (False, True, False, True, True):
        await interrupt_start(cluster, is_registered=is_registered)
    assert not await topics_with_loss(cluster)


@pytest.mark.parametrize("ends_by_restart", [True, False])
@on_cluster(1, {"barnabas.lag.stuck.ms": "30000"})
async def test_the_third_crash_is_a_problem_until_a_clean_stop_or_a_quiet_time(cluster, ends_by_restart):
    def find_problems():
        return [each.key.kind for each in cluster.nodes[1].node.broker.refusal_monitor.report() if each.is_problem]

    async def restart(is_clean):
        await end_run(cluster, is_clean)
        await cluster.boot()
        await cluster.until_healthy()

    for _ in range(3):
        assert find_problems() == []
        await restart(is_clean=False)
    assert find_problems() == ["node-crashes"]
    await (restart(is_clean=True) if ends_by_restart else asyncio.sleep(121))
    assert find_problems() == []
    await restart(is_clean=False)
    assert find_problems() == []


@pytest.mark.parametrize("is_registered", [True, False])
@on_cluster(1)
async def test_a_killed_start_hides_no_power_failure(cluster, is_registered):
    await cluster.write([b"lost"])
    await cluster.crash()
    await interrupt_start(cluster, is_registered=is_registered)
    assert await topics_with_loss(cluster) == {TOPIC, LEDGER}


@on_cluster(1, DURABLE)
async def test_the_proof_of_synced_topics_outlasts_a_second_power_failure(cluster):
    await cluster.write([b"value"])
    await cluster.crash()
    await interrupt_start(cluster, is_registered=False, loses_power=True)
    assert not await topics_with_loss(cluster)


@on_cluster(1)
async def test_a_changed_setting_of_one_topic_does_not_scan_the_others(cluster):
    run_state = cluster.nodes[1].node.broker.run_state
    with patch.object(run_state, "_is_synced", wraps=run_state._is_synced) as is_synced:
        await cluster.set({"retention.ms": "1000000000"})
        await asyncio.sleep(1)
    assert {call.args[0] for call in is_synced.call_args_list} == {"", TOPIC}


@on_cluster(1, DURABLE)
async def test_a_topic_that_stops_syncing_leaves_the_proof(cluster):
    await cluster.set({"flush.messages": "1000"})
    await asyncio.sleep(1)
    await cluster.write([b"lost"])
    await cluster.crash()
    assert await topics_with_loss(cluster) == {TOPIC}


@on_cluster(1, {"replica.high.watermark.checkpoint.interval.ms": "3600000"})
async def test_a_killed_start_hides_no_records_that_it_has_cut_off(cluster):
    await end_run(cluster, is_clean=False)
    cluster.folder(1).flip(0, -1)
    await interrupt_start(cluster, is_registered=False)
    assert await topics_with_loss(cluster) == {TOPIC}


@pytest.mark.parametrize("path", ["__cluster_metadata-0/0", f"{TOPIC}-0/0"])
@on_cluster(1)
async def test_a_failed_sync_ends_the_proof(cluster, path):
    machine = cluster.nodes[1]
    await end_run(cluster, is_clean=False)
    assert machine.disk.exists(PROOF)
    machine.disk.fail("sync", errno.EIO, path=path)
    machine.start()
    await cluster.until(lambda: machine.is_started or not machine.is_alive)
    await cluster.stop(machine)
    machine.disk.heal()
    assert not machine.disk.exists(PROOF)
    assert await topics_with_loss(cluster) == {TOPIC, LEDGER}


def test_neither_a_full_disk_nor_a_bug_counts_as_a_failed_disk():
    errors = (StorageError("/data", "sync"), DiskFullError("/data", "full"), ValueError())
    assert list(map(is_disk_failure, errors)) == [True, False, False]


@on_cluster(1)
async def test_an_old_file_proves_nothing_about_a_later_process(cluster):
    """Apache Kafka leaves the file as it is."""
    disk = cluster.nodes[1].disk
    await end_run(cluster, is_clean=True)
    await interrupt_start(cluster, is_registered=True)
    old = disk.read_bytes(PROOF)
    assert not await topics_with_loss(cluster)
    await end_run(cluster, is_clean=False)
    disk.tamper(PROOF, old)
    assert await topics_with_loss(cluster) == {TOPIC, LEDGER}


@on_cluster(1)
async def test_a_broker_that_was_never_registered_starts_after_a_kill(cluster):
    await cluster.crash()
    cluster.nodes[1].replace_disk()
    await interrupt_start(cluster, is_registered=False)
    await cluster.boot()
    assert not cluster.adjustments


@pytest.mark.parametrize("loses_power", [True, False])
@on_cluster(1)
async def test_the_proof_decides_if_a_broker_is_unfenced_before_it_reports_its_logs(cluster, loses_power):
    await cluster.write([b"value"])
    await cluster.crash(loses_power=loses_power)
    with patch.object(LogReporter, "reports", return_value=None):
        await cluster.boot()
    await cluster.until_healthy()
    assert bool(cluster.partition(TOPIC).losses) == loses_power
