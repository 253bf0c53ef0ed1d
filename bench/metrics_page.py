"""The cost of the metrics page on a node with many partitions.

    python -m bench.metrics_page [--partitions N] [--pages N] [--gzip] [--override KEY=VALUE]

The node runs alone in this process, and leads all partitions. The output has the size of the response, the CPU time of
the loop's thread and of the other threads until its last byte was sent, and the loop's longest callback. That is in CPU
time too, so other load on the machine hardly affects the figures. The first page includes the imports that pages need.
`--gzip` requests the page compressed, as Prometheus does.
"""

from __future__ import annotations

import argparse
import asyncio
import socket
import sys
import tempfile
import time
from pathlib import Path
from typing import Final

from bench.in_process import Turns, started_node
from broker.node.node import Node
from broker.web.metrics.listener import MetricsListener
from protocol.messages.create_topics import CreateTopicsRequest

PARTITIONS_OF_TOPIC: Final = 100
TOPICS_AT_ONCE: Final = 10
CREATE_VERSION: Final = 7
CREATE_MS: Final = 60_000


async def create(node: Node, partitions: int) -> None:
    sizes = [min(PARTITIONS_OF_TOPIC, partitions - first) for first in range(0, partitions, PARTITIONS_OF_TOPIC)]
    topics = [
        CreateTopicsRequest.CreatableTopic(name=f"topic-{number}", num_partitions=size, replication_factor=1)
        for number, size in enumerate(sizes)
    ]
    for first in range(0, len(topics), TOPICS_AT_ONCE):
        some = topics[first : first + TOPICS_AT_ONCE]
        await node.quorum.channel.send(CreateTopicsRequest(topics=some, timeout_ms=CREATE_MS), CREATE_VERSION)
    while len(node.broker.replicas) < partitions:
        await asyncio.sleep(0.1)
    await asyncio.sleep(2.0)


def scrape(port: int, coding: str) -> tuple[int, float]:
    """Returns the size of the response, and this thread's own work for it."""
    before_s = time.thread_time()
    size = 0
    buffer = bytearray(1 << 20)
    with socket.create_connection(("127.0.0.1", port)) as node:
        node.sendall(f"GET /metrics HTTP/1.0\r\naccept-encoding: {coding}\r\n\r\n".encode())
        while some := node.recv_into(buffer):
            size += some
    return size, time.thread_time() - before_s


async def measure(directory: Path, partitions: int, pages: int, coding: str, more: list[str]) -> None:
    node = await started_node(directory, more)
    await create(node, partitions)
    turns, page = Turns(), node.page
    assert isinstance(page, MetricsListener)
    for number in range(1, pages + 1):
        turns.longest_s = 0.0
        before_s, loop_before_s = time.process_time(), time.thread_time()
        size, scraper_s = await asyncio.to_thread(scrape, page.port, coding)
        loop_s = time.thread_time() - loop_before_s
        others_s = time.process_time() - before_s - loop_s - scraper_s
        sys.stdout.write(
            f"page {number}: {size / 1e6:.1f} MB, loop {loop_s:.2f} s, other threads {others_s:.2f} s, "
            f"longest callback {turns.longest_s * 1000:.1f} ms ({turns.task})\n"
        )
    await node.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--partitions", type=int, default=10_000)
    parser.add_argument("--pages", type=int, default=5)
    parser.add_argument("--gzip", action="store_true")
    parser.add_argument("--override", action="append", default=[], metavar="KEY=VALUE")
    options = parser.parse_args()
    coding = "gzip" if options.gzip else "identity"
    with tempfile.TemporaryDirectory(prefix="metrics-page-") as directory:
        work = measure(Path(directory) / "data", options.partitions, options.pages, coding, options.override)
        asyncio.run(work)


if __name__ == "__main__":
    main()
