"""Builds a PartitionChangeRecord: one change to a partition's leader, ISR and replicas.

The caller sets the target ISR, replicas and so on, and calls `build`. That method completes a reassignment if it can,
and updates the eligible leader replicas (ELR). It elects a new leader if the current one no longer qualifies. It
returns a record with only the changed fields, or None if nothing changes.

The rules for elections:

- A new leader normally comes from the ISR, or from the ELR if the ISR is empty.
- If no such replica can lead, the brokers report where their logs end, and the replica with the longest log is elected
  (longest_log.py). If that log may lack records, a possible data loss is recorded.
- Some brokers may not support these reports. In that case, the last known leader is elected once the ISR and the ELR
  are empty, unless its log has been recreated.
- Electing any other replica is an unclean election. An unclean election shrinks the ISR to the new leader, and marks
  the partition as recovering.
- Replicas on a full disk or on a broker that was recently declared impaired are the last choice.

Invariants:

- Every replica in the ELR has all acknowledged records. A replica enters the ELR only when the ISR has become too small
  to acknowledge further writes. It stays in the ELR only as long as it keeps its log.
- The leader epoch grows whenever the leader changes. It also grows when a replica is removed, to fence that replica.
- Without the ELR feature, the last member of the ISR is never removed. Only that replica is known to have all
  acknowledged records.

Counterpart: PartitionChangeBuilder, PartitionReassignmentReplicas, PartitionReassignmentRevert (KIP-455, KIP-966).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from enum import Enum
from typing import NamedTuple

from broker.controller.candidates import Restart, can_compare_logs, update_candidates
from broker.controller.longest_log import Completeness, ElectionState, add_loss, choose_leader
from broker.controller.placement import default_directory
from broker.controller.view import ControllerView
from broker.metadata.image import TopicImage
from broker.metadata.image_records import VersionedRecord
from broker.metadata.partitions import (
    NO_LEADER_CHANGE,
    NO_RECOVERY_STATE_CHANGE,
    RECOVERED,
    RECOVERING,
    PartitionRegistration,
    without,
)
from protocol.constants import NO_LEADER
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.log_recovery import UNKNOWN, Candidate, LogReport, Loss, PendingElection
from protocol.extensions.tags import Tag, encode_tag
from protocol.features import MetadataVersion
from protocol.ids import Uuid
from protocol.metadata.topics import PartitionChangeRecord


class ElectionType(Enum):
    ONLINE = "keep the leader while it qualifies, else the first replica that does"
    PREFERRED = "the preferred replica if it qualifies, else as online"
    UNCLEAN = "as online, and if none qualifies, any live replica"
    FORCED = "as unclean, without waiting for reports"


class PartitionChange:
    """Builds a change to one partition. The attributes start as the partition's current state, and the caller sets them
    to the target state.

    `is_acceptable_leader` says whether a broker is alive and its replica's directory is online.
    """

    def __init__(
        self,
        view: ControllerView,
        topic: TopicImage,
        partition_id: int,
        partition: PartitionRegistration,
        is_acceptable_leader: Callable[[int], bool] | None = None,
    ) -> None:
        features = view.image.features
        self._cluster = view.image.cluster
        self._metadata_version: MetadataVersion = features.metadata_version
        self._elr_enabled = features.is_elr_enabled
        self._view = view
        self._topic = topic
        self._partition_id = partition_id
        self._partition = partition
        self._is_alive = is_acceptable_leader or self._cluster.is_active
        self._assigned: dict[int, Uuid] = {}
        """The replicas that this change assigns to a log directory, as a map from broker id to directory id."""
        self.election = ElectionType.ONLINE
        self.isr: tuple[int, ...] = partition.isr
        self.replicas: tuple[int, ...] = partition.replicas
        self.removing: tuple[int, ...] = partition.removing_replicas
        self.adding: tuple[int, ...] = partition.adding_replicas
        self.recovery_state = partition.leader_recovery_state
        self.ineligible_replicas: tuple[int, ...] = ()
        """The replicas to keep out of the ELR because they may have lost records, for example in an unclean
        shutdown.
        """
        self._elr: tuple[int, ...] = partition.elr
        self.restart: Restart | None = None
        self._compares_logs = view.reported_logs is not None and can_compare_logs(self._cluster, partition.replicas)
        self._candidates: list[Candidate] = []
        self._losses = partition.losses

    def set_directory(self, broker_id: int, directory: Uuid) -> None:
        self._assigned[broker_id] = directory

    @property
    def has_clean_candidate(self) -> bool:
        return any(map(self._qualifies, self.replicas))

    def build(self) -> VersionedRecord | None:
        record = PartitionChangeRecord(partition_id=self._partition_id, topic_id=self._topic.id)
        if self.restart is not None and self._partition.pending_election is None:
            self._compares_logs &= self.restart.had_log_recovery
        # Cancelling a reassignment uncleanly replaces the ISR.
        is_replaced = bool(self.isr) and set(self.isr).isdisjoint((*self._partition.isr, *self._partition.elr))
        if self._compares_logs and not is_replaced:
            self._empty_doubtful_isr()
        self._complete_reassignment()
        self._update_elr()
        if self._compares_logs:
            self._update_candidates()
            self._complete_last_loss()
        self._elect(record)
        if self._compares_logs and is_replaced and self._losses == self._partition.losses:
            self._note_loss(self.isr[0])
        if record.leader == NO_LEADER_CHANGE and not set(self._partition.replicas) <= set(self.replicas):
            record.leader = (
                self._partition.leader
            )  # The leader stays the same, but a new epoch fences the replicas that are removed.
        self._record_elr(record)
        self._record_isr(record)
        self._record_last_known_leader(record)
        self._record_assignment(record)
        if self.recovery_state != self._partition.leader_recovery_state:
            record.leader_recovery_state = self.recovery_state
        pending = self._pending_election(record) if self._compares_logs else None
        if self._losses != self._partition.losses:
            encode_tag(record, Tag.LOSSES, self._losses)
        elif _changes_nothing(record) and pending == self._partition.pending_election:
            return None
        if pending is not None:
            encode_tag(record, Tag.PENDING_ELECTION, pending)
        return record, self._metadata_version.partition_record_version

    @property
    def _is_isr_stale(self) -> bool:
        """Whether the ISR of a leaderless partition lists replicas that may no longer be in sync.

        Without eligible leader replicas (ELR), the metadata must never have an empty ISR. So when the last in-sync
        replicas go down, the ISR keeps listing them. But those replicas may have lost records in the crash. The
        controller therefore compares their logs, and elects the replica with the longest log.
        """
        before = self._partition
        return bool(before.isr) and not before.has_leader and before.pending_election is not None

    def _empty_doubtful_isr(self) -> None:
        """Empties the new ISR if its members cannot be trusted to be in sync. That is so in two cases:

        - The partition is leaderless, and the ISR in the metadata is outdated (`_is_isr_stale`).
        - The ISR is shrinking, and all the brokers that would remain in it may be dead too.

        An example of the second case: brokers 1 and 2 fail at once, and the controller fences broker 1 first. Suppose
        that the ISR shrank to broker 2. The controller would then have to assume that broker 2 had accepted writes that
        broker 1 lacks. So the partition would have no leader until broker 2 came back.
        """
        if self._is_isr_stale:
            self.isr = ()
            self.ineligible_replicas = self._partition.isr
        elif len(self.isr) < len(self._partition.isr) and all(each in self._view.silent_brokers for each in self.isr):
            self.isr = ()

    @property
    def _may_acknowledge(self) -> bool:
        return len(self.isr) >= (self._view.min_insync_replicas(self._topic.name) if self._elr_enabled else 1)

    def _update_candidates(self) -> None:
        before = self._partition
        known = () if before.pending_election is None else before.pending_election.candidates
        leaving = () if self._is_isr_stale else without((*before.isr, *before.elr), (*self.isr, *self._elr))
        if self.restart is None or self.restart.is_clean:
            # Kafka's rules keep these in the ELR, or as the last member of the ISR.
            leaving = leaving if not self._elr_enabled and len(before.isr) > 1 else ()
        if (known or leaving) and not self._may_acknowledge:
            found = update_candidates(self._cluster, known, leaving, self.restart, (self._topic.id, self._partition_id))
            self._candidates = [
                each
                for each in found
                if each.broker_id in self.replicas and not self._is_directory_missing(each.broker_id)
            ]

    def _last_isr(self) -> tuple[int, ...]:
        before = self._partition
        if before.has_leader:
            return before.leader, *without(before.isr, (before.leader,))
        return () if before.pending_election is None else before.pending_election.last_isr

    def _pending_election(self, record: PartitionChangeRecord) -> PendingElection | None:
        candidates = tuple(each for each in self._candidates if each.broker_id not in self.isr)
        if self._leader_after(record) != NO_LEADER:
            return PendingElection((), candidates) if candidates and not self._may_acknowledge else None
        last_isr = self._last_isr()
        is_needed = not self.isr and (candidates or len(last_isr) > 1 or self._is_isr_stale)
        return PendingElection(last_isr, candidates, self._is_chosen) if is_needed else None

    def _leader_after(self, record: PartitionChangeRecord) -> int:
        return self._partition.leader if record.leader == NO_LEADER_CHANGE else record.leader

    def _reports(self, leader_epoch: int) -> tuple[dict[int, LogReport], float]:
        assert self._view.reported_logs is not None
        return self._view.reported_logs.find((self._topic.id, self._partition_id, leader_epoch))

    def _elect_longest_log(self, replicas: Sequence[int]) -> tuple[int, bool]:
        before = self._partition
        if before.has_leader:
            return NO_LEADER, False  # The replicas report their logs once those no longer change.
        live = [each for each in replicas if self._can_lead(each)]
        reports, waited_s = self._reports(before.leader_epoch)
        last_isr = self._last_isr() or before.last_known_elr
        members = {*self._elr, *self._last_known_leader(), *(each.broker_id for each in self._candidates)}
        state = ElectionState(
            replicas=tuple(replicas),
            live=live,
            reports={each: reports[each] for each in live if each in reports},
            members=members,
            intact=[
                each.broker_id
                for each in self._candidates
                if each.intact_epoch == self._cluster.broker_epoch(each.broker_id)
            ],
            fallback=last_isr[0] if last_isr and last_isr[0] in members and set(self._elr) <= set(last_isr) else None,
            waited_s=waited_s,
        )
        chosen = choose_leader(
            state,
            self._view.settings.election_wait_s,
            allows_unclean=self._allows_unclean,
            is_forced=self.election is ElectionType.FORCED,
        )
        if chosen is None:
            return NO_LEADER, False
        leader, completeness = chosen
        self.isr = (leader,)
        self._update_elr()
        if completeness is not Completeness.COMPLETE:
            self._note_loss(leader)
        if completeness is not Completeness.UNCLEAN:
            self.recovery_state = RECOVERED
            self._complete_reassignment()
            self._elr = tuple(each for each in self._elr if each in self.replicas)
        return leader, completeness is Completeness.UNCLEAN

    @property
    def _is_chosen(self) -> bool:
        pending = self._partition.pending_election
        return pending is not None and pending.is_chosen

    @property
    def _allows_unclean(self) -> bool:
        if self._is_chosen:
            return self.election is ElectionType.FORCED  # An empty leader would make the chosen replica delete its log.
        return self.election in (ElectionType.UNCLEAN, ElectionType.FORCED)

    def _note_loss(self, leader: int) -> None:
        """Notes in the partition's metadata that data may have been lost, because the newly elected `leader` may lack
        acknowledged records. Also clears the ELR and the election candidates, since only the new leader's log counts
        from now on.
        """
        assert self._view.reported_logs is not None
        before = self._partition
        report = None if before.has_leader else self._reports(before.leader_epoch)[0].get(leader)
        end_offset = UNKNOWN if report is None else report.end_offset
        loss = Loss(before.leader_epoch + 1, end_offset, self._view.reported_logs.time_ms)
        self._losses = add_loss(self._losses, loss)
        self._elr = ()
        self._candidates = []

    def _complete_last_loss(self) -> None:
        """Fills in the offset of the partition's last recorded data loss, if that offset is still unknown.

        A loss's offset is the log end offset of the newly elected leader. An operator can force an election before the
        elected broker has reported its log end offset. The loss is then recorded without an offset, until the broker's
        report arrives.
        """
        if self._losses and (last := self._losses[-1]).end_offset == UNKNOWN:
            report = self._reports(last.leader_epoch)[0].get(self._partition.leader)
            if report is not None:
                self._losses = add_loss(self._losses, Loss(last.leader_epoch, report.end_offset, last.time_ms))

    def _complete_reassignment(self) -> None:
        completed = completed_reassignment(self.replicas, self.removing, self.adding, self.isr)
        if completed is not None:
            self.replicas, self.isr = completed
            self.removing = self.adding = ()

    def _update_elr(self) -> None:
        before = self._partition
        # ISRs that became empty before ELR was disabled still depend on their ELR.
        is_in_use = self._elr_enabled or not (before.isr or self.isr)
        # The leader also acknowledges records if all replicas are in sync, but then none is left for the ELR.
        if not is_in_use or len(self.isr) >= self._view.min_insync_replicas(self._topic.name):
            self._elr = ()
            return
        # A replica that was in sync when the ISR fell below the minimum still has all that was acknowledged since.
        candidates = without(tuple(dict.fromkeys((*before.elr, *before.isr))), (*self.isr, *self.ineligible_replicas))
        self._elr = tuple(replica for replica in candidates if self._keeps_log(replica))

    def _keeps_log(self, replica: int) -> bool:
        """Whether the replica will still have its existing log after this change.

        A replica loses its log in two cases:

        - The replica is removed from the partition. Its broker then deletes the log.
        - Its log directory is missing, and the ISR is not empty. Its broker then creates a new, empty log. With an
          empty ISR the broker waits instead, because the old log may be needed.
        """
        if replica not in self._partition.replicas or replica not in self.replicas:
            return False
        return not (self.isr and self._is_directory_missing(replica))

    def _elect(self, record: PartitionChangeRecord) -> None:
        leader, is_unclean = self._elected_leader()
        if leader == self._partition.leader:
            return
        if leader in self._elr:
            self.isr = (leader,)
            self._complete_reassignment()
            self._update_elr()
        record.leader = leader
        if is_unclean:
            record.isr = [leader]
            if self._partition.leader_recovery_state != RECOVERING:
                record.leader_recovery_state = RECOVERING

    def _elected_leader(self) -> tuple[int, bool]:
        """Returns the new leader's broker id, and whether its election is unclean."""
        preferred = self.replicas[0]
        if self.election is ElectionType.PREFERRED and self._qualifies(preferred) and not self._is_avoided(preferred):
            return preferred, False
        if self._qualifies(self._partition.leader):
            return self._partition.leader, False
        candidates: Sequence[int] = self.replicas
        if self._view.full_directories or self._view.demoted_brokers:
            candidates = sorted(candidates, key=lambda each: self._view.rank_as_leader(self._partition, each))
        for replica in candidates:
            if self._qualifies(replica):
                return replica, False
        has_candidates = self._compares_logs and bool(self._partition.pending_election or self._candidates)
        if not has_candidates and self._can_elect_last_known_leader():
            return self._partition.last_known_elr[0], True
        if self._compares_logs:
            return self._elect_longest_log(candidates)
        if self._allows_unclean:
            for replica in candidates:
                if self._can_lead(replica):
                    return replica, True
        return NO_LEADER, False

    def _qualifies(self, replica: int) -> bool:
        is_silent = self._compares_logs and replica in self._view.silent_brokers
        in_sync = replica in self.isr or (not self.isr and replica in self._elr and not is_silent)
        return in_sync and self._can_lead(replica)

    def _is_avoided(self, replica: int) -> bool:
        return self._view.is_full(self._partition, replica) or replica in self._view.demoted_brokers

    def _can_lead(self, replica: int) -> bool:
        is_known = replica in self._partition.replicas and replica in self._cluster.brokers
        return is_known and self._is_alive(replica) and not self._is_directory_missing(replica)

    def _is_directory_missing(self, replica: int) -> bool:
        broker = self._cluster.brokers.get(replica)
        return broker is not None and not broker.has_online_directory(self._directory_of(replica))

    def _can_elect_last_known_leader(self) -> bool:
        if self._elr or self.isr or self._partition.isr or len(self._partition.last_known_elr) != 1:
            return False
        return self._can_lead(self._partition.last_known_elr[0])

    def _record_elr(self, record: PartitionChangeRecord) -> None:
        if record.isr is not None:
            self._elr = ()
        if self._elr != self._partition.elr:
            record.eligible_leader_replicas = list(self._elr)

    def _record_isr(self, record: PartitionChangeRecord) -> None:
        may_change = bool(self.isr) or self._elr_enabled
        if record.isr is None and may_change and self.isr != self._partition.isr:
            record.isr = list(self.isr)
        if (
            self._metadata_version.is_leader_epoch_bump_required_on_isr_shrink
            and record.leader == NO_LEADER_CHANGE
            and record.isr is not None
            and not set(self._partition.isr) <= set(record.isr)
        ):
            record.leader = self._partition.leader

    def _record_last_known_leader(self, record: PartitionChangeRecord) -> None:
        before = self._partition
        leader = self._leader_after(record)
        is_needed = leader == NO_LEADER and (self._elr_enabled or not (before.isr or self.isr))
        last_known = self._last_known_leader() if is_needed else ()
        if last_known != before.last_known_elr:
            record.last_known_elr = list(last_known)

    def _last_known_leader(self) -> tuple[int, ...]:
        """Returns the last-resort replica, which may be elected later if no other replica qualifies.

        Normally that is the last known leader. But that leader's log directory may be missing. In that case the last
        entry in the ELR is chosen instead. If the ELR is empty, the last entry in the list of election candidates is
        chosen.

        The result is a tuple with the replica's broker id, or an empty tuple if there is no such replica.
        """
        before = self._partition
        last = self.isr[:1] or ((before.leader,) if before.has_leader else before.isr[:1] or before.last_known_elr)
        last = tuple(replica for replica in last if replica in self.replicas)
        others = self._elr or tuple(each.broker_id for each in self._candidates)
        if others and any(replica not in others and self._is_directory_missing(replica) for replica in last):
            return others[-1:]
        return last

    def _record_assignment(self, record: PartitionChangeRecord) -> None:
        partition = self._partition
        if self.replicas and (self._assigned or self.replicas != partition.replicas):
            if self._metadata_version.is_directory_assignment_supported:
                directories = tuple(self._directory_of(replica) for replica in self.replicas)
                if directories != partition.directories:
                    record.directories = list(directories)
            if self.replicas != partition.replicas:
                record.replicas = list(self.replicas)
        if self.removing != partition.removing_replicas:
            record.removing_replicas = list(self.removing)
        if self.adding != partition.adding_replicas:
            record.adding_replicas = list(self.adding)

    def _directory_of(self, replica: int) -> Uuid:
        directory = self._assigned.get(replica) or self._partition.directory(replica)
        if directory is None:
            return default_directory(self._cluster, replica, has_directory_ids=True)
        return directory


