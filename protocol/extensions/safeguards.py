"""The format in which a broker reports its data safeguards. Kafka's protocol has no fields for them.

A node destroys or skips data only if it has proof that this is correct. The information for that proof may be missing,
damaged or contradictory. The node then keeps the data, and suspends only the activity that depends on the information.
This state is called an active *safeguard*.

A broker reports its active safeguards as a read-only entry in its own DescribeConfigs result, which any Kafka client
can read. Apache Kafka ignores a request for this entry.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec

SAFEGUARDS_KEY: Final = "barnabas.safeguards.status"
"""The DescribeConfigs key whose value is a JSON list of `Safeguard`.

The key is present only while a safeguard is active. An active safeguard means that the broker has suspended some
activity to protect data.
"""


class Reason(StrEnum):
    """Why a safeguard is active, that is, why a broker has suspended some activity to protect data.

    Each reason has a remedy in admin/diagnosis/findings/safeguards.py, and a row in docs/fix/safeguards.md.
    """

    SETTING_UNUSABLE = "setting-unusable"
    FOREIGN_FOLDER = "foreign-folder"
    LOG_FOLDER_TAKEN = "log-folder-taken"
    LOG_MISSING = "log-missing"
    RECORDS_MISSING = "records-missing"
    STRAY_LOG = "stray-log"
    RETENTION_PAUSED = "retention-paused"
    BACKUP_EXPIRY_STOPPED = "backup-expiry-stopped"
    BACKUP_STORE_REPLACED = "backup-store-replaced"
    TIERED_STORE_REPLACED = "tiered-store-replaced"
    CLOCK_STEPPED = "clock-stepped"
    LONG_DOWNTIME = "long-downtime"
    SEGMENT_DAMAGED = "segment-damaged"
    REPLICAS_DIFFER = "replicas-differ"
    LEFTOVER_SEGMENT = "leftover-segment"
    JOURNAL_DAMAGED = "journal-damaged"
    SCRUB_INCOMPLETE = "scrub-incomplete"
    DISK_FAILING = "disk-failing"
    TOMBSTONES_KEPT = "tombstones-kept"
    REMOTE_COPY_UNREADABLE = "remote-copy-unreadable"
    TIERING_OFF_UNCONFIRMED = "tiering-off-unconfirmed"
    REMOTE_SEGMENTS_MISSING = "remote-segments-missing"
    REMOTE_SEGMENTS_UNREFERENCED = "remote-segments-unreferenced"
    REMOTE_SEGMENTS_SHARED = "remote-segments-shared"


ROUTINE_REASONS: Final = frozenset({Reason.LONG_DOWNTIME})
"""The safeguards that occur when nothing is wrong, and end by themselves. They raise no warning and no alert."""


class Blockage(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Describes a hole (a range of lost offsets) that blocks a partition's readers or writers.

    `doctor` uses this description to choose the remedy that it recommends.
    """

    is_only_replica: bool = False
    trim_offset: int | None = None
    """The offset just after the log's last hole (range of lost offsets). The operator can remove all holes by deleting
    the records below this offset.

    None if deleting records is not an acceptable remedy for this topic.
    """


class Safeguard(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    reason: str
    """Why the broker has suspended an activity to protect data. This is a `Reason`, unless the broker runs a later
    release with new reasons.
    """
    subject: str
    """The partition, folder or setting that the safeguard concerns.

    A position in a partition is written as `TOPIC-PARTITION@OFFSET`.
    """
    detail: str
    """Says which information is missing or contradictory, and what the broker has stopped doing as a result."""
    blockage: Blockage | None = None
    others: int = 0
    """The number of other active safeguards that have the same reason, but that the broker has left out of its
    report.
    """
