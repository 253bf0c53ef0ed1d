"""Repeats each step of a backup point that leaves out unchanged partitions with all of them, and compares."""

from collections import Counter
from contextlib import contextmanager
from copy import copy
from unittest.mock import patch

from msgspec.structs import astuple, replace

from broker.backup import writer
from broker.backup.coordinator import Coordinator
from broker.backup.cut_positions import CutPositions
from broker.backup.draft import Draft
from broker.backup.erasure import Erasure
from broker.backup.log_snapshot import LogSnapshot
from broker.backup.position_table import PositionTable
from broker.environment.time_slicing import run_to_completion


@contextmanager
def compare_with_full_points():
    """Yields how often each step was compared. The backup would only log an assertion, so they are collected."""
    counts, differences, reports = Counter(), [], {}
    take_snapshots, report, receive = PositionTable.take_snapshots, PositionTable.report, CutPositions.receive
    check_positions, plan, note_deletions = Coordinator._check_positions, Draft.plan, Erasure.note_deletions
    incremental_point = writer.incremental_point

    def compare(step, found, expected):
        counts[step] += 1
        if found != expected:
            differences.append((step, found, expected))

    def compare_snapshots(table, replicas):
        take_snapshots(table, replicas)
        expected = {
            key: astuple(LogSnapshot.of(each, each.state.leader_epoch, each.log.high_watermark))
            for key, each in replicas.items()
            if each.state.is_leader and not each.is_high_watermark_behind
        }
        compare("snapshots", {key: astuple(each) for key, each in table.snapshots.items()}, expected)

    def compare_report(table, found, cut, known_digest):
        reply = report(table, found, cut, known_digest)
        compare("digest", reports.setdefault((table, reply.digest), dict(table._positions)), table._positions)
        compare("keys", table._positions.keys(), table.snapshots.keys())
        for key, snapshot in table.snapshots.items():
            # A size is read after the cut, and only if that needs no wait.
            if key not in found and snapshot.is_valid and snapshot.log_end_offset == snapshot.log.log_end_offset:
                known, expected = table._positions[key], snapshot.position()
                if expected.committed_bytes < 0:
                    known = replace(known, committed_bytes=-1)
                compare("position", known, expected)
        return reply

    def compare_received(positions, replies):
        changed = yield from receive(positions, replies)
        for broker_id, reply in replies.items():
            candidates = [each for (_, digest), each in reports.items() if digest == reply.digest]
            compare("received", positions._reported[broker_id] in candidates, True)
        return changed

    async def compare_positions(coordinator, cut, image, basis):
        changed = await check_positions(coordinator, cut, image, basis)
        if changed is not None:
            found, full = coordinator._positions, copy(coordinator._positions)
            run_to_completion(full.check_all(image.topics, coordinator._writer.latest.partitions))
            compare("valid", vars(found), vars(full))
        return changed

    def compare_plan(draft, positions, optional, only=None):
        full = copy(draft)
        full.partitions, full._changed = dict(draft.partitions), set()
        yield from plan(draft, positions, optional, only)
        if only is not None:
            run_to_completion(plan(full, positions, optional))
            compare("plan", (draft.partitions, draft.unfinished), (full.partitions, full.unfinished))

    def compare_deletions(erasure, before, after, positions, number, only=None):
        full = copy(erasure)
        yield from note_deletions(erasure, before, after, positions, number, only)
        if only is not None:
            run_to_completion(note_deletions(full, before, after, positions, number))
            compare("deletions", vars(erasure), vars(full))

    def compare_point(before, state, only):
        point, full = incremental_point(before, state, only), incremental_point(before, state)
        if only is not None:
            compare("point", point, replace(full, partitions=tuple(sorted(full.partitions, key=lambda each: each.key))))
        return point

    with (
        patch.object(PositionTable, "take_snapshots", compare_snapshots),
        patch.object(PositionTable, "report", compare_report),
        patch.object(CutPositions, "receive", compare_received),
        patch.object(Coordinator, "_check_positions", compare_positions),
        patch.object(Draft, "plan", compare_plan),
        patch.object(Erasure, "note_deletions", compare_deletions),
        patch.object(writer, "incremental_point", compare_point),
    ):
        yield counts
    assert not differences, differences[0]
