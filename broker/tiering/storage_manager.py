"""Copies, reads and deletes remote segments, through the node's I/O process and two caches.

It also checks the object store's health at startup and after a failure. The check is repeated until it succeeds. So a
wrong bucket or an outage is logged once, with its cause, and `doctor` can show it.

A request to the store is retried if it fails, or if its connection is idle for 30 seconds
(`rsm.config.storage.s3.api.call.attempt.timeout`). Only idle time counts, so an upload can finish on a slow link. If
one part of a multipart upload fails, only that part is retried, not the whole segment.

Limits:

- Outside of Linux, an upload that hangs is retried only after 22 minutes.
- The memory of the I/O process grows with `remote.log.reader.threads` and `rsm.config.chunk.size`. Compression and
  encryption also increase it.
- MinIO, and a folder that is used as the store, refuse topic names of over 232 characters.

Counterpart: RemoteStorageManager and RemoteIndexCache.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from broker.environment.environment import Environment
from broker.environment.store_clients import CONCURRENCY, Lane, StoreClient
from broker.tiering.block_cache import BlockCache, SegmentBlocks
from broker.tiering.concurrency_limit import ConcurrencyLimit
from broker.tiering.download_cache import DownloadCache
from broker.tiering.segment_reader import RemoteSlice, SegmentReader
from broker.tiering.store_settings import store_settings
from common.backoff import Backoff
from config.node_config import NodeConfig
from protocol.errors import ApiError
from storage.files import File
from storage.offset_index import OffsetIndex
from storage.remote.errors import (
    CorruptObjectError,
    ObjectNotFoundError,
    StoreAccessError,
    StoreError,
    StoreProcessError,
    StoreUnavailableError,
)
from storage.remote.jobs import DeleteObjects, GetObject, PutObject, StoreJob
from storage.remote.log_continuation import FindCopyDamage
from storage.remote.segment_format import (
    SegmentIndexes,
    encode_custom_metadata,
    manifest_fields,
    segment_keys,
    segment_name,
)
from storage.remote.segment_jobs import CheckStore, CopySegment, FetchIndexes, LoadedIndex, LoadIndex, VerifySegment
from storage.remote.segment_metadata import RemoteSegment
from storage.remote.upload_pacer import LimitUploads
from storage.time_index import TimeIndex
from storage.time_lookup import TimestampAndOffset
from storage.transaction_index import AbortedTransaction, TransactionIndex

_FIRST_CHECK_DELAY_S: Final = 1.0
_LONGEST_CHECK_DELAY_S: Final = 10.0
_INDEX_OVERHEAD_BYTES: Final = 2048

logger = logging.getLogger(__name__)


class RemoteStorageManager:
    """Copies, reads and deletes remote segments. Its coroutines raise StoreError if the object store fails, and
    ApiError(CORRUPT_MESSAGE) for a damaged batch.
    """

    def __init__(
        self, config: Callable[[], NodeConfig], environment: Environment, client: StoreClient, log_dirs: Sequence[str]
    ) -> None:
        """Sets up access to the object store. `config` returns the current settings. Raises StartupError if the store's
        settings are missing or invalid.
        """
        self._config = config
        self.settings = settings = store_settings(config())
        self.last_error: str | None = None
        """Why the latest health check of the object store failed, or None if it did not fail."""
        self.is_usable = True
        """Whether the last health check could write to the object store and read from it. If False, no segment is
        copied, because the copy would fail and leave a useless entry in the remote log metadata.
        """
        self.on_usable: Callable[[], None] = lambda: None
        self.on_missing_object: Callable[[], None] = lambda: None
        self._client = client
        self._executor = environment.executor
        self._downloads = ConcurrencyLimit(lambda: min(config().remote_log_reader_threads, CONCURRENCY[Lane.READ]))
        self.block_cache = BlockCache(settings, environment, log_dirs, self._run_read, self._downloads.size)
        self._running_copies = 0
        self._sent_upload_limit = 0
        self._indexes: DownloadCache[LoadedIndex] = DownloadCache(
            settings.index_cache, environment.clock, lambda index: index.size + _INDEX_OVERHEAD_BYTES
        )
        self._check: asyncio.Task[None] | None = None
        self._is_checking_enabled = False
        self._may_write = True

    def start(self, *, may_write: bool) -> None:
        """Starts the health check of the object store in the background. The check normally writes an object. If
        `may_write` is False, it lists objects instead.
        """
        self._is_checking_enabled, self._may_write = True, may_write
        self._start_check(0)

    async def close(self) -> None:
        self._is_checking_enabled = False
        if self._check is not None:
            self._check.cancel()
            await asyncio.wait([self._check])
        await self._indexes.close()
        await self.block_cache.blocks.close()

    @property
    def _upload_limit(self) -> int:
        limit = self._config().remote_log_manager_copy_max_bytes_per_second
        return min(limit, self.settings.upload_bytes_per_second or limit)

    async def update_upload_limit(self) -> None:
        """Applies a changed upload rate limit to the segment copies that are already running, since a copy may last for
        hours.
        """
        if self._running_copies and self._sent_upload_limit != (limit := self._upload_limit):
            with suppress(StoreError):
                await self._run(LimitUploads(limit), Lane.CONTROL)
                self._sent_upload_limit = limit

    async def copy_segment(self, segment: RemoteSegment, source: File | bytes, indexes: SegmentIndexes) -> bytes | None:
        """Uploads a segment, and returns the custom metadata to store in the segment's remote log metadata. If the
        upload fails, the caller must delete the partly uploaded remote segment.
        """
        name, settings = segment_name(segment), self.settings
        content, files = (source, ()) if isinstance(source, bytes) else (None, (source,))
        fields = manifest_fields(segment)
        job = CopySegment(name, segment.size, indexes, fields, settings.format, self._upload_limit, content)
        # The job may wait for its turn, and then set a limit that is outdated.
        self._sent_upload_limit = 0 if self._running_copies else job.max_bytes_per_second
        self._running_copies += 1
        try:
            stored_bytes = await self._run(job, Lane.COPY, files)
        finally:
            self._running_copies -= 1
            self._sent_upload_limit = 0
        return encode_custom_metadata(settings.custom_metadata_fields, stored_bytes, settings.location.prefix, name)

    async def delete_segment(self, segment: RemoteSegment) -> None:
        # The manifest goes first, because it marks the segment as complete.
        await self._run(DeleteObjects(segment_keys(segment)[::-1]), Lane.CONTROL)

    async def verify_segment(self, segment: RemoteSegment) -> None:
        """Checks a remote segment's objects in the store itself, bypassing the caches. Raises StoreError if the check
        fails.
        """
        await self._run(VerifySegment(segment, self.settings.key_pairs), Lane.CONTROL)

    async def find_copy_damage(self, segment: RemoteSegment) -> str:
        return self.settings.mask(await self._run(FindCopyDamage(segment, self.settings.key_pairs), Lane.CONTROL))

    async def read_object(self, key: str) -> bytes:
        return await self._run(GetObject(key), Lane.CONTROL)

    async def write_object(self, key: str, data: bytes) -> None:
        await self._run(PutObject(key, data), Lane.CONTROL)

    async def fetch_indexes(self, segment: RemoteSegment) -> SegmentIndexes:
        return await self._run_read(FetchIndexes(segment, self.settings.key_pairs))

    async def read(self, segment: RemoteSegment, offset: int, max_bytes: int, end_offset: int) -> RemoteSlice | None:
        """Reads whole batches of a remote segment from `offset` on, as `SegmentReader.read` does. If the segment's
        offset index points to a damaged batch, the segment is scanned from its start instead.
        """
        reader = await self._reader(segment)
        try:
            return await reader.read(offset, max_bytes, end_offset)
        except ApiError, CorruptObjectError:
            # No checksum covers the index, so it may have led into the middle of a batch.
            return await reader.without_index().read(offset, max_bytes, end_offset)

    async def prefetch(self, segment: RemoteSegment) -> None:
        """Downloads the start of a segment that a consumer will read next. Errors are ignored, because the consumer's
        own read will report them.
        """
        with suppress(StoreError, ApiError):
            await self.read(segment, segment.start_offset, 0, segment.end_offset + 1)

    async def aborted_transactions(self, segment: RemoteSegment) -> Sequence[AbortedTransaction]:
        if segment.is_txn_index_empty:
            return []
        entries = (await self._index(segment, "transaction")).entries
        assert isinstance(entries, TransactionIndex)
        return entries

    async def offset_for_timestamp(
        self, segment: RemoteSegment, timestamp: int, start_offset: int, max_decompressed_bytes: int
    ) -> TimestampAndOffset | None:
        time_index = (await self._index(segment, "timestamp")).entries
        assert isinstance(time_index, TimeIndex)
        from_offset = time_index.lookup(timestamp)
        reader = await self._reader(segment)
        return await reader.first_at_or_after(timestamp, from_offset, start_offset, max_decompressed_bytes)

    async def largest_timestamp(self, segment: RemoteSegment, start_offset: int, end_offset: int, limit: int) -> int:
        """Returns the largest timestamp of the segment's records from `start_offset` up to `end_offset` (exclusive).

        The search may have to decompress a batch. `limit` is the maximum size of that batch after decompression, in
        bytes.
        """
        if start_offset <= segment.start_offset and end_offset > segment.end_offset:
            return segment.max_timestamp_ms
        return await (await self._reader(segment)).largest_timestamp(start_offset, end_offset, limit)

    async def _reader(self, segment: RemoteSegment) -> SegmentReader:
        index = await self._index(segment, "offset")
        assert isinstance(index.entries, OffsetIndex)
        blocks = SegmentBlocks(self.block_cache, index.name, index.manifest)
        return SegmentReader(segment, blocks, index.entries, self._executor)

    async def _index(self, segment: RemoteSegment, index_name: str) -> LoadedIndex:
        async def load() -> LoadedIndex:
            job = LoadIndex(segment, index_name, self.settings.key_pairs)
            index = await self._run_read(job)
            if index.damage is not None:
                logger.warning("%s; reads scan the segment instead", index.damage)
            return index

        return await self._indexes.get((segment.id, index_name), load)

    async def _run_read[T](self, job: StoreJob[T], files: Sequence[File] = ()) -> T:
        async with self._downloads:
            try:
                return await self._run(job, Lane.READ, files)
            except StoreProcessError:
                # A new process can repeat the read at once, and the consumer notices nothing.
                return await self._run(job, Lane.READ, files)

    async def _run[T](self, job: StoreJob[T], lane: Lane, files: Sequence[File] = ()) -> T:
        try:
            return await self._client.run(self.settings.location, job, lane, files)
        except StoreError as error:
            if isinstance(error, StoreAccessError | StoreUnavailableError):
                self._start_check(_FIRST_CHECK_DELAY_S)
            elif isinstance(error, ObjectNotFoundError):
                self.on_missing_object()
            error.args = (self.settings.mask(str(error)),)
            raise

    def _start_check(self, delay_s: float) -> None:
        if self._is_checking_enabled and (self._check is None or self._check.done()):
            self._check = asyncio.create_task(self._check_until_usable(delay_s))

    async def _check_until_usable(self, delay_s: float) -> None:
        settings, is_first = self.settings, not delay_s
        job = CheckStore(f".barnabas-check-{settings.node_id}", settings.key_pairs, self._may_write)
        backoff = Backoff(max(2 * delay_s, _FIRST_CHECK_DELAY_S), _LONGEST_CHECK_DELAY_S)
        while True:
            await asyncio.sleep(delay_s)
            was_usable = self.is_usable
            try:
                problem, self.is_usable = await self._run(job, Lane.CONTROL), True
            except StoreError as error:
                problem, self.is_usable = str(error), False
            if self.is_usable and not was_usable:
                self.on_usable()
            if problem is None:
                break
            if (problem := settings.mask(problem)) != self.last_error:
                activity = "delete" if self.is_usable else "copy or read"
                logger.error("Tiered storage cannot %s segments: %s", activity, problem)
            self.last_error = problem
            delay_s = backoff.next_delay()
        if is_first or self.last_error is not None:
            logger.info("Tiered storage uses %s", settings.mask(str(settings.location)))
        self.last_error = None
