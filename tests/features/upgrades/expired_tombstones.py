"""A stopped node whose compacted topics 0.8.0 has cleaned.

- In `EMPTIED`, the pass for expired tombstones has left a batch without records at the end of the first segment.
- `WAITING` has a tombstone whose deadline is stored in `barnabas-segments`. Its `delete.retention.ms` was raised
  afterwards, so a node that does not read the deadline keeps the tombstone.

To write the archive:

    .venv/bin/python -m tests.features.upgrades.expired_tombstones CHECKOUT
"""

import sys
import tarfile
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from protocol.records.batch import iter_batches
from tests.features.upgrades.make import without_owner
from tests.support.compacted_logs import QUICK_CLEANER
from tests.support.kafka_commands import Commands
from tests.support.librdkafka import create_topic, producer
from tests.support.node import BarnabasNode
from tests.support.waiting import DEADLINE_S, wait_until

ARCHIVE = Path(__file__).parent / "clusters/expired-tombstones-ba9a032.tar.xz"
EMPTIED, WAITING = "users", "orders"
PROPERTIES = {**QUICK_CLEANER, "log.initial.task.delay.ms": "0"}
HOUR_MS = 3_600_000


def list_batches(node, topic):
    """Returns the keys of each batch in each segment, or None while the cleaner replaces a segment."""
    with suppress(FileNotFoundError):
        return [
            [[bytes(each.key) for each in batch.records()] for batch in iter_batches(path.read_bytes())]
            for path in sorted(node.data.glob(f"{topic}-0/*.log"))
        ]


def write(node, topic, settings):
    """The first segment ends with a tombstone, and the second has two records."""
    create_topic(node.bootstrap, topic, config={"cleanup.policy": "compact", "segment.ms": str(HOUR_MS), **settings})
    writer, now_ms = producer(node.bootstrap), int(time.time() * 1000)
    for key, value, hours in [("ann", "1", 2), ("bob", "1", 2), ("bob", None, 2), ("cid", "1", 0), ("dan", "1", 0)]:
        writer.produce(topic, value, key, timestamp=now_ms - hours * HOUR_MS)
        assert not writer.flush(DEADLINE_S)


def make(checkout):
    with tempfile.TemporaryDirectory() as name:
        node = BarnabasNode(Path(name), PROPERTIES)
        node.checkout = checkout
        try:
            write(node.start(), EMPTIED, {"delete.retention.ms": "1000"})
            wait_until(lambda: list_batches(node, EMPTIED) == [[[b"ann"], []], [[b"cid"], [b"dan"]]])
            write(node, WAITING, {"delete.retention.ms": "30000"})
            wait_until(lambda: list_batches(node, WAITING) == [[[b"ann"], [b"bob"]], [[b"cid"], [b"dan"]]])
            Commands(node.bootstrap).text(f"topic alter {WAITING} -c delete.retention.ms={100 * 8766 * HOUR_MS}")
            assert node.stop() == 0 and list_batches(node, WAITING)[0] == [[b"ann"], [b"bob"]]
        finally:
            node.kill()
        with tarfile.open(ARCHIVE, "w:xz", preset=9) as archive:
            archive.add(node.data, node.data.relative_to(name), filter=without_owner)


if __name__ == "__main__":
    make(Path(sys.argv[1]).resolve())
