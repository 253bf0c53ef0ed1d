"""Reads the records of a remote segment like a file."""

from __future__ import annotations

from functools import partial
from typing import Final, cast

from protocol.wire import Buffer
from restore.point_run import MapFunction
from storage.files import File
from storage.remote.errors import DamagedCopyError
from storage.remote.object_store import ObjectStore
from storage.remote.segment_format import KeyPair, segment_name
from storage.remote.segment_jobs import DownloadRange, read_manifest
from storage.remote.segment_metadata import RemoteSegment

BLOCK_BYTES: Final = 8 << 20
_BLOCKS_KEPT: Final = 2


class RemoteSegmentReader:
    """Reads a remote segment at any byte position. For sequential reads, it downloads blocks in advance.

    A block that is missing or cannot be decoded reads as zeros, and sets `problem`. Reads raise StoreError if the store
    itself fails.
    """

    def __init__(
        self, store: ObjectStore, segment: RemoteSegment, key_pairs: tuple[KeyPair, ...], map_function: MapFunction
    ) -> None:
        manifest = read_manifest(store, segment)
        chunk_bytes = 1 if manifest.is_plain else manifest.chunk_bytes
        self.problem = ""
        self._step = step = max(BLOCK_BYTES // chunk_bytes, 1) * chunk_bytes
        self._size = manifest.size
        self._jobs = [
            DownloadRange.of(segment_name(segment), manifest, position, min(step, manifest.size - position), key_pairs)
            for position in range(0, manifest.size, step)
        ]
        self._download = partial(_download_block, store)
        self._ahead = map_function(self._download, self._jobs)
        self._next_number = 0
        self._blocks: dict[int, bytes] = {}

    def pread(self, size: int, position: int) -> bytes:
        end, step = min(position + size, self._size), self._step
        numbers = range(position // step, -(-end // step))
        return b"".join(self._block(each)[max(position - each * step, 0) : end - each * step] for each in numbers)

    def _block(self, number: int) -> bytes:
        if number not in self._blocks:
            if number == self._next_number:
                self._next_number += 1
                data, problem = next(self._ahead)
            else:
                data, problem = self._download(self._jobs[number])
            self.problem = self.problem or problem
            self._blocks[number] = data
            if len(self._blocks) > _BLOCKS_KEPT:
                del self._blocks[next(iter(self._blocks))]
        return self._blocks[number]


class _BlockBuffer:
    """An in-memory substitute for the file into which a download job writes. It supports only appending."""

    def __init__(self) -> None:
        self.parts: list[Buffer] = []

    def pwritev(self, buffers: list[Buffer], offset: int) -> int:
        self.parts += buffers
        return sum(map(len, buffers))


def _download_block(store: ObjectStore, job: DownloadRange) -> tuple[bytes, str]:
    block, problem = _BlockBuffer(), ""
    try:
        job.run(store, [cast(File, block)])
    except DamagedCopyError as error:
        problem = str(error)
    return b"".join(block.parts).ljust(job.size, b"\0"), problem
