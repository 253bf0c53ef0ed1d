"""When a node has a journal, what it leaves behind, and what a start does with a damaged or stale one."""

import asyncio
import errno
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from broker.environment.environment import JournalOptions
from fsck.checks.findings import FindingKind
from fsck.journals import replay_directories
from protocol.extensions.files import RUN_STATE
from protocol.extensions.safeguards import Reason
from protocol.ids import Uuid
from storage.checkpoints import CLEAN_SHUTDOWN, encode_clean_shutdown
from storage.disk_space import RESERVE_FILE
from storage.files import BLOCK_BYTES
from storage.journal import replay
from storage.run_state import read_run_state, write_run_state
from tests.faults.journal.cluster import FOLDER, GUARD, OPTIONS, JournalCluster
from tests.faults.power.test_group_commit import PARTITIONS, produce
from tests.faults.repair.cluster import on_cluster
from tests.faults.simulation.clients import TOPIC
from tests.support.files_check import damage_in, findings_in
from tests.support.virtual_cluster import DATA

NEVER = str(2**63 - 1)


def on_node(settings=None):
    return on_cluster(1, settings, JournalCluster)


def copy_journal(disk):
    return {path: disk.read_bytes(path) for path in disk.file_paths(FOLDER)}


def restore_journal(disk, copied):
    disk.make_dirs(FOLDER)
    for path, data in copied.items():
        disk.write_bytes(path, data)


def count_syncs(disk):
    synced = []
    disk.on_step = lambda operation, path: synced.append(path) if operation.startswith("sync") else None
    return synced


@on_node()
async def test_a_write_to_many_partitions_takes_one_sync(cluster):
    await cluster.create("wide", *[[1]] * PARTITIONS)
    await cluster.add_entries()
    await produce(cluster)
    synced = count_syncs(cluster.nodes[1].disk)
    await produce(cluster)
    assert [path for path in synced if "wide" in path or "journal" in path] == [f"{FOLDER}/0"]
    await cluster.cut_power_and_check()
    assert {cluster.leader_log("wide", each).high_watermark for each in range(PARTITIONS)} == {2}


@pytest.fixture
def few_files(monkeypatch):
    monkeypatch.setattr("broker.node.node_logs.segment_files_max", lambda _: 16)


@pytest.mark.usefixtures("few_files")
@on_node()
async def test_the_files_that_the_journal_keeps_open_stay_within_the_limit(cluster):
    await cluster.create("wide", *[[1]] * PARTITIONS)
    await cluster.add_entries()
    logs = [cluster.leader_log("wide", each) for each in range(PARTITIONS)]
    for partition in range(PARTITIONS):
        for _ in range(2):
            await produce(cluster, [partition])
    kept = {each.end.file for each in cluster.journals()._journals[DATA].rounds.file.logs.values()}
    assert len(kept) > 5
    assert len(kept | {log.active.warm_file() for log in logs if log.active.is_open}) <= 12
    await cluster.cut_power_and_check()


@on_node()
async def test_the_journal_goes_on_while_the_directory_is_slow(cluster):
    await cluster.add_entries()
    slow = cluster.nodes[1].node.broker.replicas.slow_directories
    slow.slow[DATA] = float("inf")
    recovery_point = cluster.log(1).recovery_point
    assert not any(await asyncio.gather(*(cluster.put(None, b"slow") for _ in range(30))))
    assert cluster.log(1).recovery_point == recovery_point
    await cluster.cut_power_and_check(cluster.acknowledged + [b"slow"] * 30)


@on_node()
async def test_large_writes_and_a_full_file_are_flushed_between_entries(cluster):
    await cluster.add_entries()
    for size in [100_000, 50_000, 10] * 14:
        assert not await cluster.put(None, bytes(size))
        cluster.acknowledged.append(bytes(size))
    assert cluster.journals().stats.checkpoints
    assert {cluster.nodes[1].disk.file_size(f"{FOLDER}/{each}") for each in "01"} == {OPTIONS.file_bytes}
    await cluster.cut_power_and_check()


@on_node()
async def test_a_clean_stop_leaves_nothing(cluster):
    await cluster.add_entries()
    await cluster.stop(cluster.nodes[1])
    disk = cluster.nodes[1].disk
    disk.power_cut()
    assert not disk.exists(FOLDER) and not disk.exists(GUARD)
    assert cluster.stored_values(1, f"{DATA}/{TOPIC}-0") == cluster.acknowledged


