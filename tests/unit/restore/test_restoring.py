"""The directories that a restore writes, and who may take over a backup."""

from __future__ import annotations

import pytest

from broker.environment.errors import StartupError
from protocol.errors import ErrorCode
from protocol.records.builder import build_batch
from protocol.records.record import Record
from restore import node_restore
from restore.automatic import restore_before_start
from restore.directories import NodeDirectories
from restore.errors import DamagedLogError, OriginalMayRunError, RestoreError
from restore.metadata import place_replicas
from restore.plan import Mode
from restore.planning import RestoreOptions
from restore.restoring import restore
from storage.backup.chain import Chain
from tests.support.controller import SeededRandom
from tests.support.files_check import findings_in
from tests.support.memory_files import MemoryFiles, SimulatedCrashError
from tests.support.node_in_memory import DATA, Machine
from tests.support.requests_in_memory import new_producer_id, produce_keyed, read_all
from tests.unit.restore.backups import (
    CLUSTER_ID,
    EPOCH,
    START_MS,
    BackupBuilder,
    contents,
    member_config,
    new_store,
    node_config,
    open_log,
    records_of,
    restore_node,
    topic_id,
)


def orders(brokers=(1,), partitions=1, **last):
    """Three points, each with one more record in every partition."""
    backup = BackupBuilder(brokers)
    backup.topic("orders", partitions)
    for value in (b"a", b"b", b"c"):
        for partition in range(partitions):
            backup.append("orders", [value], partition)
        backup.point(**(last if value == b"c" else {}))
    return backup


def values(files, name="orders", partition=0):
    return [record.value for record in records_of(open_log(files, name, partition))]


def test_a_node_serves_the_restored_records_and_continues_after_them():
    machine = Machine(1)
    restore_node(orders(is_clean_stop=True).store, machine.disk)
    machine.disk.power_cut()
    assert findings_in(machine.disk, [DATA]) == []

    async def work(running):
        client = await running.connect()
        assert await read_all(client, "orders", 0) == [b"a", b"b", b"c"]
        assert await produce_keyed(client, "orders", b"key", b"d") == ErrorCode.NONE
        assert await new_producer_id(client, set()) >= 1_000_001_000
        return running.node.quorum.cache.image.topics.by_name["orders"]

    topic = machine.run(work)
    assert topic.id == topic_id("orders")
    assert topic.partitions[0].leader_epoch > EPOCH + 10_000
    assert values(machine.disk) == [b"a", b"b", b"c", b"d"]


def test_a_read_only_copy_refuses_records():
    machine = Machine(1)
    restore_node(orders().store, machine.disk, mode=Mode.READ_ONLY)

    async def work(running):
        client = await running.connect()
        assert await read_all(client, "orders", 0) == [b"a", b"b", b"c"]
        assert await produce_keyed(client, "orders", b"key", b"d") == ErrorCode.POLICY_VIOLATION

    machine.run(work)
    assert values(machine.disk) == [b"a", b"b", b"c"]


def test_a_log_starts_and_ends_where_it_did_although_no_batch_does():
    backup = BackupBuilder()
    for name in ("trimmed", "compacted", "expired", "empty"):
        backup.topic(name)
    backup.append("trimmed", [b"0", b"1", b"2"])
    backup.change("trimmed", log_start_offset=1)
    backup.add_batch("compacted", 0, build_batch([Record(7, START_MS, b"k", b"v")], partition_leader_epoch=EPOCH))
    backup.point()
    backup.change("compacted", end_offset=20)
    backup.change("expired", log_start_offset=50, end_offset=50)
    backup.point()
    files, _ = restore_node(backup.store, force=True)
    assert findings_in(files, [DATA]) == []
    logs = {name: open_log(files, name) for name in ("trimmed", "compacted", "expired", "empty")}
    assert {name: (log.log_start_offset, log.log_end_offset) for name, log in logs.items()} == {
        "trimmed": (1, 3),
        "compacted": (0, 20),
        "expired": (50, 50),
        "empty": (0, 0),
    }
    assert [record.offset for record in records_of(logs["compacted"])] == [7]


