"""The time and the memory that the console takes, and its cost for a node that nobody visits.

    python -m bench.console first                    the first page after `serve`, with the start of its process
    python -m bench.console views [--topics N]       each view of a large cluster, while the console watches it
    python -m bench.console search [--records N]     each kind of search, beside `barnabas consume | grep`
    python -m bench.console start [--before DIR]     `serve` beside one without a gateway, and beside an older checkout

Each node is a plain `barnabas serve`. Pages are asked for over HTTP, without a browser.
"""

from __future__ import annotations

import argparse
import json
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from html import unescape
from pathlib import Path
from typing import Final, NamedTuple
from urllib.parse import urlencode
from urllib.request import urlopen

import psutil

from bench.results import median_and_spread
from client.addresses import Address
from client.client import Client
from client.errors import check
from client.groups import commit
from client.topics import NewTopic
from protocol.ids import TopicPartition
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.features.console import shop
from tests.features.console.tour import EMPTY, OF_TOPIC
from tests.support.long_runs import say
from tests.support.node import ROOT
from tests.support.ports import free_ports

PARTITIONS: Final = 4
BATCH: Final = 125
"""This many records of an order's size fill the 16 KB of a Java producer's batch."""
GROUPS: Final = 50
NO_GATEWAY: Final = [f"--override={key}.port=-1" for key in ("console", "gateway.registry", "gateway.rest")]
SEARCHES: Final = {
    "a text": {"q": "Atlantis"},
    "a regular expression": {"q": r"(Atl|Xan)[a-z]+is\b", "by": "regex"},
    "a field that equals a text": {"q": "customer.city=Atlantis", "by": "field"},
    "a field above a number": {"q": "total>9000", "by": "field"},
}


class Node(NamedTuple):
    process: psutil.Process
    address: Address
    console: str
    start_s: float

    def page(self, address: str) -> tuple[str, float]:
        """Returns its text, and the milliseconds that it took."""
        begun_s = time.perf_counter()
        with urlopen(self.console + address) as answer:
            return answer.read().decode(), (time.perf_counter() - begun_s) * 1000

    def console_mb(self) -> float:
        (gateway,) = (each for each in self.process.children() if "gateway-for-node" in " ".join(each.cmdline()))
        return gateway.memory_info().rss / 1e6


@contextmanager
def serve(checkout: Path = ROOT, flags: Sequence[str] = ()) -> Iterator[Node]:
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as directory:
        (port,) = free_ports(1)
        line = [sys.executable, "-m", "barnabas", "serve", "--port", str(port), "--data", directory, *flags]
        log = Path(directory).with_suffix(".log")
        begun_s = time.perf_counter()
        with log.open("w") as output, subprocess.Popen(line, cwd=checkout, stdout=output, stderr=output) as process:
            try:
                while "Kafka Server started" not in log.read_text():
                    assert process.poll() is None, log.read_text()
                    time.sleep(0.002)
                start_s = time.perf_counter() - begun_s
                time.sleep(0.2)
                found = re.search(r"console is at (http://[\d.:]+)", log.read_text())
                yield Node(psutil.Process(process.pid), Address("127.0.0.1", port), found[1] if found else "", start_s)
            finally:
                process.kill()
                log.unlink()


def first(options: argparse.Namespace) -> None:
    times, sizes = [], []
    for _ in range(10):
        with serve() as node:
            times.append(node.page("/")[1])
            sizes.append(node.console_mb())
    say(f"first page: {median_and_spread(times)} ms; {statistics.median(sizes):.0f} MB")


def views(options: argparse.Namespace) -> None:
    with serve() as node, Client([node.address]) as client:
        shop.create_many(client, options.topics)
        _fill(client, 10_000)
        for number in range(GROUPS):
            commit(client, f"group-{number}", {TopicPartition("orders", each): 5 for each in range(PARTITIONS)})
        say(f"first page: {node.page('/')[1]:.0f} ms")
        addresses = [*EMPTY, "/topics?q=499", "/group?id=group-1", "/group/offsets?id=group-1", "/transactions/hanging"]
        addresses += ["/findings", "/schemas", *(f"/topics/orders{tab}" for tab in OF_TOPIC)]
        times: dict[str, list[float]] = {each: [] for each in addresses}
        for _ in range(options.rounds):
            for each in addresses:
                times[each].append(node.page(each)[1])
                time.sleep(0.05)
        for each, values in times.items():
            say(f"{each:<30} median {statistics.median(values):4.0f} ms, longest {max(values):4.0f}")
        every = [value for values in times.values() for value in values]
        say(f"{sum(each > 200 for each in every)} of {len(every)} took more than 200 ms; {node.console_mb():.0f} MB")


