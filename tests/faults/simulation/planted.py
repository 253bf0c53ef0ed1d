"""Planted bugs show that the simulator can find bugs: each breaks one fundamental rule.

They patch the running program, and exist only here. `PLANTED` lists the rule that each breaks and the faults that
reveal it soonest; `seeds.py` has a seed that catches each.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, contextmanager
from typing import Any, Final
from unittest.mock import patch

import broker.api.handlers.produce_append
import broker.controller.alter_partition
import broker.metadata.snapshots
import broker.replication.follower.state_machine
import broker.replication.leader.fetch_reader
import raft.elections
import storage.recovery
from broker.controller.longest_log import choose_leader
from broker.controller.partition_change import PartitionChange
from broker.metadata.raft_log import KafkaMetadataLog
from broker.replication.leader.rejected_batches import RejectedBatches
from broker.replication.partition import Partition
from raft.leader import Leader
from raft.quorum_state import HIGHEST_SUPPORTED_VERSION, QuorumStateFile, encode
from storage.flush import FlushJob
from storage.log import Log
from storage.producer_entry import ProducerAppendInfo, ProducerStateEntry
from storage.producer_state import ProducerState
from tests.faults.simulation.planted_backups import BACKUP_BUGS
from tests.faults.simulation.planted_compaction import COMPACTION_BUGS
from tests.faults.simulation.planted_damage import DAMAGE_BUGS
from tests.faults.simulation.planted_groups import GROUP_BUGS
from tests.faults.simulation.planted_impairment import IMPAIRMENT_BUGS
from tests.faults.simulation.planted_queues import QUEUE_BUGS
from tests.faults.simulation.planted_recovery import RECOVERY_BUGS
from tests.faults.simulation.planted_tiering import TIERING_BUGS
from tests.faults.simulation.planted_transactions import TRANSACTION_BUGS
from tests.faults.simulation.planting import CUTS, POWER, Bug


def _ack_before_isr() -> AbstractContextManager[Any]:
    def appended(append: Any, info: Any, acks: int) -> None:
        append.response.base_offset = info.first_offset

    return patch.object(broker.api.handlers.produce_append.PartitionAppend, "appended", appended)


def _high_watermark_too_far() -> AbstractContextManager[Any]:
    right = Partition.next_high_watermark

    def wrong(state: Partition, own_end_offset: int, *rest: Any) -> int | None:
        offset = right(state, own_end_offset, *rest)
        return None if offset is None else min(offset + 1, own_end_offset)

    return patch.object(Partition, "next_high_watermark", wrong)


def _no_truncation() -> AbstractContextManager[Any]:
    def cut(log: Any, epoch: int, end_offset: int) -> Any:
        return broker.replication.follower.state_machine.Truncation(log.log_end_offset)

    @contextmanager
    def planted() -> Any:
        with patch.object(broker.replication.follower.state_machine, "_truncation_for", cut), _no_divergence():
            yield

    return planted()


def _no_divergence() -> AbstractContextManager[Any]:
    return patch.object(broker.replication.leader.fetch_reader, "_divergence", lambda replica, asked: None)


def _reads_beyond_commit() -> AbstractContextManager[Any]:
    read, locate = Log.read, Log.locate_recent

    def end(log: Log, offset: int) -> int:
        return log.log_end_offset if offset == log.high_watermark else offset

    def reads(log: Log, offset: int, max_bytes: int, *, max_offset: int, **options: Any) -> Any:
        return read(log, offset, max_bytes, max_offset=end(log, max_offset), **options)

    def locates(log: Log, offset: int, max_bytes: int, end_offset: int) -> Any:
        return locate(log, offset, max_bytes, end(log, end_offset))

    @contextmanager
    def planted() -> Any:
        with patch.object(Log, "read", reads), patch.object(Log, "locate_recent", locates):
            yield

    return planted()


def _vote_not_synced() -> AbstractContextManager[Any]:
    def write(store: Any, state: Any, kraft_version: int) -> None:
        data = encode(state, min(kraft_version, HIGHEST_SUPPORTED_VERSION))
        store._files.write_bytes(store._path + ".tmp", data)
        store._files.rename(store._path + ".tmp", store._path)

    return patch.object(QuorumStateFile, "write", write)


def _votes_twice() -> AbstractContextManager[Any]:
    right = raft.elections.can_grant_vote

    def wrong(quorum: Any, candidate: Any, up_to_date: bool, pre_vote: bool) -> bool:
        return right(quorum, candidate, up_to_date, pre_vote) or (
            not isinstance(quorum.state, Leader) and up_to_date and not pre_vote
        )

    return patch.object(raft.elections, "can_grant_vote", wrong)


def _votes_for_shorter_logs() -> AbstractContextManager[Any]:
    return patch.object(raft.elections, "is_up_to_date", lambda theirs, ours: True)


def _metadata_not_synced() -> AbstractContextManager[Any]:
    def begin_sync(log: Any) -> Callable[[], None]:
        log._job = log._log.flush_begin()
        return lambda: None

    return patch.object(KafkaMetadataLog, "begin_sync", begin_sync)


def _commits_without_majority() -> AbstractContextManager[Any]:
    def advance(leader: Any) -> bool:
        offset = leader._by_descending_offset()[0].end_offset
        if offset is None or offset <= leader.epoch_start_offset:
            return False
        if leader.high_watermark is not None and offset <= leader.high_watermark:
            return False
        leader.high_watermark = offset
        return True

    return patch.object(Leader, "maybe_advance_high_watermark", advance)


def _gaps_at_the_start() -> AbstractContextManager[Any]:
    return patch.object(RejectedBatches, "check_no_earlier_rejection", lambda refused, replica, batch: None)


def _flush_does_nothing() -> AbstractContextManager[Any]:
    right = FlushJob.run

    def run(job: FlushJob, synced_parents: set[str] | None = None) -> None:
        if "__cluster_metadata" in job._directory:
            right(job, synced_parents)

    return patch.object(FlushJob, "run", run)


def _sequence_not_checked() -> AbstractContextManager[Any]:
    @contextmanager
    def planted() -> Any:
        with (
            patch.object(ProducerStateEntry, "find_duplicate", lambda entry, batch: None),
            patch.object(ProducerAppendInfo, "_check_sequence", lambda *_: None),
        ):
            yield

    return planted()


def _producers_forgotten() -> AbstractContextManager[Any]:
    @contextmanager
    def planted() -> Any:
        with (
            patch.object(storage.recovery, "replay", lambda *_: None),
            patch.object(ProducerState, "_load_snapshot", lambda *_: None),
        ):
            yield

    return planted()


def _all_are_eligible() -> AbstractContextManager[Any]:
    right = PartitionChange._update_elr

    def wrong(change: PartitionChange) -> None:
        right(change)
        if len(change.isr) < 2:
            change._elr = tuple(each for each in change.replicas if each not in change.isr)

    return patch.object(PartitionChange, "_update_elr", wrong)


def _unclean_stop_overlooked() -> AbstractContextManager[Any]:
    right = PartitionChange._update_elr

    def wrong(change: PartitionChange) -> None:
        change.ineligible_replicas = ()
        right(change)

    return patch.object(PartitionChange, "_update_elr", wrong)


def _removed_replicas_eligible() -> AbstractContextManager[Any]:
    return patch.object(PartitionChange, "_keeps_log", lambda change, replica: True)


@contextmanager
def _empty_disk_leads() -> Any:
    """Two rules prevent this: the check of the directory, and the wait for the other replicas' logs."""

    def without_waiting(state, *arguments, **options):
        return choose_leader(state._replace(intact=state.members, waited_s=1000.0), *arguments, **options)

    with (
        patch.object(PartitionChange, "_is_directory_missing", lambda change, replica: False),
        patch("broker.controller.partition_change.choose_leader", without_waiting),
    ):
        yield


