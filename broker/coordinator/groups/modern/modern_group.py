"""The common base of consumer, share and streams groups: their epochs, members, and target assignment. All of this
state is stored in the log, and changes only when records are replayed.

Any change to the subscriptions or the topics bumps the group epoch. Then an assignor computes the target assignment for
that epoch. Each member moves towards its part of that assignment independently, through its heartbeats.

    Empty         The group has no members.
    Assigning     The target assignment is older than the group's epoch.
    Reconciling   Some members are on the way to the target assignment.
    Stable        All members have their target assignment.

Counterpart: ModernGroup; KIP-848.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final

from broker.coordinator.groups.modern.assignments import Partitions
from broker.coordinator.groups.modern.members import MemberWithEpoch
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.metadata.image import TopicsImage
from protocol.errors import ApiError, ErrorCode

FIRST_EPOCH: Final = 1
NO_ASSIGNMENT_EPOCH: Final = -1
NOTHING_ASSIGNED: Final[Partitions] = {}


class ReferenceCounts(dict[str, int]):
    """Reference counts by name. An entry is removed when its count reaches zero."""

    def add(self, names: Iterable[str]) -> None:
        for name in names:
            self[name] = self.get(name, 0) + 1

    def remove(self, names: Iterable[str]) -> None:
        for name in names:
            count = self[name] - 1
            if count:
                self[name] = count
            else:
                del self[name]


class GroupWithEpochs[E: MemberWithEpoch, T]:
    """The base class of consumer, share and streams groups: their epochs, members and target assignment.

    `E` is the type of a member, and `T` the type of one member's target assignment.
    """

    def __init__(self, group_id: str) -> None:
        self.group_id = group_id
        self.epoch = FIRST_EPOCH
        self.metadata_hash = 0
        """The hash of the subscribed topics' metadata, as of the last bump of the group epoch."""
        self.recorded_ms = 0
        """The timestamp of the last record that stored the group epoch. Such a record is written at each change of
        membership.
        """
        self.members: dict[str, E] = {}
        self.target: dict[str, T] = {}
        self.assignment_epoch = FIRST_EPOCH
        """The group epoch for which the target assignment was computed."""
        self.assigned_ms = 0
        """When the target assignment was computed. 0 if that is not known."""
        self.last_rebalance: tuple[int, str] | None = None
        """The time and reason of the last bump of the group epoch. Kept only in memory, for diagnostics."""
        self._last_hash: tuple[TopicsImage, frozenset[str], int] | None = None

    def put(self, member: E) -> None:
        """Adds a member, or replaces it with its next state."""
        raise NotImplementedError

    def remove(self, member_id: str) -> None:
        raise NotImplementedError

    def replay_epoch(self, value: Any, timestamp_ms: int) -> None:
        self.epoch, self.metadata_hash, self.recorded_ms = value.epoch, value.metadata_hash, timestamp_ms

    def replay_assignment_epoch(self, value: Any) -> None:
        """Replays the record that holds the target assignment's epoch. `value` is None for a tombstone."""
        if value is None:
            self.assignment_epoch, self.assigned_ms = NO_ASSIGNMENT_EPOCH, 0
        else:
            self.assignment_epoch, self.assigned_ms = value.assignment_epoch, value.assignment_timestamp

    def replay_target(self, member_id: str, target: T | None) -> None:
        if target is None:
            self.target.pop(member_id, None)
        else:
            self.target[member_id] = target

    def hash_of(self, names: frozenset[str], topics: TopicMetadataCache) -> int:
        """Returns the hash of the given topics' metadata. The last result is cached until the metadata changes."""
        image, last = topics.image, self._last_hash
        if last is None or last[0] is not image or (last[1] is not names and last[1] != names):
            last = self._last_hash = image, names, topics.hash_of(names)
        return last[2]

    @property
    def state_name(self) -> str:
        if not self.members:
            return "Empty"
        if self.epoch > self.assignment_epoch:
            return "Assigning"
        is_stable = all(member.is_reconciled_to(self.assignment_epoch) for member in self.members.values())
        return "Stable" if is_stable else "Reconciling"

    @property
    def is_empty(self) -> bool:
        return not self.members

    def member(self, member_id: str) -> E:
        member = self.members.get(member_id)
        if member is None:
            raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID, f"Member {member_id} is not a member of group {self.group_id}.")
        return member

    def may_assign(self, now_ms: int, interval_ms: int) -> bool:
        """Whether `interval_ms` has passed since the last target assignment, so that a new one may be computed.

        Also true if the clock has been set back since then.
        """
        return not (self.assigned_ms and 0 <= now_ms - self.assigned_ms < interval_ms)

    def hard_state(self) -> tuple[object, ...]:
        return (
            self.epoch,
            self.metadata_hash,
            self.recorded_ms,
            self.members,
            self.target,
            self.assignment_epoch,
            self.assigned_ms,
        )


class ModernGroup[E: MemberWithEpoch](GroupWithEpochs[E, Partitions]):
    """A group whose members subscribe to topics."""

    def __init__(self, group_id: str) -> None:
        super().__init__(group_id)
        self.subscribers = ReferenceCounts()
        """The number of subscriptions to each topic."""
        self._topics: frozenset[str] | None = None

    @property
    def topics(self) -> frozenset[str]:
        """The names of all topics that members subscribe to."""
        if self._topics is None:
            self._topics = frozenset(self.subscribers)
        return self._topics

    def count_subscription(self, before: Iterable[str], after: Iterable[str]) -> None:
        count = len(self.subscribers)
        self.subscribers.add(after)
        is_same = len(self.subscribers) == count
        self.subscribers.remove(before)
        if not is_same or len(self.subscribers) != count:
            self._topics = None

    def hard_state(self) -> tuple[object, ...]:
        return (*super().hard_state(), self.subscribers)
