"""Copies partitions up to the end that they had when the run began.

Each round appends at all of the destination's leaders, and meanwhile fetches the next batches from all of the source's,
so that a slow link stays busy. Whatever interrupts a partition, it continues as after a restart of the command: from
the copy's committed end, and only if the last records there still equal the source's.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from admin.migration.activity import Bounds
from admin.migration.batches import Chunk, ends_with_skip, rewrite, skip_to
from admin.migration.checker import Checker, compare_tail
from admin.migration.cluster import ProgressTimeout
from admin.migration.comparison import Side
from admin.migration.destination import Destination, describe_failure
from admin.migration.fetcher import ROUND_BYTES, Fetcher, reporting_damage
from admin.migration.free_space import DiskGuard
from admin.migration.plan import advise_starting_over
from client.batching import run_in_parallel
from protocol.extensions.migration_call import CopyAppend, CopyResult
from protocol.ids import TopicPartition
from protocol.records.batch import iter_batches
from protocol.records.fetched import Fetched


@dataclass(slots=True)
class _Progress:
    target: int
    position: int | None = None
    """The copy's end, or None until it has been verified."""
    source_epoch: int | None = None


class Copier:
    def __init__(
        self,
        source: Fetcher,
        destination: Destination,
        *,
        compacted_there: Collection[str],
        compacted_here: Collection[str],
    ) -> None:
        self._source, self._destination = source, destination
        self._compacted_there, self._compacted_here = compacted_there, compacted_here
        self._partitions: dict[TopicPartition, _Progress] = {}
        self._prefetched: list[Fetched] = []
        self._failure = ""
        self._disks = DiskGuard(destination.client)
        self.problems: dict[str, str] = {}
        """The topics that cannot be continued, each with the reason and the remedy."""
        self.overtaken: dict[TopicPartition, range] = {}
        """The offsets that the source has deleted before they were copied."""
        self.records: Counter[str] = Counter()
        self.sizes: Counter[str] = Counter()

    def run(self, targets: Mapping[TopicPartition, int], on_progress: Callable[[int], None]) -> None:
        """Calls `on_progress` after each round, with the number of offsets that remain."""
        self._partitions = {key: _Progress(target) for key, target in targets.items()}
        timeout = ProgressTimeout(self._destination.client)
        while self._partitions:
            self._failure = ""
            has_advanced = self._resume([key for key, each in self._partitions.items() if each.position is None])
            self._drop_ended()
            positions = {key: each.position for key, each in self._partitions.items() if each.position is not None}
            on_progress(sum(self._partitions[key].target - position for key, position in positions.items()))
            if positions:
                has_advanced |= self._copy_round(positions)
            self._drop_ended()
            if has_advanced:
                timeout.reset()
            elif self._partitions:
                timeout.wait(self._failure or f"the source keeps changing {next(iter(self._partitions))}")

    def _drop_ended(self) -> None:
        self._partitions = {
            key: each
            for key, each in self._partitions.items()
            if key.topic not in self.problems and (each.position is None or each.position < each.target)
        }

    def _copy_round(self, positions: Mapping[TopicPartition, int]) -> bool:
        chunks: dict[TopicPartition, Chunk] = {}
        room = 2 * ROUND_BYTES
        ready = [each for each in self._prefetched if positions.get(each.partition) == each.start]
        for fetched in ready or self._source.fetch(positions):
            key, progress = fetched.partition, self._partitions[fetched.partition]
            if fetched.error_code or _may_be_truncated(fetched, progress.source_epoch):
                progress.position = None
            elif room > 0:
                with reporting_damage(key):
                    chunks[key] = rewrite(fetched, is_compacted=key.topic in self._compacted_here, max_bytes=room)
                room -= len(chunks[key].batches)
        self._disks.claim(sum(len(each.batches) for each in chunks.values()), self._partitions)
        appends = {key: self._build_append(key, positions[key], chunk.batches) for key, chunk in chunks.items()}
        following = {
            key: offset
            for key, each in self._partitions.items()
            if each.position is not None
            and (offset := chunks[key].end_offset if key in chunks else each.position) < each.target
        }
        results: dict[TopicPartition, CopyResult] = {}

        def append() -> None:
            results.update(self._append(appends))
            for key in results:
                self.records[key.topic] += chunks[key].records_count
                self.sizes[key.topic] += len(chunks[key].batches)

        def prefetch() -> None:
            self._prefetched = self._source.fetch(following) if following else []

        # Each thread has its own cluster's client.
        run_in_parallel([append, prefetch])
        for key, chunk in chunks.items():
            progress = self._partitions[key]
            if key in results:
                progress.position, progress.source_epoch = chunk.end_offset, chunk.source_epoch
            else:
                progress.position = None
        return bool(results)

    def _resume(self, partitions: list[TopicPartition]) -> bool:
        """Finds and verifies the positions. Returns whether a copy has advanced to the source's start."""
        if not partitions:
            return False
        self._prefetched = []  # They may be from before the truncation that is about to be looked for.
        ends = self._destination.read_ends(partitions)
        copies = {key: Bounds(each.start_offset, each.end_offset, each.end_offset) for key, each in ends.items()}
        sources = self._source.read_bounds(partitions)
        self._verify(sources, copies)
        skips: dict[TopicPartition, CopyAppend] = {}
        for key in partitions:
            source, copy, progress = sources[key], copies[key], self._partitions[key]
            if key.topic in self.problems:
                continue
            progress.source_epoch, progress.target = None, min(progress.target, source.stable_end)
            if copy.end < source.start:
                skips[key] = self._build_append(key, copy.end, skip_to(copy.end, source.start).batches, source.start)
            elif copy.start < copy.end == source.start and self._was_skipping(key, copy.end):
                skips[key] = self._build_append(key, copy.end, b"", source.start)
            else:
                progress.position = copy.end
        for key in partitions:
            if key in skips and 0 < copies[key].end < sources[key].start:
                self.overtaken.setdefault(key, range(copies[key].end, sources[key].start))
        results = self._append(skips)
        for key, result in results.items():
            self._partitions[key].position = result.end_offset
        return bool(results)

    def _verify(self, sources: Mapping[TopicPartition, Bounds], copies: Mapping[TopicPartition, Bounds]) -> None:
        tails = []
        for key, copy in copies.items():
            if copy.end > sources[key].end:
                self._refuse(key, f"{key} ends at offset {sources[key].end} there, and at {copy.end} here")
            else:
                compacted = frozenset([Side.SOURCE] if key.topic in self._compacted_there else [])
                tails.append(compare_tail(key, sources[key], copy, compacted))
        for each in Checker(self._source, self._destination).run(tails):
            if each.difference is not None:
                self._refuse(each.partition, str(each.difference))

    def _refuse(self, partition: TopicPartition, evidence: str) -> None:
        problem = (
            f"it was truncated or created again at the source ({evidence}). {advise_starting_over(partition.topic)}"
        )
        self.problems.setdefault(partition.topic, problem)

    def _was_skipping(self, partition: TopicPartition, end_offset: int) -> bool:
        """Whether an earlier attempt has appended the placeholders of `skip_to`, but has not moved the start."""
        (fetched,) = self._destination.fetch({partition: end_offset - 1})
        return not fetched.error_code and ends_with_skip(fetched)

    def _build_append(self, key: TopicPartition, end_offset: int, batches: bytes, start_offset: int = 0) -> CopyAppend:
        return CopyAppend(self._destination.topic_ids[key.topic], key.partition, end_offset, batches, start_offset)

    def _append(self, appends: Mapping[TopicPartition, CopyAppend]) -> dict[TopicPartition, CopyResult]:
        """Returns the results of the successful appends."""
        results = self._destination.append(appends)
        for key, result in results.items():
            if result.error_code:
                self._failure = describe_failure(key, result)
        return {key: each for key, each in results.items() if not each.error_code}


def _may_be_truncated(fetched: Fetched, last_epoch: int | None) -> bool:
    """Whether the fetch begins in a new leader epoch, whose leader may have replaced records that were copied."""
    first = next(iter_batches(fetched.data, partial_tail=True))
    return last_epoch is not None and first.partition_leader_epoch != last_epoch