@pytest.mark.extended
@pytest.mark.parametrize("is_power_cut", [False, True])
def test_it_can_be_interrupted_at_every_step_and_run_again(is_power_cut, monkeypatch):
    monkeypatch.setattr(node_restore, "SYNC_BYTES", 1)
    for step in range(1, 1000):
        backup, files = orders(is_clean_stop=True), MemoryFiles(seed=step)
        files.crash_at_step = step
        try:
            restore_node(backup.store, files)
        except SimulatedCrashError:
            files.power_cut() if is_power_cut else files.kill()
        else:
            break
        if files.exists(f"{DATA}/restore-in-progress") or not files.exists(f"{DATA}/meta.properties"):
            restore_node(backup.store, files)
        files.power_cut()
        # As after any clean shutdown, a producer snapshot without producers is not synced.
        assert [each for each in findings_in(files, [DATA]) if not each.path.endswith(".snapshot")] == [], step
        assert values(files) == [b"a", b"b", b"c"], step
        assert Chain(backup.store).latest().number == 4, "the backup is taken over once"
    assert 40 < step < 999


def interrupted_at(backup, failing_key, monkeypatch, files, **options):
    """Returns the keys that the store is asked for afterwards."""
    asked, get_range = [], backup.store.get_range

    def failing_once(key, position, size):
        if key.startswith(failing_key) and not is_over:
            raise SimulatedCrashError
        asked.append(key.partition("-")[0])
        return get_range(key, position, size)

    monkeypatch.setattr(backup.store, "get_range", failing_once)
    is_over = False
    with pytest.raises(SimulatedCrashError):
        restore_node(backup.store, files, **options)
    is_over = True
    asked.clear()
    return asked


def test_an_interrupted_download_continues_and_no_node_starts_meanwhile(monkeypatch):
    monkeypatch.setattr(node_restore, "SYNC_BYTES", 1)
    backup, machine = orders(), Machine(1)
    asked = interrupted_at(backup, "data/000000000003", monkeypatch, machine.disk, force=True)
    with pytest.raises(StartupError, match="run the same `barnabas restore` again"):
        machine.run(None)
    restore_node(backup.store, machine.disk, force=True)
    assert asked == ["data/000000000003"]
    assert values(machine.disk) == [b"a", b"b", b"c"]


def test_a_download_whose_sync_has_failed_is_on_the_disk_after_the_next_attempt():
    backup, files = orders(), MemoryFiles()
    files.fail("sync", path=".download")
    with pytest.raises(RestoreError, match="Input/output"):
        restore_node(backup.store, files, force=True)
    files.kill()
    restore_node(backup.store, files, force=True)
    files.power_cut()
    assert values(files) == [b"a", b"b", b"c"]


def test_a_repeated_restore_with_an_age_continues_with_its_point(monkeypatch):
    backup, files = orders(), MemoryFiles()
    first, second = (Chain(backup.store).point(number).header.time_ms for number in (2, 3))
    interrupted_at(backup, "data/000000000002", monkeypatch, files, force=True, at_ms=first, at_text="15m")
    assert restore_node(backup.store, files, force=True, at_ms=second, at_text="15m")[1].point == 2


def test_an_interrupted_restore_can_be_replaced_by_one_of_another_point(monkeypatch):
    backup, files = orders(), MemoryFiles()
    interrupted_at(backup, "data/000000000003", monkeypatch, files, force=True)
    restore_node(backup.store, files, force=True, point=1)
    assert values(files) == [b"a"]


def test_a_restore_that_starts_over_clears_the_metadata_log_and_no_other_folder():
    files, config = MemoryFiles(), node_config()
    data = config.log_dirs[0]
    for folder, name in (("__cluster_metadata-0", "quorum-state"), ("kept", f"{0:020d}.log")):
        files.make_dirs(f"{data}/{folder}")
        files.write_bytes(f"{data}/{folder}/{name}", b"x")
    NodeDirectories(config, files).remove_logs(data)
    assert files.list_dir(data) == ["kept"]


def test_a_restore_that_starts_over_deletes_no_foreign_file(monkeypatch):
    backup, files = orders(), MemoryFiles()
    interrupted_at(backup, "data/000000000003", monkeypatch, files, force=True)
    folder = f"{node_config().log_dirs[0]}/2024-01"
    files.make_dirs(folder)
    files.write_bytes(f"{folder}/sales.csv", b"mine")
    with pytest.raises(RestoreError, match="2024-01 has files that no restore has written"):
        restore_node(backup.store, files, force=True, point=1)
    assert files.list_dir(folder) == ["sales.csv"]