@pytest.mark.parametrize(
    "settings",
    [
        {"barnabas.journal.enable": "false"},
        {"log.flush.interval.messages": NEVER},
        {"barnabas.compatible.release": "3.9"},
        {"capacity": 5 * 2 * OPTIONS.file_bytes},
    ],
    ids=lambda each: next(iter(each)),
)
def test_nodes_without_a_journal(settings):
    cluster = JournalCluster(1, {key: value for key, value in settings.items() if key != "capacity"})
    disk = cluster.nodes[1].disk
    disk.capacity_bytes = settings.get("capacity")

    async def test():
        await cluster.set({"flush.messages": 1})
        await cluster.add(5)
        await asyncio.sleep(1)
        await cluster.add(5)
        assert not disk.exists(FOLDER) and not disk.exists(GUARD)
        await cluster.restart()
        assert await cluster.read() == cluster.acknowledged

    cluster.run(test)


@on_node()
async def test_a_pending_journal_is_replayed_although_it_is_turned_off(cluster):
    await cluster.add_entries()
    cluster.nodes[1].reconfigure({"barnabas.journal.enable": "false"})
    await cluster.cut_power_and_check()
    assert not cluster.nodes[1].disk.exists(GUARD)


@on_node()
async def test_topics_may_have_the_names_of_our_folders(cluster):
    for topic in ("barnabas.journal", "barnabas.needs.x"):
        await cluster.create(topic, [1])
        await cluster.add_entries()
        assert not any([await cluster.produce(topic) for _ in range(3)])
        await cluster.cut_power_and_check()
        assert cluster.leader_log(topic).high_watermark == 3


@on_node()
async def test_a_folder_of_a_later_release_stops_the_start_before_the_replay(cluster):
    await cluster.add_entries()
    await cluster.crash()
    machine = cluster.nodes[1]
    machine.disk.make_dirs(f"{DATA}/barnabas.needs.other-format")
    machine.start()
    await cluster.until(lambda: not machine.is_alive)
    assert "needs a later release" in machine.start_failures[-1] and cluster.has_live_entries()


def test_records_leave_an_idle_journal_in_time():
    cluster = JournalCluster(options=JournalOptions(file_bytes=OPTIONS.file_bytes))

    async def test():
        await cluster.add_entries()
        disk, value = cluster.nodes[1].disk, cluster.acknowledged[-1]
        assert value in disk.durable_bytes(f"{FOLDER}/0")
        clock = cluster.journals().clock
        cluster.journals().clock = SimpleNamespace(monotonic=lambda: clock.monotonic() + 3540)
        await asyncio.sleep(60)
        assert not any(any(disk.durable_bytes(f"{FOLDER}/{each}")[BLOCK_BYTES:]) for each in "01")
        await cluster.add_entries()
        await cluster.cut_power_and_check()

    cluster.run(test)


@on_node({"barnabas.disk.reserved.bytes": "1000000"})
async def test_a_disk_that_is_low_gets_no_entries(cluster):
    await cluster.add_entries()
    disk = cluster.nodes[1].disk
    disk.capacity_bytes = disk.used_bytes() + 2_000_000
    await cluster.until(lambda: cluster.log(1).space.is_low)
    entries = cluster.journals().stats.entries
    await cluster.add(3)
    assert cluster.journals().stats.entries == entries
    await cluster.cut_power_and_check()


@on_node()
async def test_a_write_that_finds_the_disk_full_is_flushed(cluster):
    await cluster.add_entries()
    cluster.nodes[1].disk.fail("write", errno.ENOSPC, times=3, path=FOLDER)
    await cluster.add(3)
    await asyncio.sleep(5)
    await cluster.add_entries()
    await cluster.cut_power_and_check()


@on_node()
async def test_a_replay_without_space_keeps_the_journal(cluster):
    await cluster.add_entries()
    await cluster.crash()
    machine = cluster.nodes[1]
    machine.disk.capacity_bytes = machine.disk.used_bytes()
    machine.start()
    await cluster.until(lambda: not machine.is_alive)
    assert "the journal cannot be replayed: free " in machine.start_failures[-1]
    machine.disk.capacity_bytes = None
    await asyncio.sleep(0.1)
    await cluster.boot()
    await cluster.cut_power_and_check()


@on_node()
async def test_the_offline_replay_uses_the_reserve_of_a_full_disk(cluster):
    await cluster.add_entries()
    await cluster.crash(loses_power=False)
    disk = cluster.nodes[1].disk
    disk.allocate(f"{DATA}/{RESERVE_FILE}", 1 << 20)
    disk.capacity_bytes = disk.used_bytes()
    assert replay_directories(disk, [DATA], ["barnabas"])[DATA].problems == []
    assert not disk.is_dir(FOLDER) and not disk.exists(GUARD)


