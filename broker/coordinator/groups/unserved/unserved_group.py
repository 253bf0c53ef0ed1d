"""A group of a kind that this coordinator does not serve: a share group that Apache Kafka has left in the
log.

    with members   Members cannot send heartbeats here, so their sessions end a while after the shard was loaded, as
                   with Apache Kafka where the protocol is switched off. Until then they may commit what they have read,
                   and a classic member that wants to join is told to come again.
    empty          Offsets can be set and deleted, and expire. A classic member that joins makes it a classic group: one
                   batch removes the one group and creates the other. So the offsets stay, and the log is as Apache
                   Kafka would have written it.

Share groups stay what they are, because their positions are in another topic. A group keeps of its records only what
these rules and the tombstones need. Counterparts: ShareGroup, StreamsGroup, and classicGroupJoinToClassicGroup of
GroupMetadataManager; KIP-932, KIP-1071.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final, NamedTuple

import msgspec

from broker.coordinator.groups.group import MEMBER_EPOCH_VERSION, GroupKind, MemberIdentity
from protocol.coordinator.serde import GROUP_RECORDS, CoordinatorRecord
from protocol.errors import ApiError, ErrorCode
from protocol.ids import TopicPartition
from protocol.schema import Message

NO_EPOCH: Final = -1


class RecordTypes(NamedTuple):
    """The types of the records that one kind of group has in `__consumer_offsets`."""

    group: int
    """This record holds the group's epoch. Its tombstone deletes the group."""
    member: int
    current_assignment: int
    target_assignment: int
    deleted_before_group: tuple[int, ...]
    """Their tombstones come before the group's own. Apache Kafka does not load a log in which the group goes first."""
    deleted_after_group: tuple[int, ...] = ()


RECORD_TYPES: Final = {
    GroupKind.SHARE: RecordTypes(11, 10, 14, 13, (12, 15)),
}
KIND_OF_RECORD: Final = {
    record_type: kind
    for kind, types in RECORD_TYPES.items()
    for record_type in (*types[:4], *types.deleted_before_group, *types.deleted_after_group)
}
RECORDS_WITH_STATE: Final = frozenset(
    record_type for types in RECORD_TYPES.values() for record_type in (types.group, types.current_assignment)
)
"""The records whose values are needed here."""


