"""Which ends count as a second history, and `keep-history` with mistakes and interruptions."""

import asyncio
import itertools

import pytest

from broker.metadata.history_choice import EPOCH_GAP
from protocol.extensions.files import HISTORY_CHOICE
from protocol.extensions.safeguards import Reason
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.faults.repair.cluster import on_cluster
from tests.faults.simulation.power_cluster import try_commit
from tests.support.memory_files import SimulatedCrashError
from tests.support.snapshot_cluster import (
    IDLE_RECORDS,
    check_equal_replicas,
    keep_history,
    list_offered_nodes,
    make_two_histories,
    read_values,
    refusal,
)

OLD = [b"both", b"old", b"old", b"old"]
NEW = [b"both", b"new", b"new", b"new"]
STRAY = r"events-0\..*-stray"
QUICK = {"barnabas.election.wait.ms": "2000"}


async def check_kept(cluster, kept):
    await check_equal_replicas(cluster)
    assert await cluster.read() == (OLD if kept == 3 else NEW)
    assert cluster.partition("events").leader_epoch > EPOCH_GAP
    for node in cluster.nodes.keys() - {kept}:
        assert read_values(cluster, node, STRAY) == (OLD if node == 3 else NEW)
        assert cluster.safeguards(node) == {Reason.STRAY_LOG}


@pytest.mark.parametrize("has_snapshot", [False, True])
@on_cluster(3, IDLE_RECORDS | QUICK)
async def test_idle_records_are_no_history(cluster, has_snapshot):
    await cluster.write([b"both"])
    await asyncio.sleep(2)
    saved = {each: cluster.save_disk(each) for each in (1, 2)}
    await asyncio.sleep(2)
    if has_snapshot:
        cluster.nodes[3].node.quorum._replace_snapshot()
    await asyncio.sleep(2)
    await cluster.crash(loses_power=False)
    for node, files in saved.items():
        cluster.restore_disk(node, files)
    await cluster.boot(1, 2)
    if has_snapshot:
        assert "Start it again, and it joins" in await refusal(cluster, 3)
    await cluster.boot(3)
    await check_equal_replicas(cluster)
    assert await cluster.read() == [b"both"]


@on_cluster(3, IDLE_RECORDS | QUICK)
async def test_histories_that_agree_in_offsets_and_epochs_are_told_apart(cluster):
    await cluster.crash(loses_power=False)
    saved = {each: cluster.save_disk(each) for each in (1, 2)}
    await cluster.boot(1, 2)
    await cluster.boot(3)
    await cluster.crash(loses_power=False)
    for node, files in saved.items():
        cluster.restore_disk(node, files)
    await cluster.boot(1, 2)
    await cluster.create("after", *[[1]] * 60)
    assert 3 in list_offered_nodes(await refusal(cluster, 3))


@on_cluster(3, QUICK)
async def test_a_snapshot_without_the_page_cache_shows_what_was_committed(cluster):
    saved = {each: cluster.save_disk(each) for each in (1, 2)}
    await cluster.create("before", [3])
    await cluster.crash(loses_power=True)
    for node, files in saved.items():
        cluster.restore_disk(node, files)
    await cluster.boot(1, 2)
    assert 3 in list_offered_nodes(await refusal(cluster, 3))


@on_cluster(3, QUICK | {"unclean.leader.election.enable": "true"})
async def test_partitions_wait_for_their_source_even_with_unclean_elections(cluster):
    await cluster.create("pair", [1, 2])
    await cluster.produce("pair")
    await cluster.crash(loses_power=False)
    keep_history(cluster, [3])
    await cluster.boot(2, 3)
    await asyncio.sleep(10)
    assert not cluster.partition("pair").has_leader
    await cluster.boot(1)
    await check_equal_replicas(cluster)
    assert len(await cluster.read("pair")) == 1


@pytest.mark.extended
@on_cluster(3, QUICK)
async def test_a_group_skips_no_record_of_the_kept_history(cluster):
    await make_two_histories(cluster)
    group = cluster.group()
    await group.awaited_offsets([0])
    assert await try_commit(group, 50)
    await cluster.stop(*cluster.machines[:2])
    keep_history(cluster, [1, 2])
    await cluster.boot()
    await check_equal_replicas(cluster)
    assert await cluster.group().awaited_offsets([0]) == {0: len(NEW)}


@on_cluster(3, QUICK)
async def test_nodes_that_start_first_name_the_chosen_one(cluster, caplog):
    await cluster.crash(loses_power=False)
    keep_history(cluster, [3])
    for machine in cluster.machines[:2]:
        machine.start()
    await asyncio.sleep(5)
    assert "waits for node 3" in caplog.text
    assert "accept the loss" not in caplog.text


