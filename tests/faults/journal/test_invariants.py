"""Each invariant of the journal and each release has a scenario, which fails if a bug is planted there."""

import asyncio
import gc
import logging
import weakref
from contextlib import asynccontextmanager, contextmanager
from unittest.mock import patch

import pytest

from broker.replication.directories.flusher import Flusher
from broker.replication.journal.checkpoints import DirectoryJournal
from broker.replication.journal.file import JournalFile
from broker.replication.journal.journals import Journals
from broker.replication.journal.rounds import JournalRounds
from broker.replication.publisher import ReplicaPublisher
from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from storage.directory import LogDirectories
from storage.journal.live_paths import LivePaths
from storage.run_state import RunState, read_run_state
from tests.faults.journal.cluster import GUARD, PARTITION, JournalCluster
from tests.faults.simulation.clients import TOPIC
from tests.support.hung_syncs import HungSyncs
from tests.support.virtual_cluster import DATA

OTHER = "/more"


async def delete_topic(cluster):
    await cluster.ask(DeleteTopicsRequest(topic_names=[TOPIC], timeout_ms=5000), 5, DeleteTopicsResponse)


async def acknowledged_records_survive(cluster):
    await cluster.add_entries()
    await cluster.cut_power_and_check()


async def records_survive_a_checkpoint(cluster):
    await cluster.add_entries()
    await cluster.checkpoint()
    assert not cluster.has_live_entries()
    await cluster.cut_power_and_check()


async def the_segment_stays_open(cluster):
    await cluster.add_entries()
    segment = cluster.log(1).active
    file = weakref.ref(segment.file())
    segment.close_file()
    gc.collect()
    assert file() is not None
    await cluster.checkpoint()
    gc.collect()
    assert file() is None


async def each_sync_has_its_own_descriptor(cluster):
    await cluster.add_entries()
    hung = HungSyncs(cluster.nodes[1], f"{DATA}/barnabas.journal")
    writes = []
    for _ in range(6):
        writes.append(asyncio.ensure_future(cluster.put(None, b"overlapping")))
        await asyncio.sleep(0.05)
    descriptors = [each.descriptor for each in cluster.journals()._journals[DATA].rounds._rounds]
    was_acknowledged = any(each.done() for each in writes)
    hung.end()
    assert not any(await asyncio.gather(*writes))
    assert len(set(map(id, descriptors))) == 4 and not was_acknowledged
    await cluster.cut_power_and_check(cluster.acknowledged + [b"overlapping"] * 6)


async def a_stopped_replica_fails_its_sync(cluster):
    """The replica stops while the checkpoint flushes it. Syncing its file again would succeed without writing."""
    await cluster.add_entries()
    machine, manager = cluster.nodes[1], cluster.nodes[1].node.broker.replicas
    replica = manager.find(*PARTITION)

    def stop_replica(operation, path):
        if operation == "sync" and f"/{TOPIC}-0/" in path and not replica.is_stopped:
            manager.set_offline(PARTITION, replica.topic_id)
            machine.disk.fail("sync", path=f"/{TOPIC}-0/")

    machine.disk.on_step = stop_replica
    checkpoint = asyncio.ensure_future(cluster.checkpoint())
    await asyncio.sleep(5)
    checkpoint.cancel()
    machine.disk.on_step = None
    await cluster.crash()
    machine.disk.power_cut()
    await cluster.boot()
    await cluster.until_healthy()
    assert await cluster.read() == cluster.acknowledged


async def older_releases_are_stopped(cluster):
    await cluster.add_entries()
    await cluster.crash()
    disk = cluster.nodes[1].disk
    assert disk.exists(GUARD)
    state = read_run_state(disk, DATA)
    assert TOPIC not in state.synced and state.journal is not None and TOPIC in state.journal.synced


async def a_follower_truncates(cluster):
    await cluster.add_entries()
    for other in (2, 3):
        cluster._network.cut(cluster.nodes[1].host, cluster.nodes[other].host)
        cluster._network.cut(cluster.nodes[other].host, cluster.nodes[1].host)
    end_offset = cluster.log(1).log_end_offset
    assert await cluster.put(None, b"never committed")
    assert cluster.log(1).recovery_point < end_offset < cluster.log(1).synced_end
    await cluster.until(lambda: cluster.partition(TOPIC).leader in (2, 3))
    await cluster.add(3)
    cluster._network.heal()
    await cluster.until_healthy()
    await cluster.cut_power_and_check()
    assert cluster.folder(1).content() == cluster.folder(2).content()


async def a_segment_is_compacted(cluster):
    await cluster.set({"cleanup.policy": "compact", "min.compaction.lag.ms": 5000})
    await cluster.add_entries(key=b"key")
    first = cluster.log(1).active
    await cluster.add(20, key=b"key")
    assert first.journal_files and not first.is_active
    await cluster.until(lambda: not cluster.running or cluster.log(1).segments[0] is not first)
    await asyncio.sleep(2)
    cluster.assert_online()
    remaining = await cluster.read()
    assert 0 < len(remaining) < len(cluster.acknowledged)
    await cluster.cut_power_and_check(remaining)


async def a_segment_is_repaired(cluster):
    await cluster.add_entries()
    cluster.folder(1).flip(0, position=100)
    await cluster.scrub()
    await asyncio.sleep(10)
    await cluster.cut_power_and_check()
    assert cluster.folder(1).content() == cluster.folder(2).content()


async def a_lost_segment_is_replaced(cluster):
    await cluster.set({})
    await cluster.add(15)
    await cluster.add_entries()
    lost = cluster.log(1).active
    await cluster.add(15)
    assert lost.journal_files and not lost.is_active
    cluster.folder(1).delete(cluster.log(1).segments.index(lost))
    await cluster.scrub()
    await asyncio.sleep(10)
    await cluster.cut_power_and_check()
    assert cluster.folder(1).content() == cluster.folder(2).content()


