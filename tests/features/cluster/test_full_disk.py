"""One of three real nodes runs out of disk space under load."""

import json

import pytest

from tests.support.cluster import COMBINED, Cluster, running_cluster
from tests.support.lines import run_line
from tests.support.needs import needs_tool
from tests.support.small_disks import can_mount, filled, small_disk
from tests.support.waiting import wait_until
from tests.support.workload import RecordedLoad, assert_nothing_lost_or_duplicated, read_values

pytestmark = pytest.mark.extended

PARTITIONS = 3


def test_no_write_fails_while_one_disk_is_full(tmp_path):
    needs_tool(can_mount(), "root, to mount a small disk")
    # The lag time is longer than the test, so only the handling of full disks can let writes continue.
    cluster = Cluster(tmp_path, (COMBINED,) * 3, {"min.insync.replicas": "2", "replica.lag.time.max.ms": "3600000"})
    disk = tmp_path / "disk"
    cluster.nodes[3].data = disk / "data"

    def run(words):
        return run_line(words, cluster.bootstrap)

    def wait_for_writes():
        count = len(load.acknowledged)
        wait_until(lambda: len({each for each, _ in list(load.acknowledged.values())[count + 300 :]}) == PARTITIONS)

    with small_disk(disk, 64), running_cluster(cluster):
        assert run(f"topic create orders -p {PARTITIONS} -r 3").code == 0
        load = RecordedLoad(cluster.bootstrap, "orders", PARTITIONS, burst=20, pause_s=0.02, acks="all").start()
        try:
            wait_for_writes()
            with filled(disk):
                wait_until(lambda: " is full" in cluster.nodes[3].log_text())
                wait_for_writes()
                refused = run("cluster can-stop 2")
                assert refused.code == 1 and "broker 3" in json.loads(refused.out)["obstacles"][0]["reason"]
            wait_until(lambda: run("cluster health").code == 0, "the broker catches up")
            load.finish()
        finally:
            load.stop()
        assert load.failures == []
        assert_nothing_lost_or_duplicated(load, read_values(cluster.bootstrap, "orders", PARTITIONS))
