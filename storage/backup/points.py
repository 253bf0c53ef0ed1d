"""The contents of a backup point, and the names (keys) of a backup's objects in the object store.

Field names are part of the format. A later release may add fields with defaults. In `Range`, new fields must come last.
Readers skip fields that they do not know. A change that an older reader must not skip needs a new format version.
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
    """Returns the key of a data or metadata object in the object store. `number` is the backup point for which the
    object is uploaded.
    """
    return f"{prefix}{number:0{_DIGITS}d}-{unique.hex()}"


def number_of(key: str) -> int | None:
    """Returns the backup point number in an object's key, or None if the key is not in the backup's format."""
    digits = key.rpartition("/")[2].partition("-")[0]
    return int(digits) if len(digits) == _DIGITS and digits.isascii() and digits.isdigit() else None


class Range(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Consecutive whole batches from one partition, stored in one of the backup's data objects.

    A batch belongs to the range if `start_offset <= the batch's last offset < end_offset`.
    """

    start_offset: int
    end_offset: int
    last_epoch: int
    """The leader epoch at the last offset of this range of batches, or -1.

    It is used to compare the backup with a leader's log. If the log has the same epoch at that offset, the log and the
    backup have the same records up to there.
    """
    key: str
    position: int
    size: int
    crc: int
    """CRC-32C of the `size` bytes at `position`."""


