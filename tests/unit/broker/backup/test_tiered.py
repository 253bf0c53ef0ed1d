"""The backup of a tiered topic has only its tail, and keeps the remote segments that its points need."""

import asyncio
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from broker.backup import check_jobs, checker
from broker.environment.store_clients import CONCURRENCY, Lane
from protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
)
from restore.tiered import TieredAccess
from restore.verification import verify
from storage.backup.state import full_point
from storage.producer_snapshot import encode_snapshot
from storage.remote.location import parse_url
from tests.faults.simulation.loop import LifeClock
from tests.faults.simulation.object_store import _Requests
from tests.support import requests_in_memory as requests
from tests.unit.broker.backup.cluster import run
from tests.unit.broker.backup.test_repair import ROOT, check_stays_damaged, flipped
from tests.unit.broker.tiering.test_storage_manager import encrypted

TOPIC = {"remote.storage.enable": "true", "internal.segment.bytes": "200", "local.retention.ms": "600000"}


@run(
    barnabas_tiered_url="s3://bucket/tiered",
    barnabas_backup_window_ms=30_000,
    remote_log_manager_task_interval_ms=1000,
    log_initial_task_delay_ms=0,
    rlmm_config_remote_log_metadata_topic_num_partitions=1,
)
async def test_remote_segments_replace_ranges_and_outlive_the_points_that_need_them(cluster):
    (machine,) = cluster.machines
    tiered = cluster.store.view(parse_url("s3://bucket/tiered"))
    await cluster.create("events", config=TOPIC)
    for number in range(9):
        await cluster.produce("events", b"value %d" % number)
    await cluster.until(lambda: cluster.log("events").tiered_end_offset == 8)
    await cluster.until_backed_up()
    before = cluster.backup_of("events")
    assert cluster.values("events") == [b"value 8"]

    await cluster.stop(machine)
    await cluster.start(machine)
    await cluster.until_backed_up()
    assert cluster.backup_of("events").ranges == before.ranges

    await asyncio.sleep(10)
    objects = sorted(tiered.list("events"))
    with patch.object(LifeClock, "wall_ms", lambda clock, right=LifeClock.wall_ms: right(clock) - 3_600_000):
        await requests.delete(await cluster.connect(machine), "events")
        await asyncio.sleep(3)
    await cluster.until_backed_up()
    while (cluster.ids["events"], 0) in cluster.chain.state(cluster.chain.latest().oldest).partitions or (
        cluster.chain.latest().oldest == 1
    ):
        assert sorted(tiered.list("events")) == objects
        await asyncio.sleep(1)
    await cluster.until(lambda: not list(tiered.list("events")), 300)


@run(
    barnabas_tiered_url="s3://bucket/tiered",
    barnabas_backup_interval_ms=200,
    remote_log_manager_task_interval_ms=1000,
    log_initial_task_delay_ms=0,
    rlmm_config_remote_log_metadata_topic_num_partitions=1,
)
async def test_the_backup_is_not_proven_while_a_remote_segment_is_missing(cluster):
    await cluster.create("events", config=TOPIC)
    for number in range(9):
        await cluster.produce("events", b"value %d" % number)
    await cluster.until(lambda: cluster.log("events").tiered_end_offset == 8)
    await cluster.until_backed_up()
    point = cluster.status().point
    await cluster.until(lambda: cluster.status().proven_point >= point)
    await stop_copying(cluster)
    cluster.store.tamper(min(each for each in cluster.store.objects if each.endswith(".log")), None)
    status = await cluster.until_state("damaged")
    assert "offset 0 of events-0 is missing" in status.reason and status.proven_point == 0
    cluster.store.restore_objects()
    assert (await cluster.until_state("ok")).proven_point >= point


@run(
    barnabas_tiered_url="s3://bucket/tiered",
    barnabas_backup_interval_ms=200,
    barnabas_backup_window_ms=4000,
    remote_log_manager_task_interval_ms=1000,
    log_initial_task_delay_ms=0,
    rlmm_config_remote_log_metadata_topic_num_partitions=1,
)
async def test_the_backup_is_not_proven_while_the_producers_of_a_remote_segment_are_damaged(cluster):
    await create_tiered(cluster)
    name = max(each for each in cluster.store.objects if each.endswith(".indexes"))
    snapshot = encode_snapshot([])
    assert snapshot in cluster.store.objects[name]
    cluster.store.tamper(name, cluster.store.objects[name].replace(snapshot, flipped(snapshot, 3)))
    assert "producer snapshot does not match its checksum" in (await cluster.until_state("damaged")).reason


