"""How fast a log is compacted: passes over a log of made-up records, in this process, without a node.

    python -m bench.compaction [--megabytes N] [--record BYTES ...] [--distinct PERCENT ...] [--compression CODEC]
                               [--pure]

For each record size and each share of distinct keys, it prints the number of passes, the megabytes of log cleaned per
second over all passes, and this process's CPU time per gigabyte. `--pure` disables the C extension. Sizes above the
page cache measure the disk as well.
"""

from __future__ import annotations

import argparse
import random
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from protocol.records.builder import COVERED, seal
from protocol.records.compression import CompressionType, compress
from protocol.records.record import encode_record
from storage.compaction import key_map
from storage.compaction.compact import compact
from storage.compaction.job import CompactionJob, CompactionResult, Replacement, SourceSegment
from storage.compaction.throttle import Throttle
from storage.files import DiskFiles
from storage.segment import CLEANED, LOG, SUFFIXES, file_name

BATCH_BYTES = 16_384
"""The default of producers."""
KEY_BYTES = 16
SEGMENT_BYTES = 256 << 20
MAP_BYTES = 128 << 20
NOW_MS = 1_700_000_000_000


def batches(record_bytes: int, distinct: float, size: int, codec: int) -> Iterator[bytes]:
    """Yields batches of records in which some keys are new and the others are repeated."""
    rng = random.Random(record_bytes)
    value = rng.randbytes(max(record_bytes - KEY_BYTES - 8, 1))
    count = max(BATCH_BYTES // record_bytes, 1)
    key = b"K" * KEY_BYTES
    frames = [encode_record(index, 0, key, value, []).partition(key) for index in range(count)]
    offset = keys = written = 0
    while written < size:
        parts: list[bytes] = []
        for head, _, tail in frames:
            if rng.random() < distinct or not keys:
                number = keys
                keys += 1
            else:
                number = int(rng.random() * keys)
            parts += (head, b"%016d" % number, tail)
        payload = b"".join(parts)
        if codec:
            payload = compress(codec, payload)
        covered = COVERED.pack(codec, count - 1, NOW_MS, NOW_MS, -1, -1, -1, count)
        batch = seal(offset, 0, covered, payload) + covered + payload
        offset += count
        written += len(batch)
        yield batch


def write_log(directory: Path, source: Iterator[bytes]) -> list[SourceSegment]:
    """Write segments, and return them."""
    starts: list[int] = []
    sizes: list[int] = []
    end_offset, file = 0, None
    for batch in source:
        if file is None or sizes[-1] + len(batch) > SEGMENT_BYTES:
            if file is not None:
                file.close()
            file = (directory / file_name(end_offset, LOG)).open("wb", buffering=1 << 20)
            starts.append(end_offset)
            sizes.append(0)
        file.write(batch)
        sizes[-1] += len(batch)
        end_offset = int.from_bytes(batch[:8], "big") + int.from_bytes(batch[23:27], "big") + 1
    if file is not None:
        file.close()
    ends = [*starts[1:], end_offset]
    return [SourceSegment(*each, NOW_MS) for each in zip(starts, ends, sizes, strict=True)]


def job(directory: Path, segments: list[SourceSegment], first_dirty_offset: int) -> CompactionJob:
    return CompactionJob(
        directory=str(directory),
        segments=segments,
        first_dirty_offset=first_dirty_offset,
        end_offset=segments[-1].end_offset,
        later_aborted=[],
        live_producers={},
        now_ms=NOW_MS,
        delete_retention_ms=86_400_000,
        segment_bytes=SEGMENT_BYTES,
        offset_index_entries_max=10_485_760 // 8,
        time_index_entries_max=10_485_760 // 12,
        index_interval_bytes=4096,
        max_message_bytes=1_048_588,
        max_decompressed_bytes=64 << 20,
        map_bytes=MAP_BYTES,
        map_load_factor=0.9,
        io_buffer_bytes=256 << 10,
        max_bytes_per_second=float("inf"),
    )


def replace(directory: Path, segments: list[SourceSegment], replacement: Replacement) -> list[SourceSegment]:
    for base_offset in replacement.replaced:
        for suffix in SUFFIXES:
            (directory / file_name(base_offset, suffix)).unlink(missing_ok=True)
    for suffix in SUFFIXES:
        cleaned = directory / (file_name(replacement.base_offset, suffix) + CLEANED)
        if cleaned.exists():
            cleaned.rename(directory / file_name(replacement.base_offset, suffix))
    gone = [each for each in segments if each.base_offset in replacement.replaced]
    new = SourceSegment(replacement.base_offset, gone[-1].end_offset, replacement.size, replacement.last_modified_ms)
    return sorted([new, *(each for each in segments if each not in gone)], key=lambda each: each.base_offset)


def measure(directory: Path, segments: list[SourceSegment]) -> str:
    size = sum(each.size for each in segments)
    first_dirty_offset = passes = 0
    map_seconds = seconds = cpu_seconds = 0.0
    while first_dirty_offset < segments[-1].end_offset:
        passes += 1
        started = time.process_time()
        replacements = []
        for event in compact(
            DiskFiles(),
            job(directory, segments, first_dirty_offset),
            Throttle(float("inf"), time.monotonic, time.sleep),
        ):
            if isinstance(event, Replacement):
                replacements.append(event)
            elif isinstance(event, CompactionResult):
                first_dirty_offset = event.next_dirty_offset
                seconds += event.stats.seconds
                map_seconds += event.stats.map_seconds
        cpu_seconds += time.process_time() - started
        for replacement in replacements:
            segments = replace(directory, segments, replacement)
    left = sum(each.size for each in segments)
    return (
        f"{passes:6} {size / 1e6 / seconds:10.0f} {100 * map_seconds / seconds:7.0f} %"
        f" {cpu_seconds / size * 1e9:10.2f} {100 * left / size:7.0f} %"
    )


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--record", type=int, nargs="+", default=[1000, 100], help="bytes of a record")
    parser.add_argument("--distinct", type=int, nargs="+", default=[10, 90], help="percent of the keys that are new")
    parser.add_argument("--compression", choices=[each.name.lower() for each in CompressionType], default="none")
    parser.add_argument("--pure", action="store_true")
    parser.add_argument("--directory", help="where to write the logs; a temporary one by default")
    arguments = parser.parse_args()
    if arguments.pure:
        key_map._native = None  # type: ignore[assignment]
    codec = CompressionType[arguments.compression.upper()]
    sys.stdout.write("record  distinct  passes       MB/s  for map   CPU s/GB     left\n")
    for record_bytes in arguments.record:
        for distinct in arguments.distinct:
            with tempfile.TemporaryDirectory(prefix="barnabas-bench-", dir=arguments.directory) as directory:
                source = batches(record_bytes, distinct / 100, arguments.megabytes * 1_000_000, codec)
                segments = write_log(Path(directory), source)
                figures = measure(Path(directory), segments)
            sys.stdout.write(f"{record_bytes:6} {distinct:7} % {figures}\n")
            sys.stdout.flush()
    return 0


if __name__ == "__main__":
    sys.exit(main())