@on_node()
async def test_a_failed_sync_of_the_journal_acknowledges_nothing(cluster):
    await cluster.add_entries()
    machine = cluster.nodes[1]
    machine.disk.fail("sync", path=FOLDER)
    [outcome] = await asyncio.gather(cluster.put(None, b"in doubt"), return_exceptions=True)
    assert outcome
    await cluster.until(lambda: not machine.is_alive)
    await asyncio.sleep(0.1)
    machine.disk.power_cut()
    await cluster.boot()
    await cluster.until_healthy()
    assert await cluster.read() in (cluster.acknowledged, [*cluster.acknowledged, b"in doubt"])


@on_node()
async def test_the_node_starts_at_once_after_failed_background_writes(cluster):
    await cluster.create("wide", *[[1]] * 100)
    await cluster.add_entries()
    for _ in range(3):
        await produce(cluster, range(100))
    machine = cluster.nodes[1]
    machine.disk.fail_write_back()
    await cluster.crash(loses_power=False)
    await cluster.boot()
    assert not machine.start_failures
    await cluster.restart()
    assert {cluster.leader_log("wide", each).log_end_offset for each in range(100)} == {3}


@on_node()
async def test_fsck_reports_a_pending_journal_and_no_loss(cluster):
    await cluster.add_entries()
    await asyncio.sleep(6)  # The checkpoint of the high watermarks is now ahead of the segment.
    await cluster.crash()
    found = findings_in(cluster.nodes[1].disk, [DATA])
    assert [each.kind for each in found if each.path == FOLDER] == [FindingKind.REPAIR]
    assert not [each for each in found if each.kind is FindingKind.DAMAGE or "it ends at" in each.problem]


def flip(disk, path, position):
    data = bytearray(disk.read_bytes(path))
    data[position] ^= 1
    disk.tamper(path, data)


DAMAGE = {
    "header": lambda disk: flip(disk, f"{FOLDER}/0", 10),
    "block": lambda disk: flip(disk, f"{FOLDER}/0", BLOCK_BYTES + 100),
    "sector": lambda disk: disk.make_unreadable(f"{FOLDER}/0", BLOCK_BYTES),
    "size": lambda disk: disk.tamper(f"{FOLDER}/0", disk.read_bytes(f"{FOLDER}/0")[: 2 * BLOCK_BYTES]),
    "file": lambda disk: disk.tamper(f"{FOLDER}/0", None),
    "folder": lambda disk: disk.remove_tree(FOLDER),
}


@pytest.mark.parametrize("damage", DAMAGE)
@on_cluster(3, None, JournalCluster)
async def test_a_damaged_journal_is_reported_and_the_replicas_supply_its_records(cluster, damage):
    await cluster.add_entries()
    await cluster.crash()
    disk = cluster.nodes[1].disk
    DAMAGE[damage](disk)
    assert damage_in(disk, [DATA])
    await cluster.boot()
    await cluster.until_healthy()
    await cluster.until(lambda: Reason.JOURNAL_DAMAGED in cluster.safeguards(1))
    assert await cluster.read() == cluster.stored_values(1, f"{DATA}/{TOPIC}-0") == cluster.acknowledged
    for name in cluster.kept_files():
        disk.remove(f"{DATA}/{name}")
    await cluster.until(lambda: not cluster.safeguards(1))


@pytest.mark.parametrize("sign", ["marker", "run state", "none"])
@on_node()
async def test_a_stale_journal_changes_no_segment(cluster, sign):
    await cluster.add_entries()
    await cluster.crash()
    machine = cluster.nodes[1]
    disk = machine.disk
    stale = copy_journal(disk)
    # As under a release without a journal, other records take the offsets of those in the journal.
    disk.remove_tree(FOLDER)
    write_run_state(disk, DATA, read_run_state(disk, DATA).without_journal())
    machine.reconfigure({"barnabas.journal.enable": "false"})
    await cluster.boot()
    await cluster.until_healthy()
    for _ in range(10):
        assert not await cluster.put(None, b"newer" * 20)
    expected = await cluster.read()
    await (cluster.stop(machine) if sign == "marker" else cluster.crash())
    if sign == "none":
        disk.remove(f"{DATA}/{RUN_STATE}")
    restore_journal(disk, stale)
    await cluster.boot()
    await cluster.until_healthy()
    assert await cluster.read() == expected
    assert cluster.kept_files() == ["kept-journal-1.0", "kept-journal-1.1", "kept-journal-1.txt"]