def test_without_a_clean_stop_it_refuses_and_writes_nothing():
    backup, files = orders(), MemoryFiles()
    before = contents(backup.store)
    with pytest.raises(OriginalMayRunError, match=r"restore --force.*--fork"):
        restore_node(backup.store, files)
    with pytest.raises(OriginalMayRunError, match=r"restore --force.*--fork"):
        restore_before_start(backup.store, [node_config()], files, SeededRandom(1), START_MS)
    assert contents(backup.store) == before
    assert not files.exists(DATA)


def test_only_a_single_node_restores_itself():
    def start(store):
        return restore_before_start(store, [node_config()], MemoryFiles(), SeededRandom(1), START_MS)

    assert not start(new_store())
    backup = orders(is_clean_stop=True)
    with pytest.raises(RestoreError, match="barnabas restore --processes 2"):
        restore_before_start(backup.store, [node_config()] * 2, MemoryFiles(), SeededRandom(1), START_MS)
    assert start(backup.store)
    with pytest.raises(OriginalMayRunError):
        start(backup.store)  # The first one may run now.
    with pytest.raises(RestoreError, match="brokers 1,2,3"):
        start(orders((1, 2, 3), is_clean_stop=True).store)


def test_it_refuses_directories_with_data():
    backup = orders()
    files, _ = restore_node(backup.store, force=True)
    with pytest.raises(RestoreError, match="has the data of a node"):
        restore_node(backup.store, files, force=True)
    files.remove(f"{DATA}/meta.properties")
    with pytest.raises(RestoreError, match="may hold data"):
        restore_node(backup.store, files, force=True)


def test_a_disk_that_is_too_small_is_noticed_before_the_takeover():
    backup = orders()
    with pytest.raises(RestoreError, match=r"needs 207 bytes, but its disk has only 100 free"):
        restore_node(backup.store, MemoryFiles(capacity_bytes=100), force=True)
    assert Chain(backup.store).latest().number == 3


def test_an_earlier_time_gives_earlier_records_but_later_epochs_and_ids():
    backup = orders(highest_leader_epoch=77, next_producer_id=9000)
    files, plan = restore_node(backup.store, force=True, at_ms=START_MS + 2999)
    assert values(files) == [b"a", b"b"]
    assert (plan.leader_epoch, plan.next_producer_id) == (10_077, 1_000_009_000)
    # The records that were given up stay in the backup.
    assert values(restore_node(backup.store, force=True, point=3)[0]) == [b"a", b"b", b"c"]
    with pytest.raises(RestoreError, match=r"the oldest point is of 2023-11-14T22:13:21\.000Z"):
        restore_node(backup.store, force=True, at_ms=START_MS)


def test_a_second_restore_goes_higher_although_the_first_cluster_wrote_no_point():
    backup = orders()
    (_, first), (files, second) = restore_node(backup.store, force=True), restore_node(backup.store, force=True)
    assert second.leader_epoch == first.leader_epoch + 10_000
    assert second.next_producer_id == first.next_producer_id + 1_000_000_000
    assert second.generation != first.generation
    assert values(files) == [b"a", b"b", b"c"]


def test_a_point_of_the_original_during_the_planning_ends_the_restore(monkeypatch):
    backup, files = orders(), MemoryFiles()
    monkeypatch.setattr(files, "disk_usage", lambda _: (backup.point(), 10**9))
    with pytest.raises(RestoreError, match="the original cluster still runs"):
        restore_node(backup.store, files, force=True)
    assert Chain(backup.store).latest().generation == CLUSTER_ID


def test_an_incomplete_point_is_restored_only_by_its_number():
    backup = orders(stale=((topic_id("orders"), 0),), last_complete=2)
    with pytest.raises(RestoreError, match=r"`--point 3` restores the most.*`--point 2` restores the last complete"):
        restore_node(backup.store, force=True)
    assert restore_node(backup.store, force=True, point=3)[1].stale


def test_nodes_on_different_machines_share_one_plan():
    backup = orders((1, 2, 3), 3)
    first = restore_node(backup.store, config=member_config(2), force=True, at_ms=START_MS + 2000)
    with pytest.raises(RestoreError, match=r"a restore of point 2 .* is under way"):
        restore_node(backup.store, config=member_config(1), force=True, point=3)
    nodes = {1: restore_node(backup.store, config=member_config(1)), 2: first}
    nodes[3] = restore_node(backup.store, config=member_config(3), force=True, at_ms=START_MS + 2000)
    assert [plan for _, plan in nodes.values()] == [first[1]] * 3
    assert [values(files, partition=number - 1) for number, (files, _) in nodes.items()] == [[b"a", b"b"]] * 3
    snapshot = f"{DATA}/__cluster_metadata-0/00000000001000000300-0000010001.checkpoint"
    assert len({files.read_bytes(snapshot) for files, _ in nodes.values()}) == 1


