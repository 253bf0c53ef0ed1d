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
    """Whole batches of one partition in a data object: all whose last offset is in [start_offset, end_offset)."""

    start_offset: int
    end_offset: int
    last_epoch: int
    """The leader epoch of the last offset, or -1. A leader with the same epoch there has the same log up to there."""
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
    """One partition at a backup point. A partition without one has never had a record."""

    topic_id: Uuid
    partition: int
    leader_epoch: int = 0
    """The epoch of the leader that reported this."""
    log_start_offset: int = 0
    tiered_end_offset: int = 0
    """Records below it are in tiered storage, and need not be in `ranges`."""
    end_offset: int = 0
    """The high watermark. It lies beyond the last range if compaction or retention has left no batch before it."""
    is_final: bool = False
    """Whether the leader reported this when it stopped, so that nothing follows in its epoch."""
    ranges: tuple[Range, ...] = ()
    """Ascending and disjoint. The first may begin before `start_offset`. In a point that is not full, only new ones."""
    removed: tuple[int, ...] = ()
    """Only in a point that is not full: the start offsets of the ranges that are gone."""
    gaps: tuple[Gap, ...] = ()
    """Ascending and disjoint. Always all that end after `start_offset`, also in a point that is not full."""
    needs_upload: bool = False
    """A restore has skipped damage, so the log differs from `ranges`. The next point must not build on them."""
    chosen_epoch: int = -1
    """If replicas had different records: the epoch of the leader that was chosen. `ranges` were uploaded since."""

    @property
    def key(self) -> PartitionKey:
        return self.topic_id, self.partition

    @property
    def start_offset(self) -> int:
        """The first offset that a restore takes from `ranges`."""
        return max(self.log_start_offset, self.tiered_end_offset)


class ClockStep(msgspec.Struct, frozen=True, array_like=True):
    """The time went back from one point to the next (times.py)."""

    number: int
    """The first point after the step."""
    before_ms: int
    after_ms: int
    end: int = 0
    """If the clock turned out to be behind: the first point after its correction, whose time is `end_ms`."""
    end_ms: int = 0


class BrokerSettings(msgspec.Struct, frozen=True, omit_defaults=True):
    """The settings of one broker that belong to its cluster. The metadata lacks those of its file."""

    id: int
    values: dict[str, str | None] | None = None
    """A secret has no value. None if the broker has never reported its settings, as older releases do not."""


class PointHeader(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    number: int
    base: int
    """The number of the latest full point, which may be this one."""
    base_time_ms: int = 0
    """The time of that point; 0 in a full point, and from older releases. A backup that has moved has the same numbers,
    generation and secret as its predecessor, so only this shows a point of the one among those of the other."""
    oldest: int = FIRST_NUMBER
    """The number of the oldest point that can be restored, a full one. Expiry raises it before it deletes anything."""
    time_ms: int
    """The instant that the point shows, by its writer's clock. Compare points by `times.time_of`."""
    clock_steps: tuple[ClockStep, ...] = ()
    cluster_id: str
    generation: str
    """The cluster id at first, and a new id after each restore."""
    generation_start: int
    """The number of the first point of this generation. Expiry keeps that point of the latest generation."""
    last_divergence: int = 0
    """The number of the latest point that does not continue the one before, because an earlier point was restored, or
    a cluster took its backup back; 0 if there is none."""
    metadata_key: str
    metadata_digest: bytes = b""
    """Lets the writer skip the upload of equivalent metadata. It means nothing to a reader."""
    metadata_offset: int = -1
    """With the next two: the last record that the writer's metadata had. A cluster whose metadata log has another
    record there is a copy, and must not continue the backup. A timestamp of -1, as a restore writes, fits any log."""
    metadata_epoch: int = -1
    metadata_timestamp_ms: int = -1
    incarnations: tuple[Uuid, ...] = ()
    """The incarnation ids of the registered brokers."""
    highest_leader_epoch: int = 0
    next_producer_id: int = 0
    """This and the leader epoch are newer than the metadata object, which is not uploaded again for them."""
    is_clean_stop: bool = False
    """Whether the leaders of all partitions have stopped, and the point has all their records."""
    stale: tuple[PartitionKey, ...] = ()
    """The partitions that had no leader to report them, and are as in an earlier point."""
    last_complete: int = 0
    """The number of the latest point without stale partitions, which may be this one; 0 if there is none."""
    deleted_through: int = -1
    """Live data objects up to this number may hold deleted records; -1 if that is unknown. Only for the writer."""
    erased_ms: int = 0
    """When the writer last began to rewrite such objects."""
    restore: bytes = b""
    """The plan of the restore that wrote this point."""
    is_automatic_restore: bool = False
    """Whether a node wrote this point when it restored the one before by itself."""
    backup_id: Uuid | None = None
    """A copy of the store's id, so that the loss of that one object does not look like another store."""
    settings: tuple[BrokerSettings, ...] = ()
    """Those of each registered broker. Older releases store none."""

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
    """All partitions in a full point; otherwise the changed ones."""
    deleted: tuple[PartitionKey, ...] = ()
    object_sizes: dict[str, int] = {}
    """The sizes of the data objects that the ranges in this point name."""
