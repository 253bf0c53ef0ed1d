"""The functions behind the table of evidence for destroying data in README.md, with their tests."""


def _of(module, *names):
    return [f"{module}:{name}" for name in names]


GUARDS = [
    (
        ["storage/test_retention.py", "storage/damage/test_lost_segments.py"],
        [
            *_of("storage.damage.lost_segments", "find_lost_segments"),
            *_of("storage.segment", "Segment.checked_largest_timestamp"),
            *_of("storage.retention", "count_deletable", "_count_prefix", "_below_log_start", "_older_than"),
            *_of("storage.log", "Log._count_deletable", "Log._count_below", "Log._has_local_retention"),
            *_of("storage.log", "Log.advance_log_start_offset"),
            *_of("storage.log_setup", "confirmed_start_offset"),
        ],
    ),
    (
        ["storage/damage", "storage/test_rewrite.py"],
        [
            *_of("storage.damage.segment_merge", "find_dependent_offsets", "SegmentMerge._take_local"),
            *_of("storage.damage.segment_merge", "SegmentMerge._replaces"),
            *_of("storage.damage.unconfirmed_tail", "UnconfirmedTail.matches"),
            *_of("storage.damage.leftover_segments", "LeftoverSearch._find_omitted", "LeftoverSearch._is_whole"),
            *_of("storage.damage.leftover_segments", "LeftoverSearch._find_covered_end", "_is_compacted_from"),
            *_of("storage.damage.lost_ends", "count_lost_first_segments", "find_lost_end", "_is_incomplete_batch"),
            *_of("broker.repair.single_replicas", "may_accept_loss"),
            *_of("storage.rewrite", "_copy_unless_on_disk", "_is_segment_lost", "_is_small_file_lost"),
        ],
    ),
    (
        ["storage/test_empty_batches.py"],
        [
            *_of("storage.empty_batches", "read_records", "_find_end_of_empty_batches", "_find_end_of_read_batch"),
            *_of("storage.empty_batches", "_check_end", "ends_before", "has_no_records"),
        ],
    ),
    (["storage/test_producer_gaps.py"], _of("storage.producer_state", "ProducerState.remove_others")),
    (["broker/metadata/test_idle_end.py"], _of("broker.metadata.idle_end", "is_idle_end", "_changes_nothing")),
    (
        ["broker/repair/test_comparison_rules.py"],
        [
            *_of("broker.repair.comparison.rules", "find_comparable_end", "compare_digests", "find_proof"),
            *_of("broker.repair.comparison.rules", "update_hashes", "_lacks_offset", "is_difference"),
            *_of("broker.repair.comparison.rules", "mark_removed"),
        ],
    ),
    (["storage/damage/test_other_records.py"], _of("storage.damage.other_records", "check_same_records")),
    (
        ["fsck/history/test_decisions.py"],
        [
            *_of("fsck.history.planning", "is_complete", "_check_can_keep", "_check_can_import"),
            *_of("fsck.history.kept_image", "choose_source", "list_complete_replicas"),
            *_of("broker.node.discarded_logs", "select_discarded", "describe_missing_space"),
        ],
    ),
    (
        ["broker/replication/test_requested_copies.py", "admin/test_replica_sides.py"],
        [
            *_of("broker.repair.recopy", "DifferentLogRecopy._may_replace", "DifferentLogRecopy._is_counted_on"),
            *_of("admin.replica_sides", "plan_keep"),
        ],
    ),
    (
        ["broker/repair/test_difference_guards.py"],
        [
            *_of("broker.repair.comparison.differences", "Differences.list_known_or_suspected"),
            *_of("broker.repair.comparison.service", "ComparisonService.find_difference"),
            *_of("broker.repair.log_repair", "LogRepair._check_no_difference_before"),
            *_of("broker.replication.publisher", "ReplicaPublisher._is_side_of_difference"),
            *_of("broker.tiering.copy_comparison", "find_readable_end"),
            *_of("broker.tiering.context", "TieringContext.limit_to_difference"),
        ],
    ),
    (
        ["broker/repair/test_chosen_side.py", "commands/client/test_keep_replica.py"],
        [
            *_of("broker.tiering.copying", "SegmentCopier._awaits_choice"),
            *_of("broker.tiering.deletion", "SegmentDeleter._expire_held"),
            *_of("commands.client.operations.keep_replica", "_Planner._must_discard"),
        ],
    ),
    (
        ["storage/damage/test_kept_records.py"],
        _of("storage.damage.kept_records", "merge_ranges", "find_other_records", "save_as_stray", "_check_space"),
    ),
    (
        ["broker/backup/test_choices.py"],
        [
            *_of("broker.backup.choices", "list_backed_up", "describe_pending"),
            *_of("broker.backup.draft", "Draft.apply_choices"),
        ],
    ),
    (["storage/test_stale_swaps.py", "storage/test_recovery.py"], _of("storage.leftovers", "_is_short")),
    (
        ["broker/metadata/test_damage_rules.py"],
        [
            *_of("broker.metadata.damage_rules", "decide_repair", "_has_other_voters", "_is_recoverable"),
            *_of("broker.metadata.damage_rules", "_may_be_unsynced", "_find_former_end"),
        ],
    ),
    (
        ["broker/coordinator/transactions/test_loss_outcomes.py"],
        _of("broker.coordinator.transactions.loss_recovery", "LossRecovery._outcome"),
    ),
    (
        ["broker/environment/test_retention_clock.py"],
        _of("broker.environment.retention_clock", "RetentionClock.wall_ms"),
    ),
    (
        ["broker/metadata/test_dynamic_config.py"],
        [
            *_of("config.stored_settings", "select_usable", "_culprits"),
            *_of("config.dynamic", "ConfigLayers.replaced_topic_key"),
        ],
    ),
    (
        ["storage/remote/test_partition_state.py", "storage/remote/test_remote_part.py"],
        [
            *_of("storage.remote.remote_part", "inspect_remote_part", "_predecessor"),
            *_of("storage.remote.partition_state", "RemotePartition.copied_end", "RemoteLogState.apply"),
            *_of("storage.remote.expiration", "retained_start", "_is_too_old", "_log_segments", "obsolete_segments"),
            *_of("storage.remote.expiration", "failed_copies", "expired_unreferenced"),
        ],
    ),
    (
        ["broker/tiering"],
        [
            *_of("storage.remote.segment_jobs", "read_manifest", "VerifySegment.run"),
            *_of("broker.tiering.local_retention", "LocalRetention._check_copy", "LocalRetention._check_copies"),
            *_of("broker.tiering.copying", "SegmentCopier._has_candidate"),
            *_of("broker.tiering.deletion", "SegmentDeleter._expired", "SegmentDeleter._abandoned"),
            *_of("broker.tiering.deletion", "SegmentDeleter._is_abandoned", "SegmentDeleter._is_due"),
            *_of("broker.tiering.remote_parts", "RemoteParts._apply"),
            *_of("broker.tiering.segment_reader", "SegmentReader._search_start", "SegmentReader._skip_empty_batches"),
        ],
    ),
    (["broker/backup/test_idle_partitions.py"], _of("broker.backup.position_table", "_find_changed")),
    (
        ["broker/backup/test_guards.py", "broker/backup/test_tiered.py"],
        [
            *_of("broker.backup.jobs", "delete_expired", "_delete", "find_oldest"),
            *_of("storage.backup.times", "dates_order_points"),
            *_of("broker.backup.service", "BackupService.is_expired", "BackupService.may_change_tiered_storage"),
        ],
    ),
    (
        ["broker/replication/follower/test_truncation.py", "broker/replication/follower/test_state_machine.py"],
        _of("broker.replication.follower.state_machine", "_truncation_for"),
    ),
    (
        ["broker/replication/compaction/test_cleanable_range.py"],
        _of("broker.replication.compaction.cleanable_range", "cleanable"),
    ),
    (
        [
            f"broker/coordinator/groups/{name}.py"
            for name in ("test_deleted_topics", "test_expiry", "test_transactional_offsets")
        ],
        [
            *_of("broker.coordinator.groups.offsets", "is_valid_for"),
            *_of("broker.coordinator.groups.expiry", "_is_wanted", "_Removal._are_gone", "_Removal._tombstones"),
            *_of(
                "broker.coordinator.groups.expiry",
                "OffsetExpiry._has_expired",
                "OffsetExpiry._find_due_ms",
                "OffsetExpiry._is_over",
            ),
            *_of("broker.coordinator.groups.expiry", "OffsetExpiry._tombstones_if_expired"),
        ],
    ),
    (
        ["broker/sharing/test_start_offset.py", "broker/sharing/test_state_recovery.py"],
        [
            *_of("broker.sharing.share_partition", "SharePartition._ensure_start_stored"),
            *_of("broker.sharing.state_recovery", "find_truncation"),
        ],
    ),
    (
        [
            "storage/test_log_folders.py",
            "broker/replication/directories/test_kept_folders.py",
            "broker/replication/test_publisher.py",
            "fsck/repairs/test_foreign_folders.py",
        ],
        [
            *_of("storage.log_folders", "describe_foreign", "return_foreign_files", "remove_log_folder"),
            *_of("storage.directory", "LogDirectories._is_log"),
            *_of("storage.directory_jobs", "check_name_is_free", "LoadJob._remove_half_made"),
            *_of("broker.replication.publisher", "_is_needed", "ReplicaPublisher._has_unknown_topic"),
            *_of("broker.replication.publisher", "ReplicaPublisher._removed_while_stopped"),
            *_of("fsck.checks.directory", "DirectoryCheck._is_foreign"),
        ],
    ),
    (
        ["raft/test_committed_records.py", "broker/node/test_committed_metadata.py"],
        [
            *_of("raft.committed_records", "check_truncation", "check_added_voters", "check_same_history"),
            *_of("broker.metadata.committed_end", "read_committed_end", "lacks_committed_records"),
            *_of("broker.metadata.raft_log", "KafkaMetadataLog._load_committed_offset"),
        ],
    ),
    (
        ["raft/test_outdated_voter.py"],
        _of("raft.outdated_voter", "add_committed_voters", "check_committed_voters", "has_grown"),
    ),
    (
        ["broker/node/test_run_state.py"],
        [
            *_of("broker.node.run_state", "_resolve_registration", "RunStateFile.prepare_load"),
            *_of("broker.node.node_logs", "is_disk_failure"),
        ],
    ),
    (
        ["broker/replication/test_removed_tombstones.py", "broker/replication/test_offline_leaders.py"],
        [
            *_of("broker.replication.removed_tombstones", "RemovedTombstones.end_offset"),
            *_of("broker.replication.removed_tombstones", "RemovedTombstones.admit_records"),
            *_of("broker.repair.recopy", "LogRecopy._is_complete", "LogRecopy._is_wanted"),
            *_of("broker.repair.offline_leaders", "has_successor"),
        ],
    ),
    (
        ["broker/node/test_takeover.py", "restore/test_restoring.py"],
        [
            *_of("broker.node.takeover", "_check_identity"),
            *_of("restore.directories", "NodeDirectories.remove_logs"),
        ],
    ),
    (
        ["commands/setup/test_rules.py"],
        [
            *_of("commands.setup.rules.host", "Host.state", "Host.may_found_cluster", "require_node"),
            *_of("commands.setup.rules.host", "check_data_of_new_cluster", "check_same_node", "check_no_survivor"),
            *_of("commands.setup.rules.host", "check_cluster_is_lost"),
            *_of("commands.setup.rules.adopting", "check_whole_cluster", "check_copy"),
            *_of("commands.setup.rules.joining", "check_own_data", "check_id", "check_same_history", "needs_vote"),
            *_of("commands.setup.rules.joining", "check_same_network", "check_settings_known", "find_only_copies"),
            *_of("commands.setup.rules.growing", "check_nodes", "choose_voters", "find_own_member", "check_space"),
            *_of("commands.setup.rules.growing", "check_same_retention", "check_minimums", "find_held_up"),
            *_of("commands.setup.rules.keys", "check_same_cluster", "check_not_outdated", "check_is_new"),
            *_of("commands.setup.rules.keys", "check_can_create_key", "choose_restored_key", "is_replaced_by"),
            *_of("commands.setup.rules.joining", "check_remaining_disks"),
            *_of("admin.votes", "VoterStatus.check_can_add", "VoterStatus.check_majority"),
        ],
    ),
    (
        ["commands/setup/test_carried_settings.py", "config/test_safest_values.py", "config/test_key_scopes.py"],
        [
            *_of("commands.setup.rules.settings", "adapt_settings", "build_new_file", "select_common", "apply_given"),
            *_of("config.cluster_settings", "select_cluster_settings", "is_secret", "merge_settings"),
            *_of("config.cluster_settings", "find_safer_values"),
            *_of("config.safest_values", "_choose_largest", "read_value", "find_differences"),
        ],
    ),
    (
        ["broker/controller/test_replaced_brokers.py"],
        [
            *_of("broker.controller.replaced_brokers", "check_not_replaced", "list_replaced_directories"),
            *_of("broker.metadata.registrations", "BrokerRegistration.has_replaced"),
        ],
    ),
    (
        ["raft/test_voter_discovery.py"],
        [
            *_of("raft.voter_discovery", "is_undelivered_vote", "VoterDiscovery.resolve", "VoterDiscovery.on_failure"),
            *_of("raft.voter_discovery", "VoterDiscovery.respond_to_probe", "VoterDiscovery._learn_address"),
        ],
    ),
    (
        ["config/test_retention_hold.py", "admin/diagnosis/test_durability_findings.py"],
        _of("config.retention_hold", "choose_first_retention", "is_held"),
    ),
    (["broker/controller/test_topics.py"], _of("broker.controller.topics", "_choose_min_replicas", "_create_placer")),
    (
        ["broker/controller/test_protection.py"],
        [
            *_of("broker.controller.protection", "check_deletion", "skip_kept_resets", "check_settings"),
            *_of("broker.controller.protection", "_choose_stored_value", "_check_protected", "_check_newly_protected"),
            *_of("config.protection", "list_stored_keys", "list_kept_keys", "find_forbidden_changes"),
        ],
    ),
]
"""Test paths below tests/unit, and functions."""