def test_a_damaged_remote_segment_is_not_forgotten_when_the_next_check_reads_others(monkeypatch):
    monkeypatch.setattr(check_jobs, "READ_SEGMENTS", 1)

    @run(
        barnabas_tiered_url="s3://bucket/tiered",
        barnabas_backup_interval_ms=200,
        barnabas_backup_window_ms=4000,
        remote_log_manager_task_interval_ms=1000,
        log_initial_task_delay_ms=0,
        rlmm_config_remote_log_metadata_topic_num_partitions=1,
    )
    async def scenario(cluster):
        await cluster.create("events", config=TOPIC)
        for number in range(9):
            await cluster.produce("events", b"value %d" % number)
        await cluster.until(lambda: cluster.log("events").tiered_end_offset == 8)
        await cluster.until_backed_up()
        await stop_copying(cluster)
        cluster.store.tamper(min(each for each in cluster.store.objects if each.endswith(".log")), b"short")
        await check_stays_damaged(cluster)
        cluster.store.restore_objects()
        await cluster.until_state("ok")

    scenario()


def test_a_broker_with_encrypted_tiered_storage_says_once_that_the_backup_is_not(tmp_path, caplog):
    settings = {f"rsm.config.{name}": value for name, value in encrypted(tmp_path, "key").items()}

    @run(barnabas_tiered_url="s3://bucket/tiered", **settings)
    async def scenario(cluster):
        await cluster.until_backed_up()

    scenario()
    assert caplog.text.count("Tiered storage is encrypted, but the backup") == 1


TIERED = {
    "barnabas_tiered_url": "s3://bucket/tiered",
    "barnabas_backup_window_ms": 30_000,
    "remote_log_manager_task_interval_ms": 1000,
    "log_initial_task_delay_ms": 0,
    "rlmm_config_remote_log_metadata_topic_num_partitions": 1,
}


async def stop_copying(cluster):
    """Otherwise the leader replaces a lost copy from its disk."""
    await cluster.leader("events").node.broker.tiering.copier.queue.close()


async def create_tiered(cluster):
    await cluster.create("events", config=TOPIC)
    for number in range(9):
        await cluster.produce("events", b"value %d" % number)
    await cluster.until(lambda: cluster.log("events").tiered_end_offset == 8)
    await cluster.until_backed_up()


async def move_to(cluster, topic, machine):
    request = AlterPartitionReassignmentsRequest
    partition = request.ReassignablePartition(partition_index=0, replicas=[machine.id])
    move = request(topics=[request.ReassignableTopic(name=topic, partitions=[partition])])
    await cluster.ask(machine, move, 0, AlterPartitionReassignmentsResponse)
    await cluster.until(lambda: cluster.leader(topic) is machine)


async def check_segments_outlive(cluster, number):
    tiered = cluster.store.view(parse_url("s3://bucket/tiered"))

    def count():
        return sum(each.key.endswith(".log") for each in tiered.list("events"))

    await cluster.until(lambda: count() < 4 or cluster.chain.latest().oldest > number)
    assert cluster.chain.latest().oldest > number
    await cluster.until(lambda: not list(tiered.list("events")), 300)


@pytest.mark.parametrize("size", [1, 2], ids=["coordinator", "other broker"])
def test_a_clock_that_is_behind_at_the_start_deletes_no_segments_of_retained_points(size):
    @run(size, **TIERED, rlmm_config_remote_log_metadata_topic_replication_factor=1)
    async def scenario(cluster):
        await create_tiered(cluster)
        machine = cluster.machines[-1]
        await move_to(cluster, "__remote_log_metadata", machine)  # Its leader dates the deletion.

        def wall_ms(clock, right=LifeClock.wall_ms):
            return right(clock) - (150_000 if clock._life.host == machine.host else 0)

        await cluster.stop(*cluster.machines)
        with patch.object(LifeClock, "wall_ms", wall_ms):
            await cluster.start(*cluster.machines)
            await cluster.until_state("ok", machine)
            number = cluster.chain.latest().number
            await requests.delete(await cluster.connect(machine), "events")
            await asyncio.sleep(15)
        # The cluster is idle from here on, and must still expire its points.
        await check_segments_outlive(cluster, number)

    scenario()


