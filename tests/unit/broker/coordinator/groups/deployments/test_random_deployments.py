"""A team can change its consumers in any order while they run.

Each seed deploys an application and makes overlapping changes to it, its topics and its coordinator. No record may be
skipped, no offset may expire early, and no compatible member may be rejected or removed. Once the changes stop, every
subscribed partition must get exactly one owner, and the group must stop rebalancing.

`pytest -m long` runs 1,000 seeds. A failure prints the changes that led to it.
"""

import random
from collections import defaultdict
from functools import partial

import pytest

from tests.unit.broker.coordinator.groups.deployments.consumers import (
    AIOKAFKA,
    COOPERATIVE,
    JAVA,
    KAFKA_GO,
    LIBRDKAFKA,
    Settings,
)
from tests.unit.broker.coordinator.groups.deployments.deployment import Deployment

SLOTS = range(4)
TOPICS = [("t",), ("t", "u"), ("u",), ("t", "new")]
"""The topic `new` does not exist at first."""
EAGER = [("range",), ("roundrobin",), ("range", "roundrobin"), ("roundrobin", "range")]
ASSIGNORS = [*EAGER, *3 * [("range", COOPERATIVE), (COOPERATIVE,)]]


class Team:
    """Plans random changes, each for a second of virtual time.

    A seed changes only a few kinds of settings, so that it repeats and combines them often."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.deployment = Deployment(seed)
        self.plan = defaultdict(list)
        library = self.random.choice([JAVA, JAVA, JAVA, JAVA, LIBRDKAFKA, LIBRDKAFKA, AIOKAFKA, KAFKA_GO])
        modern = ["consumer"] * 3 if library.is_modern else []
        self.values = {
            "protocol": ["classic", "classic", *modern, *self.random.choice([[], [], ["assign"] * 3])],
            "assignors": ASSIGNORS if library.is_modern else EAGER,
            "server_assignor": [None, "range", "uniform"],
            "instance_id": [None, "a", "a", "a", "b"] if library.has_static_members else [None],
            "topics": TOPICS,
            "pattern": [None, None, "[tu]"],
            "session_s": [10, 10, 45, 120],
            "rebalance_s": [60, 300],
            "metadata_age_s": [5, 300],
        }
        self.first = Settings(library, **{name: self.random.choice(each) for name, each in self.values.items()})
        kinds = ["protocol", "protocol", "assignors", "assignors", "pattern", "session_s", *self.values]
        self.changing = self.random.sample(kinds, self.random.randint(1, 4))
        self.pauses_s = self.random.choice([[0, 1, 1, 2, 3], [1, 3, 5, 10], [1, 10, 30, 100]])

    def choose_change(self):
        name = self.random.choice(self.changing)
        return {name: self.random.choice(self.values[name])}

    def release(self, slot, change, *, may_add=False):
        """Restarts a slot's consumer with changed settings. An instance id is a letter, followed by the slot."""
        if slot not in self.deployment.settings and not may_add:
            return
        settings = self.deployment.settings.get(slot, self.first)._replace(**change)
        if settings.instance_id:
            settings = settings._replace(instance_id=f"{settings.instance_id[0]}{slot}")
        down_s = self.random.choice([0, 0, *self.pauses_s])
        self.deployment.deploy(slot, settings, down_s=down_s, is_killed=self.random.random() < 0.1)

    def plan_step(self, at_s):
        choice, deployment = self.random.choice, self.deployment
        slot, change = choice(SLOTS), self.choose_change()
        if self.random.random() < 0.25:  # A rolling restart.
            gap_s = choice(self.pauses_s)
            for each in SLOTS:
                self.plan[at_s + each * gap_s].append(partial(self.release, each, change))
            return
        steps = [
            partial(self.release, slot, change),
            partial(self.release, slot, change, may_add=True),
            partial(self.release, slot, change, may_add=True),
            partial(deployment.remove, slot),
            partial(deployment.resubscribe, slot, choice(TOPICS)),
            partial(deployment.pause, slot, choice([5, 60])),
            partial(deployment.add_partitions, "t"),
            partial(deployment.add_partitions, choice(["t", "u", "new"])),
            partial(deployment.move_coordinator, choice([0, 1, 5])),
            partial(deployment.move_coordinator, choice([1, 5]), is_restart=True),
            partial(deployment.delay_replication, choice([1, 3])),
        ]
        self.plan[at_s].append(choice(steps))

    async def run(self):
        for slot in SLOTS[: self.random.choice([1, 2, 2, 3])]:
            self.release(slot, {}, may_add=True)
        for _ in range(3):  # Each round ends with the checks, so that later changes cannot repair a fault.
            self.plan.clear()
            await self.deployment.run(30)
            at_s = 0
            for _ in range(self.random.choice([1, 2, 3, 5, 10, 15])):
                self.plan_step(at_s)
                at_s += self.random.choice(self.pauses_s)
            for second in range(max(self.plan) + 1):
                for step in self.plan.get(second, ()):
                    step()
                await self.deployment.run(1)
            await self.deployment.settle()


def mark(seed):
    return pytest.param(seed, marks=() if seed < 100 else pytest.mark.long)


@pytest.mark.parametrize("seed", [mark(seed) for seed in range(1000)])
async def test_random_deployments(seed):
    await Team(seed).run()
