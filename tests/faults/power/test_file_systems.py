"""Real nodes on ext4 and XFS lose power under an exactly-once application."""

import random
import subprocess
import sys
import time
from contextlib import ExitStack

import pytest
from confluent_kafka import Consumer, TopicPartition

from storage.mounts import page_cache_id
from tests.support.cluster import COMBINED, Cluster, running_cluster
from tests.support.disk_images import mounted_image
from tests.support.kafka_commands import Commands
from tests.support.seeds import SEED

pytestmark = pytest.mark.long

KINDS = ("ext4", "xfs")

TOPICS = ("input", "debit", "credit")


@pytest.mark.parametrize("kind", KINDS)
def test_the_page_cache_id_changes_with_a_new_mount(tmp_path, kind):
    with mounted_image(tmp_path / "disk", kind) as disk:
        (file := disk.path / "file").touch()
        disk.write_back(file)
        before = page_cache_id(str(file))
        (disk.path / "other").write_text("unsynced")
        assert page_cache_id(str(file)) == before is not None
        disk.cut_power()
        assert page_cache_id(str(file)) not in (before, None)


def start_copier(cluster, *arguments):
    command = [sys.executable, "-m", "tests.faults.power.copier", cluster.bootstrap, *map(str, arguments)]
    return subprocess.Popen(["timeout", "300", *command], stdout=subprocess.PIPE, text=True)


def start_nodes(cluster, rng):
    for node in rng.sample(cluster.brokers, len(cluster.brokers)):
        node.spawn()
    for node in cluster.brokers:
        node.await_ready()


def copy_and_read(cluster, run):
    with start_copier(cluster, run, 1) as copier:
        copier.communicate()
    assert copier.returncode == 0
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "reader", "enable.auto.commit": False})
    consumer.assign([TopicPartition(each, 0, 0) for each in TOPICS])
    values = {each: [] for each in TOPICS}
    while not all(each[-1:] == [f"{run}-0"] for each in values.values()):
        record = consumer.poll(120)
        assert record is not None, "a transaction hangs"
        values[record.topic()].append(record.value().decode())
    consumer.close()
    return values


def copy_until_the_power_fails(cluster, disks, run, rng):
    said = []
    with start_copier(cluster, run) as copier:
        try:
            while f"copied {run}-2\n" not in said:
                said.append(copier.stdout.readline())
                assert said[-1], "the application has failed"
            for disk in rng.choices(disks, k=rng.randrange(8)):
                disk.write_back(rng.choice(list(disk.path.glob("*/*.log"))))
                time.sleep(rng.uniform(0, 0.05))
            for node in cluster.brokers:
                node.process.kill()
            cluster.kill()
        finally:
            copier.terminate()
        said += copier.stdout.readlines()
    for disk in disks:
        disk.cut_power()
    return [line.split() for line in said]


@pytest.mark.timeout(3000)
@pytest.mark.parametrize(
    ("kind", "size", "is_durable", "cuts"),
    [
        *((kind, 1, False, 25) for kind in KINDS),
        *((kind, 3, False, 20) for kind in KINDS),
        *((kind, 3, True, 5) for kind in (*KINDS, "btrfs")),
    ],
)
def test_power_failures_cost_no_more_than_the_manual_says(tmp_path, kind, size, is_durable, cuts):
    settings = {
        **{f"{each}.replication.factor": str(size) for each in ("default", "offsets.topic", "transaction.state.log")},
        **dict.fromkeys(("min.insync.replicas", "transaction.state.log.min.isr"), str(min(size, 2))),
        "transaction.state.log.num.partitions": "2",
    }
    cluster, rng, said = Cluster(tmp_path, [COMBINED] * size, settings), random.Random(SEED * size), []
    commands = Commands(cluster.bootstrap)
    for node in cluster.brokers:
        node.flags = ["--durable"] * is_durable
    with ExitStack() as stack:
        disks = [stack.enter_context(mounted_image(node.data, kind)) for node in cluster.brokers]
        stack.enter_context(running_cluster(cluster))
        commands.text(f"topic create {' '.join(TOPICS)}")
        for run in range(cuts):
            said += copy_until_the_power_fails(cluster, disks, run, rng)
            start_nodes(cluster, rng)
        assert any("replayed the journal" in node.log_text() for node in cluster.brokers) == is_durable
        values = copy_and_read(cluster, "last")
        assert "aborted" not in values["debit"] + values["credit"]
        if size == 1 or is_durable:
            assert values["debit"] == values["credit"] == list(dict.fromkeys(values["debit"]))
            assert set(values["debit"]) >= {*values["input"], *(value for what, value in said if what == "copied")}
        lost = {value for what, value in said if what == "input"} - set(values["input"])
        assert bool(lost) != is_durable
        assert ("recovered from a power failure" in str(commands.run("doctor"))) != is_durable

        for node in cluster.brokers:
            node.stop()
            node.is_kafka = True
        start_nodes(cluster, rng)
        assert copy_and_read(cluster, "kafka") == {topic: [*each, "kafka-0"] for topic, each in values.items()}
