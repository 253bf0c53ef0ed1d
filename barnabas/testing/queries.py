"""Reads records, offsets and groups from the nodes that have the current state.

After a fault, two kinds of nodes would give outdated answers. An isolated node still believes that it leads its
partitions, and a newly elected leader does not have an up-to-date high watermark yet. So a query first asks all
reachable nodes who leads each partition, and trusts the answer with the newest leader epoch. It then sends its request
to those leaders. If a leader is not ready yet, the query starts over.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Final, TypeVar

from . import clock
from .errors import BrokerError
from .members import Member
from .messages import (
    Committed,
    Committing,
    Expire,
    Groups,
    Leaders,
    LogEnd,
    LogEnds,
    Membership,
    Memberships,
    Read,
    Rebalance,
    Record,
    Request,
    Share,
    Shares,
    Topics,
)
from .timeouts import scale_timeout
from .waiting import PAUSE_S

__tracebackhide__ = True  # pytest shows the test's line instead of these frames.

T = TypeVar("T")

LEADER_TIMEOUT_S: Final = 15.0
REPLICATION_WAIT_S: Final = 1.0
# This package cannot import them from `protocol`.
GROUP_METADATA_TOPIC: Final = "__consumer_offsets"
TRANSACTION_STATE_TOPIC: Final = "__transaction_state"
SHARE_STATE_TOPIC: Final = "__share_group_state"


class Queries:
    def __init__(self, reachable: Callable[[], list[Member]]) -> None:
        """Creates the query helper. `reachable` returns the reachable nodes, and must return at least one. Topics are
        created through the first node.
        """
        self._reachable = reachable

    def leaders(self, topic: str, *, creates: bool = False) -> dict[int, Member]:
        """Returns the leader of each partition of a topic, by partition number.

        A missing topic is created if `creates` is set. Without `creates`, a missing topic gives an empty result.
        """

        def find() -> dict[int, Member] | None:
            members = self._reachable()
            newest: dict[int, tuple[int, int]] = {}
            for member in members:
                request = Leaders(topic, creates and member is members[0])
                for partition, known in member.process.ask(request, dict[int, tuple[int, int]]).items():
                    newest[partition] = max(known, newest.get(partition, known))
            by_id = {member.id: member for member in members}
            if (creates and not newest) or any(leader not in by_id for _, leader in newest.values()):
                return None
            return {partition: by_id[leader] for partition, (_, leader) in sorted(newest.items())}

        return retry(find, f"topic {topic} has partitions without a leader")

    def records(
        self, topic: str, offsets: Mapping[int, int] | None = None, *, uncommitted: bool = False
    ) -> list[Record]:
        """Returns a topic's replicated records. `offsets` limits the result to some partitions, and has the offset at
        which to start in each.
        """
        if not uncommitted:
            self._await_markers(topic)

        def read(topic: str, partitions: list[int]) -> Read:
            wanted = [each for each in partitions if offsets is None or each in offsets]
            return Read(topic, wanted, dict(offsets or {}), uncommitted)

        records = self._ask_leaders(topic, read, list[Record])
        return sorted(records, key=lambda record: (record.partition, record.offset))

    def committed(self, group: str) -> dict[tuple[str, int], int]:
        if shares := self.shares(group):
            return {partition: share.start_offset for partition, share in shares.items()}
        self._await_markers(GROUP_METADATA_TOPIC)
        found = self._ask_leaders(GROUP_METADATA_TOPIC, partial(Committed, group=group), list[tuple[str, int, int]])
        return {(topic, partition): offset for topic, partition, offset in sorted(found)}

    def shares(self, group: str) -> dict[tuple[str, int], Share]:
        found = self._ask_leaders(SHARE_STATE_TOPIC, partial(Shares, group=group), list[Share])
        return dict(sorted({(share.topic, share.partition): share for share in found}.items()))

    def groups(self) -> list[str]:
        return sorted(set(self._ask_leaders(GROUP_METADATA_TOPIC, Groups, list[str])))

    def topics(self) -> list[str]:
        topics: list[str] = self._reachable()[0].process.ask(Topics(), list[str])
        return topics

    def memberships(self) -> dict[str, Membership]:
        return {each.group: each for each in self._ask_leaders(GROUP_METADATA_TOPIC, Memberships, list[Membership])}

    def rebalance(self, group: str) -> None:
        self._ask_leaders(GROUP_METADATA_TOPIC, partial(Rebalance, group=group), list[float])

    def expire(self, group: str, offsets: Mapping[tuple[str, int], int]) -> float:
        """Removes a group's members, and sets the given offsets. Returns the time of the change."""
        request = partial(Expire, group=group, offsets=[(*partition, offset) for partition, offset in offsets.items()])
        [expired_s] = self._ask_leaders(GROUP_METADATA_TOPIC, request, list[float])
        return expired_s

    def is_replicated(self, topic: str) -> bool:
        return all(end.high_watermark == end.end_offset for end in self.ends(topic))

    def await_replication(self, topic: str) -> None:
        """Waits briefly until the topic's current records are replicated.

        This is needed because a write with acks=1 returns before the followers have the record.

        If the wait ends before the records are replicated, the method just returns. The test may have stopped the
        replication on purpose.
        """
        ends = self.ends(topic)
        written = {end.partition: end.end_offset for end in ends}
        deadline_s = clock.monotonic() + scale_timeout(REPLICATION_WAIT_S)
        while any(end.high_watermark < written.get(end.partition, 0) for end in ends):
            if clock.monotonic() >= deadline_s:
                return
            time.sleep(PAUSE_S)
            ends = self.ends(topic)

    def _await_markers(self, topic: str) -> None:
        """Waits until committed transactions have their markers in the topic.

        A producer's commit call returns before the markers are written. Until they are written, the transaction still
        looks open in the topic.
        """

        def committing() -> set[str]:
            return set(self._ask_leaders(TRANSACTION_STATE_TOPIC, partial(Committing, written_topic=topic), list[str]))

        def check() -> bool | None:
            waiting.intersection_update(committing())
            return None if waiting else True

        if any(end.has_open_transaction for end in self.ends(topic)) and (waiting := committing()):
            retry(check, f"a commit has not reached topic {topic} (transactional id {', '.join(sorted(waiting))})")

    def ends(self, topic: str) -> list[LogEnd]:
        return self._ask_leaders(topic, LogEnds, list[LogEnd])

    def _ask_leaders(
        self, topic: str, request: Callable[[str, list[int]], Request], expected: type[list[T]]
    ) -> list[T]:
        """Sends a request to each leader of the topic's partitions, and concatenates the results.

        `request` builds the request from the topic and the partitions that one node leads.
        """
        optional: Any = expected | None

        def ask() -> list[T] | None:
            by_leader: dict[Member, list[int]] = {}
            for partition, leader in self.leaders(topic).items():
                by_leader.setdefault(leader, []).append(partition)
            results: list[T] = []
            for leader, partitions in by_leader.items():
                found: list[T] | None = leader.process.ask(request(topic, partitions), optional)
                if found is None:
                    return None
                results += found
            return results

        return retry(ask, f"a new leader of topic {topic} is not ready (too few replicas may be in sync)")


def retry(attempt: Callable[[], T | None], problem: str) -> T:
    """Retries `attempt` until it returns a result other than None, and returns that result. An attempt may return None
    during a leader change, for example.
    """
    timeout_s = scale_timeout(LEADER_TIMEOUT_S)
    deadline_s = clock.monotonic() + timeout_s
    while (found := attempt()) is None:
        if clock.monotonic() >= deadline_s:
            raise BrokerError(f"{problem}, for {timeout_s:g} s now")
        time.sleep(PAUSE_S)
    return found
