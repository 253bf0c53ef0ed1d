"""The manifest of a log directory: a checksummed file that lists each log's start offset, segments and segment sizes.

The manifest reveals damage that Kafka's own files do not show: a segment that was deleted together with its indexes, or
a changed digit in a checkpoint. Unnoticed, such damage on a leader would make the followers delete their copies.

The manifest is written with the checkpoints, and lists only synced segments. When the node itself deletes a segment, it
keeps the `.deleted` file until a manifest without that segment is on disk. So if a listed segment has neither a `.log`
nor a `.deleted` file, it is lost. If it is smaller than listed, it has lost its end.

Apache Kafka and older releases do not update the manifest, so it is outdated after they have run on the directory. The
broker epoch reveals this, because every run of a broker gets a new epoch, even under Apache Kafka. The manifest stores
the epoch of the run that wrote it. At startup, the node trusts the manifest only if that epoch is the epoch of the
previous run.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Iterable, Mapping
from typing import Final

import msgspec

from protocol.constants import NO_EPOCH
from protocol.extensions.files import SEGMENT_MANIFEST
from protocol.ids import TopicPartition, Uuid
from protocol.records.crc import crc32c
from storage.checkpoints import CLEAN_SHUTDOWN, decode_clean_shutdown
from storage.damage.state import LostStart
from storage.damage.unconfirmed_tail import UnconfirmedTail
from storage.damage.unreadable import read_whole_file
from storage.files import Files, ReadableFiles
from storage.segment import DELETED, LOG, REPLACED, SWAP, file_name

logger = logging.getLogger(__name__)

_CRC_BYTES: Final = 4


class LogManifest(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One log's entry in the manifest, the file that lists the segments in a log directory. The entry has the log's
    synced segments, start offset and known damage.

    Each segment is identified by its base offset. A later release may add fields only at the end of this class, and
    they must have defaults.
    """

    topic_id: Uuid | None = None
    start_offset: int = 0
    """A copy of this log's entry in the file log-start-offset-checkpoint, or 0 if that file has no entry for this log.

    A log normally has no entry if it starts at the base offset of its first segment. The segment's file name already
    shows that offset.
    """
    segments: tuple[int, ...] = ()
    with_aborts: tuple[int, ...] = ()
    with_holes: tuple[int, ...] = ()
    without_end: tuple[int, ...] = ()
    """The base offsets of the segments that have lost their last batches. The manifest has to store this, because the
    rest of such a file looks intact.
    """
    replay_offset: int | None = None
    is_being_merged: bool = False
    """Whether a repair was merging another replica's batches into the log when this entry was written
    (`DamageState.is_being_merged`).
    """
    epochs_checksum: int | None = None
    """The checksum of the log's leader epochs, or None if the log was still open when this entry was written."""
    sizes: tuple[tuple[int, int], ...] = ()
    """The base offset and the size in bytes of each closed and synced segment."""
    unconfirmed_tail: UnconfirmedTail | None = None
    lost_start: LostStart | None = None
    producers_gap_end: int = 0
    confirmed_producers: Mapping[int, int] = {}
    """The producers that are known to have lost no batches in a later offset gap. Maps each producer id to the last
    offset of the producer's last batch in this log.

    For example, a producer's last batch ends at offset 90, and the offsets 100 to 199 are missing from the log. The
    producer may have written more batches at the missing offsets. Once a comparison with another replica has ruled that
    out, the producer is listed here with the offset 90.

    This is a saved copy of `ProducerState.confirmed_offsets`.
    """
    tombstones_due_ms: int | None = None
    """The time by which all tombstones in the compacted part of the log will have expired; 0 if there are none, and
    None if unknown.
    """

    def without_deleted(self, names: Collection[str]) -> LogManifest:
        """Returns a copy of this entry, without the segments that were being deleted or replaced.

        The node may have stopped in the middle of that work. Such segments must not be reported as lost.

        `names` are the file names in the log's folder.
        """
        is_swapping = any(name.endswith(SWAP) for name in names)
        replaced = {name.partition(".")[0] + LOG for name in names if name.endswith(REPLACED)}

        def is_changed(base_offset: int) -> bool:
            log = file_name(base_offset, LOG)
            return is_swapping or log + DELETED in names or (log in names and log in replaced)

        def keep(segments: tuple[int, ...]) -> tuple[int, ...]:
            return tuple(each for each in segments if not is_changed(each))

        return msgspec.structs.replace(
            self,
            segments=keep(self.segments),
            with_aborts=keep(self.with_aborts),
            without_end=keep(self.without_end),
            sizes=tuple(each for each in self.sizes if not is_changed(each[0])),
        )


def is_shutdown_marker_outdated(files: ReadableFiles, directory: str) -> bool:
    """Whether the broker has run again since the directory's clean shutdown marker was written. The marker must exist.

    For example, an operator copies a stopped node's directory, including the marker. Later the operator updates the
    copy while the node is running. The copy now has logs that were not closed cleanly, but still has the old marker.
    """
    epoch = read_shutdown_epoch(files, directory)
    return epoch is not None and 0 <= epoch < read_manifest(files, directory)[0]


def read_shutdown_epoch(files: ReadableFiles, directory: str) -> int | None:
    """Returns the broker epoch in the clean shutdown marker, which must exist, or None if the marker is invalid."""
    return decode_clean_shutdown(read_whole_file(files, f"{directory}/{CLEAN_SHUTDOWN}"))


def read_manifest(files: ReadableFiles, directory: str) -> tuple[int, dict[TopicPartition, LogManifest]]:
    """Reads a log directory's manifest, and returns the broker epoch at which it was written, and the entry of each
    log.

    A missing or damaged file counts as empty.
    """
    path = f"{directory}/{SEGMENT_MANIFEST}"
    if not files.exists(path):
        return NO_EPOCH, {}
    data = read_whole_file(files, path)
    body = data[_CRC_BYTES:]
    if not body or crc32c(body) != int.from_bytes(data[:_CRC_BYTES]):
        logger.warning("%s does not match its checksum, and will be rewritten", path)
        return NO_EPOCH, {}
    return msgspec.msgpack.decode(body, type=tuple[int, dict[TopicPartition, LogManifest]])


def write_manifest(files: Files, directory: str, broker_epoch: int, logs: Mapping[TopicPartition, LogManifest]) -> None:
    """Writes a log directory's manifest.

    If the write fails, this removes the old manifest, because a stale manifest would report false losses.
    """
    path = f"{directory}/{SEGMENT_MANIFEST}"
    if logs:
        body = msgspec.msgpack.encode((broker_epoch, logs))
        try:
            return files.write_atomically(path, crc32c(body).to_bytes(_CRC_BYTES) + body)
        except OSError as error:
            logger.debug("%s cannot be written: %s", path, error)  # The checkpoints report the disk's trouble.
    if files.exists(path):
        files.remove(path)
        files.sync_dir(directory)


def forget_logs(files: Files, directory: str, names: Iterable[TopicPartition]) -> None:
    """Removes these logs from a directory's manifest. Tools call this when they change the logs of a stopped node."""
    broker_epoch, logs = read_manifest(files, directory)
    if [logs.pop(name) for name in names if name in logs]:
        write_manifest(files, directory, broker_epoch, logs)