@run(**TIERED, barnabas_backup_take_over="restored")
async def test_a_cluster_that_takes_its_backup_back_keeps_the_segments_of_the_restore(cluster):
    await create_tiered(cluster)
    state = cluster.chain.state(cluster.chain.latest().number)
    await requests.delete(await cluster.connect(cluster.machines[0]), "events")
    await asyncio.sleep(55)
    latest = cluster.chain.latest()
    number = latest.number + 1
    header = replace(
        latest, number=number, generation="restored", generation_start=number, time_ms=cluster.clock.wall_ms()
    )
    cluster.chain.append(full_point(replace(state, header=header)))
    await check_segments_outlive(cluster, number)


@run(**TIERED)
async def test_a_fenced_cluster_with_shared_segments_is_warned_against_another_url(cluster):
    await create_tiered(cluster)
    state = cluster.chain.state(cluster.chain.latest().number)
    header = replace(state.header, number=state.header.number + 1, generation="restored")
    cluster.chain.append(full_point(replace(state, header=header)))
    reason = (await cluster.until_state("fenced")).reason
    assert "share their tiered segments" in reason and "give this cluster another" not in reason


@pytest.mark.parametrize("url", ["s3://bucket/another", ""], ids=["another URL", "no backup"])
def test_a_cluster_that_was_fenced_keeps_the_shared_segments_until_the_operator_decides(url):
    @run(**TIERED)
    async def scenario(cluster):
        (machine,) = cluster.machines
        await create_tiered(cluster)
        state = cluster.chain.state(cluster.chain.latest().number)
        header = replace(state.header, number=state.header.number + 1, generation="restored")
        cluster.chain.append(full_point(replace(state, header=header)))
        await cluster.until(lambda: machine.node.broker.replicas.safeguards.listed(), 300)
        await cluster.stop(machine)
        machine.reconfigure({"barnabas.backup.url": url})
        await cluster.start(machine)
        tiered = cluster.store.view(parse_url("s3://bucket/tiered"))
        objects = sorted(tiered.list("events"))
        await requests.delete(await cluster.connect(machine), "events")
        await asyncio.sleep(300)
        assert objects and sorted(tiered.list("events")) == objects
        (safeguard,) = machine.node.broker.replicas.safeguards.listed()
        assert safeguard.reason == "remote-segments-shared"
        machine.disk.remove(safeguard.subject)
        await cluster.until(lambda: not list(tiered.list("events")), 300)

    scenario()


@run(**TIERED)
async def test_a_cluster_that_takes_its_backup_back_no_longer_shares_its_segments(cluster):
    (machine,) = cluster.machines
    await create_tiered(cluster)
    state = cluster.chain.state(cluster.chain.latest().number)
    header = replace(state.header, number=state.header.number + 1, generation="restored")
    cluster.chain.append(full_point(replace(state, header=header)))
    await cluster.until(lambda: machine.disk.exists("/data/shared-remote-segments"), 300)
    await cluster.stop(machine)
    machine.reconfigure({"barnabas.backup.take.over": "restored"})
    await cluster.start(machine)
    await cluster.until(lambda: not machine.disk.exists("/data/shared-remote-segments"))
    await cluster.until(lambda: not machine.node.broker.replicas.safeguards.listed())


