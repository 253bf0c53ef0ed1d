"""Keeps the log start offset and the leader epochs of each tiered log consistent with its remote segments.

The comparison of a log with its remote segments is in `storage/remote/remote_part.py`. It is expensive, because it goes
through the metadata of all the partition's segments. So this module repeats it only after something has changed, or
while the log has a problem.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import NamedTuple

from broker.replication.replica import Replica
from broker.tiering.context import TieringContext, advance_log_start, lineage_of
from broker.tiering.metadata_topic import MetadataTopic, key_of
from protocol.extensions.safeguards import Reason
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from storage.remote.remote_part import RemotePart, inspect_remote_part
from storage.remote.segment_metadata import RemoteSegment

logger = logging.getLogger(__name__)


class _Inspection(NamedTuple):
    inputs: tuple[object, ...]
    gap: tuple[int, int] | None
    unreferenced: Sequence[RemoteSegment]


class RemoteParts:
    def __init__(self, context: TieringContext, metadata: MetadataTopic) -> None:
        self._context = context
        self._metadata = metadata
        self._inspections: dict[Replica, _Inspection] = {}

    def unreferenced(self, replica: Replica) -> Sequence[RemoteSegment]:
        """Returns the remote segments that hold records which are not part of the replica's log. An unclean election
        can leave such segments. The result is cached from the log's last comparison with its remote segments."""
        found = self._inspections.get(replica)
        return () if found is None else found.unreferenced

    def on_change_by_other_broker(self, replica: Replica) -> None:
        """Notes that another broker has changed the partition's remote segments.

        For example, a former leader may finish an upload late. The uploaded segment may contain records that the new
        leader lacks. So if `replica` is the leader, the next call of `inspect` compares the leader's log with the
        remote segments again.
        """
        if replica.state.is_leader and (found := self._inspections.get(replica)) is not None:
            self._inspections[replica] = found._replace(inputs=())

    async def inspect(self, replica: Replica) -> None:
        log, key, state = replica.log, key_of(replica), self._metadata.state
        if replica.is_writing or not log.leader_epochs or not self._metadata.is_complete_for(key):
            return
        inputs, known = self._inputs(replica), self._inspections.get(replica)
        if known is not None and known == (inputs, None, []):
            return
        lineage, finished = lineage_of(log), state.partition(*key).finished.copy()
        start_offset, local_start = log.log_start_offset, log.local_start_offset
        part = await self._context.executor.run(
            inspect_remote_part, finished, lineage, start_offset, local_start, state.deleted_ends.get(key, 0)
        )
        if replica.is_stopped or replica.is_writing or self._inputs(replica) != inputs:
            return
        if (log.leader_epochs.snapshot(), log.log_start_offset) != (lineage.epochs, start_offset):
            return
        has_gap = part.readable_from > part.start_offset
        gap = (part.start_offset, part.readable_from) if has_gap else None
        self._inspections[replica] = _Inspection(inputs, gap, part.unreferenced)
        await self._apply(replica, part)

    def _inputs(self, replica: Replica) -> tuple[object, ...]:
        """Returns a snapshot of the inputs for comparing a log with its remote segments.

        The caller repeats the comparison whenever the snapshot changes. Two routine events need no new comparison, and
        leave the snapshot unchanged: the upload of a segment, and the deletion of a segment by this replica.
        """
        log, state = replica.log, self._metadata.state
        deleted_end = state.deleted_ends.get(key_of(replica), 0)
        unknown_deletion = deleted_end if deleted_end > log.log_start_offset else None
        return log, log.truncations, replica.state.leader_epoch, state, unknown_deletion

    async def _apply(self, replica: Replica, part: RemotePart) -> None:
        log, name = replica.log, replica.topic_partition
        if log.restore_leader_epochs(part.epochs):
            logger.warning("%s: rebuilt the leader epochs of its remote segments", name)
        # A follower learns its start from the leader.
        if replica.state.is_leader and part.start_offset > log.log_start_offset:
            logger.info("%s: starts at %d, because the earlier records were already deleted", name, part.start_offset)
            await advance_log_start(replica, replica.state.leader_epoch, part.start_offset)

    def report(self, other_gaps: dict[str, str]) -> None:
        """Reports two kinds of problem in the tiered logs that this broker leads: gaps in their offsets, and remote
        segments that are not part of the log.

        `other_gaps` holds messages about further gaps, which the caller has found (abandoned_records.py). These
        messages are added to the report.

        This method also drops the cached results for stopped replicas, and for logs that are no longer tiered.
        """
        self._inspections = {
            replica: found
            for replica, found in self._inspections.items()
            if not replica.is_stopped and replica.log.config.is_tiered
        }
        gaps, unreferenced = {}, {}
        for replica, (_, gap, segments) in self._inspections.items():
            if replica.state.is_leader and gap is not None:
                gaps[f"{replica.topic_partition}@{gap[1]}"] = (
                    f"{REMOTE_LOG_METADATA_TOPIC} names no segment of this log for offset {gap[1] - 1}, and no "
                    f"deletion. The log still starts at {gap[0]}, and consumers that reach the gap get an error"
                )
            if replica.state.is_leader and segments:
                unreferenced[f"{replica.topic_partition}@{segments[-1].end_offset + 1}"] = (
                    f"remote segments ({len(segments)}, {sum(each.size for each in segments)} bytes) between offsets "
                    f"{min(each.start_offset for each in segments)} and {segments[-1].end_offset} have records that "
                    "are not in this log, as after an unclean election. They stay until they expire"
                )
        self._context.replicas.safeguards.replace(Reason.REMOTE_SEGMENTS_MISSING, other_gaps | gaps)
        self._context.replicas.safeguards.replace(Reason.REMOTE_SEGMENTS_UNREFERENCED, unreferenced)
