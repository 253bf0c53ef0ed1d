"""The peak memory of `backup verify --all`: `python -m bench.backup_verify FOLDER [--last-hours H]`.

FOLDER has the points of `bench.backup_growth`. Their decoding, the planning of the reads and the threads are real. The
data objects are terabytes, so they are only listed, and their batches are not checked. Of every 10,000 reads, 100 in a
row fill buffers of their true size; the others share one buffer.
"""

from __future__ import annotations

import argparse
import resource
import sys
import time
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from typing import Final, cast
from unittest.mock import patch

from msgspec.structs import replace

from bench.backup_growth import METADATA_KEY, POINTS_PER_HOUR, TOPIC
from protocol.wire import Buffer
from restore.damage import RangeContent
from restore.point_run import EncodedPoint
from restore.store_access import concurrent_map, release_large_buffers_at_once
from restore.verification import verify
from storage.backup.chain import Chain
from storage.backup.points import DATA, METADATA, POINTS, number_of
from storage.remote.object_store import ObjectInfo, ObjectStore
from tests.unit.restore.backups import BackupBuilder

READS_PER_SERIES: Final = 10_000
FILLED_READS: Final = 100


class StoreOfPoints:
    def __init__(self, folder: Path, partitions: int) -> None:
        self._folder = folder
        builder = BackupBuilder()
        builder.topic(TOPIC, partitions)
        builder.point()
        self._metadata = builder.store.get(next(builder.store.list(METADATA)).key)
        self._shared = memoryview(bytes(64 << 20))
        self._reads = count()

    def get(self, key: str) -> bytes:
        return self._metadata if key == METADATA_KEY else (self._folder / key).read_bytes()

    def get_range(self, key: str, position: int, size: int) -> Buffer:
        return b"x" * size if next(self._reads) % READS_PER_SERIES < FILLED_READS else self._shared[:size]

    def list(self, prefix: str = "", start_after: str = "") -> Iterator[ObjectInfo]:
        keys = sorted(POINTS + each.name for each in (self._folder / POINTS).iterdir())
        if prefix == POINTS:
            yield from (ObjectInfo(key, 0, 0) for key in keys if key > start_after)
        elif prefix == DATA:
            chain = Chain(cast(ObjectStore, self))
            for number in range(1, len(keys) + 1):
                sizes = EncodedPoint(chain, number).object_sizes
                yield from (ObjectInfo(key, size, 0) for key, size in sizes.items() if number_of(key) == number)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.backup_verify", description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--partitions", type=int, default=1000)
    parser.add_argument("--last-hours", type=int, help="as if the earlier points had expired, but not their objects")
    options = parser.parse_args()
    store, begun_s = cast(ObjectStore, StoreOfPoints(options.folder, options.partitions)), time.process_time()
    latest = Chain(store).latest()
    assert latest is not None
    if options.last_hours is not None:
        latest = replace(latest, oldest=max(latest.number - options.last_hours * POINTS_PER_HOUR + 1, 1))
    release_large_buffers_at_once()
    with patch("restore.source.checked_range", lambda _, data: RangeContent(data)):
        result = verify(store, latest, None, map_function=concurrent_map)
    assert not result.problems, result.problems[:3]
    peak_mb = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1000
    sys.stdout.write(
        f"{result.points_count} points, {result.objects_count} objects, {result.bytes_read / 1e9:.0f} GB of reads: "
        f"peak memory {peak_mb:.0f} MB, {time.process_time() - begun_s:.0f} CPU s\n"
    )


if __name__ == "__main__":
    main()
