"""Real nodes lose power under a load that makes their journals release partitions all the time."""

import os
import random
import signal
import time
from contextlib import suppress

import pytest

from protocol.extensions.files import KEPT_JOURNAL_PREFIX
from protocol.messages.alter_replica_log_dirs import AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse
from tests.faults.journal.real_nodes import (
    Writer,
    count_incomplete_segments,
    cut_power,
    nodes_on_images,
    read_all,
    wait_for_records,
)
from tests.support.cluster import QUICK_FAILOVER
from tests.support.kafka_commands import Commands
from tests.support.seeds import SEED
from tests.support.waiting import wait_until
from tests.support.wire import ask

pytestmark = [pytest.mark.long, pytest.mark.timeout(3000), pytest.mark.parametrize("kind", ["ext4", "xfs", "btrfs"])]

PARTITIONS = 20
CUTS = int(os.environ.get("POWER_CUTS", 8))
SETTINGS = {
    "log.cleaner.backoff.ms": "200",
    "log.cleaner.min.cleanable.ratio": "0.01",
    "log.initial.task.delay.ms": "0",
    "auto.create.topics.enable": "false",
}


class Load:
    """`orders` keeps all records, `table` is compacted, and `brief` is deleted and created again and again."""

    def __init__(self, cluster, rng):
        self.cluster, self.rng = cluster, rng
        self.commands = Commands(cluster.bootstrap)
        self.writer = Writer(cluster.bootstrap)
        self.generation = 0
        self.count = 0
        self.commands.text(f"topic create orders -p {PARTITIONS} -c internal.segment.bytes=100000")
        self.commands.text("topic create table -c cleanup.policy=compact -c internal.segment.bytes=4000")
        self.commands.text("topic create brief")

    def write(self, rounds):
        for _ in range(rounds):
            self.count += 1
            size = 80_000 if self.rng.random() < 0.005 else 300
            self.writer.send("orders", self.rng.randrange(PARTITIONS), self.rng.randbytes(size))
            self.writer.send("table", 0, b"%09d" % self.count, b"%d" % self.rng.randrange(10))
            time.sleep(0.003)

    def recreate(self):
        self.commands.text("topic delete brief --yes")
        self.commands.text("topic create brief")
        self.generation += 1
        brief = Writer(self.cluster.bootstrap)
        for _ in range(4):
            brief.send("brief", 0, b"%d" % self.generation)
            assert brief.flush() == 0
        brief.close()

    def move(self, node):
        cls = AlterReplicaLogDirsRequest
        topic = cls.AlterReplicaLogDirTopic(name="orders", partitions=self.rng.sample(range(PARTITIONS), 5))
        path = f"{node.data}/{self.rng.choice(['first', 'second'])}"
        request = cls(dirs=[cls.AlterReplicaLogDir(path=path, topics=[topic])])
        ask(node.bootstrap, request, 2, AlterReplicaLogDirsResponse)

    def check(self):
        bootstrap, acknowledged = self.cluster.bootstrap, self.writer.acknowledged
        wait_for_records(bootstrap, "orders", PARTITIONS, acknowledged)
        newest = dict(record for place, record in sorted(acknowledged.items()) if place[0] == "table")

        def has_newest_values():
            stored = dict(read_all(bootstrap, "table", 1).values())
            return all(stored.get(key, b"") >= value for key, value in newest.items())

        wait_until(has_newest_values)
        expected = [(None, b"%d" % self.generation)] * (4 if self.generation else 0)
        wait_until(lambda: list(read_all(bootstrap, "brief", 1).values()) == expected)
        for node in self.cluster.brokers:
            assert not list(node.data.rglob(f"{KEPT_JOURNAL_PREFIX}*"))
            assert "still has entries" not in node.log_text()


def start_nodes(cluster):
    for node in cluster.brokers:
        node.spawn()
    for node in cluster.brokers:
        node.await_ready()


def interrupt_the_replay(cluster, disks, rng):
    """Cuts the power as soon as a segment has grown, or a moment later."""
    [node] = cluster.brokers
    segments = list(node.data.glob("*/orders-*/*.log"))
    sizes = [each.stat().st_size for each in segments]
    node.spawn()
    with suppress(FileNotFoundError):
        while sizes == [each.stat().st_size for each in segments] and not node.is_ready():
            time.sleep(0.001)
    time.sleep(rng.uniform(0, 0.02))
    cut_power(cluster, disks)


def test_one_node(tmp_path, kind):
    rng, incomplete = random.Random(SEED), 0
    with nodes_on_images(tmp_path, kind, 1, SETTINGS, has_two_directories=True) as (cluster, disks):
        [node], load = cluster.brokers, Load(cluster, rng)
        ballast = node.data / "ballast"
        for cut in range(CUTS):
            load.write(300)
            load.recreate()
            load.move(node)
            load.write(100)
            load.recreate()
            load.move(node)
            if cut % 4 == 3:
                with suppress(OSError), ballast.open("wb") as file:
                    os.posix_fallocate(file.fileno(), 0, os.statvfs(node.data).f_bavail * 4096 - (1 << 20))
            load.write(rng.randrange(1, 300))
            cut_power(cluster, disks)
            load.writer.close()
            incomplete += sum(count_incomplete_segments(node.data / each) for each in ("first", "second"))
            if cut % 2 == 0:
                interrupt_the_replay(cluster, disks, rng)
            start_nodes(cluster)
            ballast.unlink(missing_ok=True)
            load.check()
    assert incomplete, "no cut has needed the journal"


def test_three_nodes_whose_leaders_are_deposed(tmp_path, kind):
    rng = random.Random(SEED)
    with nodes_on_images(tmp_path, kind, 3, SETTINGS | QUICK_FAILOVER) as (cluster, disks):
        load = Load(cluster, rng)
        for _ in range(CUTS // 2):
            load.write(300)
            load.recreate()
            # With its followers gone, a leader gets records that it must truncate once they have replaced it.
            deposed, *others = rng.sample(cluster.brokers, 3)
            for node in others:
                node.kill()
            load.write(50)
            deposed.process.send_signal(signal.SIGSTOP)
            for node in others:
                node.spawn()
            for node in others:
                node.await_ready()
            load.write(1500)
            deposed.process.send_signal(signal.SIGCONT)
            load.write(rng.randrange(1, 500))
            cut_power(cluster, disks)
            load.writer.close()
            start_nodes(cluster)
            load.check()
