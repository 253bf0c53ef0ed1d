"""Both sides of a difference stay until the operator chooses, and the chosen one holds for tiering and the backup."""

import asyncio
from unittest.mock import patch

import pytest

from broker.backup.coordinator import Coordinator
from broker.backup.status import State
from broker.tiering.storage_manager import RemoteStorageManager
from protocol.extensions.safeguards import Reason
from tests.faults.repair.cluster import VALUES, on_cluster
from tests.faults.simulation.clients import TOPIC
from tests.support.choice_cluster import SHORT_LOCAL_RETENTION, TIERED, ChoiceCluster
from tests.support.virtual_commands import run_command

RESERVED_BYTES = 1 << 20


def on_nodes(size=2):
    """`fill` writes segments that begin at 0, 8, 16 and 24."""
    return on_cluster(size, {"barnabas.disk.reserved.bytes": str(RESERVED_BYTES)}, ChoiceCluster)


async def fill_and_tier(cluster):
    await cluster.fill()
    await cluster.set(TIERED)
    await cluster.until(lambda: cluster.log(1).tiered_end_offset == 24)


def list_local_starts(cluster):
    return [cluster.log(each).local_start_offset for each in cluster.nodes]


@on_nodes()
async def test_tiering_stops_at_the_difference_and_continues_with_the_chosen_side(cluster):
    await cluster.fill()
    await cluster.make_difference(2, 8)
    kept = cluster.read_local(2)
    await cluster.set(TIERED | SHORT_LOCAL_RETENTION)
    await asyncio.sleep(10)
    assert list_local_starts(cluster) == [8, 8] and cluster.list_differences()
    assert sum(name.endswith(".log") for name in cluster.store.objects) == 1
    broker = cluster.nodes[1].node.broker
    assert not broker.tiering.status.describe(broker.replicas.find(TOPIC, 0)).stalled_ms
    result = await cluster.keep(2)
    assert not result.code and "these offsets" not in result.stderr and not cluster.read_strays(2)
    await cluster.until(lambda: list_local_starts(cluster) == [24, 24])
    assert await cluster.read() == list(kept.values())


@pytest.mark.parametrize(("step", "tiered_end"), [("copy_segment", 0), ("verify_segment", 24)])
@on_nodes()
async def test_a_difference_stops_an_upload_or_a_deletion_that_has_begun(cluster, step, tiered_end):
    await (fill_and_tier(cluster) if tiered_end else cluster.fill())
    original, has_begun, is_found = getattr(RemoteStorageManager, step), asyncio.Event(), asyncio.Event()

    async def wait_for_difference(*arguments):
        has_begun.set()
        await is_found.wait()
        return await original(*arguments)

    with patch.object(RemoteStorageManager, step, wait_for_difference):
        await cluster.set(TIERED | SHORT_LOCAL_RETENTION)
        await has_begun.wait()
        await cluster.make_difference(2, 7)
        is_found.set()
        await asyncio.sleep(5)
    assert list_local_starts(cluster) == [0, 0] and cluster.log(1).tiered_end_offset == tiered_end


@pytest.mark.parametrize("offset", [2, 20])
@on_nodes()
async def test_the_retention_of_the_topic_also_deletes_segments_that_wait(cluster, offset):
    await cluster.fill()
    await cluster.make_difference(2, offset)
    await cluster.set(TIERED | SHORT_LOCAL_RETENTION)
    await asyncio.sleep(8)
    assert cluster.log(1).log_start_offset == 0
    await cluster.set({"retention.bytes": 1000})
    await cluster.until(lambda: cluster.log(1).log_start_offset == 24)


@on_nodes()
async def test_kept_records_that_tiered_storage_lacks_are_named_and_saved(cluster):
    await fill_and_tier(cluster)
    await cluster.make_difference(2, 9, 10, 17, 26)
    kept, segments = cluster.read_local(2), {key: each for key, each in cluster.store.objects.items() if ".log" in key}
    await cluster.set(SHORT_LOCAL_RETENTION)
    await asyncio.sleep(3)
    assert list_local_starts(cluster) == [8, 8]
    code, [row], errors = await cluster.keep(2)
    assert (code, row["wrong_offsets"], row["unchecked_offsets"]) == (0, [[9, 10], [17, 17]], [])
    assert "at these offsets: 9 to 10, 17." in errors and row["kept_path"] in errors
    assert cluster.read_strays(2) == [{each: kept[each] for each in (9, 10, 17)}]
    assert Reason.STRAY_LOG in cluster.safeguards(2)
    await cluster.until_backed_up()
    assert cluster.read_restored() == kept | {each: VALUES[each] for each in (9, 10, 17)}
    assert segments.items() <= cluster.store.objects.items()


@on_nodes()
async def test_without_the_store_all_tiered_records_are_saved(cluster):
    await fill_and_tier(cluster)
    await cluster.make_difference(2, 9)
    cluster.store.begin_outage(600)
    code, [row], errors = await cluster.keep(2)
    assert (code, row["unchecked_offsets"]) == (0, [[0, 23]]) and "could not be compared" in errors
    assert cluster.read_strays(2) == [{each: cluster.read_local(2)[each] for each in range(24)}]


