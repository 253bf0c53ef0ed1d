"""Two stopped nodes, `source` and `destination`, between which a release has run `migrate topics`.

- `FINISHED` is a compacted topic whose copy is finished. It has had one more record at the destination since.
  From 70ab6ff on, its finish is stored in `__barnabas_migrations`, and the topic is protected.
- `UNFINISHED` is still read-only at the destination, and the source has records that are not copied yet.

Both have aborted transactions, and so placeholders. The destination also has a classic group whose record has the
header `groupDetails`. To write the archive, after `make setup` in the checkout:

    .venv/bin/python -m tests.features.upgrades.migrated_copies CHECKOUT
"""

import subprocess
import sys
import tarfile
import tempfile
from contextlib import closing
from pathlib import Path

from tests.features.migrate.applications import commit, write_transactions
from tests.features.upgrades.make import read_commit, without_owner
from tests.support.librdkafka import create_topic, group_consumer, produce
from tests.support.node import BarnabasNode
from tests.support.waiting import DEADLINE_S, wait_until

FINISHED, UNFINISHED = "table", "orders"
SIDES = ("source", "destination")
# The records and offsets are as old as the archive.
PROPERTIES = {
    "log.retention.ms": "-1",
    "offsets.retention.minutes": str(2**31 - 1),
    "transaction.state.log.num.partitions": "1",
}


def find_archive(commit):
    return Path(__file__).parent / f"clusters/migrated-copies-{commit}.tar.xz"


def write(checkout, source, destination):
    def run(*words):
        line = [checkout / ".venv/bin/barnabas", *words, "--bootstrap-server", destination]
        subprocess.run(line, check=True, timeout=DEADLINE_S)

    create_topic(source, FINISHED, 1, {"cleanup.policy": "compact"})
    create_topic(source, UNFINISHED, 2)
    write_transactions(source, FINISHED, "copied")
    write_transactions(source, UNFINISHED, "copied", partitions=2)
    commit(source, "cache", FINISHED, [7])
    commit(source, "billing", UNFINISHED, [3, 5])
    run("migrate", "topics", FINISHED, UNFINISHED, "--from", source)
    run("migrate", "topics", FINISHED, "--finish", "--from", source)
    run("topic", "protect", FINISHED)
    write_transactions(source, UNFINISHED, "later", partitions=2)
    produce(destination, FINISHED, [b"after the finish"])
    with closing(group_consumer(destination, "members", {"group.protocol": "classic"})) as consumer:
        consumer.subscribe([FINISHED])
        wait_until(lambda: consumer.poll(0.1) is not None)
        consumer.commit(asynchronous=False)


def make(checkout):
    with tempfile.TemporaryDirectory() as name:
        nodes = [BarnabasNode(Path(name) / side, PROPERTIES) for side in SIDES]
        try:
            for node in nodes:
                node.checkout = checkout
            write(checkout, *(node.start().bootstrap for node in nodes))
            assert [node.stop() for node in nodes] == [0, 0]
        finally:
            for node in nodes:
                node.kill()
        with tarfile.open(find_archive(read_commit(checkout)), "w:xz", preset=9) as archive:
            for node in nodes:
                archive.add(node.data, node.data.relative_to(name), filter=without_owner)


if __name__ == "__main__":
    make(Path(sys.argv[1]).resolve())
