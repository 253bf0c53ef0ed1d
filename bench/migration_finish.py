"""The CPU time of `barnabas migrate topics --finish` for many topics and groups, and the copy against the last release.

    python -m bench.migration_finish [--counts 400 4000] [--megabytes 300] [--rounds 3]

Each topic has one partition with one record, and a group that has committed there. A plain run has copied them before.
The finish's CPU time is that of the command, including its start, of the destination and of the source.

The copy is that of `bench.migration`, in batches of 100 records. Each release copies into a new node of its own.
"""

from __future__ import annotations

import argparse
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from bench.migration import TOPIC, Result, Shape, fill, measure
from bench.servers import tree_cpu_s
from client.addresses import parse_addresses
from client.client import Client
from client.groups import commit
from client.produce import write_record
from client.topics import NewTopic, create_topics
from protocol.ids import TopicPartition
from protocol.records.record import Record
from tests.support.launcher import BARNABAS, ROOT
from tests.support.node import BarnabasNode, running_node
from tests.support.releases import choose_previous_checkout


def build_command(old: BarnabasNode, new: BarnabasNode, *words: str) -> list[str]:
    return [*BARNABAS, "migrate", "topics", *words, "--from", old.bootstrap, "-b", new.bootstrap]


def create_topics_and_groups(bootstrap: str, count: int) -> None:
    partitions = [TopicPartition(f"topic-{number}", 0) for number in range(count)]
    record = Record(0, int(time.time() * 1000), None, b"value")
    with Client(parse_addresses(bootstrap)) as client:
        assert not create_topics(client, [NewTopic(each.topic, 1, 1) for each in partitions])
        client.map_by_key(lambda each: client.retry(lambda: write_record(client, each, record)), partitions)
        client.map_by_key(lambda each: commit(client, f"group-of-{each.topic}", {each: 1}), partitions)


def read_cpu_s(*nodes: BarnabasNode) -> list[float]:
    """Returns the CPU time of the commands that have ended, and of each node."""
    return [sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]), *(tree_cpu_s([each.pid]) for each in nodes)]


def measure_finish(folder: Path, count: int) -> float:
    with running_node(folder / f"old-{count}") as old, running_node(folder / f"new-{count}") as new:
        create_topics_and_groups(old.bootstrap, count)
        subprocess.run(build_command(old, new, "*"), cwd=ROOT, capture_output=True, check=True)
        before, began_s = read_cpu_s(new, old), time.monotonic()
        subprocess.run(build_command(old, new, "*", "--finish"), cwd=ROOT, capture_output=True, check=True)
        elapsed_s = time.monotonic() - began_s
        used = [after - earlier for after, earlier in zip(read_cpu_s(new, old), before, strict=True)]
    parts = " + ".join(f"{each:.2f}" for each in used)
    sys.stdout.write(f"finish of {count:5} topics and groups  {elapsed_s:5.1f} s  CPU {parts} = {sum(used):.2f} s\n")
    return sum(used)


def measure_copy(folder: Path, old: BarnabasNode, count: int, checkout: Path) -> Result:
    with tempfile.TemporaryDirectory(dir=folder) as name:
        node = BarnabasNode(Path(name))
        node.checkout = checkout
        try:
            return measure(build_command(old, node.start(), TOPIC), node, count, checkout)
        finally:
            node.kill()


def compare_copies(folder: Path, megabytes: int, rounds: int) -> None:
    checkouts = {"previous": choose_previous_checkout(), "this": ROOT}
    results: dict[str, list[Result]] = {name: [] for name in checkouts}
    with running_node(folder / "old") as old:
        count = fill(old.bootstrap, Shape(), megabytes)
        for _ in range(rounds):
            for name, checkout in checkouts.items():
                results[name].append(measure_copy(folder, old, count, checkout))
    for name, some in results.items():
        copying_s, total_s, copier_s, node_s, _ = map(statistics.median, zip(*some, strict=True))
        sys.stdout.write(
            f"copy of {megabytes} MB, {name:8} release  {megabytes / copying_s:6.1f} MB/s  whole run {total_s:.2f} s  "
            f"CPU {copier_s:.2f} + {node_s:.2f} s\n"
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--counts", type=int, nargs="*", default=[400, 4000], help="the numbers of topics and groups")
    parser.add_argument("--megabytes", type=int, default=300, help="the size of the copy (default: 300)")
    parser.add_argument("--rounds", type=int, default=3, help="copies for each release; it prints the medians")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        times = [measure_finish(Path(name), count) for count in options.counts]
        if len(times) > 1:
            sys.stdout.write(f"the last finish took {times[-1] / times[0]:.1f} times the CPU time of the first\n")
        if options.rounds:
            compare_copies(Path(name), options.megabytes, options.rounds)


if __name__ == "__main__":
    main()