async def a_topic_is_created_again(cluster):
    await cluster.add_entries()
    await delete_topic(cluster)
    await cluster.create(TOPIC, [1])
    cluster.assert_online()
    cluster.acknowledged.clear()
    await cluster.add()
    await cluster.cut_power_and_check()


async def a_log_moves_away_and_back(cluster):
    manager = cluster.nodes[1].node.broker.replicas

    async def move(path):
        manager.moves.move(PARTITION, path)

    home = cluster.log(1).log_dir
    for path in (OTHER if home == DATA else DATA, home):
        await cluster.add_entries()
        await cluster.on_node(1, move(path))
        await cluster.until(lambda: not len(manager.moves), 30)
        cluster.assert_online()
        assert cluster.log(1).log_dir == path
    await cluster.cut_power_and_check()


async def find_stray_values(cluster, node):
    await cluster.crash(node)
    await cluster.boot(node)
    [stray] = [name for name in cluster.nodes[node].disk.list_dir(DATA) if name.endswith("-stray")]
    return cluster.stored_values(node, f"{DATA}/{stray}")


async def a_log_is_kept_as_stray(cluster):
    await cluster.add_entries()
    with patch.object(ReplicaPublisher, "_is_side_of_difference", return_value=True):
        await cluster.reassign([1, 2])
        await asyncio.sleep(2)
    assert await find_stray_values(cluster, 3) == cluster.acknowledged


async def a_copy_replaces_a_log(cluster):
    await cluster.add_entries()
    broker = cluster.nodes[3].node.broker
    replica = broker.replicas.find(*PARTITION)
    copy = broker.replicas.directories.begin_copy(replica.log, cluster.clock.wall_ms())()

    async def replace():
        try:
            return await broker.replica_publisher.replace_log(replica, copy, lambda: True)
        except Exception:
            return False

    assert await cluster.on_node(3, replace())
    await asyncio.sleep(2)
    assert await find_stray_values(cluster, 3) == cluster.acknowledged


def skip_the_sync():
    return patch.object(JournalRounds, "_start_sync", lambda rounds, started: rounds._finish(started, None))


def skip_the_flush():
    async def nothing(journal, journaled):
        pass

    return patch.object(DirectoryJournal, "_sync_segment", nothing)


def forget_the_file():
    add_entry = JournalFile.add_entry

    def without_file(file, replica, end):
        add_entry(file, replica, type(end)(end.log, end.offset, end.segment, None, end.position, 0, end.truncations))

    return patch.object(JournalFile, "add_entry", without_file)


def share_a_descriptor():
    create = JournalFile.__init__
    return patch.object(
        JournalFile, "__init__", lambda file, path, each, *rest: create(file, path, each[:1] * 5, *rest)
    )


def ignore_the_failed_sync():
    create = Flusher.__init__
    return patch.object(Flusher, "__init__", lambda *arguments: create(*arguments[:-1], lambda *_: None))


def skip_the_guard():
    return patch.object(LogDirectories, "add_to_guard", lambda *_: None)


def keep_the_proof():
    return patch.object(RunState, "with_journal", lambda state, journal_id: state)


@contextmanager
def skip_the_release():
    @asynccontextmanager
    async def release(journals, names):
        yield

    async def wait_until_voided(*_):
        pass

    with patch.multiple(Journals, release=release, wait_until_voided=wait_until_voided):
        yield


@contextmanager
def skip_the_release_and_its_check():
    with skip_the_release(), patch.object(LivePaths, "check_free", lambda *_: None):
        yield


TWO_DIRECTORIES = {"log.dirs": f"{DATA},{OTHER}"}
SCENARIOS = {
    acknowledged_records_survive: (1, {}, [skip_the_sync]),
    records_survive_a_checkpoint: (1, {}, [skip_the_flush]),
    the_segment_stays_open: (1, {}, [forget_the_file]),
    each_sync_has_its_own_descriptor: (1, {}, [share_a_descriptor]),
    a_stopped_replica_fails_its_sync: (1, {}, [ignore_the_failed_sync]),
    older_releases_are_stopped: (1, {}, [skip_the_guard, keep_the_proof]),
    a_follower_truncates: (3, {}, [skip_the_release]),
    a_segment_is_compacted: (1, {}, [skip_the_release, skip_the_release_and_its_check]),
    a_segment_is_repaired: (3, {}, [skip_the_release]),
    a_lost_segment_is_replaced: (3, {}, [skip_the_release]),
    a_topic_is_created_again: (1, {}, [skip_the_release, skip_the_release_and_its_check]),
    a_log_moves_away_and_back: (1, TWO_DIRECTORIES, [skip_the_release]),
    a_log_is_kept_as_stray: (3, {}, [skip_the_release]),
    a_copy_replaces_a_log: (3, {}, [skip_the_release]),
}
"""Each scenario has its number of nodes, their settings, and the bugs that it must catch."""


def run(scenario):
    size, settings, _ = SCENARIOS[scenario]
    cluster = JournalCluster(size, settings)
    cluster.run(lambda: scenario(cluster))


@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda each: each.__name__)
def test_scenario(scenario, caplog):
    run(scenario)
    assert "still has entries" not in caplog.text


@pytest.mark.extended
@pytest.mark.parametrize(
    ("scenario", "plant"),
    [(scenario, plant) for scenario, (_, _, plants) in SCENARIOS.items() for plant in plants],
    ids=lambda each: each.__name__,
)
def test_a_planted_bug_is_caught(scenario, plant, caplog):
    caplog.set_level(logging.CRITICAL)
    with plant(), pytest.raises(AssertionError):
        run(scenario)
