"""The state of one run, which its steps share.

A topic with a problem is left as it is, and the steps continue with the others.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Collection
from contextlib import AbstractContextManager
from typing import Protocol

from admin.migration.cluster import Cluster
from admin.migration.destination import Destination
from admin.migration.inventory import Inventory
from admin.migration.plan import Action, TopicPlan
from admin.migration.settings import TopicConfig
from protocol.ids import TopicPartition


class Reporter(Protocol):
    def warn(self, text: str) -> None: ...

    def progress(self, what: str) -> AbstractContextManager[Callable[[int], None]]:
        """The function takes the number of offsets that remain."""
        ...


class Migration:
    def __init__(self, source: Cluster, destination: Destination, inventory: Inventory, reporter: Reporter) -> None:
        self.source, self.destination, self.reporter = source, destination, reporter
        self.cluster_id, self.bounds = inventory.cluster_id, inventory.bounds
        self.plans = {each.name: each for each in inventory.plans}
        self.problems = {each.name: each.problem for each in inventory.plans if each.problem}
        self.records: Counter[str] = Counter()
        self.sizes: Counter[str] = Counter()
        self.configs: dict[str, TopicConfig] = {}
        """The settings of the unfinished copies."""

    def select(self, *actions: Action) -> list[TopicPlan]:
        return [each for name, each in self.plans.items() if each.action in actions and name not in self.problems]

    @property
    def copied(self) -> list[TopicPlan]:
        return self.select(Action.CREATE, Action.ADOPT, Action.RESUME)

    def partitions_of(self, plans: Collection[TopicPlan]) -> list[TopicPartition]:
        names = {each.name for each in plans}
        return [key for key in self.bounds if key.topic in names]

    def list_existing(self, plans: Collection[TopicPlan]) -> list[TopicPartition]:
        counts = {each.name: each.existing.partitions for each in plans if each.existing is not None}
        return [key for key in self.partitions_of(plans) if key.partition < counts.get(key.topic, 0)]

    @staticmethod
    def read_clock_ms() -> int:
        return round(time.time() * 1000)
