"""Records the committed batches of each partition, before any compaction, for comparison with restored logs."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from unittest.mock import patch

from protocol.errors import ApiError
from protocol.records.batch import RecordBatch
from storage.backup.points import PartitionKey
from storage.log import Log
from storage.segment import Segment


class Commits:
    """The history of one partition: its committed batches, and the order of their commits."""

    def __init__(self) -> None:
        self.batches: list[RecordBatch] = []
        self.ends: list[int] = [0]
        self.moments: list[int] = [0]
        """For each of the ends, how many commits the whole cluster had made when the high watermark reached it."""
        self.end_by_epoch: dict[int, int] = {}
        """The last of the ends that each leader epoch has committed."""


class CommitHistory:
    def __init__(self) -> None:
        self.partitions: defaultdict[PartitionKey, Commits] = defaultdict(Commits)
        self.moment = 0
        self.is_paused = False
        """Set while a restore opens logs of its own."""
        self._positions: dict[Segment, int] = {}
        """Where a batch begins that the history already has."""

    def batches(self) -> dict[PartitionKey, list[RecordBatch]]:
        return {key: commits.batches for key, commits in self.partitions.items()}

    @contextmanager
    def listening(self) -> Iterator[None]:
        advance = Log.advance_high_watermark

        def advancing(log: Log, offset: int) -> bool:
            has_advanced = advance(log, offset)
            if has_advanced and not self.is_paused and log.topic_partition.topic != "__cluster_metadata":
                self._committed(log)
            return has_advanced

        with patch.object(Log, "advance_high_watermark", advancing):
            yield

    def _committed(self, log: Log) -> None:
        assert log.topic_id is not None
        commits = self.partitions[log.topic_id, log.topic_partition.partition]
        if log.high_watermark <= commits.ends[-1] or log.files.is_dead:
            return
        try:
            batches = list(self._batches_between(log, commits.ends[-1], log.high_watermark))
        except ApiError:
            return  # A damaged file. Another replica, or this one after its repair, has the batches.
        if all(each.is_valid_crc() for each in batches):
            commits.batches += batches
            self.moment += 1
            commits.ends.append(log.high_watermark)
            commits.moments.append(self.moment)
            commits.end_by_epoch[log.leader_epochs.latest] = log.high_watermark

    def _batches_between(self, log: Log, start_offset: int, end_offset: int) -> Iterator[RecordBatch]:
        """It uses no index, because loading one would hide its damage from the node."""
        following = [*(each.base_offset for each in log.segments[1:]), end_offset]
        for segment, next_offset in zip(log.segments, following, strict=True):
            for batch in segment.batches(self._positions.get(segment, 0)) if next_offset > start_offset else ():
                if batch.next_offset <= start_offset:
                    self._positions[segment] = batch.position
                elif batch.next_offset <= end_offset:
                    yield RecordBatch(memoryview(bytes(batch.buffer)))
