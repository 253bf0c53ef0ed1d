"""The disk cache of remote segments. It holds decompressed and decrypted blocks of one or a few megabytes each.

Each block is a file without a name, on the disk of a log directory. This has three benefits:

- Responses can use `sendfile`.
- An evicted block stays readable for responses that still use it.
- A crash leaves nothing to clean up.

Most remote data is read once, by a consumer that replays a topic. So once a consumer has read past a block, the block
is soon evicted, usually before the kernel has written it to the disk. A block that is downloaded a second time is
evidently read more than once. Such a block stays for as long as there is room (the 2Q policy).

By default, blocks are downloaded up to 8 MiB ahead of a consumer.

A cache with a small configured size works differently:

- From 8 KiB to 16 MiB, the cache uses smaller blocks, and so makes more requests to the object store.
- Below 8 KiB (for example 0), the blocks would be too small to be useful. So the cache exceeds its configured size: it
  keeps one full-size block, and serves one read at a time.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final, NamedTuple

from broker.environment.environment import Environment
from broker.environment.errors import StartupError
from broker.tiering.download_cache import DownloadCache
from broker.tiering.store_settings import StoreSettings
from storage.files import File
from storage.remote.errors import LocalFileError
from storage.remote.manifest import Manifest
from storage.remote.segment_jobs import DownloadRange

_TEMPORARY_NAME: Final = ".remote-block-{node_id}.tmp"
_FREE_SPACE_SHARE: Final = 4
"""The cache may use at most the available disk space divided by this number. The available space is the free space plus
the cache's current size.
"""
_HELD_SHARE: Final = 0.5
"""The maximum fraction of the cache that reads from remote storage may reserve.

