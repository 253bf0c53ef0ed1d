"""Checks that a node leaks neither memory nor files while clients, groups, topics and segments come and go.

    python -m bench.churn [--minutes 60] [--rounds-per-second 1]

A real node runs the load of `churn_load.py`, and its metrics are read every 15 seconds. Each minute a line shows its
resident memory (RSS). The exit code is 1 if RSS grows by 1 MB or more in the last third of the run, or if a deleted
file stays open. The node needs about ten minutes to reach its steady state. This program runs on Linux only.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import re
import statistics
import sys
import tempfile
import time
import urllib.request
from contextlib import suppress
from pathlib import Path
from typing import Final

from bench.churn_load import SETTINGS, ChurnLoad
from tests.support.node import BarnabasNode, running_node

GROWTH_MAX_MB: Final = 1.0
SAMPLE_S: Final = 15.0
SAMPLES_PER_MINUTE: Final = 4


def report(*lines: str) -> None:
    sys.stdout.writelines(f"{line}\n" for line in lines)
    sys.stdout.flush()


def rss_mb(pid: int) -> float:
    found = re.search(r"VmRSS:\s+(\d+) kB", Path(f"/proc/{pid}/status").read_text())
    assert found is not None
    return int(found[1]) * 1024 / 1e6


def cpu_time_s(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")


def open_files(pid: int) -> list[str]:
    targets = []
    for link in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):
            targets.append(str(link.readlink()))
    return targets


class Monitor:
    """Samples the memory and the open files of a node."""

    def __init__(self, node: BarnabasNode, load: ChurnLoad) -> None:
        self._node = node
        self._load = load
        self._metrics_url = f"http://127.0.0.1:{node.metrics_port}/metrics"
        self._deleted_before: set[str] = set()
        self.rss_mb: list[float] = []
        self.leaked_files: set[str] = set()
        """Deleted files that were open in two samples in a row."""

    async def run(self, minutes: int) -> None:
        pid = self._node.pid
        report(f"{'minute':>6} {'rounds':>7} {'RSS MB':>8} {'files':>6} {'deleted':>8} {'CPU %':>6}")
        for minute in range(1, minutes + 1):
            cpu_before_s = cpu_time_s(pid) + time.process_time()
            for _ in range(SAMPLES_PER_MINUTE):
                await asyncio.gather(asyncio.sleep(SAMPLE_S), asyncio.to_thread(self._read_metrics))
                self._sample()
            cpu_percent = (cpu_time_s(pid) + time.process_time() - cpu_before_s) / 60 * 100
            report(
                f"{minute:6} {self._load.rounds:7} {self.rss_mb[-1]:8.2f} {len(open_files(pid)):6}"
                f" {len(self.leaked_files):8} {cpu_percent:6.1f}"
            )

    def _read_metrics(self) -> None:
        with urllib.request.urlopen(self._metrics_url, timeout=60) as response:
            response.read()

    def _sample(self) -> None:
        self.rss_mb.append(rss_mb(self._node.pid))
        deleted = {each for each in open_files(self._node.pid) if each.endswith(" (deleted)")}
        self.leaked_files |= deleted & self._deleted_before
        self._deleted_before = deleted


def growth_in_last_third(samples: list[float]) -> float:
    """Compares the median of the last minute with that of the minute before the last third."""
    start = max(len(samples) * 2 // 3, SAMPLES_PER_MINUTE)
    before, after = samples[start - SAMPLES_PER_MINUTE : start], samples[-SAMPLES_PER_MINUTE:]
    return statistics.median(after) - statistics.median(before)


async def measure(node: BarnabasNode, minutes: int, rounds_per_second: float) -> Monitor:
    load = ChurnLoad("127.0.0.1", node.port, lambda: int(time.time() * 1000))
    await load.prepare()
    monitor = Monitor(node, load)
    await asyncio.gather(load.run(int(minutes * 60 * rounds_per_second), 1 / rounds_per_second), monitor.run(minutes))
    return monitor


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=int, default=60)
    parser.add_argument("--rounds-per-second", type=float, default=1.0)
    options = parser.parse_args()
    if options.minutes < 1 or options.rounds_per_second <= 0:
        parser.error("--minutes and --rounds-per-second must be positive")
    with tempfile.TemporaryDirectory(prefix="churn-") as directory, running_node(Path(directory), SETTINGS) as node:
        monitor = asyncio.run(measure(node, options.minutes, options.rounds_per_second))
    growth_mb = growth_in_last_third(monitor.rss_mb)
    report(f"RSS grew by {growth_mb:.2f} MB in the last third; the limit is {GROWTH_MAX_MB} MB")
    report(f"deleted files that stayed open: {len(monitor.leaked_files)}", *sorted(monitor.leaked_files)[:20])
    return int(growth_mb >= GROWTH_MAX_MB or bool(monitor.leaked_files))


if __name__ == "__main__":
    sys.exit(main())
