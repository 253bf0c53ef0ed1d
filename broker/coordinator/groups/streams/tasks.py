"""The tasks of a streams group. Its members are assigned tasks rather than partitions.

A task is a subtopology together with a partition number. The task reads that partition in all of the subtopology's
source topics. A member holds a task in one of three roles: active, standby or warm-up. Counterparts: TaskId,
TasksTuple.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final, NamedTuple, Protocol

type Task = tuple[str, int]
"""A Kafka Streams task, as (subtopology id, partition number)."""


class TaskIds(Protocol):
    """The tasks of one subtopology, as they are listed in requests and log records."""

    subtopology_id: str
    partitions: list[int]


class Tasks(NamedTuple):
    active: frozenset[Task] = frozenset()
    """The tasks that the member processes."""
    standby: frozenset[Task] = frozenset()
    """The tasks whose state the member keeps a copy of."""
    warmup: frozenset[Task] = frozenset()
    """The tasks that the member is preparing to take over, by restoring their state.

    In Kafka 4.4, no assignor assigns warm-up tasks.
    """

    @classmethod
    def of(cls, *roles: Iterable[TaskIds]) -> Tasks:
        """Builds a `Tasks` from three lists in a request or log record: the active, the standby and the warm-up
        tasks.
        """
        return cls(*map(tasks_in, roles))

    @property
    def in_any_role(self) -> frozenset[Task]:
        return self.active | self.standby | self.warmup

    def union(self, other: Tasks) -> Tasks:
        return Tasks(self.active | other.active, self.standby | other.standby, self.warmup | other.warmup)

    def is_within(self, other: Tasks) -> bool:
        return all(mine <= theirs for mine, theirs in zip(self, other, strict=True))

    def overlaps(self, other: Tasks) -> bool:
        """Whether `self` and `other` have a common task in the same role (active, standby or warm-up)."""
        return any(not mine.isdisjoint(theirs) for mine, theirs in zip(self, other, strict=True))

    def listed[T](self, make: Callable[..., T]) -> list[list[T]]:
        """Returns three lists for a Kafka message: the active, the standby and the warm-up tasks.

        Each list has one entry per subtopology. `make` is called to build each entry.
        """
        return [
            [make(subtopology_id=name, partitions=partitions) for name, partitions in by_subtopology(role).items()]
            for role in self
        ]


NO_TASKS: Final = Tasks()


def tasks_in(listed: Iterable[TaskIds]) -> frozenset[Task]:
    return frozenset((each.subtopology_id, partition) for each in listed for partition in each.partitions)


def by_subtopology(tasks: Iterable[Task]) -> dict[str, list[int]]:
    """Returns the partition numbers of the tasks, by subtopology id.

    Ids and numbers are sorted, so that the same set of tasks always produces the same log record.
    """
    partitions: dict[str, list[int]] = {}
    for subtopology_id, partition in sorted(tasks):
        partitions.setdefault(subtopology_id, []).append(partition)
    return partitions
