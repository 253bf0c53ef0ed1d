"""What brokers and controllers exchange and store in order to recover from the loss of unsynced records.

The structs in this module are encoded as arrays, so a later release may only append fields, with defaults.
"""

from __future__ import annotations

from typing import Final

import msgspec

from protocol.ids import Uuid

LOG_RECOVERY_FEATURE: Final = "barnabas.log.recovery"
"""The feature name that a broker lists in its registration to show that it supports Barnabas's recovery from the loss
of unsynced records.

Every controller stores the name with the registration, even if it does not know the feature. The feature never gets a
finalized level.
"""
RECOVERY_STATUS_KEY: Final = "barnabas.recovery.status"
"""The DescribeConfigs key whose value is a `RecoveryStatus` in JSON.

The entry exists only while there is something to report.
"""
UNKNOWN: Final = -1
REPORTED_EPOCHS_MAX: Final = 8
LOSSES_MAX: Final = 8
"""How many `Loss` entries (leader elections that may have lost records) are kept for each partition.

Older entries can be dropped, because the coordinators processed them long ago.
"""


class IntactLogs(msgspec.Struct, frozen=True, array_like=True):
    """The partitions in which a restarted broker can prove that it has lost no acknowledged record.

    `broker_epoch` is the epoch with which the broker was registered before the restart. The controller accepts the
    proof only if its own metadata has the same epoch for that registration.
    """

    broker_epoch: int
    partitions: dict[Uuid, frozenset[int]]


class LogReport(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A broker's report on one of its replicas: the log end offset at the start of `leader_epoch`.

    `last_epoch` is the leader epoch of the log's last record.
    """

    topic_id: Uuid
    partition: int
    leader_epoch: int
    last_epoch: int
    end_offset: int
    epochs: tuple[tuple[int, int], ...] = ()
    """The log's most recent leader epochs, as (epoch, start offset) pairs in ascending order."""
    suspect_end: int = UNKNOWN
    """The log's probable true end offset. This is set only if the log's last batch is unsynced, and its offset or
    leader epoch seems damaged. Otherwise the value is UNKNOWN.

    For example, a flipped bit can make the last batch start at offset 1124 instead of 100. The log then seems 1024
    records longer than it is. This field is `end_offset` minus that gap.
    """


class LogReports(msgspec.Struct, frozen=True, array_like=True):
    time_ms: int
    """The time of this report, as a Unix timestamp.

    This is normally the broker's wall-clock time. But the clock may have been set back, so the value is never earlier
    than either of these times:

    - the timestamp of the newest record in the broker's replicas of coordinator topics, such as `__consumer_offsets`;
    - 1 ms after the latest data loss that the broker knows of.
    """
    logs: list[LogReport]


class Candidate(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A replica that once had all acknowledged records.

    The replica has left the ISR and ELR, so Kafka's rules would not elect it as leader. Barnabas's controller can still
    elect it if the ISR and ELR are empty.
    """

    broker_id: int
    intact_epoch: int
    """The broker epoch in which this replica is known to have all acknowledged records, or UNKNOWN.

    A broker gets a new epoch when it restarts. If the broker proves that it has kept the records, this field is set to
    the new epoch. Otherwise the field becomes UNKNOWN. The controller treats the replica as intact only while this
    field equals the broker's current epoch.
    """


class PendingElection(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The replicas that the controller must consider when it next elects a partition's leader.

    The controller stores this struct only while the partition cannot acknowledge writes, because it has no leader or
    too few in-sync replicas.

    The struct is a tagged field in the partition's metadata records. Any PartitionChangeRecord without that field
    clears the struct. This includes every PartitionChangeRecord from Apache Kafka, which never writes the field.
    """

    last_isr: tuple[int, ...] = ()
    """The ISR at the moment when the partition lost its leader. The former leader comes first."""
    candidates: tuple[Candidate, ...] = ()
    is_chosen: bool = False
    """Whether `barnabas keep-history` has chosen the replica to elect.

    That command keeps only the chosen replica's log. The other replicas start with empty logs.
    """


class Loss(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A leader election after which acknowledged records may be missing.

    `end_offset` is where the new leader's log ended at the election. It is UNKNOWN until the leader has reported it.
    """

    leader_epoch: int
    end_offset: int
    time_ms: int


class RecoveryStatus(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    adjustments: str = ""
    """A summary, for people, of what the broker corrected after a recent loss of records. For example, it says how many
    committed offsets were moved back. Empty if nothing was corrected.
    """
    end_offsets: dict[str, int] = {}
    """The log end offset of the broker's replica of each leaderless partition, by partition name.

    At most `log_reporter.STATUS_PARTITIONS_MAX` partitions are listed.
    """
