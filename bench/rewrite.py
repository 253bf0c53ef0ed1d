"""What rewriting unsynced data costs: `python -m bench.rewrite` recovers a log, and starts a node after a kill.

The log is recovered without rewriting, as after an ordinary kill, and as after a failed sync. The node is killed right
after it has received the records, so that few of them are on the disk. With `--baseline`, another release takes turns.
"""

from __future__ import annotations

import argparse
import os
import statistics
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, Final

from confluent_kafka import Producer

from bench.scrub import SEGMENT_BYTES, write_segments
from protocol.ids import TopicPartition
from storage.files import DiskFiles
from storage.log import Log
from storage.log_config import UNLIMITED, LogConfig
from storage.rewrite import CheckBudget
from tests.support.launcher import BARNABAS
from tests.support.node import BarnabasNode

BATCH_BYTES: Final = 16_000
RECORD_BYTES: Final = 100_000


class _Node(BarnabasNode):
    def __init__(self, directory: Path, program: list[str], partitions: int) -> None:
        super().__init__(directory, {"num.partitions": str(partitions)})
        self._program = program

    def command(self) -> list[str]:
        return [*self._program, *super().command()[len(BARNABAS) :]]


def measure_recovery(folder: str, **options: Any) -> tuple[float, float, float]:
    """Returns the CPU time of the recovery, its duration, and the duration of the next flush."""
    began_s = time.perf_counter()
    cpu_before_s = time.process_time()
    log = Log.open(DiskFiles(), folder, TopicPartition("t", 0), LogConfig(), now_ms=0, **options)
    cpu_s = time.process_time() - cpu_before_s
    recovered_s = time.perf_counter()
    log.close(0)
    return cpu_s, recovered_s - began_s, time.perf_counter() - recovered_s


def compare_recoveries(segments: int, rounds: int) -> None:
    gigabytes = segments * SEGMENT_BYTES / 1e9
    cases: dict[str, dict[str, Any]] = {
        "without rewriting": {"rewrite_from": UNLIMITED},
        "after a kill": {"check_budget": CheckBudget(0)},
        "after a failed sync": {},
    }
    with tempfile.TemporaryDirectory() as folder:
        write_segments(Path(folder), BATCH_BYTES, segments)
        for name, options in cases.items():
            found = [measure_recovery(folder, **options) for _ in range(rounds)]
            cpu_s, open_s, flush_s = (statistics.median(each) / gigabytes for each in zip(*found, strict=True))
            sys.stdout.write(f"{name}: {cpu_s:.2f} s CPU, {open_s:.2f} s to open, {flush_s:.2f} s to flush, per GB\n")


def fill(node: _Node, size: int, partitions: int) -> None:
    producer, value = Producer({"bootstrap.servers": node.bootstrap}), os.urandom(RECORD_BYTES)
    errors: list[object] = []
    for number in range(size // RECORD_BYTES):
        producer.produce("t", value, partition=number % partitions, on_delivery=lambda error, _: errors.append(error))
        if number % 1000 == 999:
            producer.flush()
    producer.flush()
    assert not any(errors), errors


def measure_start(program: list[str], size: int, partitions: int) -> float:
    with tempfile.TemporaryDirectory() as folder:
        node = _Node(Path(folder), program, partitions)
        try:
            fill(node.start(), size, partitions)
            node.kill()
            began_s = time.perf_counter()
            node.start()
            return time.perf_counter() - began_s
        finally:
            node.kill()


def compare_starts(programs: dict[str, list[str]], size: int, partitions: int, rounds: int) -> None:
    found: dict[str, list[float]] = {name: [] for name in programs}
    for name in list(programs) * rounds:
        found[name].append(measure_start(programs[name], size, partitions))
    medians = ", ".join(f"{name} {statistics.median(each):.2f} s" for name, each in found.items())
    sys.stdout.write(f"start after a kill, {size // 10**6} MB in {partitions} partition(s): {medians}\n")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.rewrite", description=__doc__)
    parser.add_argument("--segments", type=int, default=4, help="the unsynced data, in units of 250 MB")
    parser.add_argument("--partitions", type=int, default=200, help="of the node")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--baseline", metavar="COMMAND", help="the path of another release's `barnabas`")
    options = parser.parse_args()
    compare_recoveries(options.segments, options.rounds)
    programs = {"this checkout": [str(Path(sys.executable).with_name("barnabas"))]}
    if options.baseline:
        programs["baseline"] = [os.path.abspath(options.baseline)]
    compare_starts(programs, options.segments * SEGMENT_BYTES, options.partitions, options.rounds)


if __name__ == "__main__":
    main()
