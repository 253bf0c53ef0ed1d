"""A team can change its consumers in any order while they run.

Each seed deploys an application and makes overlapping changes to it, its topics and its coordinator. No record may be
skipped or repeated below a commit, no offset may expire early, and no compatible member may be rejected or removed. No
join may wait for another, and a rejected client may start no rebalance. Once the changes stop, every subscribed
partition must get exactly one owner, and the group must stop rebalancing. The checks name their exceptions.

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
    KAFKAJS,
    LIBRDKAFKA,
    SARAMA,
    Settings,
)
from tests.unit.broker.coordinator.groups.deployments.deployment import Deployment

SLOTS = range(4)
STRANGER = 9
"""The slot of another application with the same group id, and an assignor of its own."""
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
        library = self.random.choice([*4 * [JAVA], *2 * [LIBRDKAFKA], AIOKAFKA, KAFKA_GO, KAFKAJS, SARAMA])
        modern = ["consumer"] * 3 if library.is_modern else []
        self.values = {
            "protocol": ["classic", *modern, *self.random.choice([[], [], ["assign"] * 2])],
            "assignors": ASSIGNORS if library.is_modern else EAGER,
            "server_assignor": [None, "range", "uniform"],
            "instance_id": [None, None, "a", "a", "a", "a", "b"] if library.has_static_members else [None],
            "topics": TOPICS,
            "pattern": [None, "[tu]"],
            "session_s": [10, 10, 45, 120],
            "rebalance_s": [60, 300],
            "metadata_age_s": [5, 300],
            "backlog": [0, 20],
        }
        first = Settings(library, **{name: self.random.choice(each) for name, each in self.values.items()})
        self.first = first._replace(
            protocol=self.random.choice(["classic", "classic", *modern[:1]]),
            offsets=self.random.choice([*5 * ["commit"], "never", "never", "elsewhere"]),
        )
        kinds = ["protocol", "protocol", "assignors", "assignors", "pattern", "session_s"] * 2 + list(self.values)
        self.changing = self.random.sample(kinds, self.random.randint(1, 3))
        self.pauses_s = self.random.choice([[0, 1, 1, 2, 3], [1, 3, 5, 10], [1, 10, 30, 100]])

    def choose_change(self, slot):
        name = self.random.choice(self.changing)
        present = getattr(self.deployment.settings.get(slot, self.first), name)
        return {name: self.random.choice([each for each in self.values[name] if each != present] or [present])}

    def release(self, slot, change, *, may_add=False):
        """Restarts a slot's consumer with changed settings. An instance id is a letter, followed by the slot."""
        if slot not in self.deployment.settings and not may_add:
            return
        settings = self.deployment.settings.get(slot, self.first)._replace(**change)
        if settings.instance_id:
            settings = settings._replace(instance_id=f"{settings.instance_id[0]}{slot}")
        down_s = self.random.choice([0, 0, *self.pauses_s])
        self.deployment.deploy(slot, settings, down_s=down_s, is_killed=self.random.random() < 0.1)

    def plan_recreation(self, at_s):
        for topic in self.random.choice([["t"], ["t"], ["u"], ["t", "u"]]):
            self.plan[at_s].append(partial(self.deployment.delete_topic, topic))
            gap_s, size = self.random.choice([0, *self.pauses_s]), self.random.choice([1, 3, 4])
            self.plan[at_s + gap_s].append(partial(self.deployment.add_partitions, topic, size))

    def plan_stranger(self, at_s):
        settings = self.first._replace(protocol="classic", assignors=("other",), instance_id=None)
        self.plan[at_s].append(partial(self.deployment.deploy, STRANGER, settings))
        self.plan[at_s + 30].append(partial(self.deployment.remove, STRANGER))

    def plan_step(self, at_s):
        choice, deployment = self.random.choice, self.deployment
        slot = choice([0, 1, *SLOTS])
        change = self.choose_change(slot)
        if self.random.random() < 0.25:  # A rolling restart, of one or more consumers at a time.
            gap_s, at_once = choice(self.pauses_s), choice([1, 1, 2, 4])
            for each in SLOTS:
                self.plan[at_s + each // at_once * gap_s].append(partial(self.release, each, change))
            return
        if self.random.random() < 0.2:
            choice([self.plan_recreation, self.plan_recreation, self.plan_stranger])(at_s)
            return
        steps = [
            partial(self.release, slot, change),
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
            partial(deployment.crash, choice([1, 5])),
            partial(deployment.delay_replication, choice([1, 3])),
        ]
        self.plan[at_s].append(choice(steps))

    async def run(self):
        for _ in range(3):  # Each round ends with the checks, so that later changes cannot repair a fault.
            for slot in sorted({0, 1} - self.deployment.settings.keys()):
                self.release(slot, {}, may_add=True)
            await self.deployment.run(30)
            self.plan.clear()
            # Teams often do one of these just before a release.
            usual = [partial(self.deployment.add_partitions, "t"), self.deployment.move_coordinator]
            self.plan[0] = self.random.sample(usual, self.random.choice([0, 1, 1, 2]))
            at_s = self.random.choice(self.pauses_s)
            for _ in range(self.random.choice([1, 1, 2, 3, 5, 12])):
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