def _fill(client: Client, records: int) -> None:
    """Writes orders. Only the last one is from Atlantis."""

    def order(number: int, city: str, total: float) -> Record:
        value = {"id": number, "customer": {"name": f"customer {number}", "city": city}, "total": total, "paid": True}
        return Record(number, time.time_ns() // 1_000_000, f"order-{number}".encode(), json.dumps(value).encode())

    shop.create(client, NewTopic("orders", PARTITIONS))
    usual = build_batch([order(each, shop.CITIES[each % len(shop.CITIES)], each / 4) for each in range(BATCH)])
    rounds = [[usual] * PARTITIONS] * (records // BATCH // PARTITIONS) + [[build_batch([order(0, "Atlantis", 9999)])]]
    for batches in rounds:
        data = [ProduceRequest.PartitionProduceData(index=index, records=each) for index, each in enumerate(batches)]
        topics = [ProduceRequest.TopicProduceData(name="orders", partition_data=data)]
        answer = client.ask(ProduceRequest(acks=1, timeout_ms=30_000, topic_data=topics), ProduceResponse, newest=12)
        for each in answer.responses[0].partition_responses:
            check(each.error_code)


def search(options: argparse.Namespace) -> None:
    with serve() as node, Client([node.address]) as client:
        _fill(client, options.records)
        node.page("/topics/orders")
        consume = [sys.executable, "-m", "barnabas", "consume", "orders", "-e", "-b", str(node.address)]
        begun_s = time.perf_counter()
        with subprocess.Popen(consume, cwd=ROOT, stdout=subprocess.PIPE) as lines:
            found = subprocess.run(["grep", "Atlantis"], stdin=lines.stdout, capture_output=True, check=True)
        theirs_s = time.perf_counter() - begun_s
        assert found.stdout.count(b"\n") == 1
        say(f"consume | grep: {theirs_s:.1f} s")
        for name, query in SEARCHES.items():
            ours_s, sizes = _searched(node, f"/topics/orders?{urlencode(query)}")
            say(
                f"{name}: {ours_s:.1f} s, {ours_s / theirs_s:.2f} of that; "
                f"{sizes[0]:.0f} MB after the first request, {max(sizes):.0f} at most, {sizes[-1]:.0f} at the end"
            )


def _searched(node: Node, address: str) -> tuple[float, list[float]]:
    """Follows a search to its end, as the page's script does. Returns seconds, and the memory after each request."""
    total_ms, found, sizes = 0.0, 0, []
    while address:
        text, took_ms = node.page(address)
        total_ms, found = total_ms + took_ms, found + text.count('class="when"')
        sizes.append(node.console_mb())
        link = re.search(r'href="([^"]+)" data-way', text)
        address = unescape(link[1]) if link else ""
    assert found == 1
    return total_ms / 1000, sizes


def start(options: argparse.Namespace) -> None:
    kinds: dict[str, tuple[Path, Sequence[str]]] = {"serve": (ROOT, ()), "without a gateway": (ROOT, NO_GATEWAY)}
    if options.before:
        kinds["before"] = (options.before, ())
    seen: dict[str, list[tuple[float, float]]] = {name: [] for name in kinds}
    for _ in range(31):
        for name, (checkout, flags) in kinds.items():
            with serve(checkout, flags) as node:
                seen[name].append((node.start_s * 1000, node.process.memory_info().rss / 1e6))
    # The first start of each compiles its modules.
    medians = {name: [statistics.median(each) for each in zip(*seen[name][1:], strict=True)] for name in kinds}
    for name, (start_ms, size) in medians.items():
        ratios = f"{medians['serve'][0] / start_ms:.3f} and {medians['serve'][1] / size:.3f}"
        say(f"{name}: {start_ms:.0f} ms, {size:.1f} MB; serve takes {ratios} times that")


def main() -> None:
    parts = {each.__name__: each for each in (first, views, search, start)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("part", choices=parts)
    parser.add_argument("--topics", type=int, default=5000)
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--records", type=int, default=10_000_000)
    parser.add_argument("--before", type=Path)
    options = parser.parse_args()
    parts[options.part](options)


if __name__ == "__main__":
    main()
