"""Evens out replicas among bins: the brokers of a cluster, or the log directories of a broker.

The balancer searches for replica moves. The search has three goals, in order of priority:

1. All bins have about the same number of bytes.
2. All bins have about the same number of replicas of each topic.
3. All bins have about the same number of replicas in total.

Each step improves one goal without worsening a goal of higher priority. So the search ends, and a second search finds
nothing to move. Although goal 1 has the highest priority, the steps for goals 2 and 3 run first. The reason is that
evening out the replica counts usually evens out the bytes too.

Each bin has a target size. Replicas are moved for goal 1 only if some bin is further from its target than the tolerance
allows. The search then aims for a band of half the tolerance around each target. This leaves room for partitions to
grow and shrink without causing more moves. The search measures the imbalance as the sum of the bins' squared distances
from their bands.

Partitions are numbered by size, smallest first. So a sorted list of partition numbers can be searched by size.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Final

MIN_BAND_BYTES: Final = 1_000_000
"""If two brokers or log directories differ in size by less than this many bytes, the difference never justifies a
move.
"""
MIN_GAIN: Final = 0.05
"""The minimum improvement in size balance that makes a move worthwhile. It is given as a fraction of the bytes that the
move copies.
"""
SWAP_CANDIDATES: Final = 24
"""When the balancer looks for two replicas to swap between two brokers or directories, it tries at most this many
replicas on each side.
"""

Transfer = Callable[[int, int, int], int]
"""A function `(source, target, limit)` that moves up to `limit` replicas from one broker or log directory to another.

