"""Builds the coordinator records that consumer, share and streams groups all need. Each kind of group uses its own
key and value types."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from broker.coordinator.groups.modern.members import MemberWithEpoch
from broker.coordinator.groups.modern.modern_group import GroupWithEpochs
from protocol.coordinator.serde import CoordinatorRecord

logger = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class GroupRecords[E: MemberWithEpoch, T]:
    """The record types that one kind of group uses, and the functions that write and read its members' records."""

    epoch_key: type[Any]
    member_key: type[Any]
    current_key: type[Any]
    target_key: type[Any]
    assignment_epoch_key: type[Any]
    assignment_epoch_value: type[Any]
    member_class: type[E]
    member_record: Callable[[str, E], CoordinatorRecord]
    current_record: Callable[[str, E], CoordinatorRecord]
    target_record: Callable[[str, str, T], CoordinatorRecord]
    with_metadata: Callable[[E, Any], E]
    with_assignment: Callable[[E, Any], E]
    read_target: Callable[[Any], T]

    def assignment_epoch_record(self, group_id: str, epoch: int, now_ms: int) -> CoordinatorRecord:
        value = self.assignment_epoch_value(assignment_epoch=epoch, assignment_timestamp=now_ms)
        return CoordinatorRecord(self.assignment_epoch_key(group_id=group_id), value, 0)

    def target_records(
        self, group: GroupWithEpochs[E, T], target: Mapping[str, T], epoch: int, now_ms: int, assignor: str
    ) -> list[CoordinatorRecord]:
        """Returns the records that store a new target assignment. They omit members whose target is unchanged."""
        group_id = group.group_id
        changed = [
            self.target_record(group_id, *each) for each in target.items() if group.target.get(each[0]) != each[1]
        ]
        message = "group %s: epoch %d has %d members, and %d of them a new assignment by %s"
        logger.info(message, group_id, epoch, len(target), len(changed), assignor)
        return [*changed, self.assignment_epoch_record(group_id, epoch, now_ms)]

    def member_tombstones(self, group_id: str, member_id: str) -> list[CoordinatorRecord]:
        keys = self.current_key, self.target_key, self.member_key
        return [CoordinatorRecord(key(group_id=group_id, member_id=member_id), None, 0) for key in keys]

    def replacement_records(self, group_id: str, old_id: str, member: E, target: T) -> list[CoordinatorRecord]:
        """Returns the records that give a static member a new member id. The member keeps its target assignment."""
        return [
            *self.member_tombstones(group_id, old_id),
            self.member_record(group_id, member),
            self.target_record(group_id, member.member_id, target),
            self.current_record(group_id, member),
        ]
