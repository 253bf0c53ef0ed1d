"""The interface common to all group types, and the container that holds a shard's groups.

Each group type has its own folder beside this file. A type's `GroupManager` keeps the groups of that type and replays
their records. `GroupShard` lists the types. Type-independent code (offsets, listing, expiry) uses only `Group`.
Counterpart: Group.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from enum import Enum
from functools import cached_property
from typing import Any, Final, Protocol, cast

import msgspec

from protocol.coordinator.serde import CoordinatorRecord
from protocol.messages.describe_groups import DescribeGroupsResponse
from protocol.messages.offset_commit import OffsetCommitRequest
from protocol.messages.txn_offset_commit import TxnOffsetCommitRequest
from protocol.schema import Message

MEMBER_EPOCH_VERSION: Final = 9
"""The lowest OffsetCommit version that a member may use with the consumer protocol (KIP-848) or the streams
protocol.
"""
STREAMS_RECORD_TYPES: Final = frozenset({17, 19, 20, 21, 22, 23})
"""The record types of streams groups in `__consumer_offsets`.

The numbers are listed here because the StreamsGroup*Key classes that define them are imported only when a streams group
exists.
"""

CommittedTopic = OffsetCommitRequest.OffsetCommitRequestTopic | TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic


class ClientInfo(msgspec.Struct, frozen=True, gc=False):
    """The sender of a request to the group coordinator."""

    client_id: str
    client_host: str
    """The client's IP address with a leading slash, as Java prints it."""
    api_version: int
    """The API version of the request."""


class GroupType(Enum):
    """The types of groups, with the names that ListGroups uses."""

    CLASSIC = "classic"
    CONSUMER = "consumer"
    SHARE = "share"
    STREAMS = "streams"


class MemberIdentity(msgspec.Struct, frozen=True, gc=False):
    """The member id, group instance id and epoch that a request gives for its sender.

    For a client that is not a member, they are "", None and -1.
    """

    member_id: str
    group_instance_id: str | None
    epoch: int
    """The member's epoch, or its generation id in a classic group."""


class Group(Protocol):
    """The interface of a group of any type. Its `check_*` methods raise the ApiError to send to the client."""

    @property
    def group_id(self) -> str: ...

    @property
    def kind(self) -> GroupType: ...

    @property
    def protocol_type(self) -> str | None: ...

    @property
    def state_name(self) -> str: ...

    @property
    def is_empty(self) -> bool: ...

    @property
    def may_expire(self) -> bool:
        """Whether the group's state allows its unused offsets to expire."""
        ...

    def retained_since_ms(self, commit_timestamp_ms: int) -> int:
        """Returns the start time of a committed offset's retention period. `commit_timestamp_ms` is the time of the
        commit.
        """
        ...

    def is_subscribed_to(self, topic: str) -> bool:
        """Whether members may be reading the topic. If so, the group's committed offsets for the topic must be kept.

        Such offsets do not expire, and clients cannot delete them.
        """
        ...

    def check_classic_join(self) -> None:
        """Raises ApiError if a classic member may not join this group.

        If a classic member joins an empty group of another type, the group becomes a classic group.
        """
        ...

    def check_commit(self, member: MemberIdentity, api_version: int, topics: Iterable[CommittedTopic]) -> None:
        """Checks whether the sender may commit the offsets in `topics`."""
        ...

    def check_commit_in_transaction(self, member: MemberIdentity, topics: Iterable[CommittedTopic]) -> None: ...

    def check_fetch(self, member_id: str | None, epoch: int) -> None: ...

    def check_delete_offsets(self) -> None:
        """Raises ApiError if the group's state forbids OffsetDelete regardless of the topic."""
        ...

    def described(self) -> DescribeGroupsResponse.DescribedGroup | None:
        """Returns the group's entry for DescribeGroups.

        Returns None if the group's type has its own API for that, such as ShareGroupDescribe.
        """
        ...

    def deletion(self) -> list[CoordinatorRecord]:
        """Returns tombstones for all of the group's records, except the records of committed offsets.

        Raises ApiError if the group cannot be deleted.
        """
        ...


class GroupManager(Protocol):
    """Manages a shard's groups of one type, with the behavior specific to that type."""

    @property
    def groups(self) -> Mapping[str, Group]: ...

    @property
    def record_types(self) -> frozenset[int]:
        """The record types in `__consumer_offsets` that belong to this type of group."""
        ...

    @property
    def decoded_record_types(self) -> frozenset[int]:
        """The record types whose values `replay` needs.

        For all other record types, the value is not decoded. `replay` then gets the record's key as a placeholder for
        `value`. As usual, `value=None` means that the record is a tombstone.
        """
        ...

    def replay(self, key: Any, value: Message | None, timestamp_ms: int) -> None: ...

    def forget(self, group_id: str) -> None:
        """Drops a group, because a replayed record shows that the group's id now belongs to a group of another type."""
        ...

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        """Builds the state that is kept only in memory, after the log was replayed. Each `yield` lets other
        tasks run.
        """
        ...

    def hard_state(self) -> object: ...


class LazyGroupManager[K: GroupManager, G: Group]:
    """A stand-in for the manager of a rarely used group type.

    The real manager is imported and created when the first record or request for that type arrives.
    """

    def __init__(self, record_types: frozenset[int], make: Callable[[], K]) -> None:
        self.record_types = self.decoded_record_types = record_types
        self.groups: Mapping[str, G] = {}
        self._make = make

    @cached_property
    def kind(self) -> K:
        kind = self._make()
        self.groups = cast("Mapping[str, G]", kind.groups)
        return kind

    def replay(self, key: Any, value: Message | None, timestamp_ms: int) -> None:
        self.kind.replay(key, value, timestamp_ms)

    def forget(self, group_id: str) -> None:
        if group_id in self.groups:
            self.kind.forget(group_id)

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        if self.groups:
            yield from self.kind.finish_loading(now_ms)

    def hard_state(self) -> object:
        return self.kind.hard_state() if self.groups else {}


class Groups:
    """All groups of a shard, of every type. Two groups of different types cannot have the same id."""

    def __init__(self) -> None:
        self.kinds: tuple[GroupManager, ...] = ()
        self._kind_of_record: dict[int, GroupManager] = {}

    def set_kinds(self, *kinds: GroupManager) -> None:
        self.kinds = kinds
        self._kind_of_record = {record_type: kind for kind in kinds for record_type in kind.record_types}

    def get(self, group_id: str) -> Group | None:
        for kind in self.kinds:
            group = kind.groups.get(group_id)
            if group is not None:
                return group
        return None

    def select_unknown(self, group_ids: Iterable[str]) -> list[str]:
        return [group_id for group_id in group_ids if self.get(group_id) is None]

    def ids(self) -> Iterator[str]:
        """Yields the ids of all groups. Groups may be added or removed during the iteration."""
        for kind in self.kinds:
            yield from list(kind.groups)

    def __iter__(self) -> Iterator[Group]:
        for kind in self.kinds:
            yield from kind.groups.values()

    def replay(self, group_id: str, key: Any, value: Message | None, timestamp_ms: int) -> None:
        """Replays one of a group's records by passing it to the manager for the group's type. Not used for offsets."""
        its_kind = self._kind_of_record[key.SPEC.key]
        its_kind.replay(key, value, timestamp_ms)
        if value is not None:
            for kind in self.kinds:
                if kind is not its_kind:
                    kind.forget(group_id)