class Gap(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A range of offsets that is missing from the backup, because its batches were damaged on the leader's disk.

    `end_offset` is exclusive. A gap may lie inside a `Range`, which then holds the intact batches before and after it.
    """

    start_offset: int
    end_offset: int


class PartitionBackup(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """The state of one partition at a backup point. A backup point omits partitions that have never had a record."""

    topic_id: Uuid
    partition: int
    leader_epoch: int = 0
    """The epoch of the leader that reported this partition's state."""
    log_start_offset: int = 0
    tiered_end_offset: int = 0
    """The offset below which records are in tiered storage. The backup does not need its own copy of those records."""
    end_offset: int = 0
    """The partition's high watermark. It can be higher than the end of the backed-up batches (`ranges`), if compaction
    or retention has removed the last batches.
    """
    is_final: bool = False
    """Whether the leader reported this state while shutting down, in which case no more records follow in this leader
    epoch.
    """
    ranges: tuple[Range, ...] = ()
    """The backed-up ranges of batches, ascending and disjoint.

    The first range may begin before `start_offset`. An incremental point lists only the new ranges.
    """
    removed: tuple[int, ...] = ()
    """The batch ranges that the previous backup point had and this point no longer has. Each range is identified by its
    start offset.

    Empty in a full backup point.
    """
    gaps: tuple[Gap, ...] = ()
    """The offset ranges that the backup lacks, ascending and disjoint.

    Every backup point, full or incremental, lists all gaps that end after `start_offset`.
    """
    needs_upload: bool = False
    """Whether the whole partition must be uploaded again, because its log may differ from the batches in the backup.
    For example, a restore may have skipped damaged batches.
    """
    chosen_epoch: int = -1
    """The leader epoch in which diverged replicas of this partition were last reconciled, or -1 if they never were.

    Reconciling keeps one replica's records, and discards the records that differ from them. The backup may have held
    the discarded records, so the partition is uploaded again whenever this value rises.
    """

    @property
    def key(self) -> PartitionKey:
        return self.topic_id, self.partition

    @property
    def start_offset(self) -> int:
        """The first offset that the backup itself must hold. Earlier records have been deleted, or are in tiered
        storage."""
        return max(self.log_start_offset, self.tiered_end_offset)


class ClockStep(msgspec.Struct, frozen=True, array_like=True):
    """A backward jump of the clock between two consecutive backup points (times.py)."""

    number: int
    """The number of the first backup point after the clock jumped back."""
    before_ms: int
    after_ms: int
    end: int = 0
    """The number of the first backup point after the clock was corrected by a forward jump, or 0 if there was no
    correction. `end_ms` is the time of that point.

    For example, the clock jumps from 15:00 back to 10:00, and later jumps forward past 15:00. The clock is then assumed
    to have been behind between the two jumps.
    """
    end_ms: int = 0


class BrokerSettings(msgspec.Struct, frozen=True, omit_defaults=True):
    """One broker's cluster-level settings, as stored in a backup point.

    The backup stores them in addition to the cluster metadata, because settings from a broker's properties file are not
    in that metadata.
    """

    id: int
    values: dict[str, str | None] | None = None
    """The values of the settings, by key. The value of a secret setting is None. The whole field is None for a broker
    of an older release, which does not report its settings.
    """


class PointHeader(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    number: int
    base: int
    """The number of the latest full backup point. An incremental point builds on that full point. In a full point, this
    is the point's own number."""
    base_time_ms: int = 0
    """The time of the full backup point on which this point builds (`base`). The value is 0 in a full point, and in
    points from older releases.

    Readers use this time to detect a mix of files from two object stores. A backup keeps its point numbers, generation
    and secret when it moves to another store. So the old and the new store can each have a full point 7, with different
    contents. Suppose that someone combines point 8 from the new store with point 7 from the old store. The only sign of
    the mistake is that `base_time_ms` of point 8 differs from `time_ms` of point 7.
    """
    oldest: int = FIRST_NUMBER
    """The number of the oldest backup point that can be restored. That point is always a full point.

    When old points expire, this number is raised before anything is deleted.
    """
    time_ms: int
    """The time at which the backup point was taken, by the clock of the broker that wrote it. That clock may have
    jumped, so use `times.time_of` to compare points.
    """
    clock_steps: tuple[ClockStep, ...] = ()
    cluster_id: str
    generation: str
    """Identifies the cluster that writes the backup, and distinguishes a restored cluster from its original. The value
    starts as the cluster id, and each restore replaces it with a new id.
    """
    generation_start: int
    """The number of the first backup point of this generation. Each restore begins a new generation.

    The first point of the latest generation is never deleted when old points expire.
    """
    last_divergence: int = 0
    """The number of the latest backup point at which the history diverged, or 0 if there is none. Such a point does not
    continue the point before it.

    For example, a backup ends at point 9, and someone restores point 5. The restore writes point 10, which continues
    point 5 and lacks the changes of points 6 to 9. The value is then 10. The history also diverges when another cluster
    has been writing to the backup, and the original cluster takes over again.
    """
    metadata_key: str
    metadata_digest: bytes = b""
    """A digest of the cluster metadata in the backup. The writer need not upload the metadata again while its digest
    stays the same. Readers ignore this field."""
    metadata_offset: int = -1
    """The offset of the last metadata record that the broker had applied when it wrote this backup point.
    `metadata_epoch` and `metadata_timestamp_ms` describe the same record.

    Someone may start a second cluster from a copy of the nodes' directories. The metadata logs of the two clusters then
    diverge, and only one cluster may continue the backup. So before it continues the backup, a cluster checks that its
    own metadata log contains the record that these three fields describe.

    A restore sets `metadata_timestamp_ms` to -1, and the check is then skipped.
    """
    metadata_epoch: int = -1
    metadata_timestamp_ms: int = -1
    incarnations: tuple[Uuid, ...] = ()
    """The incarnation ids of the registered brokers."""
    highest_leader_epoch: int = 0
    next_producer_id: int = 0
    """The next unallocated producer id.

    `next_producer_id` and `highest_leader_epoch` are also in the backup's copy of the cluster metadata, but may be
    outdated there. To save uploads, the metadata is not uploaded again if only these two values have changed.
    """
    is_clean_stop: bool = False
    """Whether both of these conditions are true:

    - Every partition's leader has shut down.
    - This backup point has all records of every partition.
    """
    stale: tuple[PartitionKey, ...] = ()
    """The partitions whose state is repeated from an earlier backup point, because they had no leader to report a
    current state.
    """
    last_complete: int = 0
    """The number of the latest complete backup point, or 0 if there is none. It may be this point's own number.

    A backup point is complete if it has the current state of every partition, as reported by the partition's leader.
    """
    deleted_through: int = -1
    """Says which of the backup's data objects may still contain records that the cluster has deleted.

    Each data object has a number in its key. With the value 7, for example, objects numbered 7 or lower may contain
    deleted records. The value is 0 if no object contains deleted records, and -1 if the affected objects are unknown.
    Objects that the backup no longer uses do not count.

    The broker that writes the backup later rewrites the affected objects, to remove the deleted records.
    """
    erased_ms: int = 0
    """The start time of the last completed erasure pass.

    Such a pass rewrites the backup's data objects, to remove records that the cluster has deleted.
    """
    restore: bytes = b""
    """The encoded restore plan, if a restore wrote this backup point."""
    is_automatic_restore: bool = False
    """Whether an automatic restore wrote this backup point. If so, the previous backup point is the one that was
    restored.
    """
    backup_id: Uuid | None = None
    """A copy of the random id in the object store's `backup-id` object. Brokers use that id to check that they still
    see the same store. If `backup-id` is lost, they take the id from this field.
    """
    settings: tuple[BrokerSettings, ...] = ()
    """The settings of each registered broker. Older releases store none."""

    @property
    def known_settings(self) -> dict[int, dict[str, str | None]]:
        return {each.id: each.values for each in self.settings if each.values is not None}

    @property
    def has_settings(self) -> bool:
        """Whether this backup point has the settings of all brokers.

        The settings are needed to work out the retention of topics that use the brokers' default retention.
        """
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
    """The partitions' states. A full point lists all partitions. An incremental point lists only those that changed."""
    deleted: tuple[PartitionKey, ...] = ()
    object_sizes: dict[str, int] = {}
    """The size in bytes of each data object that this point's ranges refer to, by object key."""
