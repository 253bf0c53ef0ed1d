"""How long the question before a deletion takes among many topics and groups.

    python -m bench.deletions [--count 5000] [--rounds 5]

Each topic has one partition with one record, and a group that has committed there. A time is that of the whole command,
including its start. The exit code is 1 if a question for one topic takes more than two seconds.
"""

from __future__ import annotations

import argparse
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from bench.migration_finish import create_topics_and_groups, read_cpu_s
from tests.support.launcher import BARNABAS, ROOT
from tests.support.node import BarnabasNode, running_node

LIMIT_S = 2.0
ONE_TOPIC = (
    "config set topic topic-0 retention.ms=1",
    "config set topic topic-0 retention.bytes=1",
    "topic trim topic-0 --before end",
    "topic delete topic-0",
)
ALL_TOPICS = ("config set cluster log.retention.ms=1", "config set topic topic-* retention.ms=1")


def measure(node: BarnabasNode, line: str, rounds: int) -> float:
    times_s, before = [], read_cpu_s(node)
    for _ in range(rounds):
        began_s = time.monotonic()
        words = [*BARNABAS, *line.split(), "-b", node.bootstrap]
        done = subprocess.run(words, cwd=ROOT, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        times_s.append(time.monotonic() - began_s)
        assert "This deletes" in done.stderr and "confirm with --yes" in done.stderr, done.stderr
        assert "unknown" not in done.stderr and "Not all groups" not in done.stderr, done.stderr
    command_s, node_s = ((after - earlier) / rounds for after, earlier in zip(read_cpu_s(node), before, strict=True))
    median_s = statistics.median(times_s)
    sys.stdout.write(f"{line:45} {median_s:5.2f} s  CPU of the command {command_s:.2f} s, of the node {node_s:.2f} s\n")
    return median_s


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=5000, help="the number of topics and of groups (default: 5000)")
    parser.add_argument("--rounds", type=int, default=5, help="runs of each command; it prints the median")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name, running_node(Path(name)) as node:
        create_topics_and_groups(node.bootstrap, options.count)
        slowest_s = max(measure(node, line, options.rounds) for line in ONE_TOPIC)
        for line in ALL_TOPICS:
            measure(node, line, options.rounds)
    return int(slowest_s > LIMIT_S)


if __name__ == "__main__":
    sys.exit(main())
