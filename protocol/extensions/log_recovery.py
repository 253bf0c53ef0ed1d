"""What brokers and controllers exchange and store in order to recover from the loss of unsynced records.

These structs are encoded as arrays, so a later release may only append fields, with defaults.
"""

from __future__ import annotations

from typing import Final

import msgspec

from protocol.ids import Uuid

LOG_RECOVERY_FEATURE: Final = "barnabas.log.recovery"
"""The feature name that a broker lists in its registration to show that it supports log recovery.

Any controller stores the name with the registration. The feature never gets a finalized level.
"""
RECOVERY_STATUS_KEY: Final = "barnabas.recovery.status"
"""The DescribeConfigs key whose value is a `RecoveryStatus` in JSON.

The entry exists only while there is something to report.
"""
UNKNOWN: Final = -1
REPORTED_EPOCHS_MAX: Final = 8
LOSSES_MAX: Final = 8
"""How many `Loss` entries are kept for each partition.

Older ones can be dropped, because the coordinators have processed them long ago.
"""


class IntactLogs(msgspec.Struct, frozen=True, array_like=True):
    """A broker's logs that are proven to have lost no acknowledged record since its registration in `broker_epoch`."""

    broker_epoch: int
    partitions: dict[Uuid, frozenset[int]]


class LogReport(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A broker's report of where its replica's log ended when `leader_epoch` began.

    `last_epoch` is the leader epoch of the log's last record.
    """

    topic_id: Uuid
    partition: int
    leader_epoch: int
    last_epoch: int
    end_offset: int
    epochs: tuple[tuple[int, int], ...] = ()
    """The log's last leader epochs with their start offsets, oldest first."""
    suspect_end: int = UNKNOWN
    """An estimate of the log's true end offset, if offsets or epochs in its unsynced part look damaged. Otherwise
    UNKNOWN.

    Damage can make the offsets jump ahead. So the estimate is the log end offset minus the gap in the offsets before
    the last batch.
    """


class LogReports(msgspec.Struct, frozen=True, array_like=True):
    time_ms: int
    """The broker's wall-clock time. In case the clock was set back, it is never earlier than the last record in the
    broker's coordinator logs."""
    logs: list[LogReport]


class Candidate(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A replica that once had all acknowledged records.

    Barnabas may elect it as leader, although Kafka's rules would not.
    """

    broker_id: int
    intact_epoch: int
    """A broker epoch in which the replica is proven to have had all acknowledged records.

    UNKNOWN if there is no such proof.
    """


class PendingElection(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The replicas that a partition's next leader election must consider. It is stored in the partition's metadata
    record.

    The controller keeps it for as long as the partition acknowledges no writes. Any PartitionChangeRecord without this
    field clears it, such as one written by Apache Kafka.
    """

    last_isr: tuple[int, ...] = ()
    """The ISR when the partition lost its leader, with that leader first."""
    candidates: tuple[Candidate, ...] = ()
    is_chosen: bool = False
    """Whether the operator has chosen the replica to elect, with `barnabas keep-history`. The other replicas are then
    empty."""


class Loss(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A leader election after which acknowledged records may be missing.

    The new leader continued at `end_offset`, which is UNKNOWN until the leader has reported it.
    """

    leader_epoch: int
    end_offset: int
    time_ms: int


class RecoveryStatus(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    adjustments: str = ""
    """The log message in which the broker described what it adjusted after losing records."""
    end_offsets: dict[str, int] = {}
    """The log end offsets of the broker's replicas, for some of the partitions that have no leader."""
