"""Helpers for `Log.open`: the topic id, the leader epochs, and the segment roll jitter."""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence

from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.ids import Uuid, uuid_to_string
from storage import checkpoints
from storage.damage.unreadable import read_whole_file, require_readable_folder
from storage.failures import CorruptLogError
from storage.files import Files
from storage.leader_epochs import LeaderEpochs
from storage.leftovers import base_offsets_of
from storage.log_config import LogConfig
from storage.segment import Segment

logger = logging.getLogger(__name__)


RandRange = Callable[[int, int], int]


def draw_jitter_ms(config: LogConfig, randrange: RandRange | None) -> int:
    """Returns how much earlier than `segment.ms` a segment rolls. The time is random, so that logs that were created
    together do not all roll together.
    """
    limit = min(config.segment_jitter_ms, config.segment_ms)
    return 0 if randrange is None or limit <= 0 else randrange(0, limit)


def write_topic_id(files: Files, directory: str, topic_id: Uuid) -> None:
    """Writes `partition.metadata` for a new log, without syncing it.

    The log's first flush syncs the file. Until then, a power failure may leave the file missing or incomplete.
    """
    files.write_bytes(topic_id_path(directory), checkpoints.encode_partition_metadata(topic_id))


def topic_id_path(directory: str) -> str:
    return f"{directory}/{checkpoints.PARTITION_METADATA}"


def ensure_topic_id(files: Files, directory: str, topic_id: Uuid | None) -> Uuid | None:
    """Returns the topic id in `partition.metadata`, writing `topic_id` there first if the file is missing or torn.

    Raises ApiError(INCONSISTENT_TOPIC_ID) if the file has a different id.
    """
    path = topic_id_path(directory)
    try:
        data = read_whole_file(files, path)
    except FileNotFoundError:
        data = b""
    try:
        known = checkpoints.decode_partition_metadata(data)
    except DecodeError as e:
        if not checkpoints.is_torn_partition_metadata(data):
            require_readable_folder(files, directory)
            raise CorruptLogError(directory, str(e)) from None
        if topic_id is not None:
            files.write_atomically(path, checkpoints.encode_partition_metadata(topic_id), sync_directory=False)
        return topic_id
    if topic_id is not None and topic_id != known:
        message = f"{directory} holds topic {uuid_to_string(known)}, not {uuid_to_string(topic_id)}"
        raise ApiError(ErrorCode.INCONSISTENT_TOPIC_ID, message)
    return known


def is_damaged_topic_id(found: Uuid, expected: Uuid) -> bool:
    """Whether `found` looks like a damaged copy of `expected`: the two topic ids differ in exactly one character.

    Two random ids are never that similar.
    """
    return sum(a != b for a, b in zip(uuid_to_string(found), uuid_to_string(expected), strict=True)) == 1


def read_leader_epochs(files: Files, directory: str, checksum: int | None = None) -> LeaderEpochs | None:
    """Reads the leader epoch checkpoint.

    Returns None if the file is missing or damaged. The epochs must then be rebuilt from the batches.
    """
    try:
        data = read_whole_file(files, f"{directory}/{checkpoints.LEADER_EPOCH_CHECKPOINT}")
        epochs = LeaderEpochs(checkpoints.decode_leader_epochs(data))
        if checksum is not None and checksum != epochs.checksum():
            raise DecodeError("the checkpoint file was modified after the node stopped")
        return epochs
    except FileNotFoundError:
        return None
    except DecodeError as e:
        logger.warning("%s: rebuilding the leader epochs: %s", directory, e)
        return None


def write_leader_epochs(files: Files, directory: str, epochs: LeaderEpochs) -> None:
    path = f"{directory}/{checkpoints.LEADER_EPOCH_CHECKPOINT}"
    files.write_atomically(path, checkpoints.encode_leader_epochs(epochs.entries))


def remote_end_offset(files: Files, directory: str) -> int | None:
    """Returns the offset below which a log's records are only in tiered storage, or None if all records are local.

    That offset is the base offset of the first local segment. Only local files are read: if the leader epoch checkpoint
    begins before the first local segment, the earlier offsets are assumed to be in tiered storage.
    """
    epochs = read_leader_epochs(files, directory)
    first = min(base_offsets_of(files.list_dir(directory)), default=0)
    return first if epochs is not None and epochs.begin_before(first) else None


def rebuild_leader_epochs(epochs: LeaderEpochs, segments: Sequence[Segment], epoch_max: int = 2**31) -> None:
    """Rebuilds the leader epochs from the headers of all batches, ignoring epochs above `epoch_max`.

    Unless the log is empty, `epochs` is marked as changed, even if no batch had an epoch. This makes the next flush
    write the leader epoch checkpoint, so that the next start need not repeat the scan.
    """
    epochs.clear()
    for segment in segments:
        try:
            for batch in segment.intact_batches(0):
                if epochs.latest < batch.partition_leader_epoch <= epoch_max:
                    epochs.assign(batch.partition_leader_epoch, batch.base_offset)
        except ApiError as e:
            logger.error("failed to rebuild all leader epochs: %s", e)
    epochs.dirty = any(segment.size for segment in segments)


def confirmed_start_offset(directory: str, checkpointed: int, epochs: LeaderEpochs) -> int:
    """Checks the `checkpointed` log start offset after a clean shutdown, and returns the log start offset to use.

    The checkpoint has no checksum, and a value that is too high would make all replicas delete records. After a clean
    shutdown, the log's earliest leader epoch starts at the log start offset. So if `checkpointed` is above that epoch's
    start, the checkpoint counts as damaged, and the epoch's start is returned instead.
    """
    earliest = epochs.earliest
    if earliest is None or checkpointed <= earliest.start_offset:
        return checkpointed
    message = "%s: %s says that it starts at %d, but its leader epochs begin at %d, so the records in between are kept"
    logger.error(message, directory, checkpoints.LOG_START_OFFSET_CHECKPOINT, checkpointed, earliest.start_offset)
    return earliest.start_offset