@on_node()
async def test_a_journal_from_before_a_clean_stop_is_no_damage(cluster):
    """A copy of a running node has one, if it is completed after the stop without deleting files."""
    await cluster.add_entries()
    machine = cluster.nodes[1]
    disk = machine.disk
    copied = copy_journal(disk)
    await cluster.stop(machine)
    restore_journal(disk, copied)
    assert not damage_in(disk, [DATA])
    await cluster.boot()
    await cluster.until_healthy()
    assert await cluster.read() == cluster.acknowledged
    assert not cluster.kept_files()


@pytest.mark.parametrize("differs", [None, "run", "journal"])
@on_node()
async def test_entries_of_deleted_records_are_obsolete_only_if_their_own_run_stopped_cleanly(cluster, differs):
    await cluster.add_entries()
    machine = cluster.nodes[1]
    disk = machine.disk
    copied, state = copy_journal(disk), read_run_state(disk, DATA)
    segments = [path for path in disk.file_paths(f"{DATA}/{TOPIC}-0") if path.endswith(".log")]
    await cluster.set({"retention.ms": 1})
    await cluster.until(lambda: not any(map(disk.exists, segments)))
    await cluster.stop(machine)
    restore_journal(disk, copied)
    write_run_state(disk, DATA, state.with_journal(Uuid(bytes(range(16)))) if differs == "journal" else state)
    if differs == "run":
        disk.write_bytes(f"{DATA}/{CLEAN_SHUTDOWN}", encode_clean_shutdown(state.broker_epoch + 1))
    assert cluster.has_live_entries() == (differs is not None)


@on_node()
async def test_a_journal_stays_stale_if_setting_it_aside_fails(cluster):
    await cluster.add_entries()
    await cluster.crash()
    disk = cluster.nodes[1].disk
    write_run_state(disk, DATA, read_run_state(disk, DATA).without_journal())
    with patch.object(replay, "_keep_files", side_effect=OSError), pytest.raises(OSError):
        replay_directories(disk, [DATA], ["barnabas"])
    assert replay.read_journal(disk, DATA).is_stale


@pytest.mark.extended
@pytest.mark.parametrize("loses_power", [True, False], ids=["power failure", "kill"])
@pytest.mark.parametrize("work", ["creation", "checkpoint", "stop", "replay"])
def test_a_crash_at_every_step(work, loses_power):
    """The guard is there whenever a record is only in the journal, and nothing is lost or reported as damage."""
    cluster = JournalCluster(options=OPTIONS._replace(file_bytes=16 << 10))
    machine = cluster.nodes[1]
    disk = machine.disk

    async def do_work():
        match work:
            case "creation":
                await cluster.add_entries()
            case "checkpoint":
                await cluster.checkpoint()
            case "stop":
                await cluster.stop(machine)
            case "replay":
                await cluster.boot()

    async def crash_after(steps):
        """Counts the changes from the first one of the journal or its guard on. Returns whether there were so many."""
        if work != "creation":
            await cluster.add_entries()
        if work == "replay":
            await cluster.crash()
        counted = []

        def count(operation, path):
            has_begun = counted or work in ("checkpoint", "replay") or path.startswith((FOLDER, GUARD))
            has_ended = ("remove", GUARD) in counted[:-2]
            if has_begun and not has_ended and operation not in ("open", "read"):
                counted.append((operation, path))
                if len(counted) == steps:
                    disk.crash_at_step = 0

        disk.on_step = count
        working = asyncio.ensure_future(do_work())
        await cluster.until(lambda: working.done() or len(counted) >= steps)
        disk.on_step = None
        if working.done():
            working.exception()  # The crash may have ended it.
        working.cancel()
        await cluster.crash(loses_power=False)
        return len(counted) >= steps

    async def test():
        steps, is_interrupted = 0, True
        while is_interrupted:
            steps += 1
            assert steps < 300
            is_interrupted = await crash_after(steps)
            if loses_power:
                disk._rng, disk.keeps_any_pages = cluster.rng, True
                disk.power_cut()
            assert disk.exists(GUARD) or not cluster.has_live_entries()
            await cluster.boot()
            await cluster.until_healthy()
            values = await cluster.read()
            assert values[: len(cluster.acknowledged)] == cluster.acknowledged and not cluster.kept_files()
            cluster.acknowledged = values
            if work == "creation":
                await cluster.stop(machine)
                await cluster.boot()
        assert steps > 3

    cluster.run(test)
