"""A stopped cluster in which 0.6.0 has found and stored a difference: node 3 has `OTHER` in place of `VALUES[1]`.

To write the archive:

    .venv/bin/python -m tests.features.upgrades.stored_difference CHECKOUT
"""

import sys
import tarfile
import tempfile
from pathlib import Path

from tests.features.upgrades.kept_history import history_cluster, read_stored, start
from tests.features.upgrades.make import without_owner
from tests.support.kafka_commands import Commands
from tests.support.librdkafka import produce
from tests.support.other_records import replace_in_batches
from tests.support.waiting import wait_until

ARCHIVE = Path(__file__).parent / "clusters/difference-1d1fac0.tar.xz"
VALUES, OTHER = [b"<first>", b"<right>", b"<third>"], b"<other>"


def make(checkout):
    with tempfile.TemporaryDirectory() as name, history_cluster(Path(name), checkout) as cluster:
        third = cluster.start().brokers[-1]
        commands = Commands(cluster.bootstrap)
        commands.text("topic create orders -p 1 -r 3")
        for value in VALUES:  # A start compares only the last batch, and so cannot find the difference again.
            produce(cluster.bootstrap, "orders", [value])
        third.stop()
        [segment] = third.data.glob("orders-0/*.log")
        segment.write_bytes(replace_in_batches(segment.read_bytes(), VALUES[1], OTHER))
        start(third)
        wait_until(lambda: "differs" in commands.run("cluster scrub").out)
        wait_until(lambda: all(b"hashes" in read_stored(node, "*.json") for node in cluster.brokers))
        cluster.kill()
        with tarfile.open(ARCHIVE, "w:xz", preset=9) as archive:
            for node in cluster.brokers:
                archive.add(node.data, node.data.relative_to(name), filter=without_owner)


if __name__ == "__main__":
    make(Path(sys.argv[1]).resolve())
