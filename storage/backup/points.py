"""The contents of a backup point, and the keys of a backup's objects.

Field names are part of the format. A later release may add fields with defaults (to `Range` only at its end), and
readers skip fields that they do not know. A change that an older reader must not skip needs a new format version.
"""

from __future__ import annotations

from typing import Final

import msgspec

from protocol.ids import Uuid

POINTS: Final = "points/"
DATA: Final = "data/"
METADATA: Final = "metadata/"
BACKUP_ID: Final = "backup-id"
FIRST_NUMBER: Final = 1
_DIGITS: Final = 12

PartitionKey = tuple[Uuid, int]
"""(topic id, partition)"""


def point_key(number: int) -> str:
    return f"{POINTS}{number:0{_DIGITS}d}"


def object_key(prefix: str, number: int, unique: Uuid) -> str:
    """Returns the key of a data or metadata object that is uploaded for the point with this number."""
    return f"{prefix}{number:0{_DIGITS}d}-{unique.hex()}"


def number_of(key: str) -> int | None:
    """Returns the point number in a key; None if the key is not of this format."""
    digits = key.rpartition("/")[2].partition("-")[0]
    return int(digits) if len(digits) == _DIGITS and digits.isascii() and digits.isdigit() else None


class Range(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A run of whole batches of one partition, stored in a data object of the backup.

    It has all batches whose last offset is in [start_offset, end_offset).
    """

    start_offset: int
    end_offset: int
    last_epoch: int
    """The leader epoch of the last offset, or -1.

    If a leader's log has the same epoch at that offset, it matches the backup up to that offset.
    """
    key: str
    position: int
    size: int
    crc: int
    """CRC-32C of the `size` bytes at `position`."""


class Gap(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Offsets whose batches the backup lacks, because they were damaged on the leader's disk. `end_offset` is the first
    offset after them. A range may span a gap: it has the intact batches on both sides."""

    start_offset: int
    end_offset: int


class PartitionBackup(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """The state of one partition at a backup point. Partitions that have never had a record are omitted."""

    topic_id: Uuid
    partition: int
    leader_epoch: int = 0
    """The epoch of the leader that reported this partition's state."""
    log_start_offset: int = 0
    tiered_end_offset: int = 0
    """The offset below which records are in tiered storage, and so need not be in `ranges`."""
    end_offset: int = 0
    """The high watermark. It lies beyond the last range if compaction or retention has left no batch before it."""
    is_final: bool = False
    """Whether the leader reported this state while shutting down, so that no more records follow in its epoch."""
    ranges: tuple[Range, ...] = ()
    """The backed-up ranges of batches, ascending and disjoint.

    The first may begin before `start_offset`. An incremental point lists only the new ranges.
    """
    removed: tuple[int, ...] = ()
    """The start offsets of the ranges that were removed since the previous point. Empty in a full point."""
    gaps: tuple[Gap, ...] = ()
    """The offset ranges that the backup lacks, ascending and disjoint.

    Even an incremental point lists all gaps that end after `start_offset`.
    """
    needs_upload: bool = False
    """Whether the partition must be uploaded again, because a restore skipped damaged data and the log now differs
    from `ranges`.
    """
    chosen_epoch: int = -1
    """The epoch of the leader that was chosen when replicas had different records, or -1. `ranges` were uploaded
    after that choice.
    """

    @property
    def key(self) -> PartitionKey:
        return self.topic_id, self.partition

    @property
    def start_offset(self) -> int:
        """The first offset that a restore takes from `ranges`."""
        return max(self.log_start_offset, self.tiered_end_offset)


class ClockStep(msgspec.Struct, frozen=True, array_like=True):
    """A backward jump of the clock between two consecutive backup points (times.py)."""

    number: int
    """The first point after the step."""
    before_ms: int
    after_ms: int
    end: int = 0
    """The number of the first point after the clock was corrected, if it turned out to be behind; otherwise 0.
    `end_ms` is that point's time.
    """
    end_ms: int = 0


class BrokerSettings(msgspec.Struct, frozen=True, omit_defaults=True):
    """One broker's cluster-level settings, as stored in a backup point.

    They are stored because the metadata lacks the settings in the broker's properties file.
    """

    id: int
    values: dict[str, str | None] | None = None
    """The values of the settings, by key.

    A secret has no value. None if the broker has never reported its settings, as older releases do not.
    """


class PointHeader(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    number: int
    base: int
    """The number of the latest full point, which may be this one."""
    base_time_ms: int = 0
    """The time of the full point that this point is based on. It is 0 in a full point, and in points from older
    releases.

    It reveals when points from two stores have been mixed. Nothing else would, because a backup that moves to another
    store keeps its point numbers, generation and secret.
    """
    oldest: int = FIRST_NUMBER
    """The number of the oldest point that can be restored, which is always a full point.

    Expiry raises this number before it deletes anything.
    """
    time_ms: int
    """The instant that the point shows, by its writer's clock. Compare points by `times.time_of`."""
    clock_steps: tuple[ClockStep, ...] = ()
    cluster_id: str
    generation: str
    """Identifies the backup's history: the cluster id at first, and a new id after each restore."""
    generation_start: int
    """The number of the first point of this generation.

    Expiry never deletes the first point of the latest generation.
    """
    last_divergence: int = 0
    """The number of the latest point that does not continue the history of the point before it, or 0 if there is none.

    That happens when an earlier point is restored, or when a cluster reclaims its backup from another cluster.
    """
    metadata_key: str
    metadata_digest: bytes = b""
    """A digest of the metadata, which lets the writer skip uploading equivalent metadata. Readers ignore it."""
    metadata_offset: int = -1
    """The offset of the last record in the writer's metadata; `metadata_epoch` and `metadata_timestamp_ms` describe the
    same record.

    If a cluster's metadata log has a different record at this offset, the cluster is a diverged copy, and must not
    continue the backup. A restore writes the timestamp -1, which matches any log.
    """
    metadata_epoch: int = -1
    metadata_timestamp_ms: int = -1
    incarnations: tuple[Uuid, ...] = ()
    """The incarnation ids of the registered brokers."""
    highest_leader_epoch: int = 0
    next_producer_id: int = 0
    """The next unallocated producer id.

    Like `highest_leader_epoch`, it can be newer than the metadata object, which is not uploaded again when only these
    two change.
    """
    is_clean_stop: bool = False
    """Whether the leaders of all partitions have stopped, and the point has all their records."""
    stale: tuple[PartitionKey, ...] = ()
    """The partitions that had no leader to report them, and so keep their state from an earlier point."""
    last_complete: int = 0
    """The number of the latest point without stale partitions, which may be this one; 0 if there is none."""
    deleted_through: int = -1
    """The highest point number in the key of a data object that is still in use and may hold deleted records.

    It is 0 if there is no such object, and -1 if unknown. Only the backup's writer uses it.
    """
    erased_ms: int = 0
    """When the writer last began to rewrite the data objects that hold deleted records."""
    restore: bytes = b""
    """The plan of the restore that wrote this point."""
    is_automatic_restore: bool = False
    """Whether a node wrote this point after automatically restoring the previous point."""
    backup_id: Uuid | None = None
    """A copy of the `backup-id` object's value, so that losing that object does not make the store look like another
    one.
    """
    settings: tuple[BrokerSettings, ...] = ()
    """The settings of each registered broker. Older releases store none."""

    @property
    def known_settings(self) -> dict[int, dict[str, str | None]]:
        return {each.id: each.values for each in self.settings if each.values is not None}

    @property
    def has_settings(self) -> bool:
        """Whether the settings of all brokers are known, and with them the retention of topics that set none."""
        return bool(self.settings) and all(each.values is not None for each in self.settings)

    @property
    def is_full(self) -> bool:
        return self.base == self.number

    @property
    def is_complete(self) -> bool:
        return not self.stale


class Point(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    header: PointHeader
    partitions: tuple[PartitionBackup, ...] = ()
    """The state of all partitions in a full point, or of the changed partitions in an incremental point."""
    deleted: tuple[PartitionKey, ...] = ()
    object_sizes: dict[str, int] = {}
    """The sizes of the data objects that the ranges in this point name."""
