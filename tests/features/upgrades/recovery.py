"""A cluster that 0.3.0 left in the middle of trouble, with the files and tags of its recovery and repair.

| topic       | what happened to it                                                          | stored in    |
|-------------|------------------------------------------------------------------------------|--------------|
| `lossy`     | a power failure took its second half, which a group had committed            | tag 10005    |
| `pending`   | both replicas lost power, and are stopped before the last leader is back     | tag 10004    |
| `paid`      | one transaction was committed, and the next aborted                          | tag 10007    |
| `recreated` | it was deleted and created again; `deleted` was only deleted                 | tag 10009    |
| `holed`     | the scrubber found a hole in its only replica                                | the manifest |

Node 1 was killed, and has the proof that this lost nothing. Node 3 has set its damaged metadata aside, and has not
fetched it again yet. The nodes are those of `stale_elr.py`. To write the archive:

    .venv/bin/python -m tests.features.upgrades.recovery CHECKOUT
"""

from __future__ import annotations

import os
import sys
import tarfile
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from client.addresses import parse_addresses
from client.client import Client
from client.topics import NewTopic, create_topic
from protocol.extensions.files import LOST_METADATA_END, RUN_STATE
from protocol.records.batch import iter_batches
from tests.features.upgrades.make import without_owner
from tests.features.upgrades.stale_elr import Cluster, cluster_in
from tests.support.kafka_commands import Commands
from tests.support.librdkafka import produce, producer
from tests.support.node import ROOT
from tests.support.waiting import wait_until

ARCHIVE = Path(__file__).parent / "clusters/recovery-3c8db70.tar.xz"
VALUES = [b"value %d" % number for number in range(6)]
SURVIVORS = 3
"""How many records `lossy` has kept. The hole of `holed` is at this offset too."""
SETTINGS = """\
barnabas.disk.reserved.bytes=0
log.index.size.max.bytes=4096
metadata.log.max.record.bytes.between.snapshots=2000
offsets.retention.minutes=52560000
replica.high.watermark.checkpoint.interval.ms=3600000
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
transaction.state.log.replication.factor=1
"""


@contextmanager
def recovery_cluster(directory: Path, checkout: Path = ROOT) -> Iterator[Cluster]:
    with cluster_in(directory, checkout) as cluster:
        for node in cluster.nodes.values():
            node.properties_file.write_text(node.properties_file.read_text() + SETTINGS)
        yield cluster


def _fill(cluster: Cluster, topic: str, *replicas: int) -> None:
    with Client(parse_addresses(cluster.bootstrap)) as client:
        create_topic(client, NewTopic(topic, assignment=[list(replicas)]))
    produce(cluster.bootstrap, topic, VALUES, values_at_once=1)


def _write_transactions(cluster: Cluster) -> None:
    client = producer(cluster.bootstrap, {"transactional.id": "bank"})
    client.init_transactions()
    for value, end in ((b"committed", client.commit_transaction), (b"aborted", client.abort_transaction)):
        client.begin_transaction()
        client.produce("paid", value)
        client.flush()
        end()


def _cut_power(cluster: Cluster, data: Path, *numbers: int) -> None:
    for number in numbers:
        cluster.nodes[number].kill()
        (data / str(number) / RUN_STATE).unlink()


def _damage(path: Path, text: bytes) -> None:
    with path.open("r+b") as file:
        file.seek(file.read().index(text))
        file.write(b"?")


def _cause_trouble(cluster: Cluster, data: Path) -> None:
    commands = Commands(cluster.bootstrap)
    cluster.start(1)
    for topic in ("lossy", "paid", "recreated", "deleted", "holed"):
        _fill(cluster, topic, 1)
    commands.text(f"consume lossy -g readers -n {len(VALUES)}")
    _cut_power(cluster, data, 1)
    segment = min(data.glob("1/lossy-0/*.log"))
    os.truncate(segment, list(iter_batches(segment.read_bytes()))[SURVIVORS].position)
    cluster.start(1)
    _write_transactions(cluster)
    commands.text("topic delete recreated deleted -y")
    _fill(cluster, "recreated", 1)
    _damage(min(data.glob("1/holed-0/*.log")), VALUES[SURVIVORS])
    assert "damaged" in commands.run("cluster scrub").out

    for number in (2, 3):
        cluster.start(number)
    _fill(cluster, "pending", 2, 3)
    _cut_power(cluster, data, 3)
    wait_until(lambda: cluster.partition("pending").isr_nodes == [2])
    _cut_power(cluster, data, 2)
    wait_until(lambda: cluster.partition("pending").leader_id == -1)
    cluster.start(3)
    assert cluster.nodes[3].stop() == 0
    cluster.nodes[1].kill()

    for path in (*data.glob("3/__cluster_metadata-0/*.checkpoint"), *data.glob("3/__cluster_metadata-0/*.log")):
        if b"lossy" in path.read_bytes():
            _damage(path, b"lossy")
    cluster.nodes[3].spawn()
    wait_until(lambda: "has lost metadata" in cluster.nodes[3].log_text())
    cluster.nodes[3].kill()
    assert (data / "3" / LOST_METADATA_END).exists()


def make(checkout: Path) -> None:
    with tempfile.TemporaryDirectory() as name, recovery_cluster(Path(name), checkout) as cluster:
        _cause_trouble(cluster, Path(name) / "data")
        with tarfile.open(ARCHIVE, "w:xz", preset=9) as archive:
            archive.add(Path(name) / "data", "data", filter=without_owner)


if __name__ == "__main__":
    make(Path(sys.argv[1]).resolve())