def _changes_nothing(record: PartitionChangeRecord) -> bool:
    return (
        record.leader == NO_LEADER_CHANGE
        and record.leader_recovery_state == NO_RECOVERY_STATE_CHANGE
        and record.isr is None
        and record.eligible_leader_replicas is None
        and record.last_known_elr is None
        and record.replicas is None
        and record.removing_replicas is None
        and record.adding_replicas is None
        and record.directories is None
    )


def completed_reassignment(
    replicas: Sequence[int], removing: Sequence[int], adding: Sequence[int], isr: Sequence[int]
) -> tuple[tuple[int, ...], tuple[int, ...]] | None:
    """Returns the (replicas, ISR) that a partition has once its reassignment is complete, or None if the reassignment
    cannot complete yet.

    All added replicas must be in sync. If the replication factor decreases, the replicas that stay must be in sync too.
    For example, [1, 2, 3] is reduced to [1, 2] only when both 1 and 2 are in sync. Otherwise removing 3 could leave an
    ISR with one replica.
    """
    if not removing and not adding:
        return None
    new_isr, new_replicas = without(isr, removing), without(replicas, removing)
    if not new_isr or not new_replicas or not set(adding) <= set(new_isr):
        return None
    if len(adding) < len(removing) and not set(new_replicas) <= set(new_isr):
        return None
    return new_replicas, new_isr


