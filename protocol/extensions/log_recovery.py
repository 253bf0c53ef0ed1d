"""What brokers and controllers exchange and store in order to recover from the loss of unsynced records.

These structs are encoded as arrays, so a later release may only append fields, with defaults.
"""

from __future__ import annotations

from typing import Final

import msgspec

from protocol.ids import Uuid

LOG_RECOVERY_FEATURE: Final = "barnabas.log.recovery"
"""The feature that a broker lists in its registration if it supports log recovery.

Any controller stores it, and it is never finalized.
"""
RECOVERY_STATUS_KEY: Final = "barnabas.recovery.status"
"""The DescribeConfigs key whose value is a `RecoveryStatus` in JSON.

The entry exists only while there is something to report.
"""
UNKNOWN: Final = -1
REPORTED_EPOCHS_MAX: Final = 8
LOSSES_MAX: Final = 8
"""The maximum number of `Loss` entries kept for each partition.

The coordinators have applied older entries long ago.
"""


class IntactLogs(msgspec.Struct, frozen=True, array_like=True):
    """The logs that have provably lost no acknowledged record since the broker registered in `broker_epoch`."""

    broker_epoch: int
    partitions: dict[Uuid, frozenset[int]]


class LogReport(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The end of a replica's log at the beginning of `leader_epoch`. `last_epoch` is that of its last record."""

    topic_id: Uuid
    partition: int
    leader_epoch: int
    last_epoch: int
    end_offset: int
    epochs: tuple[tuple[int, int], ...] = ()
    """The log's last leader epochs with their start offsets, oldest first."""
    suspect_end: int = UNKNOWN
    """Where the log probably ends if its unsynced offsets or epochs look damaged: the log end offset, minus the offset
    gap before the last batch. UNKNOWN if they look intact."""


class LogReports(msgspec.Struct, frozen=True, array_like=True):
    time_ms: int
    """The broker's wall-clock time. In case its clock was reset, the value is raised to at least the time of the last
    record in the logs of its coordinators."""
    logs: list[LogReport]


class Candidate(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A replica that may become leader because it once had all acknowledged records, although Kafka's rules make it
    ineligible.
    """

    broker_id: int
    intact_epoch: int
    """The broker epoch in which the replica provably still had all acknowledged records, or UNKNOWN."""


class PendingElection(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The replicas that a partition's next leader election must consider, stored in the partition's metadata record.

    The controller keeps this information while the partition acknowledges no writes. A PartitionChangeRecord without
    it, such as one written by Apache Kafka, clears it.
    """

    last_isr: tuple[int, ...] = ()
    """The ISR when the partition lost its leader, with that leader first."""
    candidates: tuple[Candidate, ...] = ()
    is_chosen: bool = False
    """Whether `barnabas keep-history` has chosen the candidate. In that case the other replicas are empty."""


class Loss(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A leader election after which acknowledged records may be missing.

    The new leader continued at `end_offset`, which is UNKNOWN until the leader has reported it.
    """

    leader_epoch: int
    end_offset: int
    time_ms: int


class RecoveryStatus(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    adjustments: str = ""
    """What the broker has adjusted after a loss of records, in the words of its log message."""
    end_offsets: dict[str, int] = {}
    """The log end offsets of the broker's replicas, for some of the partitions that have no leader."""
