"""Decides when a snapshot of the metadata is due, and writes it.

`SnapshotGenerator` is a metadata publisher, so it sees each new metadata image. A snapshot is due when enough bytes of
the log have been replayed since the last snapshot, or enough time has passed. The generator then writes the image that
was just published, pausing regularly so that other tasks can run. A snapshot must end at a batch boundary, so an image
whose last record is in the middle of a batch is skipped. One snapshot is written at a time. Raft deletes the part of
the log that a snapshot covers.

Counterpart: SnapshotGenerator, SnapshotEmitter (KIP-630, KIP-876).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from itertools import islice
from typing import Protocol

from broker.environment.environment import Clock
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage
from broker.metadata.image_records import VersionedRecord, image_records
from broker.metadata.publishers import LoaderManifest
from protocol.ids import OffsetAndEpoch
from storage.failures import TransientStorageError

logger = logging.getLogger(__name__)

RECORDS_IN_A_SLICE = 256


class SnapshotFile(Protocol):
    def append(self, records: Sequence[VersionedRecord]) -> None: ...
    async def freeze(self) -> None: ...
    def close(self) -> None: ...


class SnapshotStore(Protocol):
    def create_snapshot(self, snapshot_id: OffsetAndEpoch, timestamp: int) -> SnapshotFile | None:
        """Starts a new snapshot file, and returns it.

        Returns None in three cases: the snapshot already exists, its offset is below the log start offset, or the log
        is damaged at its offset.
        """
        ...


class SnapshotGenerator:
    def __init__(
        self,
        store: SnapshotStore,
        clock: Clock,
        on_fault: Callable[[Exception], None],
        *,
        max_bytes_between_snapshots: int,
        max_interval_s: float,
    ) -> None:
        """Creates the generator. If `max_interval_s` is 0, only the log's growth triggers snapshots."""
        self._store = store
        self._clock = clock
        self._on_fault = on_fault
        self._max_bytes = max_bytes_between_snapshots
        self._max_interval_s = max_interval_s
        self._size_bytes = 0
        self._last_s = clock.monotonic()
        self._task: asyncio.Task[None] | None = None

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        if manifest.is_snapshot:
            self._reset_counters()
        self._size_bytes += manifest.size_bytes
        if (reason := self._reason()) is not None:
            self.begin(image, reason)

    def begin(self, image: MetadataImage, reason: str) -> None:
        """Starts writing a snapshot of the image. Does nothing if another snapshot is being written, or if the image's
        last record is in the middle of a batch."""
        if self._task is None and image.provenance.is_batch_aligned:
            self._reset_counters()
            logger.info("Writing a snapshot of the metadata up to offset %d: %s.", image.offset, reason)
            self._task = asyncio.get_running_loop().create_task(self._write(image))

    @property
    def is_writing(self) -> bool:
        return self._task is not None

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    def _reset_counters(self) -> None:
        self._size_bytes = 0
        self._last_s = self._clock.monotonic()

    def _reason(self) -> str | None:
        if self._size_bytes >= self._max_bytes:
            return f"{self._size_bytes} bytes of log were written since the last one"
        elapsed_s = self._clock.monotonic() - self._last_s
        if self._max_interval_s > 0 and elapsed_s >= self._max_interval_s:
            return f"the last is {elapsed_s / 60:.0f} minute(s) old"
        return None

    async def _write(self, image: MetadataImage) -> None:
        try:
            snapshot = self._store.create_snapshot(image.provenance.snapshot_id, image.provenance.append_timestamp_ms)
            if snapshot is not None:
                await write_image(image, snapshot)
        except TransientStorageError as error:
            logger.warning("The snapshot failed; the next one replaces it: %s", error)
        except Exception as error:
            self._on_fault(error)
        finally:
            self._task = None


async def write_image(image: MetadataImage, snapshot: SnapshotFile) -> None:
    """Writes the image to `snapshot` as records, pausing regularly so that other tasks can run. If the writing does not
    finish, the partial snapshot is discarded."""
    records = image_records(image)
    try:
        while part := list(islice(records, RECORDS_IN_A_SLICE)):
            snapshot.append(part)
            await asyncio.sleep(0)
        await snapshot.freeze()
    finally:
        snapshot.close()