def test_the_processes_of_one_host_do_not_replace_the_brokers_of_the_others():
    backup = orders((1, 2, 3), 3)
    nodes = [(member_config(each), MemoryFiles()) for each in (1, 2)]
    plan = restore(backup.store, nodes, RestoreOptions(force=True), SeededRandom(2), START_MS + 3_600_000).plan
    assert plan.brokers == (1, 2, 3)
    assert restore_node(backup.store, config=member_config(3), force=True)[1] == plan


def test_three_brokers_become_one():
    machine = Machine(1)
    restore_node(orders((1, 2, 3), 3).store, machine.disk, force=True)

    async def work(running):
        client = await running.connect()
        return [await read_all(client, "orders", partition) for partition in range(3)]

    assert machine.run(work) == [[b"a", b"b", b"c"]] * 3


def test_a_node_that_is_not_among_the_brokers_is_refused():
    with pytest.raises(RestoreError, match="brokers 1, but not 2: name all its brokers with --brokers"):
        restore_node(orders().store, config=member_config(2), force=True)


def test_replicas_keep_their_shape_or_spread_evenly():
    assert place_replicas([3, 1], [1, 2, 3], [1, 2, 3], 0) == (3, 1)
    assert place_replicas([3, 1], [1, 2, 3], [1, 7, 8], 0) == (8, 1)
    placed = [place_replicas([1, 2, 3], [1, 2, 3], [1, 2, 3, 4, 5], turn) for turn in range(20)]
    assert all(len(set(each)) == 3 for each in placed)
    for position in range(3):
        assert sorted(each[position] for each in placed) == sorted([1, 2, 3, 4, 5] * 4)
    assert {each[1] for each in placed if each[0] == 1} == {2, 3, 4, 5}


@pytest.mark.parametrize("mode", [Mode.FORK, Mode.READ_ONLY])
def test_a_copy_writes_nothing_and_its_nodes_agree(mode):
    backup = orders((1, 2, 3), 3)
    before = contents(backup.store)
    with pytest.raises(RestoreError, match="add `--point 3`"):
        restore_node(backup.store, config=member_config(1), mode=mode)
    ids = {restore_node(backup.store, config=member_config(each), mode=mode, point=3)[1].cluster_id for each in (1, 2)}
    _, other = restore_node(backup.store, config=member_config(3), mode=mode, point=2)
    assert len(ids) == 1 and not ids & {CLUSTER_ID, other.cluster_id}
    assert contents(backup.store) == before


def test_a_fork_needs_an_empty_place_for_its_backup():
    options = RestoreOptions(Mode.FORK, fork_url="file:///used")
    with pytest.raises(RestoreError, match="file:///used already has a backup"):
        restore(
            orders().store, [(node_config(), MemoryFiles())], options, SeededRandom(1), 0, fork_store=orders().store
        )


def test_partitions_spread_over_the_log_directories():
    config = node_config(log_dirs="/one,/two", metadata_log_dir="/metadata")
    files, _ = restore_node(orders(partitions=4).store, config=config, force=True)
    assert [sum(name.startswith("orders") for name in files.list_dir(path)) for path in ("/one", "/two")] == [2, 2]
    assert findings_in(files, ["/one", "/two", "/metadata"]) == []


def test_a_damaged_object_is_named():
    backup = orders()
    key = next(each.key for each in backup.store.list("data/000000000002"))
    backup.store.put(key, [backup.store.get(key).replace(b"b", b"x")])
    with pytest.raises(RestoreError, match=f"{key} is damaged"):
        restore_node(backup.store, force=True)
    assert values(restore_node(backup.store, force=True, point=1)[0]) == [b"a"]


def test_a_damaged_batch_fails_every_attempt():
    """Recovery cuts the log there, so the files of an attempt look sound to the next one."""
    backup = orders()
    backup.add_batch("orders", 0, build_batch([Record(3, START_MS, None, b"value")]).replace(b"value", b"other"))
    backup.point()
    for step in range(1, 60):
        files = MemoryFiles()
        files.crash_at_step = step
        with pytest.raises((SimulatedCrashError, DamagedLogError)):
            restore_node(backup.store, files, force=True)
        files.kill()
        with pytest.raises(DamagedLogError, match="orders-0 has a damaged batch"):
            restore_node(backup.store, files, force=True)
