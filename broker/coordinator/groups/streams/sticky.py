"""The sticky assignor: it gives each member an equal share of the tasks, and prefers members that have a task's state.

An active task goes to the first of these:

1. the member that runs it now, unless that member already has its share of the tasks
2. a member with a copy of its state, on the same condition
3. the least loaded process

Standby copies of stateful tasks are placed by the same rules. No process gets two copies of one task. Tags and racks
are ignored, as in Apache Kafka 4.4. The functions have no side effects. Counterpart: StickyTaskAssignor.
"""

from __future__ import annotations

import heapq
from collections.abc import Collection, Iterable, Mapping
from typing import Final

from broker.coordinator.groups.streams.members import NO_OFFSETS, StreamsMember, TaskOffsets
from broker.coordinator.groups.streams.tasks import Task, Tasks

NAME: Final = "sticky"


def assign(
    members: Collection[StreamsMember],
    offsets: Mapping[str, TaskOffsets],
    task_counts: Mapping[str, int],
    stateful: Collection[str],
    standby_replicas: int,
) -> dict[str, Tasks]:
    """Assigns the tasks of a topology, and returns each member's tasks by member id.

    `task_counts` has the number of tasks of each subtopology. `stateful` names the subtopologies that have changelogs.
    """
    tasks = [(name, partition) for name, count in task_counts.items() for partition in range(count)]
    # Members keep their lowest partitions of every subtopology. So each gives up tasks of all subtopologies alike.
    tasks.sort(key=lambda task: (task[1], task[0]))
    copied = [task for task in reversed(tasks) if task[0] in stateful] if standby_replicas else []
    plan = _Plan(members, offsets, len(tasks), len(tasks) + len(copied) * standby_replicas)
    plan.place_active(tasks)
    plan.place_standby(copied, standby_replicas)
    return {each.member_id: Tasks(frozenset(each.active), frozenset(each.standby)) for each in plan.threads}


class _Process:
    def __init__(self) -> None:
        self.thread_indexes: list[int] = []
        """The indexes of this process's members in `_Plan.threads`. Direct references would form a cycle."""
        self.tasks: set[Task] = set()

    @property
    def load(self) -> float:
        return len(self.tasks) / len(self.thread_indexes)


class _Thread:
    """A member (one stream thread), with the tasks that the assignor has given it so far."""

    def __init__(self, member_id: str, process: _Process) -> None:
        self.member_id = member_id
        self.process = process
        self.active: list[Task] = []
        self.standby: list[Task] = []
        self.count = 0

    def can_take(self, task: Task, share: _Quota) -> bool:
        return self.count < share.limit and task not in self.process.tasks


class _Quota:
    """The maximum number of tasks that a member may keep.

    The quota is the number of remaining tasks divided by the number of remaining members, rounded up. With 7 tasks and
    3 members, the quota is 3, and drops to 2 once one member has 3 tasks.
    """

    def __init__(self, tasks: int, members: int) -> None:
        self._tasks = tasks
        self._members = members

    @property
    def limit(self) -> int:
        return -(-self._tasks // self._members) if self._members else 0

    def note(self, count: int) -> None:
        """Updates the quota after a member has reached `count` tasks."""
        if count == self.limit:
            self._tasks -= count
            self._members -= 1


class _Plan:
    def __init__(
        self, members: Collection[StreamsMember], offsets: Mapping[str, TaskOffsets], active: int, total: int
    ) -> None:
        self.threads: list[_Thread] = []
        self._processes: dict[str, _Process] = {}
        self._active_share = _Quota(active, len(members))
        self._total_share = _Quota(total, len(members))
        self._runners: dict[Task, _Thread] = {}
        ranked: dict[Task, list[tuple[bool, int, int]]] = {}
        for index, member in enumerate(members):
            process = self._processes.setdefault(member.process_id, _Process())
            thread = _Thread(member.member_id, process)
            process.thread_indexes.append(index)
            self.threads.append(thread)
            self._runners.update(dict.fromkeys(member.assigned.active, thread))
            reached, standby = offsets.get(member.member_id, NO_OFFSETS).reached, member.assigned.standby
            for task in standby.union(reached):
                ranked.setdefault(task, []).append((task not in standby, -reached.get(task, 0), index))
        self._state_holders = {
            task: [self.threads[each[-1]] for each in sorted(ranks)] for task, ranks in ranked.items()
        }
        """For each task, the members that have a copy of its state, best first. Members with a standby task come first,
        followed by members that only have state on disk. Within each of the two sets, newer state comes first.
        """

    def place_active(self, tasks: list[Task]) -> None:
        share = self._active_share
        left = [task for task in tasks if not self._offer(self._runners.get(task), task, share)]
        left = [task for task in left if not self._offer(self._best_state_holder(task, share), task, share)]
        self._spread(sorted(left), share)

    def place_standby(self, tasks: list[Task], replicas: int) -> None:
        share = self._total_share
        left: list[Task] = []
        for task in tasks:
            for _ in range(min(replicas, len(self._processes) - 1)):
                if self._offer(self._runners.get(task), task, share):
                    continue
                if not self._offer(self._best_state_holder(task, share), task, share):
                    left.append(task)
        self._spread(sorted(left, reverse=True), share)

    def _best_state_holder(self, task: Task, share: _Quota) -> _Thread | None:
        """Chooses a member for a task, among the members that have a copy of the task's state.

        Members that cannot take the task are skipped. The result is None if no member remains.

        The candidates are tried in the order of `_state_holders`, best copy first. A later candidate wins over the best
        one so far only if both of these hold:

        - The later candidate has fewer tasks.
        - Its process is less loaded.
        """
        best = None
        for each in self._state_holders.get(task, ()):
            if each.can_take(task, share) and (
                best is None or (each.process.load < best.process.load and each.count < best.count)
            ):
                best = each
        return best

    def _offer(self, thread: _Thread | None, task: Task, share: _Quota) -> bool:
        if thread is None or not thread.can_take(task, share):
            return False
        self._give(thread, task, share)
        return True

    def _spread(self, tasks: Iterable[Task], share: _Quota) -> None:
        """Assigns each task to the least loaded Kafka Streams process that does not have the task yet.

        Within that process, the task goes to the member with the fewest tasks.
        """
        queue = [(each.load, index, each) for index, each in enumerate(self._processes.values())]
        heapq.heapify(queue)
        for task in tasks:
            taken = [heapq.heappop(queue)]
            while task in taken[-1][-1].tasks:
                taken.append(heapq.heappop(queue))
            threads = (self.threads[index] for index in taken[-1][-1].thread_indexes)
            self._give(min(threads, key=lambda each: each.count), task, share)
            for _, index, process in taken:
                heapq.heappush(queue, (process.load, index, process))

    def _give(self, thread: _Thread, task: Task, share: _Quota) -> None:
        """Assigns a task to a member, and updates the quotas.

        Pass `_active_share` as `share` to assign an active task, or `_total_share` to assign a standby task.
        """
        thread.process.tasks.add(task)
        thread.count += 1
        self._total_share.note(thread.count)
        if share is self._active_share:
            thread.active.append(task)
            share.note(thread.count)
        else:
            thread.standby.append(task)