A read reserves space when it starts, and releases the space once a fetch has used the result. The rest of the cache is
for the blocks that consumers will need for their next fetches.
"""
PASSED_BLOCKS: Final = 8
"""How many blocks stay cached after a consumer has read past them, so that other consumers close behind it can use
them.
"""


_BlockKey = tuple[str, int]
"""Identifies a cached block: the remote segment's name, and the block's number within that segment."""


class Block(NamedTuple):
    file: File
    size: int
    directory: str


class SegmentBlocks:
    """Access to the blocks of one remote segment, through the block cache."""

    __slots__ = ("_cache", "_manifest", "block_bytes", "name", "size")

    def __init__(self, cache: BlockCache, name: str, manifest: Manifest) -> None:
        self._cache = cache
        self._manifest = manifest
        self.name = name
        self.size = manifest.size
        wanted, chunk_bytes = cache.settings.block_bytes, manifest.chunk_bytes
        self.block_bytes = wanted if manifest.is_plain else max(1, wanted // chunk_bytes) * chunk_bytes

    def cached(self, number: int) -> Block | None:
        return self._cache.blocks.cached((self.name, number))

    async def get(self, number: int) -> Block:
        return await self._cache.blocks.get((self.name, number), partial(self._download, number))

    def read_ahead(self, first: int) -> None:
        """Starts downloading the segment's next blocks, from block number `first` on, before a consumer asks for them.
        Stops early if reading ahead would delay other downloads.
        """
        blocks = self._cache.blocks
        # Blocks that are evicted before they are read would be downloaded twice.
        size = min(self._cache.settings.read_ahead_bytes, blocks.limits.max_bytes // 4)
        start = first * self.block_bytes
        for position in range(start, min(start + size, self.size), self.block_bytes):
            if self._cache.is_contended or blocks.download_count >= self._cache.parallel_downloads():
                return
            number = position // self.block_bytes
            blocks.prefetch((self.name, number), partial(self._download, number))

    def mark_passed(self, position: int) -> None:
        """Notes that a consumer no longer needs the blocks that end at or before `position`."""
        end = -(-position // self.block_bytes) if position == self.size else position // self.block_bytes
        first = end
        while first > 0 and self._cache.is_new((self.name, first - 1)):
            first -= 1
        for number in range(first, end):
            self._cache.mark_passed((self.name, number))

    async def _download(self, number: int) -> Block:
        position = number * self.block_bytes
        size = min(self.block_bytes, self.size - position)
        job = DownloadRange.of(self.name, self._manifest, position, size, self._cache.settings.key_pairs)
        return await self._cache.download(job)


class BlockCache:
    def __init__(
        self,
        settings: StoreSettings,
        environment: Environment,
        directories: Sequence[str],
        run_download: Callable[[DownloadRange, Sequence[File]], Awaitable[None]],
        parallel_downloads: Callable[[], int],
    ) -> None:
        """Creates an empty cache. Raises StartupError if its configured folder cannot be used."""
        self.settings = settings
        self.parallel_downloads = parallel_downloads
        self.is_contended = False
        """Whether reads are waiting for cache space. No blocks are downloaded in advance then, because they would be
        evicted before they are read.
        """
        self._files = environment.files
        self._directories = [settings.cache_path] if settings.cache_path else list(directories)
        self._run_download = run_download
        # One thread, so that all files can be created under one name.
        self._lane = environment.executor.lane("remote-cache")
        self.blocks: DownloadCache[Block] = DownloadCache(
            settings.block_cache, environment.clock, lambda block: block.size, self._dispose
        )
        self._passed: deque[_BlockKey] = deque()
        self._ever_passed: OrderedDict[_BlockKey, None] = OrderedDict()
        if settings.cache_path:
            try:
                self._create_file(self._directories)[0].close()
            except LocalFileError as error:
                raise StartupError(f"rsm.config.fetch.chunk.cache.path: {error}") from None

    def can_hold(self, size: int) -> bool:
        """Whether another read may reserve `size` bytes of the cache. The result is always True if nothing is reserved
        yet.
        """
        held, limits = self.blocks.reserved_bytes, self.blocks.limits
        max_bytes = min(limits.max_bytes, limits.max_entries * self.settings.block_bytes)
        return not held or held + size <= max_bytes * _HELD_SHARE

    def hold(self, size: int) -> None:
        """Reserves `size` bytes of the cache for a read, evicting blocks if necessary. A negative size releases
        reserved bytes.
        """
        self.blocks.reserved_bytes += size
        if size > 0:
            self.blocks.trim()

    def is_new(self, key: _BlockKey) -> bool:
        """Whether the block is cached but, as far as is known, no consumer has finished reading it."""
        return key in self.blocks and key not in self._ever_passed

    def mark_passed(self, key: _BlockKey) -> None:
        self._passed.append(key)
        if len(self._passed) > PASSED_BLOCKS:
            self.blocks.evict(self._passed.popleft())
        self._ever_passed[key] = None
        if len(self._ever_passed) > self.blocks.limits.max_entries:
            self._ever_passed.popitem(last=False)

    def _dispose(self, blocks: list[Block]) -> None:
        # Closing the last descriptor frees the file's pages, which takes too long for the event loop.
        self._lane.run(blocks.clear)

    async def download(self, job: DownloadRange) -> Block:
        file, directory, free_bytes = await self._lane.run(self._create_file, tuple(self._directories))
        max_bytes = min(self.settings.block_cache.max_bytes, (free_bytes + self.blocks.size) // _FREE_SPACE_SHARE)
        self.blocks.limits = self.blocks.limits._replace(max_bytes=max_bytes)
        self.blocks.trim()
        try:
            await self._run_download(job, (file,))
        except LocalFileError:
            # The disk is full or broken, so the next download tries another.
            self._directories.sort(key=directory.__eq__)
            raise
        return Block(file, job.size, directory)

    def _create_file(self, directories: Sequence[str]) -> tuple[File, str, int]:
        problems = []
        for directory in directories:
            path = f"{directory}/{_TEMPORARY_NAME.format(node_id=self.settings.node_id)}"
            try:
                file = self._files.open(path, create=True)
                self._files.remove(path)
                return file, directory, self._files.disk_usage(directory)[1]
            except OSError as error:
                problems.append(f"{directory}: {error.strerror}")
        raise LocalFileError(f"cannot create a file for the cache of remote segments in {'; '.join(problems)}")
