"""How long a node's event loop is kept from other work while a log is filled and compacted.

    python -m bench.compaction_turns [--megabytes N] [--record BYTES] [--distinct PERCENT] [--segment BYTES]

The node runs in this process, and a child process compacts. The output is the loop's longest callback until all
segments but the last are compacted. It is in CPU time, so other load on the machine hardly affects it. The loop fills
the log itself, one batch per callback.
"""

from __future__ import annotations

import argparse
import asyncio
import sys
import tempfile
import time
from pathlib import Path

from bench.compaction import batches
from bench.in_process import Turns, created_topic, started_node
from broker.replication.replica import ACKS_ALL, Replica
from storage.validation import prepare_append


async def _fill(replica: Replica, record_bytes: int, distinct: float, size: int, now_ms: int) -> None:
    for batch in batches(record_bytes, distinct, size, 0):
        prepared = prepare_append(bytes(8) + batch[8:], replica.settings.rules, now_ms=now_ms)
        while replica.is_writing:
            await asyncio.sleep(0.001)
        replica.append(prepared, ACKS_ALL, now_ms)
        await asyncio.sleep(0)


async def measure(directory: Path, options: argparse.Namespace) -> None:
    node = await started_node(directory, ["log.cleaner.backoff.ms=100"])
    settings = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.2", "segment.bytes": str(options.segment)}
    replica = await created_topic(node, "t", settings)
    turns = Turns()
    await _fill(replica, options.record, options.distinct / 100, options.megabytes * 1_000_000, int(time.time() * 1000))
    log = replica.log
    while log.first_dirty_offset != log.active.base_offset or log.is_being_compacted:
        await asyncio.sleep(0.1)
    sys.stdout.write(
        f"{options.megabytes} MB became {log.size_bytes / 1e6:.0f} MB in {len(log.segments)} segments; "
        f"longest callback {turns.longest_s * 1000:.1f} ms {turns.task}\n"
    )
    await node.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--record", type=int, default=1000, help="bytes of a record")
    parser.add_argument("--distinct", type=int, default=10, help="percent of the keys that are new")
    parser.add_argument("--segment", type=int, default=100_000_000, help="segment.bytes")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as directory:
        asyncio.run(measure(Path(directory) / "data", options))


if __name__ == "__main__":
    main()
