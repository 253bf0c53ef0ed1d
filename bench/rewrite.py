"""What rewriting the unsynced end costs a start: `python -m bench.rewrite` recovers one log with and without it."""

from __future__ import annotations

import statistics
import sys
import tempfile
import time
from pathlib import Path
from typing import Final

from bench.scrub import SEGMENT_BYTES, write_segments
from protocol.ids import TopicPartition
from storage.files import DiskFiles
from storage.log import Log
from storage.log_config import UNLIMITED, LogConfig

SEGMENTS: Final = 4
BATCH_BYTES: Final = 16_000
ROUNDS: Final = 3


def measure(folder: str, rewrite_from: int) -> tuple[float, float, float]:
    """Returns the CPU time of the recovery, its duration, and the duration of the next flush."""
    began_s = time.perf_counter()
    cpu_before_s = time.process_time()
    log = Log.open(DiskFiles(), folder, TopicPartition("t", 0), LogConfig(), now_ms=0, rewrite_from=rewrite_from)
    cpu_s = time.process_time() - cpu_before_s
    recovered_s = time.perf_counter()
    log.close(0)
    return cpu_s, recovered_s - began_s, time.perf_counter() - recovered_s


def main() -> None:
    gigabytes = SEGMENTS * SEGMENT_BYTES / 1e9
    with tempfile.TemporaryDirectory() as folder:
        write_segments(Path(folder), BATCH_BYTES, SEGMENTS)
        for name, rewrite_from in (("without", UNLIMITED), ("with", 0)):
            rounds = [measure(folder, rewrite_from) for _ in range(ROUNDS)]
            cpu_s, open_s, flush_s = (statistics.median(each) / gigabytes for each in zip(*rounds, strict=True))
            sys.stdout.write(f"{name}: {cpu_s:.2f} s CPU, {open_s:.2f} s to open, {flush_s:.2f} s to flush, per GB\n")


if __name__ == "__main__":
    main()