@run(
    3,
    **TIERED | {"barnabas_backup_window_ms": 3_600_000},
    barnabas_backup_interval_ms=10_000,
    rlmm_config_remote_log_metadata_topic_replication_factor=1,
)
async def test_a_point_with_an_older_list_of_remote_segments_keeps_the_records_that_were_tiered_since(cluster):
    await cluster.create("events", partitions=3, config=TOPIC, replicas=1)
    await cluster.until(lambda: cluster.leader("__remote_log_metadata"))
    lost = cluster.leader("__remote_log_metadata")
    partition = next(each for each in range(3) if cluster.leader("events", each) is not lost)
    values = [b"value %d" % number for number in range(9)]
    await cluster.produce("events", values[0], (partition,))
    await cluster.until_backed_up()
    for value in values[1:]:
        await cluster.produce("events", value, (partition,))
    await cluster.until(lambda: cluster.log("events", partition).tiered_end_offset == 8)
    assert cluster.backup_of("events", partition).tiered_end_offset == 0
    lost.end(with_power=True)
    await cluster.until(lambda: cluster.chain.latest().stale)
    assert cluster.values("events", partition) == values
    await cluster.start(lost)
    await cluster.until(lambda: cluster.backup_of("events", partition).tiered_end_offset == 8)


def lose_segments(cluster):
    for name in [each for each in cluster.store.objects if "/events-" in each]:
        cluster.store.tamper(name, None)


@pytest.mark.parametrize("size", [1, 2])
def test_lost_remote_segments_that_are_still_on_disk_are_uploaded_again(size):
    @run(size, **TIERED)
    async def scenario(cluster):
        await create_tiered(cluster)
        lose_segments(cluster)
        await cluster.until_state("damaged")
        await cluster.until_state("ok")
        await asyncio.sleep(20)
        assert sum(each.endswith(".log") for each in cluster.store.objects) == 4
        machine, latest = cluster.machines[0], cluster.chain.latest()
        access = TieredAccess(machine._config, machine.disk, lambda location, _: cluster.store.view(location))
        assert not verify(cluster.view, latest, latest.number, tiered=access).problems

    scenario()


@pytest.mark.parametrize("is_known", [True, False])
def test_a_clean_stop_does_not_call_a_backup_with_lost_remote_segments_whole(caplog, is_known):
    @run(**TIERED)
    async def scenario(cluster):
        await create_tiered(cluster)
        await stop_copying(cluster)
        lose_segments(cluster)
        if is_known:
            await cluster.until_state("damaged")
        await cluster.stop(*cluster.machines)

    with caplog.at_level("INFO"):
        scenario()
    assert "events-0 is missing. Keep the disks" in caplog.text and "has all records" not in caplog.text


@run(**TIERED)
async def test_points_continue_while_the_tiered_store_hangs(cluster):
    await create_tiered(cluster)
    slots = cluster.machines[0].node.broker.store_client()._slots[Lane.CONTROL]
    for _ in range(CONCURRENCY[Lane.CONTROL]):
        await slots.acquire()
    with patch.object(checker, "SLOW_CHECK_S", 10):
        assert "cannot be checked" in (await cluster.until_state("failing")).reason
    await cluster.produce("events", b"meanwhile")
    await cluster.until_backed_up()
    assert cluster.values("events")[-1] == b"meanwhile"
    slots.release()
    await cluster.until_state("ok")


@run(**TIERED)
async def test_a_check_lists_only_the_folders_of_its_topics(cluster):
    await create_tiered(cluster)
    with patch.object(_Requests, "list", autospec=True, side_effect=_Requests.list) as listing:
        await asyncio.sleep(20)
    assert {call.args[1][:7] for call in listing.call_args_list if "tiered" in call.args[0]._root} == {"events-"}


@run(
    barnabas_tiered_url="s3://bucket/tiered",
    remote_log_manager_task_interval_ms=1000,
    log_initial_task_delay_ms=0,
    rlmm_config_remote_log_metadata_topic_num_partitions=1,
)
async def test_the_backup_is_checked_at_once_when_the_tiered_store_is_replaced_or_back(cluster):
    await create_tiered(cluster)
    await cluster.until_backed_up()
    cluster.store.swap(ROOT.replace("backup", "tiered"), "empty/")
    for _ in range(3):
        await cluster.produce("events", b"later")
    await cluster.until(lambda: cluster.status().state == "damaged", 15)
    await asyncio.sleep(100)
    cluster.store.swap(ROOT.replace("backup", "tiered"), None)
    await cluster.until(lambda: cluster.status().state == "ok", 15)
