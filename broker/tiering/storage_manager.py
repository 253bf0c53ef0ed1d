"""Copies, reads and deletes remote segments, through the node's I/O process and two caches.

It also checks the store at the start and after a failure, until the check succeeds. So a wrong bucket or an outage is
logged once and with its cause, and `doctor` can show it. Counterpart: RemoteStorageManager and RemoteIndexCache.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from contextlib import suppress
from typing import Final, TypeVar

from broker.environment.environment import Environment
from broker.environment.store_clients import Lane, StoreClient
from broker.tiering.block_cache import BlockCache, SegmentBlocks
from broker.tiering.download_cache import DownloadCache
from broker.tiering.segment_reader import RemoteSlice, SegmentReader
from broker.tiering.store_settings import store_settings
from config.node_config import NodeConfig
from protocol.errors import ApiError
from storage.files import File
from storage.offset_index import OffsetIndex
from storage.remote.errors import StoreAccessError, StoreError, StoreProcessError, StoreUnavailableError
from storage.remote.jobs import DeleteObjects, StoreJob
from storage.remote.segment_format import (
    SegmentIndexes,
    encode_custom_metadata,
    manifest_fields,
    segment_keys,
    segment_name,
)
from storage.remote.segment_jobs import CheckStore, CopySegment, FetchIndexes, LoadedIndex, LoadIndex, VerifySegment
from storage.remote.segment_metadata import RemoteSegment
from storage.time_index import TimeIndex
from storage.time_lookup import TimestampAndOffset
from storage.transaction_index import AbortedTransaction

T = TypeVar("T")

_FIRST_CHECK_DELAY_S: Final = 1.0
_LONGEST_CHECK_DELAY_S: Final = 30.0
_INDEX_OVERHEAD_BYTES: Final = 2048

logger = logging.getLogger(__name__)


class RemoteStorageManager:
    """Its coroutines raise StoreError, and ApiError(CORRUPT_MESSAGE) for a damaged batch."""

    def __init__(
        self, config: NodeConfig, environment: Environment, client: StoreClient, log_dirs: Sequence[str]
    ) -> None:
        """Raises StartupError if the settings describe no store."""
        self.settings = settings = store_settings(config)
        self.last_error: str | None = None
        """Why the latest check of the store failed."""
        self._client = client
        self._executor = environment.executor
        self._blocks = BlockCache(settings, environment, log_dirs, self._run_read)
        self._indexes: DownloadCache[LoadedIndex] = DownloadCache(
            settings.index_cache, environment.clock, lambda index: index.size + _INDEX_OVERHEAD_BYTES
        )
        self._check: asyncio.Task[None] | None = None
        self._check_now = asyncio.Event()
        self._is_checking_enabled = False
        self._may_write = True

    def start(self, *, may_write: bool = True) -> None:
        """Checks the store in the background; without `may_write` by listing instead of writing."""
        self._is_checking_enabled, self._may_write = True, may_write
        self._start_check(0)

    async def close(self) -> None:
        self._is_checking_enabled = False
        if self._check is not None:
            self._check.cancel()
            await asyncio.wait([self._check])
        await self._indexes.close()
        await self._blocks.blocks.close()

    async def copy_segment(self, segment: RemoteSegment, file: File, indexes: SegmentIndexes) -> bytes | None:
        """Uploads a segment, and returns its custom metadata. After a failure, the caller deletes the segment."""
        name, settings = segment_name(segment), self.settings
        job = CopySegment(
            name, segment.size, indexes, manifest_fields(segment), settings.format, settings.upload_bytes_per_second
        )
        stored_bytes = await self._run(job, Lane.COPY, (file,))
        if self.last_error is not None:
            self._check_now.set()
        return encode_custom_metadata(settings.custom_metadata_fields, stored_bytes, settings.location.prefix, name)

    async def delete_segment(self, segment: RemoteSegment) -> None:
        # The manifest goes first, because it marks the segment as complete.
        await self._run(DeleteObjects(segment_keys(segment)[::-1]), Lane.CONTROL)

    async def verify_segment(self, segment: RemoteSegment) -> None:
        """Asks the store itself, never a cache."""
        await self._run(VerifySegment(segment, self.settings.key_pairs), Lane.CONTROL)

    async def fetch_indexes(self, segment: RemoteSegment) -> SegmentIndexes:
        return await self._run_read(FetchIndexes(segment, self.settings.key_pairs))

    async def read(self, segment: RemoteSegment, offset: int, max_bytes: int, end_offset: int) -> RemoteSlice | None:
        """See `SegmentReader.read`."""
        return await (await self._reader(segment)).read(offset, max_bytes, end_offset)

    async def prefetch(self, segment: RemoteSegment) -> None:
        """Downloads the start of a segment that a consumer will read next. A failure is left to that read."""
        with suppress(StoreError, ApiError):
            await self.read(segment, segment.start_offset, 0, segment.end_offset + 1)

    async def aborted_transactions(self, segment: RemoteSegment) -> list[AbortedTransaction]:
        if segment.is_txn_index_empty:
            return []
        entries = (await self._index(segment, "transaction")).entries
        assert isinstance(entries, list)
        return entries

    async def offset_for_timestamp(
        self, segment: RemoteSegment, timestamp: int, start_offset: int, max_decompressed_bytes: int
    ) -> TimestampAndOffset | None:
        time_index = (await self._index(segment, "timestamp")).entries
        assert isinstance(time_index, TimeIndex)
        from_offset = time_index.lookup(timestamp)
        reader = await self._reader(segment)
        return await reader.first_at_or_after(timestamp, from_offset, start_offset, max_decompressed_bytes)

    async def _reader(self, segment: RemoteSegment) -> SegmentReader:
        index = await self._index(segment, "offset")
        assert isinstance(index.entries, OffsetIndex)
        blocks = SegmentBlocks(self._blocks, index.name, index.manifest)
        return SegmentReader(segment, blocks, index.entries, self._executor)

    async def _index(self, segment: RemoteSegment, index_name: str) -> LoadedIndex:
        async def load() -> LoadedIndex:
            job = LoadIndex(segment, index_name, self.settings.key_pairs)
            index = await self._run_read(job)
            if index.damage is not None:
                logger.warning("%s; reads scan the segment instead", index.damage)
            return index

        return await self._indexes.get((segment.id, index_name), load)

    async def _run_read(self, job: StoreJob[T], files: Sequence[File] = ()) -> T:
        try:
            return await self._run(job, Lane.READ, files)
        except StoreProcessError:
            # A new process can repeat the read at once, and the consumer notices nothing.
            return await self._run(job, Lane.READ, files)

    async def _run(self, job: StoreJob[T], lane: Lane, files: Sequence[File] = ()) -> T:
        try:
            return await self._client.run(self.settings.location, job, lane, files)
        except StoreError as error:
            if isinstance(error, StoreAccessError | StoreUnavailableError):
                self._start_check(_FIRST_CHECK_DELAY_S)
            error.args = (self.settings.mask(str(error)),)
            raise

    def _start_check(self, delay_s: float) -> None:
        if self._is_checking_enabled and (self._check is None or self._check.done()):
            self._check = asyncio.create_task(self._check_until_usable(delay_s))

    async def _check_until_usable(self, delay_s: float) -> None:
        settings, is_first = self.settings, not delay_s
        job = CheckStore(f".barnabas-check-{settings.node_id}", settings.key_pairs, self._may_write)
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(delay_s):
                    await self._check_now.wait()
            self._check_now.clear()
            try:
                await self._run(job, Lane.CONTROL)
            except StoreError as error:
                if str(error) != self.last_error:
                    logger.error("Tiered storage cannot copy or read segments: %s", error)
                self.last_error = str(error)
                delay_s = min(max(2 * delay_s, _FIRST_CHECK_DELAY_S), _LONGEST_CHECK_DELAY_S)
                continue
            if is_first or self.last_error is not None:
                logger.info("Tiered storage uses %s", settings.mask(str(settings.location)))
            self.last_error = None
            return