@on_nodes(3)
async def test_full_disks_have_a_way_out(cluster):
    await fill_and_tier(cluster)
    await cluster.make_difference(3, 2, 26)
    kept = cluster.read_local(3)
    await cluster.set(SHORT_LOCAL_RETENTION | {"internal.segment.bytes": 100_000})
    for node in cluster.nodes:
        cluster.limit_free_space(node, RESERVED_BYTES + 300_000)
    while not await cluster.put(None, bytes(30_000)):
        kept[len(kept)] = bytes(30_000)
    refused = await cluster.keep(3)
    assert refused.code == 1 and "--discard" in refused.stderr
    assert "brokers 1 and 2 is deleted" in (await cluster.keep(3, "--discard", "--dry-run")).stderr
    assert cluster.read_local(1)[2] == VALUES[2]
    code, rows, errors = await cluster.keep(3, "--discard")
    assert not code and [each["result"] for each in rows] == ["discarded"] * 2, errors
    await cluster.until(lambda: len(cluster.partition(TOPIC).isr) == 3)
    await cluster.write([bytes(30_000)])
    assert cluster.partition(TOPIC).replicas == (1, 2, 3) and not cluster.list_differences()
    assert [cluster.read_strays(each) for each in cluster.nodes] == [[], [], [{2: kept[2]}]]
    assert (await cluster.read())[3 : len(kept)] == list(kept.values())[3:]


@on_nodes()
async def test_kept_records_without_room_are_given_up_only_on_request(cluster):
    await cluster.set(TIERED | {"internal.segment.bytes": 800_000})
    for _ in range(2):
        await cluster.write([b"x" * 700_000])
    await cluster.until(lambda: cluster.log(1).tiered_end_offset)
    await cluster.make_difference(2, 0)
    cluster.limit_free_space(2, RESERVED_BYTES + 300_000)
    refused = await cluster.keep(2)
    assert refused.code == 1 and "--discard" in refused.stderr and not cluster.read_strays(1)
    code, [row], errors = await cluster.keep(2, "--discard")
    assert (code, row["result"], row["kept_path"]) == (0, "copied", None) and "not saved" in errors


@pytest.mark.parametrize("offsets", [(9,), (9, 26)])
@on_nodes(3)
async def test_a_leader_that_has_the_offset_only_in_tiered_storage_waits_too(cluster, offsets):
    await fill_and_tier(cluster)
    await cluster.stop(cluster.nodes[1])
    cluster.nodes[1].reconfigure({"log.local.retention.bytes": "1"})
    await cluster.boot(1)
    await cluster.until(lambda: cluster.partition(TOPIC).leader == 1 and cluster.log(1).local_start_offset == 24)
    await cluster.make_difference(3, *offsets)
    kept = cluster.read_local(3)
    await cluster.fill()
    await asyncio.sleep(12)
    assert cluster.log(1).tiered_end_offset == 24
    assert not (await cluster.keep(3)).code
    await cluster.until(lambda: cluster.log(1).local_start_offset > 26)
    assert (await cluster.read())[26] == kept[26]


@on_nodes()
async def test_waiting_segments_expire_only_after_the_remote_ones(cluster):
    await cluster.set(TIERED | {"retention.ms": 600_000})
    for age_ms in (0, 700_000, 700_000):
        with patch.object(cluster.clock, "wall_ms", return_value=cluster.clock.wall_ms() - age_ms):
            await cluster.write([b"x" * 1500])
        if cluster.log(1).log_end_offset == 2:
            await cluster.until(lambda: cluster.log(1).tiered_end_offset)
            await cluster.make_difference(2, 1)
    await asyncio.sleep(3)
    assert cluster.log(1).log_start_offset == 0


@on_nodes()
async def test_without_a_difference_only_copied_segments_expire(cluster):
    await fill_and_tier(cluster)
    cluster.store.begin_outage(600)
    await cluster.fill()
    await cluster.set({"retention.bytes": 1000})
    await asyncio.sleep(3)
    assert cluster.log(1).log_start_offset == 24


async def back_up_and_differ(cluster, node):
    await cluster.fill()
    await cluster.until_backed_up()
    await cluster.make_difference(node, 3)
    return cluster.read_local(node)


@on_nodes(3)
async def test_no_broker_calls_the_backup_ok_until_it_has_the_chosen_records(cluster):
    await cluster.reassign([2, 3])
    kept = await back_up_and_differ(cluster, 3)
    point = cluster.running[0].broker.backup.status.point
    with patch.object(Coordinator, "_update_choices"):  # The coordinator has not applied the choice yet.
        assert not (await cluster.keep(3)).code
        assert cluster.list_backup_states() == [State.INCOMPLETE] * 3
        status = await run_command(cluster, "backup", "status")
        assert status.code == 1 and "events-0" in status.rows[0]["reason"]
        await cluster.crash()
    await cluster.boot()
    await cluster.until(lambda: State.OK in cluster.list_backup_states())
    assert cluster.read_restored() == kept and cluster.read_restored(point) == dict(enumerate(VALUES))
    await cluster.restart()
    await cluster.until_backed_up()
    assert not any(each.broker.backup.uploaded_bytes for each in cluster.running)


@on_nodes()
async def test_the_point_of_a_clean_stop_has_the_chosen_records(cluster):
    kept = await back_up_and_differ(cluster, 2)
    with patch.object(Coordinator, "_update_choices"):
        assert not (await cluster.keep(2)).code
        await cluster.stop(*cluster.machines)
    assert cluster.read_restored() == kept


@on_nodes()
async def test_the_backup_also_follows_a_reassignment_that_leaves_one_side(cluster):
    kept = await back_up_and_differ(cluster, 2)
    await cluster.reassign([2])
    await cluster.until(lambda: not cluster.list_differences())
    await cluster.until_backed_up()
    assert cluster.read_restored() == kept and cluster.read_strays(1) == [dict(enumerate(VALUES))]
