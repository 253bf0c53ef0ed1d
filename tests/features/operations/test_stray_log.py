"""The manual's recipe brings the committed records of a stray log back."""

import subprocess
import sys

import pytest

from tests.support.kafka_commands import Commands
from tests.support.launcher import ROOT
from tests.support.librdkafka import produce, producer
from tests.support.manual import blocks
from tests.support.node import running_node
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended

CLEANER = {
    "log.cleaner.backoff.ms": "100",
    "log.cleaner.min.cleanable.ratio": "0.01",
    "log.initial.task.delay.ms": "0",
    "log.retention.check.interval.ms": "100",
}


def read(node):
    rows = Commands(node.bootstrap).rows("consume orders -e --read-committed")
    return [(each["partition"], each["key"], each["value"], each["timestamp"]) for each in rows]


def write_history(node):
    """The log gets several leader epochs, a later start, gaps from compaction, and an aborted transaction."""
    commands = Commands(node.bootstrap)
    commands.text("topic create orders -p 3 -c internal.segment.bytes=300 -c cleanup.policy=compact,delete")
    for epoch in range(3):
        produce(
            node.bootstrap, "orders", [b"%d-%d" % (epoch, each) for each in range(4)], partition=2, values_at_once=1
        )
        node.restart()
    client = producer(node.bootstrap, {"transactional.id": "shop"})
    client.init_transactions()
    for value, end in ((b"aborted", client.abort_transaction), (b"committed", client.commit_transaction)):
        client.begin_transaction()
        client.produce("orders", value, value, partition=2)
        client.flush()
        end()
    commands.text("topic trim orders --partition=2 --before=4 -y")


def test_the_recipe_copies_the_records_into_the_cluster(tmp_path):
    with running_node(tmp_path / "former", CLEANER) as former:
        write_history(former)
        wait_until(lambda: len(read(former)) == 5)
        expected = read(former)
        assert former.stop() == 0
    with running_node(tmp_path / "cluster") as cluster, running_node(tmp_path / "rescue") as rescue:
        assert cluster.stop() == 0
        (former.data / "orders-2").rename(cluster.data / "orders-2")
        cluster.start()
        assert "Records of a stray log" in Commands(cluster.bootstrap).run("doctor --json").out

        def run(block):
            places = {
                "barnabas ": f"{sys.executable} -m barnabas ",
                "localhost:9192": rescue.bootstrap,
                " data/": f" {cluster.data}/",
                " rescue": f" {rescue.data}",
            }
            for name, place in places.items():
                block = block.replace(name, place)
            block = f"export BARNABAS_BOOTSTRAP_SERVER={cluster.bootstrap}\n{block}"
            subprocess.run(["bash", "-eo", "pipefail", "-c", block], cwd=ROOT, check=True, timeout=120)

        create, replace, copy = blocks("fix/repair", "Records of a stray log", "sh")
        run(create)
        assert rescue.stop() == 0
        run(replace)
        rescue.start()
        run(copy)
        assert read(cluster) == expected