It returns how many it moved.
"""


class ReplicaBalancer:
    def __init__(
        self,
        sizes: Sequence[int],
        topics: Sequence[int],
        replicas: Iterable[tuple[int, int, bool]],
        free_bytes: Sequence[float],
        tolerance: float,
        can_move: Callable[[int, int, int], bool],
        move: Callable[[int, int, int], None],
    ) -> None:
        """Prepares to balance replicas among bins (brokers or log directories).

        `sizes` and `topics` are indexed by partition, and `free_bytes` by bin. Each item of `replicas` is (partition,
        bin, whether the replica may move), and the items are sorted by partition. The callbacks `can_move` and `move`
        take a partition, a source bin and a target bin.
        """
        self._sizes, self._topics, self._tolerance = sizes, topics, tolerance
        self._can_move, self._on_move = can_move, move
        self._bins = range(len(free_bytes))
        self._counts = [0] * len(free_bytes)
        self._movable: list[list[int]] = [[] for _ in self._bins]
        self._topic_counts: defaultdict[int, list[int]] = defaultdict(lambda: [0] * len(free_bytes))
        self._topic_movable: defaultdict[tuple[int, int], list[int]] = defaultdict(list)
        used = [0] * len(free_bytes)
        topic_bytes: defaultdict[int, int] = defaultdict(int)
        for partition, where, is_movable in replicas:
            topic = topics[partition]
            used[where] += sizes[partition]
            self._counts[where] += 1
            self._topic_counts[topic][where] += 1
            if is_movable:
                topic_bytes[topic] += sizes[partition]
                self._movable[where].append(partition)
                self._topic_movable[topic, where].append(partition)
        # Large topics go first, while there is most freedom. Small ones fit into the band afterwards.
        self._topic_order = sorted(topic_bytes, key=lambda topic: (-topic_bytes[topic], topic))
        # A tenth of the tolerance is left for the partitions that the planner counts as empty.
        self._trigger = max(int(0.9 * tolerance * sum(used) / len(used)), MIN_BAND_BYTES)
        self._band = max(int(0.5 * tolerance * sum(used) / len(used)), MIN_BAND_BYTES)
        limits = [max(each + free - self._trigger, 0) for each, free in zip(used, free_bytes, strict=True)]
        self._excess = [each - target for each, target in zip(used, _targets(sum(used), limits), strict=True)]
        """For each broker or log directory, how many bytes it has above its target size.

        Negative if it is below the target.
        """
        self._was_uneven = max(map(abs, self._excess)) > self._trigger
        self._steps = 0

    def run(self) -> bool:
        """Moves replicas until neither bytes nor replica counts can be made more even.

        Returns whether any replica moved.
        """
        while True:
            steps = self._steps
            for topic in self._topic_order:
                self._balance_topic(topic)
            self._balance_counts(self._counts, self._transfer_any)
            self._balance_pairs(self._excess, self._are_bytes_apart, self._transfer_bytes)
            if self._steps == steps:
                return steps > 0

    def _balance_pairs(
        self, loads: Sequence[int], are_apart: Callable[[int, int], bool], transfer: Callable[[int, int], object]
    ) -> None:
        """Evens out `loads` by calling `transfer(source, target)` repeatedly.

        The source is the fullest broker or directory, and the target is the emptiest. If a transfer fails, the other
        targets are tried, emptiest first. `are_apart(source, target)` says whether the two loads differ enough for a
        transfer. The loop ends when no such pair is left to try.
        """
        sources = list(self._bins)
        failed: set[tuple[int, int]] = set()
        while sources:
            source = max(sources, key=loads.__getitem__)
            for target in sorted(self._bins, key=loads.__getitem__):
                if not are_apart(source, target):
                    sources.remove(source)
                    break
                if (source, target) not in failed:
                    if transfer(source, target):
                        break
                    failed.add((source, target))

    # Counts.

    def _balance_topic(self, topic: int) -> None:
        self._balance_counts(
            self._topic_counts[topic], lambda source, target, most: self._transfer_topic(topic, source, target, most)
        )

    def _balance_counts(self, counts: list[int], transfer: Transfer) -> None:
        slack = allowed_difference(sum(counts), len(counts), self._tolerance)
        if max(counts) - min(counts) <= slack:
            return
        # The fewest moves result if the bins that have the most keep the remainder of the division.
        share, remainder = divmod(sum(counts), len(counts))
        order = sorted(self._bins, key=lambda each: (-counts[each], self._excess[each], self._counts[each]))
        quotas = {each: share + 1 if rank < remainder else share for rank, each in enumerate(order)}
        targets = [each for each in reversed(order) if counts[each] < quotas[each]]
        for source in order:
            for target in targets:
                if counts[source] <= quotas[source]:
                    break
                if counts[target] < quotas[target]:
                    transfer(source, target, min(counts[source] - quotas[source], quotas[target] - counts[target]))
        # Racks or disks can put the quotas out of reach. Then the bins get as close to each other as they can.
        if max(counts) - min(counts) > slack:
            self._balance_pairs(
                counts,
                lambda source, target: counts[source] - counts[target] > slack,
                lambda source, target: transfer(source, target, max((counts[source] - counts[target]) // 4, 1)),
            )

    def _transfer_topic(self, topic: int, source: int, target: int, most: int) -> int:
        candidates = self._topic_movable.get((topic, source))
        if not candidates:
            return 0
        moved = self._transfer(candidates, source, target, most)
        while moved < most and self._swap_topics(candidates, source, target):
            moved += 1
        return moved

    def _transfer_any(self, source: int, target: int, most: int) -> int:
        return self._transfer(self._movable[source], source, target, most)

    def _transfer(self, candidates: list[int], source: int, target: int, most: int) -> int:
        """Moves up to `most` of the `candidates` from the broker or directory `source` to `target`. Returns how many
        moved.

        It prefers replicas of a size that evens out bytes and replica counts together. Suppose that `source` exceeds
        `target` by 6 GB and by 3 replicas. Replicas of about 2 GB are then preferred.
        """
        ideal = (self._excess[source] - self._excess[target]) / max(self._counts[source] - self._counts[target], 1)
        largest = self._allowed_bytes(source, target)
        moved = 0
        for partition in self._nearest(candidates[: self._count_up_to(candidates, largest)], ideal):
            if (
                self._sizes[partition] <= largest
                and self._keeps_topic_even(partition, source, target)
                and self._can_move(partition, source, target)
            ):
                self._move(partition, source, target)
                moved += 1
                if moved == most:
                    break
                largest = self._allowed_bytes(source, target)
        return moved

    def _swap_topics(self, candidates: list[int], source: int, target: int) -> bool:
        """Swaps one of the `candidates` on `source` with a replica on `target`. Returns whether a swap was made.

        The `candidates` all belong to one topic, and `source` has too many replicas of that topic. Simply moving a
        large one to `target` would unbalance the bytes. So a similarly sized replica of another topic moves the
        opposite way.
        """
        forward, backward = self._allowed_bytes(source, target), self._allowed_bytes(target, source)
        others = self._movable[target]
        start = self._count_up_to(candidates, forward)
        for partition in candidates[start : start + SWAP_CANDIDATES]:
            if not self._can_move(partition, source, target):
                continue
            size = self._sizes[partition]
            first, end = self._count_up_to(others, size - forward - 1), self._count_up_to(others, size + backward)
            for other in others[first : end : (end - first) // SWAP_CANDIDATES + 1]:
                if self._keeps_topic_even(other, target, source) and self._can_move(other, target, source):
                    self._move(partition, source, target)
                    self._move(other, target, source)
                    return True
        return False

    def _keeps_topic_even(self, partition: int, source: int, target: int) -> bool:
        counts = self._topic_counts[self._topics[partition]]
        return counts[source] > counts[target]

    def _allowed_bytes(self, source: int, target: int) -> int:
        """Returns how many bytes can move from `source` to `target` without worsening their balance. Both are brokers,
        or both are log directories.
        """
        of_source, of_target = self._excess[source], self._excess[target]
        return max(0, of_source - of_target, min(of_source + self._band, self._band - of_target))

    # Bytes.

    def _are_bytes_apart(self, source: int, target: int) -> bool:
        limit = self._band if self._was_uneven and self._steps else self._trigger
        of_source, of_target = self._excess[source], self._excess[target]
        return of_source - of_target > limit and (of_source > limit or of_target < -limit)

    def _transfer_bytes(self, source: int, target: int) -> bool:
        gap = self._excess[source] - self._excess[target]
        wanted = max(min(self._excess[source], -self._excess[target]), gap // 8)
        candidates = self._movable[source]
        first, end = self._count_up_to(candidates, 0), self._count_up_to(candidates, gap / (1 + MIN_GAIN))
        middle = self._count_up_to(candidates, wanted)
        smaller = [each for each in reversed(candidates[first:middle]) if self._can_move(each, source, target)]
        # The largest that fit go first, because they disturb the counts least.
        for keeps_topics_even in (True, False):
            left = wanted
            for partition in smaller:
                if (
                    self._sizes[partition] <= left
                    and (not keeps_topics_even or self._keeps_topic_even(partition, source, target))
                    and self._can_move(partition, source, target)
                ):
                    self._move(partition, source, target)
                    left -= self._sizes[partition]
                    if not self._are_bytes_apart(source, target):
                        break
            if left < wanted:
                return True
        for partition in candidates[middle:end]:
            if self._can_move(partition, source, target):
                self._move(partition, source, target)
                return True
        return self._swap_sizes(candidates[end:], source, target, gap)

    def _swap_sizes(self, candidates: list[int], source: int, target: int, gap: int) -> bool:
        """Swaps a large replica on `source` with a smaller one on `target`. Returns whether a swap was made.

        `source` has `gap` bytes more than `target`. A swap can narrow that gap even if every replica is too large to
        move on its own.
        """
        for partition in islice((each for each in candidates if self._can_move(each, source, target)), SWAP_CANDIDATES):
            size = self._sizes[partition]
            for other in islice(self._nearest(self._movable[target], size - gap / 2), SWAP_CANDIDATES):
                net = size - self._sizes[other]
                is_worthwhile = min(net, gap - net) >= MIN_GAIN * (size + self._sizes[other])
                if is_worthwhile and self._can_move(other, target, source):
                    self._move(partition, source, target)
                    self._move(other, target, source)
                    return True
        return False

    # Bookkeeping.

    def _move(self, partition: int, source: int, target: int) -> None:
        topic, size = self._topics[partition], self._sizes[partition]
        for old, new in (
            (self._movable[source], self._movable[target]),
            (self._topic_movable[topic, source], self._topic_movable[topic, target]),
        ):
            del old[bisect_left(old, partition)]
            insort(new, partition)
        for loads, amount in ((self._counts, 1), (self._topic_counts[topic], 1), (self._excess, size)):
            loads[source] -= amount
            loads[target] += amount
        self._steps += 1
        self._on_move(partition, source, target)

    def _count_up_to(self, partitions: Sequence[int], size: float) -> int:
        return bisect_right(partitions, size, key=self._sizes.__getitem__)

    def _nearest(self, partitions: Sequence[int], size: float) -> Iterator[int]:
        """Yields the partitions, beginning with those whose size is closest to `size`."""
        sizes = self._sizes
        above = self._count_up_to(partitions, size)
        below = above - 1
        while below >= 0 and above < len(partitions):
            if size - sizes[partitions[below]] <= sizes[partitions[above]] - size:
                yield partitions[below]
                below -= 1
            else:
                yield partitions[above]
                above += 1
        yield from reversed(partitions[: below + 1])
        yield from partitions[above:]


def allowed_difference(total: int, bins: int, tolerance: float) -> int:
    """Returns how much the replica or leader counts of two bins may differ and still be considered balanced.

    A bin is a broker or a log directory. For example, 300 replicas in 3 bins have a mean of 100, so a `tolerance` of
    0.1 allows a difference of 10. The result is at least 1.
    """
    return max(int(tolerance * total / bins), 1)


def _targets(total: int, limits: Sequence[float]) -> list[int]:
    """Divides `total` bytes evenly among brokers or directories, but gives none more than its entry in `limits`."""
    targets = [0] * len(limits)
    for rank, each in enumerate(sorted(range(len(limits)), key=limits.__getitem__)):
        targets[each] = int(min(limits[each], total // (len(limits) - rank)))
        total -= targets[each]
    return targets
