"""A cluster on which 0.5.0 has run `keep-history`, and that has not been started since.

Nodes 1 and 2 returned to snapshots and stored `NEW`, while node 3 had `OLD` at that offset. The history of node 3 is
kept. Before all that, the group `readers` had consumed steadily and then stopped, which is in `barnabas-groups.json`.
To write the archive:

    .venv/bin/python -m tests.features.upgrades.kept_history CHECKOUT
"""

import shutil
import subprocess
import sys
import tarfile
import tempfile
from contextlib import closing, contextmanager
from pathlib import Path

from protocol.extensions.files import WATCHED_GROUPS
from tests.features.upgrades.make import without_owner
from tests.support.cluster import Cluster
from tests.support.kafka_commands import Commands
from tests.support.launcher import BARNABAS, ROOT
from tests.support.librdkafka import group_consumer, produce
from tests.support.waiting import wait_until

ARCHIVE = Path(__file__).parent / "clusters/kept-history-590d830.tar.xz"
READ, BOTH, OLD, NEW = b"<read>", b"<both>", b"<old>", b"<new>"
PROPERTIES = {
    "barnabas.disk.reserved.bytes": "0",
    "barnabas.election.wait.ms": "1000",
    "barnabas.lag.sample.interval.ms": "200",
    "barnabas.lag.stuck.ms": "3000",
    "log.index.size.max.bytes": "4096",
    "log.retention.ms": "-1",
    "metrics.port": "-1",
    "offsets.retention.minutes": "52560000",
    "offsets.topic.num.partitions": "1",
    "unclean.leader.election.enable": "true",
}


@contextmanager
def history_cluster(directory, checkout=ROOT):
    """Its voters are static, so the data does not depend on their ports."""
    cluster = Cluster(directory, properties=PROPERTIES, is_static=True)
    for node in cluster.nodes.values():
        node.checkout, node.storage_tool = checkout, BARNABAS
    try:
        yield cluster
    finally:
        cluster.kill()


def start(*nodes):
    for node in nodes:
        node.write_properties()
        node.spawn()
    for node in nodes:
        node.await_ready()


def read_stored(node, pattern):
    return b"".join(each.read_bytes() for each in node.data.glob(pattern))


def _stall_group(cluster):
    produce(cluster.bootstrap, "orders", [READ])
    with closing(group_consumer(cluster.bootstrap, "readers")) as consumer:
        consumer.subscribe(["orders"])
        consumer.commit(wait_until(lambda: consumer.poll(1)), asynchronous=False)
        wait_until(lambda: b"is_steady" in read_stored(cluster.nodes[3], WATCHED_GROUPS))
    produce(cluster.bootstrap, "orders", [BOTH])
    wait_until(lambda: all(b"stalls" in read_stored(node, WATCHED_GROUPS) for node in cluster.brokers))


def make(checkout):
    with (
        tempfile.TemporaryDirectory() as name,
        history_cluster(Path(name), checkout) as cluster,
    ):
        *reverted, kept = cluster.start().brokers
        Commands(cluster.bootstrap).text("topic create orders -p 1 -r 3")
        _stall_group(cluster)
        cluster.kill()
        for node in reverted:
            shutil.copytree(node.data, node.directory / "snapshot")
        start(*reverted, kept)
        produce(cluster.bootstrap, "orders", [OLD])
        wait_until(lambda: OLD in read_stored(kept, "orders-0/*.log"))
        cluster.kill()
        for node in reverted:
            shutil.rmtree(node.data)
            (node.directory / "snapshot").rename(node.data)
        start(*reverted)
        produce(cluster.bootstrap, "orders", [NEW])
        cluster.kill()
        with tarfile.open(ARCHIVE, "w:xz", preset=9) as archive:
            for node in cluster.brokers:
                subprocess.run([*BARNABAS, "keep-history", "3", node.data, "--yes"], cwd=checkout, check=True)
                archive.add(node.data, node.data.relative_to(name), filter=without_owner)


if __name__ == "__main__":
    make(Path(sys.argv[1]).resolve())
