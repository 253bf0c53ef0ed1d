"""The metadata of one partition. It is an immutable value; merging a PartitionChangeRecord makes a new one.

Invariants: `directories` has one entry for each of `replicas`, in the same order. `leader_epoch` grows by one with
every change of the leader, and `partition_epoch` with every change of any kind, so neither ever decreases. ISR and ELR
are disjoint.

Counterpart: PartitionRegistration, Replicas, LeaderConstants, LeaderRecoveryState (KIP-631, KIP-858, KIP-966).
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

import msgspec

from broker.metadata.registrations import MIGRATING_DIRECTORY
from protocol.constants import NO_LEADER
from protocol.extensions.log_recovery import Loss, PendingElection
from protocol.extensions.tags import Tag, decode_tag, encode_tag
from protocol.features import MetadataVersion
from protocol.ids import Uuid
from protocol.metadata.topics import PartitionChangeRecord, PartitionRecord
from protocol.schema import Message

NO_LEADER_CHANGE: Final = -2

RECOVERED: Final = 0
RECOVERING: Final = 1  # The leader was elected uncleanly, and has not finished its recovery.
NO_RECOVERY_STATE_CHANGE: Final = -1

_LOSSES: Final = tuple[Loss, ...]


class PartitionRegistration(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    replicas: tuple[int, ...]
    directories: tuple[Uuid, ...]
    isr: tuple[int, ...]
    removing_replicas: tuple[int, ...] = ()
    adding_replicas: tuple[int, ...] = ()
    elr: tuple[int, ...] = ()
    last_known_elr: tuple[int, ...] = ()
    leader: int
    leader_recovery_state: int = RECOVERED
    leader_epoch: int = 0
    partition_epoch: int = 0
    pending_election: PendingElection | None = None
    losses: tuple[Loss, ...] = ()
    """The elections that may have lost acknowledged records of this partition, oldest first."""

    @classmethod
    def from_record(cls, record: PartitionRecord) -> PartitionRegistration:
        return cls(
            replicas=tuple(record.replicas),
            directories=_directories(record.directories, len(record.replicas)),
            isr=tuple(record.isr),
            removing_replicas=tuple(record.removing_replicas),
            adding_replicas=tuple(record.adding_replicas),
            elr=tuple(record.eligible_leader_replicas or ()),
            last_known_elr=tuple(record.last_known_elr or ()),
            leader=record.leader,
            leader_recovery_state=_checked_recovery_state(record.leader_recovery_state),
            leader_epoch=record.leader_epoch,
            partition_epoch=record.partition_epoch,
            pending_election=decode_tag(record, Tag.PENDING_ELECTION, PendingElection),
            losses=decode_tag(record, Tag.LOSSES, _LOSSES) or (),
        )

    def merge(self, record: PartitionChangeRecord) -> PartitionRegistration:
        """Returns the partition with a PartitionChangeRecord applied. The record carries neither the leader epoch nor
        the partition epoch, so this method increments them as needed.
        """
        replicas, directories = self.replicas, self.directories
        if record.replicas is not None or record.directories is not None:
            replicas = replicas if record.replicas is None else tuple(record.replicas)
            changed = directories if record.directories is None else record.directories
            directories = _directories(changed, len(replicas))
        leader_changed = record.leader != NO_LEADER_CHANGE
        recovery = record.leader_recovery_state
        return PartitionRegistration(
            replicas=replicas,
            directories=directories,
            isr=self.isr if record.isr is None else tuple(record.isr),
            removing_replicas=_apply_change(self.removing_replicas, record.removing_replicas),
            adding_replicas=_apply_change(self.adding_replicas, record.adding_replicas),
            elr=_apply_change(self.elr, record.eligible_leader_replicas),
            last_known_elr=_apply_change(self.last_known_elr, record.last_known_elr),
            leader=record.leader if leader_changed else self.leader,
            leader_recovery_state=(
                self.leader_recovery_state
                if recovery == NO_RECOVERY_STATE_CHANGE
                else _checked_recovery_state(recovery)
            ),
            leader_epoch=self.leader_epoch + 1 if leader_changed else self.leader_epoch,
            partition_epoch=self.partition_epoch + 1,
            pending_election=decode_tag(record, Tag.PENDING_ELECTION, PendingElection),
            losses=decode_tag(record, Tag.LOSSES, _LOSSES) or self.losses,
        )

    def to_record(
        self, topic_id: Uuid, partition_id: int, metadata_version: MetadataVersion, *, elr_enabled: bool
    ) -> tuple[Message, int]:
        record = PartitionRecord(
            partition_id=partition_id,
            topic_id=topic_id,
            replicas=list(self.replicas),
            isr=list(self.isr),
            removing_replicas=list(self.removing_replicas),
            adding_replicas=list(self.adding_replicas),
            leader=self.leader,
            leader_recovery_state=self.leader_recovery_state,
            leader_epoch=self.leader_epoch,
            partition_epoch=self.partition_epoch,
        )
        if metadata_version.is_directory_assignment_supported:
            record.directories = list(self.directories)
        if elr_enabled:
            record.eligible_leader_replicas = list(self.elr) or None
            record.last_known_elr = list(self.last_known_elr) or None
        if self.pending_election is not None:
            encode_tag(record, Tag.PENDING_ELECTION, self.pending_election)
        if self.losses:
            encode_tag(record, Tag.LOSSES, self.losses)
        return record, metadata_version.partition_record_version

    @property
    def has_leader(self) -> bool:
        return self.leader != NO_LEADER

    @property
    def preferred_replica(self) -> int:
        return self.replicas[0] if self.replicas else NO_LEADER

    @property
    def has_preferred_leader(self) -> bool:
        return self.leader == self.preferred_replica

    @property
    def is_reassigning(self) -> bool:
        return bool(self.removing_replicas or self.adding_replicas)

    @property
    def replication_factor(self) -> int:
        """The number of replicas, not counting those that a reassignment is removing."""
        return len(set(self.replicas) - set(self.removing_replicas))

    def directory(self, broker_id: int) -> Uuid | None:
        """Returns the id of the log directory that holds the broker's replica, or None if the broker has no replica of
        this partition.
        """
        return self.directories[self.replicas.index(broker_id)] if broker_id in self.replicas else None


def is_valid_isr(replicas: Sequence[int], isr: Sequence[int]) -> bool:
    """Whether `isr` contains only members of the partition's `replicas`, and has no duplicates."""
    return len(set(isr)) == len(isr) and set(isr) <= set(replicas) and all(broker >= 0 for broker in isr)


def without(replicas: Sequence[int], removed: Collection[int]) -> tuple[int, ...]:
    return tuple(replica for replica in replicas if replica not in removed)


def _apply_change(current: tuple[int, ...], change: Sequence[int] | None) -> tuple[int, ...]:
    return current if change is None else tuple(change)


def _directories(directories: Sequence[Uuid], replica_count: int) -> tuple[Uuid, ...]:
    # Records that predate directory ids have none, regardless of the number of replicas.
    if all(directory == MIGRATING_DIRECTORY for directory in directories):
        return (MIGRATING_DIRECTORY,) * replica_count
    if len(directories) != replica_count:
        raise ValueError(f"{len(directories)} directories for {replica_count} replicas")
    return tuple(directories)


def _checked_recovery_state(value: int) -> int:
    if value not in (RECOVERED, RECOVERING):
        raise ValueError(f"{value} is not a leader recovery state")
    return value
