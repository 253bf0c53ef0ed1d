"""The consumer, share or streams groups of a shard: replaying their records, looking them up and describing them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Any

from broker.coordinator.groups.group import Groups, GroupType
from broker.coordinator.groups.modern.modern_group import GroupWithEpochs
from broker.coordinator.groups.modern.records import GroupRecords
from broker.coordinator.groups.modern.sessions import MemberSessions
from broker.coordinator.runtime.shard import CoordinatorResult, reply_to_read
from protocol.errors import ApiError, ErrorCode


class ModernGroups[G: GroupWithEpochs[Any, Any], D]:
    """The base class for a shard's consumer, share or streams groups. `G` is the class of a group, and `D` is the class
    of a group's entry in a describe response.
    """

    kind: GroupType
    records: GroupRecords[Any, Any]
    description_class: Callable[..., D]
    sessions: MemberSessions[G, Any]

    def __init__(self, all_groups: Groups) -> None:
        """Creates an empty set of groups of one type. `all_groups` has the shard's groups of every type."""
        self.groups: dict[str, G] = {}
        self._all_groups = all_groups

    def _new_group(self, group_id: str) -> G:
        raise NotImplementedError

    def _replay_other(self, group: G, key: Any, value: Any) -> None:
        """Replays a record whose type is specific to this kind of group. The base class replays the record types that
        consumer, share and streams groups have in common.
        """
        raise NotImplementedError

    def _describe_group(self, group: G) -> D:
        raise NotImplementedError

    def group(self, group_id: str, *, may_create: bool = False) -> G:
        """Returns the group with this id. Raises GROUP_ID_NOT_FOUND if the group is missing or has another type.

        With `may_create`, a missing group is created. The new group becomes part of the shard only when its first
        record is replayed.
        """
        if group_id in self.groups:
            return self.groups[group_id]
        if self._all_groups.get(group_id) is not None:
            raise ApiError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {group_id} is not a {self.kind.value} group.")
        if not may_create:
            raise ApiError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {group_id} not found.")
        return self._new_group(group_id)

    def describe(self, group_ids: Iterable[str]) -> CoordinatorResult[list[D]]:
        ids = tuple(group_ids)
        return reply_to_read([self._describe(group_id) for group_id in ids], self._all_groups.select_unknown(ids))

    def _describe(self, group_id: str) -> D:
        if not group_id:
            return self.description_class(error_code=ErrorCode.INVALID_GROUP_ID)
        try:
            group = self.group(group_id)
        except ApiError as error:
            return self.description_class(group_id=group_id, error_code=error.code, error_message=error.message)
        return self._describe_group(group)

    def replay(self, key: Any, value: Any, timestamp_ms: int) -> None:
        """Applies one of a group's records to the state. `value` is None for a tombstone."""
        group, records, key_class = self.groups.get(key.group_id), self.records, type(key)
        if group is None:
            if value is None:
                return
            group = self.groups[key.group_id] = self._new_group(key.group_id)
        if key_class is records.epoch_key:
            if value is None:
                del self.groups[group.group_id]
            else:
                group.replay_epoch(value, timestamp_ms)
        elif key_class is records.member_key:
            if value is None:
                group.remove(key.member_id)
            else:
                group.put(records.with_metadata(self._member(group, key.member_id), value))
        elif key_class is records.current_key:
            if value is not None or key.member_id in group.members:
                group.put(records.with_assignment(self._member(group, key.member_id), value))
        elif key_class is records.target_key:
            group.replay_target(key.member_id, None if value is None else records.read_target(value))
        elif key_class is records.assignment_epoch_key:
            group.replay_assignment_epoch(value)
        else:
            self._replay_other(group, key, value)

    def _member(self, group: G, member_id: str) -> Any:
        """Returns the member to which a replayed record applies, or a blank member if the id is unknown.

        A member is stored as a metadata record and an assignment record. After compaction, either record may be
        replayed first.
        """
        return group.members.get(member_id) or self.records.member_class(member_id=member_id)

    def forget(self, group_id: str) -> None:
        self.groups.pop(group_id, None)

    def hard_state(self) -> dict[str, object]:
        return {group.group_id: group.hard_state() for group in self.groups.values()}

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        for group in list(self.groups.values()):
            for member in list(group.members.values()):
                self.sessions.open(group.group_id, member)
                yield