def _unclean_election() -> AbstractContextManager[Any]:
    return patch.object(PartitionChange, "_qualifies", lambda change, replica: change._can_lead(replica))


def _stale_epoch_accepted() -> AbstractContextManager[Any]:
    return patch.object(broker.controller.alter_partition, "_refusal", lambda *_: None)


def _snapshot_forgets_configs() -> AbstractContextManager[Any]:
    right = broker.metadata.snapshots.image_records  # type: ignore[attr-defined]

    def wrong(image: Any) -> Any:
        return (each for each in right(image) if type(each[0]).__name__ != "ConfigRecord")

    return patch.object(broker.metadata.snapshots, "image_records", wrong)


PLANTED: Final = {
    bug.name: bug
    for bug in (
        Bug("ack-before-isr", "acks=all is answered before the replicas in sync have it", _ack_before_isr, CUTS),
        Bug("high-watermark-too-far", "the high watermark is one too far", _high_watermark_too_far, CUTS),
        Bug(
            "all-are-eligible", "a replica that had fallen behind counts as an eligible leader",
            _all_are_eligible, ("end_in_turn",),
            changes={"has_eligible_leaders": True, "controllers": (1,), "brokers": (2, 3, 4), "calm_s": 8.0},
        ),
        Bug(
            "unclean-stop-overlooked", "a replica that has lost its power stays an eligible leader",
            _unclean_stop_overlooked, ("last_loses_power",),
            changes={"has_eligible_leaders": True, "controllers": (1,), "brokers": (2, 3, 4)},
        ),
        Bug(
            "removed-replicas-eligible", "a replica that a reassignment has removed stays an eligible leader",
            _removed_replicas_eligible, ("move_back",),
            changes={"has_eligible_leaders": True, "controllers": (1,), "brokers": (2, 3, 4), "calm_s": 8.0},
        ),
        Bug(
            "empty-disk-leads", "the last leader is elected although it has come back with an empty disk",
            _empty_disk_leads, ("last_loses_disk",),
            changes={"has_eligible_leaders": True, "controllers": (1,), "brokers": (2, 3, 4), "calm_s": 15.0},
        ),
        Bug("no-truncation", "followers and leaders do not notice where their logs part", _no_truncation, CUTS),
        Bug("reads-beyond-commit", "consumers are given what is not committed", _reads_beyond_commit, CUTS),
        Bug("vote-not-synced", "a vote is told before it is on the platter", _vote_not_synced, POWER, True),
        Bug(
            "votes-twice", "a voter votes for two in one epoch", _votes_twice,
            ("kill_controller", "slow_links", "kill_controller", "partial"), changes={"think_s": 0.5, "faults": 16},
        ),
        Bug(
            "votes-for-shorter-logs", "a voter elects who lacks what is committed", _votes_for_shorter_logs,
            ("isolate", "kill_controller", "slow_links"),
        ),
        Bug("metadata-not-synced", "the metadata log counts before it is synced", _metadata_not_synced, POWER, True),
        Bug(
            "commits-without-majority", "the leader of the quorum commits alone", _commits_without_majority,
            ("isolate", "kill_controller", "slow_links"),
        ),
        Bug("flush-does-nothing", "flush.messages=1 is not heeded", _flush_does_nothing, POWER, True),
        Bug("sequence-not-checked", "repeated batches are appended again", _sequence_not_checked, ("reset",)),
        Bug(
            "producers-forgotten", "recovery does not bring the producers back", _producers_forgotten,
            ("kill_leader", "kill", "reset"),
        ),
        Bug(
            "gaps-at-the-start", "a new producer's first batch is refused, and its second one is written",
            _gaps_at_the_start, ("slow_links", "slow_disk"), changes={"recreators": 2},
        ),
        Bug("unclean-election", "anybody alive may lead", _unclean_election, CUTS),
        Bug(
            "stale-epoch-accepted", "the controller takes the ISR from a leader that was deposed",
            _stale_epoch_accepted, ("isolate_leader", "isolate"), changes={"think_s": 0.3, "calm_s": 3.0},
        ),
        Bug(
            "snapshot-forgets-configs", "a snapshot leaves out what was configured", _snapshot_forgets_configs,
            ("configure", "kill", "roll"),
        ),
        *TRANSACTION_BUGS,
        *COMPACTION_BUGS,
        *GROUP_BUGS,
        *QUEUE_BUGS,
        *BACKUP_BUGS,
        *TIERING_BUGS,
        *DAMAGE_BUGS,
        *IMPAIRMENT_BUGS,
        *RECOVERY_BUGS,
    )
}  # fmt: skip
