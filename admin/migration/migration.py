"""The state of one run, and of each of its plans, which the steps share.

A topic with a problem is left as it is, and the steps continue with the others. If a topic is finished or deleted
during a run, the run makes a new plan, and continues as a repeated command would.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection
from contextlib import AbstractContextManager
from typing import Final, Protocol

from admin.migration.cluster import TopicChangedError
from admin.migration.destination import Destination
from admin.migration.fetcher import Fetcher
from admin.migration.inventory import Choices, Inventory, take_inventory
from admin.migration.plan import Action, TopicPlan
from admin.migration.settings import TopicConfig
from admin.migration.stored_state import StoredState
from common.times import now_ms
from protocol.ids import TopicPartition

PLANS_MAX: Final = 20
PLAN_PAUSE_S: Final = 0.5


class Reporter(Protocol):
    def warn(self, text: str) -> None: ...

    def confirm(self, question: str) -> None:
        """Raises ClientError unless the user agrees."""

    def progress(self, what: str) -> AbstractContextManager[Callable[[int], None]]:
        """The function takes the number of offsets that remain."""
        ...


class MigrationRun:
    """Makes plans until a step completes, and keeps what outlasts a plan."""

    def __init__(self, source: Fetcher, destination: Destination, choices: Choices, reporter: Reporter) -> None:
        self.source, self.destination, self.choices, self.reporter = source, destination, choices, reporter
        self.stored = StoredState(destination)
        self.records: Counter[str] = Counter()
        self.sizes: Counter[str] = Counter()

    def execute[T](self, step: Callable[[Migration], T]) -> tuple[T, dict[str, str]]:
        """Plans, and returns the result of the step, with the problem of each topic that it has left as it is."""
        self.destination.check_support()
        for _ in range(PLANS_MAX - 1):
            try:
                return self._run_once(step)
            except TopicChangedError as error:
                self.reporter.warn(f"{error}; checking all topics again")
                self.destination.client.pause(PLAN_PAUSE_S)
        return self._run_once(step)

    def _run_once[T](self, step: Callable[[Migration], T]) -> tuple[T, dict[str, str]]:
        inventory = take_inventory(self.source, self.destination, self.stored, self.choices)
        for pattern in inventory.doubtful_patterns:
            self.reporter.warn(
                f"the login may not see all topics that match {pattern}. The source hides those that it may not "
                "describe, and they are left out"
            )
        migration = Migration(self, inventory)
        try:
            result = step(migration)
            return result, migration.problems
        finally:
            for key, gap in sorted(self.source.gaps.items()):
                self.reporter.warn(
                    f"the source serves no record at the offsets {gap.offsets[0]} to {gap.offsets[-1]}, at the end of "
                    f"the compacted {key}. They were skipped"
                )


class Migration:
    """One plan of a run, with all that a step needs."""

    def __init__(self, run: MigrationRun, inventory: Inventory) -> None:
        self.source, self.destination, self.stored = run.source, run.destination, run.stored
        self.choices, self.reporter = run.choices, run.reporter
        self.records, self.sizes = run.records, run.sizes
        """What the whole run has copied of each topic, also under earlier plans."""
        self.cluster_id, self.bounds, self.skipped = inventory.cluster_id, inventory.bounds, inventory.skipped
        self.plans = {each.name: each for each in inventory.plans}
        self.problems = {each.name: each.problem for each in inventory.plans if each.problem}
        self.configs: dict[str, TopicConfig] = {}
        """The settings of the unfinished copies."""
        self.uncopied: Counter[str] = Counter()
        """The offsets that open transactions have kept from being copied."""

    def select(self, *actions: Action) -> list[TopicPlan]:
        return [each for name, each in self.plans.items() if each.action in actions and name not in self.problems]

    @property
    def copied(self) -> list[TopicPlan]:
        return self.select(Action.CREATE, Action.ADOPT, Action.RESUME)

    @property
    def moving(self) -> list[TopicPlan]:
        """The topics that a finish covers."""
        return [*self.copied, *self.select(Action.UNUSED)]

    def partitions_of(self, plans: Collection[TopicPlan]) -> list[TopicPartition]:
        names = {each.name for each in plans}
        return [key for key in self.bounds if key.topic in names]

    def list_existing(self, plans: Collection[TopicPlan]) -> list[TopicPartition]:
        counts = {each.name: each.existing.partitions for each in plans if each.existing is not None}
        return [key for key in self.partitions_of(plans) if key.partition < counts.get(key.topic, 0)]

    @staticmethod
    def read_clock_ms() -> int:
        return now_ms()
