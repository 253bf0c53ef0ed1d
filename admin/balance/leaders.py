"""Evens out the preferred leaders, within each topic and then overall, by reordering replica lists. No data moves.

A broker with too many leaderships may share no partition with a broker that has too few. A leadership then cannot pass
directly between them. So a breadth-first search finds a chain of brokers, each of which passes one leadership to the
next.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Sequence

from admin.balance.replicas import allowed_difference

Chain = list[tuple[int, int]]
"""A chain of leadership transfers as (partition, new leader) pairs, last transfer first."""


def balance_leaders(
    replicas: Sequence[list[int]],
    topics: Sequence[int],
    changeable: Iterable[int],
    brokers: Collection[int],
    tolerance: float,
) -> None:
    """Evens out preferred leaders by reordering the replica lists of the `changeable` partitions in place.

    A broker that is not in `brokers` neither gains nor loses leaderships.
    """
    totals = dict.fromkeys(sorted(brokers), 0)
    by_topic: defaultdict[int, dict[int, int]] = defaultdict(lambda: dict.fromkeys(totals, 0))
    for each, topic in zip(replicas, topics, strict=True):
        if each[0] in totals:
            totals[each[0]] += 1
            by_topic[topic][each[0]] += 1
    partitions = [each for each in changeable if replicas[each][0] in totals and len(replicas[each]) > 1]
    of_topic: defaultdict[int, list[int]] = defaultdict(list)
    for partition in partitions:
        of_topic[topics[partition]].append(partition)

    def change_leader(partition: int, leader: int) -> None:
        order = replicas[partition]
        for counts in (totals, by_topic[topics[partition]]):
            counts[order[0]] -= 1
            counts[leader] += 1
        order.remove(leader)
        order.insert(0, leader)

    def keeps_topic_even(partition: int, leader: int) -> bool:
        counts = by_topic[topics[partition]]
        return counts[replicas[partition][0]] > counts[leader]

    has_changed = bool(partitions)
    while has_changed:
        has_changed = False
        for topic, own in of_topic.items():
            if _is_uneven(by_topic[topic], tolerance):
                has_changed |= _Search(replicas, own, by_topic[topic], totals, lambda *_: True).run(change_leader)
        if _is_uneven(totals, tolerance):
            has_changed |= _Search(replicas, partitions, totals, totals, keeps_topic_even).run(change_leader)


def _is_uneven(counts: dict[int, int], tolerance: float) -> bool:
    values = counts.values()
    return max(values) - min(values) > allowed_difference(sum(values), len(values), tolerance)


class _Search:
    def __init__(
        self,
        replicas: Sequence[list[int]],
        partitions: Iterable[int],
        counts: dict[int, int],
        totals: dict[int, int],
        is_allowed: Callable[[int, int], bool],
    ) -> None:
        """Prepares a search that evens out `counts` by changing the preferred leaders of `partitions`.

        `counts` says how many partitions each broker leads, either in one topic or in all topics. `totals` always
        covers all topics, and is used to break ties.
        """
        self._replicas, self._counts, self._totals, self._is_allowed = replicas, counts, totals, is_allowed
        self._shared: defaultdict[int, defaultdict[int, dict[int, None]]] = defaultdict(lambda: defaultdict(dict))
        """The partitions that two brokers share.

        `_shared[a][b]` has the partitions with preferred leader `a` and follower `b`.
        """
        for partition in partitions:
            self._index(partition)

    def run(self, change_leader: Callable[[int, int], None]) -> bool:
        counts = self._counts
        sources = list(self._shared)
        has_changed = False
        while sources:
            source = max(sources, key=counts.__getitem__)
            chain = self._find_chain(source)
            if not chain:
                sources.remove(source)
            for partition, leader in chain:
                old, *followers = self._replicas[partition]
                for follower in followers:
                    self._shared[old].get(follower, {}).pop(partition, None)
                change_leader(partition, leader)
                self._index(partition)
                has_changed = True
        return has_changed

    def _index(self, partition: int) -> None:
        leader, *followers = self._replicas[partition]
        for follower in followers:
            if follower in self._counts:
                self._shared[leader][follower][partition] = None

    def _find_chain(self, source: int) -> Chain:
        """Finds the shortest series of leader changes that shifts one leadership from `source` to a less loaded broker.

        For example, broker 1 hands a partition to broker 2, which hands another to broker 3. The last broker must lead
        at least two partitions fewer than `source`. Returns an empty list if there is no such series.
        """
        counts, totals = self._counts, self._totals
        wanted = counts[source] - 2
        if min(counts.values()) > wanted:
            return []
        chains: dict[int, Chain] = {source: []}
        queue = [source]
        for leader in queue:
            shared = self._shared[leader]
            for _, _, follower in sorted([(counts[each], totals[each], each) for each in shared if each not in chains]):
                partition = next((each for each in reversed(shared[follower]) if self._is_allowed(each, follower)), -1)
                if partition >= 0:
                    chains[follower] = [(partition, follower), *chains[leader]]
                    if counts[follower] <= wanted:
                        return chains[follower]
                    queue.append(follower)
        return []