@on_cluster(3, QUICK)
async def test_a_node_that_was_left_out_names_its_command(cluster):
    await make_two_histories(cluster)
    await cluster.stop(*cluster.machines[:2])
    keep_history(cluster, [3], 1, 3)
    await cluster.boot(1, 3)
    message = await refusal(cluster, 2)
    assert "on this node only" in message
    keep_history(cluster, list_offered_nodes(message), 2)
    await cluster.boot(2)
    await check_kept(cluster, 3)


@pytest.mark.extended
@pytest.mark.parametrize("mistake", [{1: 1, 2: 2, 3: 3}, {1: 3, 2: 3, 3: 1}, {3: 1}, {3: 3}], ids=str)
@on_cluster(3, QUICK)
async def test_different_choices_can_be_corrected(cluster, mistake):
    await make_two_histories(cluster)
    await cluster.crash(loses_power=False)
    for node, kept in mistake.items():
        keep_history(cluster, [kept], node)
    for machine in cluster.machines:
        machine.start()
    await asyncio.sleep(20)
    assert len(cluster.running) < 3
    await cluster.crash(loses_power=False)
    keep_history(cluster, [3])
    await cluster.boot()
    await check_kept(cluster, 3)


@pytest.mark.parametrize("kept", [3, pytest.param(1, marks=pytest.mark.extended)])
@on_cluster(3, QUICK)
async def test_the_command_and_the_next_start_continue_after_power_failures(cluster, kept):
    await make_two_histories(cluster)
    await cluster.crash(loses_power=False)
    cluster.write_back()
    for node, machine in cluster.nodes.items():
        for steps in itertools.count():
            machine.disk.crash_at_step = machine.disk.steps + steps
            try:
                keep_history(cluster, [kept], node)
                break
            except SimulatedCrashError:
                pass
            finally:
                machine.disk.power_cut()
        assert steps > 3
    await cluster.boot(1, 3)
    machine = cluster.nodes[2]

    def fail_before_the_end(operation, path):
        if operation == "remove" and path.endswith(HISTORY_CHOICE):
            machine.disk.on_step = None
            machine.disk.crash_at_step = 0

    machine.disk.on_step = fail_before_the_end
    machine.start()
    await cluster.until(lambda: not machine.is_alive)
    await asyncio.sleep(1)
    assert machine.disk.exists(f"/data/{HISTORY_CHOICE}")
    await cluster.boot(2)
    await check_kept(cluster, kept)


@on_cluster(3, QUICK)
async def test_a_follower_with_another_historys_epochs_stays_out_of_sync_and_says_so(cluster):
    await cluster.write([b"both"])
    await cluster.stop(cluster.nodes[3])
    saved = {each: cluster.save_disk(each) for each in (1, 2)}
    for _ in range(3):
        await cluster.crash(loses_power=False)
        await cluster.boot()
    await cluster.until_healthy()
    for _ in range(3):
        await cluster.write([b"old"])
    await cluster.crash(loses_power=False)
    for node, files in saved.items():
        cluster.restore_disk(node, files)
    await cluster.boot(1, 2)
    for _ in range(3):
        await cluster.write([b"new"])
    cluster.nodes[3].disk.remove_tree("/data/__cluster_metadata-0")
    await cluster.boot(3)
    await cluster.until(lambda: Reason.REPLICAS_DIFFER in cluster.safeguards(3))
    await cluster.scrub()
    assert read_values(cluster, 3) == OLD
    assert 3 not in cluster.partition("events").isr


@pytest.mark.parametrize("number", [1, 2])
@on_cluster()
async def test_a_scrub_overwrites_no_intact_batch_with_other_records(cluster, number):
    for _ in range(3):
        await cluster.write([b"new"])
    await asyncio.sleep(2)

    def replace_batch(data):
        batches = [bytes(each.buffer) for each in iter_batches(data)]
        other = bytes(build_batch([Record(number, cluster.clock.wall_ms(), None, b"old")]))
        batches[number] = batches[number][:12] + (9).to_bytes(4) + other[16:]
        return b"".join(batches)

    cluster.folder(3).change(0, replace_batch)
    await cluster.scrub()
    assert Reason.REPLICAS_DIFFER in cluster.safeguards(3)
    assert read_values(cluster, 3)[number] == b"old"
    status = cluster.nodes[3].node.broker.scrubber.status()
    assert status.holes and status.differences == 1
