"""Reconciles a member's tasks with its target assignment, one heartbeat at a time.

First the member revokes the tasks that are moving to other members, and keeps its old epoch until it has done so. Then
it gets each new task as soon as the task's previous owner has released it. No two members run a task at once. Two
members of the same process never hold the same task, not even as active and standby. They would otherwise share the
task's state directory. If a task only changes its role, it is not revoked first, and so keeps its state in memory. This
module's functions have no side effects. Counterpart: CurrentAssignmentBuilder.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from msgspec.structs import replace

from broker.coordinator.groups.modern.members import MemberState
from broker.coordinator.groups.streams.members import StreamsMember
from broker.coordinator.groups.streams.tasks import NO_TASKS, Task, Tasks
from protocol.errors import ApiError, ErrorCode


class TargetAssignment(NamedTuple):
    epoch: int
    tasks: Tasks


class OtherOwners(NamedTuple):
    """Functions that tell whether another member of the group holds a task.

    A member holds a task until it has finished revoking the task.
    """

    run: Callable[[Task], bool]
    hold_in_same_process: Callable[[Task], bool]


def reconcile(
    member: StreamsMember, target: TargetAssignment, reported: Tasks | None, others: OtherOwners
) -> StreamsMember:
    """Moves a member one step towards its target assignment. Returns the member, unchanged if it has to wait.

    `reported` has the tasks that the member says it holds, or is None if the heartbeat lists no tasks.
    """
    epoch = member.epoch
    match member.state:
        case MemberState.STABLE if epoch == target.epoch:
            return member
        case MemberState.UNREVOKED_PARTITIONS:
            if _still_has(reported, member.revoking):
                return member
            epoch += 1
        case MemberState.UNKNOWN:
            if reported != NO_TASKS:
                raise ApiError(
                    ErrorCode.FENCED_MEMBER_EPOCH,
                    "The member is in a state that this coordinator does not know. It must give up all tasks and "
                    "join again.",
                )
    has, wanted = member.assigned, target.tasks.in_any_role
    given_up = Tasks(has.active - target.tasks.active, has.standby - wanted, has.warmup - wanted)
    if given_up != NO_TASKS and _still_has(reported, given_up):
        return _revoking(member, epoch, target.tasks, given_up)
    return _taking(member, target, others)


def _revoking(member: StreamsMember, epoch: int, wanted: Tasks, given_up: Tasks) -> StreamsMember:
    has = member.assigned
    kept = Tasks(has.active & wanted.active, wanted.standby & has.in_any_role, wanted.warmup & _copies(has))
    return replace(
        member,
        state=MemberState.UNREVOKED_PARTITIONS,
        epoch=epoch,
        previous_epoch=member.epoch,
        assigned=_with_awaited(kept, has, wanted),
        revoking=given_up,
        active_since={task: member.active_since[task] for task in has.active},
    )


def _taking(member: StreamsMember, target: TargetAssignment, others: OtherOwners) -> StreamsMember:
    has, wanted = member.assigned, target.tasks
    held = has.in_any_role

    def free(tasks: frozenset[Task]) -> frozenset[Task]:
        return frozenset(task for task in tasks if task in held or not others.hold_in_same_process(task))

    active = frozenset(task for task in free(wanted.active) if task in has.active or not others.run(task))
    granted = Tasks(active, free(wanted.standby), free(wanted.warmup))
    state = MemberState.STABLE if granted == wanted else MemberState.UNRELEASED_PARTITIONS
    assigned = _with_awaited(granted, has, wanted)
    if (member.state, member.epoch, has) == (state, target.epoch, assigned):
        return member  # It continues waiting.
    return replace(
        member,
        state=state,
        epoch=target.epoch,
        previous_epoch=member.epoch,
        assigned=assigned,
        revoking=NO_TASKS,
        active_since={task: member.active_since[task] if task in has.active else target.epoch for task in active},
    )


def _with_awaited(granted: Tasks, has: Tasks, wanted: Tasks) -> Tasks:
    """Returns `granted`, extended with the standby and warm-up tasks that the member may keep for now.

    `has` is the member's current assignment, `wanted` is its target assignment, and `granted` is the part of the target
    that the member can get now.

    A member may be waiting for an active task that it already holds as a standby or warm-up task. During the wait, the
    member keeps the task in its old role.
    """
    awaited = wanted.active - granted.active
    return Tasks(granted.active, granted.standby | (has.standby & awaited), granted.warmup | (has.warmup & awaited))


def _copies(tasks: Tasks) -> frozenset[Task]:
    return tasks.standby | tasks.warmup


def _still_has(reported: Tasks | None, given_up: Tasks) -> bool:
    return reported is None or reported.overlaps(given_up)
