"""A synced node on real file systems that fail writes, or get no journal."""

import os
import signal

import pytest

from protocol.extensions.files import JOURNAL_FOLDER, KEPT_JOURNAL_PREFIX
from tests.faults.journal.real_nodes import Writer, count_incomplete_segments, wait_for_records
from tests.support.cluster import COMBINED, Cluster, running_cluster
from tests.support.disk_images import mounted_image
from tests.support.failing_disk import fail_background_writes, fail_syncs, mounted_failing_disk
from tests.support.kafka_commands import Commands
from tests.support.needs import needs_tool
from tests.support.small_disks import can_mount, small_disk
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

SYNCED = {"log.flush.interval.messages": "1", "offsets.topic.replication.factor": "1"}
PARTITIONS = 100


@pytest.mark.parametrize(
    ("kind", "loses_power"),
    # Btrfs stays read-only after a failed sync, so a node cannot start there before a reboot.
    [("ext4", True), ("ext4", False), ("xfs", True), ("xfs", False), ("btrfs", True)],
)
def test_the_journal_has_the_records_whose_segments_could_not_be_written(tmp_path, kind, loses_power):
    cluster = Cluster(tmp_path, [COMBINED], SYNCED)
    [node] = cluster.brokers
    with mounted_failing_disk(tmp_path / "outer", kind) as disk:
        node.data = disk.path / "data"
        with running_cluster(cluster):
            Commands(cluster.bootstrap).text(f"topic create orders -p {PARTITIONS}")
            writer = Writer(cluster.bootstrap)
            writer.write_until_journaled(node, "orders", PARTITIONS)
            node.send(signal.SIGSTOP)
            os.waitid(os.P_PID, node.pid, os.WSTOPPED)
            segments = list(node.data.glob("orders-*/*.log"))
            try:
                if kind == "btrfs":  # Its background writes may begin only after the device has recovered.
                    fail_syncs(disk, segments)
                else:
                    fail_background_writes(disk, segments)
            finally:
                node.send(signal.SIGCONT)

            wait_until(lambda: node.process.poll() is not None, "a checkpoint meets the errors, and the node stops")
            assert node.kill() == 1
            if loses_power:
                disk.cut_power()
                assert count_incomplete_segments(node.data)
            node.start()
            wait_for_records(cluster.bootstrap, "orders", PARTITIONS, writer.acknowledged)
            node.stop()
            disk.remount()
            node.start()
            wait_for_records(cluster.bootstrap, "orders", PARTITIONS, writer.acknowledged)
            assert not list(node.data.glob(f"{KEPT_JOURNAL_PREFIX}*"))


def test_a_node_on_a_small_disk_syncs_without_a_journal(tmp_path):
    cluster = Cluster(tmp_path, [COMBINED], SYNCED)
    [node] = cluster.brokers
    with mounted_image(node.data, "ext4", 80 << 20) as disk, running_cluster(cluster):
        acknowledged = write_single_records(cluster)
        node.kill()
        assert not (node.data / JOURNAL_FOLDER).exists()
        disk.cut_power()
        node.start()
        wait_for_records(cluster.bootstrap, "orders", 3, acknowledged)


def test_a_node_on_a_tmpfs_spends_no_memory_on_a_journal(tmp_path):
    needs_tool(can_mount(), "root, to mount a tmpfs")
    cluster = Cluster(tmp_path, [COMBINED], SYNCED)
    [node] = cluster.brokers
    with small_disk(node.data, 1024), running_cluster(cluster):
        write_single_records(cluster)
        assert not (node.data / JOURNAL_FOLDER).exists()


def write_single_records(cluster):
    """Returns the acknowledged records."""
    Commands(cluster.bootstrap).text("topic create orders -p 3")
    writer = Writer(cluster.bootstrap)
    for number in range(300):
        writer.send("orders", number % 3, os.urandom(100))
        assert writer.flush() == 0
    writer.close()
    assert len(writer.acknowledged) == 300
    return writer.acknowledged