_SHORTCUT = "It only saves work: the result is the same."
_CHECKED_AGAIN = "The function that it calls checks the same."

UNOBSERVABLE = {
    "find_other_records: (batch.base_offset, batch.crc) not in equal -> True": _SHORTCUT,
    "check_same_records: other.base_offset < local.next_offset -> True": _SHORTCUT,
    "check_same_records: local.base_offset < other.next_offset -> True": _SHORTCUT,
    "check_same_records: overlaps -> True": _SHORTCUT,
    "check_same_records: (other.base_offset, other.crc) != (local.base_offset, local.crc) -> True": _SHORTCUT,
    "find_dependent_offsets: 0 -> False": "False is 0.",
    "find_dependent_offsets: each.base_offset < end_offset -> True": _SHORTCUT,
    "find_dependent_offsets: not ahead -> False": _SHORTCUT,
    "LeftoverSearch._find_omitted: omitted -> True": _SHORTCUT,
    "LossRecovery._outcome: loss_epoch is None -> False": "Without a loss, only a pending id gets this far.",
    "_older_than: now_ms - timestamp > retention_ms -> True": _SHORTCUT,
    "Segment.checked_largest_timestamp: self._is_time_index_unchecked -> True": _SHORTCUT,
    "Segment.checked_largest_timestamp: not self.is_active -> True": "It avoids a race with the thread that appends.",
    "Segment.checked_largest_timestamp: positions -> False": _SHORTCUT,
    "_culprits: key.is_cluster_default -> True": "It adds a key paired with itself, which is already a candidate.",
    "_predecessor: is_epoch_known -> True": "It would match by the log's first epoch, as the next rule does.",
    "_predecessor: min(offset, segment.end_offset) -> offset": "Beyond its end, a segment reports its last epoch.",
    "RemotePartition.copied_end: offset > limit -> False": _SHORTCUT,
    "RemotePartition.copied_end: segment.end_offset - self._longest > offset -> False": _SHORTCUT,
    "VerifySegment.run: size -> True": "Only other programs write empty objects; without it, local segments stay.",
    "VerifySegment.run: manifest.size -> True": "The same.",
    "SegmentDeleter._abandoned: not segments -> False": _SHORTCUT,
    "SegmentDeleter._abandoned: not self._is_abandoned(key, replica) -> False": "It is checked again after the wait.",
    "RemoteParts._apply: replica.state.is_leader -> True": _CHECKED_AGAIN,
    "RemoteParts._apply: part.start_offset > log.log_start_offset -> True": _CHECKED_AGAIN,
    "read_records: found.first_offset < offset -> True": _SHORTCUT,
    "read_records: True -> True": "It is the condition of an endless loop.",
    "SegmentReader._search_start: not position -> False": _SHORTCUT,
    "is_undelivered_vote: not isinstance(response, VoteResponse) -> False": "None names no partition either.",
    "find_oldest: header.is_full -> False": "A full point is its own base.",
    "_find_changed: 0 -> False": "A leader always has the start offset of its epoch, and False is 0.",
    "ReplicaPublisher._has_unknown_topic: not self._directories.of(partition_log).had_clean_shutdown -> True": (
        "After a clean shutdown, a log opens with its recovery point at its end."
    ),
}
"""Mutants that no test can catch, each with the reason."""