class UnservedGroup:
    __slots__ = ("group_id", "kind", "members", "metadata", "recorded_ms")

    def __init__(self, group_id: str, kind: GroupKind) -> None:
        self.group_id = group_id
        self.kind = kind
        self.metadata: Any = None
        """The last value of the record that holds the group's epoch."""
        self.recorded_ms = 0
        """The timestamp of that record. There is a new one with each change of the members."""
        self.members: dict[str, int] = {}
        """The epochs by member id."""

    def replay(self, key: Any, value: Any, timestamp_ms: int) -> None:
        """Replays any record of the group but the tombstone that deletes it."""
        record_type, types = key.SPEC.key, RECORD_TYPES[self.kind]
        if record_type == types.group:
            self.metadata = value
            self.recorded_ms = timestamp_ms
        elif record_type == types.member:
            if value is None:
                self.members.pop(key.member_id, None)
            else:
                self.members.setdefault(key.member_id, NO_EPOCH)
        elif record_type == types.current_assignment:
            if value is not None:
                self.members[key.member_id] = value.member_epoch
            elif key.member_id in self.members:
                self.members[key.member_id] = NO_EPOCH

    def hard_state(self) -> object:
        return self.kind, self.metadata, self.recorded_ms, self.members

    # ---- what it is

    @property
    def is_empty(self) -> bool:
        return not self.members

    @property
    def protocol_type(self) -> str:
        return self.kind.value

    @property
    def state_name(self) -> str:
        """A rebalance that was under way when Apache Kafka stopped does not matter any more."""
        return "Empty" if self.is_empty else "Stable"

    @property
    def may_expire(self) -> bool:
        return self.is_empty and self.kind is not GroupKind.SHARE

    def retained_since_ms(self, commit_timestamp_ms: int) -> int:
        """As in a classic group, retention does not begin before the group is empty: the last record of its epoch is
        from when the last member left. Kafka goes by the age of the offset alone. So what a group had read a while ago,
        from topics where nothing happens, would be lost before its applications are back."""
        return max(commit_timestamp_ms, self.recorded_ms)

    def is_subscribed_to(self, topic: str) -> bool:
        """Members may use any topic. Their subscriptions are not read for the short time that they stay."""
        return not self.is_empty

    def described(self) -> None:
        """The API of its own kind would tell of it."""

    # ---- who may do what

    def check_classic_join(self) -> None:
        """While there are members, a classic one would take partitions from them that they may still be reading."""
        if self.kind is GroupKind.SHARE:
            raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
        if not self.is_empty:
            raise ApiError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)

    def check_delete_offsets(self) -> None:
        self._check_has_offsets()

    def check_commit(self, member: MemberIdentity, api_version: int, partitions: Iterable[TopicPartition]) -> None:
        self._check_has_offsets()
        if member.epoch < 0 and self.is_empty:
            return
        known = self._epoch_of(member.member_id)
        if api_version < MEMBER_EPOCH_VERSION:
            raise ApiError(ErrorCode.UNSUPPORTED_VERSION)
        _check_epoch(known, member.epoch)

    def check_commit_in_transaction(self, member: MemberIdentity, partitions: Iterable[TopicPartition]) -> None:
        self._check_has_offsets()
        if member.epoch < 0 and (self.is_empty or (not member.member_id and member.group_instance_id is None)):
            return
        _check_epoch(self._epoch_of(member.member_id), member.epoch)

    def check_fetch(self, member_id: str | None, epoch: int) -> None:
        if self.kind is not GroupKind.SHARE and (member_id is not None or epoch >= 0):
            _check_epoch(self._epoch_of(member_id or ""), epoch)

    def _check_has_offsets(self) -> None:
        if self.kind is GroupKind.SHARE:
            raise ApiError(ErrorCode.GROUP_ID_NOT_FOUND)

    def _epoch_of(self, member_id: str) -> int:
        if member_id not in self.members:
            raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID)
        return self.members[member_id]

    # ---- records

    def deletion(self) -> list[CoordinatorRecord]:
        if not self.is_empty:
            raise ApiError(ErrorCode.NON_EMPTY_GROUP)
        if self.kind is GroupKind.SHARE:
            # The group's positions would stay in __share_group_state, and a new group of the name would find them.
            raise ApiError(ErrorCode.UNSUPPORTED_VERSION)
        types = RECORD_TYPES[self.kind]
        record_types = (*types.deleted_before_group, types.group, *types.deleted_after_group)
        return [self._tombstone(record_type) for record_type in record_types]

    def without_members(self) -> list[CoordinatorRecord]:
        """Records that remove all members and begin the next epoch."""
        types = RECORD_TYPES[self.kind]
        of_member = (types.current_assignment, types.target_assignment, types.member)
        records = [
            self._tombstone(record_type, member_id=member_id) for member_id in self.members for record_type in of_member
        ]
        if self.metadata is not None:
            metadata: Message = msgspec.structs.replace(self.metadata, epoch=self.metadata.epoch + 1)
            records.append(CoordinatorRecord(_key(types.group, group_id=self.group_id), metadata, 0))
        return records

    def _tombstone(self, record_type: int, **of_key: str) -> CoordinatorRecord:
        return CoordinatorRecord(_key(record_type, group_id=self.group_id, **of_key), None, 0)


def _key(record_type: int, **fields: str) -> Message:
    cls: Any = GROUP_RECORDS.keys[record_type]
    key: Message = cls(**fields)
    return key


def _check_epoch(present: int, epoch: int) -> None:
    """Refuses any epoch but the member's own. Kafka accepts an older one for partitions that the member has had since
    then; here nothing is lost, but some records are read again."""
    if epoch != present:
        raise ApiError(ErrorCode.STALE_MEMBER_EPOCH)