class Reassignment(NamedTuple):
    """A partition's replica lists while a reassignment is running.

    `replicas` has the target replicas, followed by those to be removed. For example, a move from [1, 2] to [2, 3] has
    `replicas` (2, 3, 1), `removing` (1,) and `adding` (3,).
    """

    replicas: tuple[int, ...]
    removing: tuple[int, ...]
    adding: tuple[int, ...]

    @classmethod
    def between(cls, current: Sequence[int], target: Sequence[int]) -> Reassignment:
        removing = tuple(sorted(set(current) - set(target)))
        adding = tuple(sorted(set(target) - set(current)))
        return cls((*target, *removing), removing, adding)


class ReassignmentRevert(NamedTuple):
    """The replicas and ISR that a partition returns to when its reassignment is cancelled.

    `is_unclean` is set if none of the original replicas is in sync. One of them must then lead, although it may lack
    records.
    """

    replicas: tuple[int, ...]
    isr: tuple[int, ...]
    is_unclean: bool

    @classmethod
    def of(cls, partition: PartitionRegistration) -> ReassignmentRevert:
        replicas = without(partition.replicas, partition.adding_replicas)
        isr = without(partition.isr, partition.adding_replicas)
        if isr:
            return cls(replicas, isr, False)
        if not replicas:
            raise ApiError(
                ErrorCode.INVALID_REPLICA_ASSIGNMENT, "The assignment cannot be reverted: every replica is being added."
            )
        return cls(replicas, replicas[:1], True)
