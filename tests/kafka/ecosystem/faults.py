"""Chooses from a seed which processes are killed while an application runs, and for how long.

Processes of the application and nodes of the cluster are killed with kill -9 and started again. The nodes are those
that the application needs most: leaders of partitions, coordinators of its groups and transactions, the active
controller. Often the application must continue while a process is still down.
"""

from __future__ import annotations

import random
import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple, Protocol

from confluent_kafka.admin import AdminClient

from broker.coordinator.share_state.values import SharePartitionKey
from protocol.coordinator.partitioning import (
    GROUP_METADATA_TOPIC,
    SHARE_STATE_TOPIC,
    TRANSACTION_STATE_TOPIC,
    partition_for,
)
from protocol.messages.describe_quorum import DescribeQuorumRequest, DescribeQuorumResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.support import wire
from tests.support.files_check import assert_sound
from tests.support.librdkafka import cluster_of

DEADLINE_S = 180.0
GAP_MAX_S = 3.0
MORE = 50
"""This many results show that the application makes progress."""


class Node(Protocol):
    @property
    def bootstrap(self) -> str: ...
    @property
    def data(self) -> Path: ...
    def stop(self) -> None: ...
    def kill(self) -> None: ...
    def start(self) -> object: ...


class Process(Protocol):
    """A process of the application."""

    def kill(self) -> None: ...
    def start(self) -> None: ...
    def check(self) -> None:
        """Checks that it has not exited by itself."""
        ...


class Victim(NamedTuple):
    target: Process | Node
    kind: str
    name: str


class Faults:
    """`results` counts the application's committed results; `group` is the group of its consumers.

    `queue` names the topic of a share group.
    """

    def __init__(
        self,
        nodes: Mapping[int, Node],
        programs: Sequence[Process],
        group: str,
        results: Callable[[], int],
        draw: random.Random,
        *,
        queue: str | None = None,
    ) -> None:
        self._nodes = nodes
        self._programs = programs
        self._group = group
        self._results = results
        self._draw = draw
        self._admin = AdminClient({"bootstrap.servers": ",".join(each.bootstrap for each in nodes.values())})
        self.counts: Counter[str] = Counter()
        self.seen = 0
        """The last number of results."""
        self.roles_hit: Counter[str] = Counter()
        """How often a killed node had each role."""
        self._turns: list[str] = []
        self._roles: dict[str, Callable[[], list[int]]] = {
            "partition leader": lambda: self._leaders(queue),
            "group coordinator": lambda: self._coordinators(GROUP_METADATA_TOPIC, [group]),
            "active controller": self._controller,
        }
        if queue is None:
            self._roles["transaction coordinator"] = lambda: self._leaders(TRANSACTION_STATE_TOPIC)
        else:
            self._roles["share coordinator"] = lambda: self._share_coordinators(queue)

    @property
    def kills(self) -> int:
        return self.counts.total()

    def round(self) -> str:
        """Kills, waits, and restarts. Returns a description of the round."""
        victims = self._victims()
        killed = [victim.target for victim in victims]
        for victim in victims:
            victim.target.kill()
            self.counts[victim.kind] += 1
        time.sleep(self._draw.choice((0.0, self._draw.uniform(0, GAP_MAX_S))))
        said = " and ".join(victim.name for victim in victims)
        if self._draw.random() < 0.5 and self._is_served_without(killed):
            self.until_more()
            said += ", the others went on"
        for node in self._nodes.values():
            if node in killed:
                assert_sound(node.data)
        for target in killed:
            target.start()
        if self._draw.random() < 0.7:
            self.until_more()
            said += ", all went on"
        return said

    def begin_anew(self, check: Callable[[], object]) -> None:
        """Kills all processes and a node.

        The processes must pass `check` without the node, if there are other nodes, and again when it is back.
        """
        node = self._nodes[self._next_node()[0]]
        for program in self._programs:
            program.kill()
        node.kill()
        self.counts.update({"process": len(self._programs), "node": 1})
        for program in self._programs:
            program.start()
        if self._is_served_without([node]):
            check()
        assert_sound(node.data)
        node.start()
        check()

    def until_more(self, count: int = MORE) -> None:
        self.until_results(self._results() + count)

    def until_results(self, count: int) -> None:
        """A busy machine may take long, but the number of results must keep growing."""
        last, last_s = -1, 0.0
        while (there := self._results()) < count:
            for program in self._programs:
                program.check()
            if there > last:
                last, last_s = there, time.monotonic()
            waited_s = time.monotonic() - last_s
            assert waited_s < DEADLINE_S, f"{there} results, not {count}, and no more for {waited_s:.0f} s"
            time.sleep(0.1)
        self.seen = there

    def _is_served_without(self, victims: Sequence[Process | Node]) -> bool:
        """A cluster of one node stands still without it."""
        return len(self._nodes) > 1 or all(each not in victims for each in self._nodes.values())

    def _victims(self) -> list[Victim]:
        kind = self._draw.choice(("process", "node", "node", "both")) if self.kills else "both"
        victims = []
        if kind != "node":
            number = self._draw.randrange(len(self._programs))
            victims.append(Victim(self._programs[number], "process", f"process {number}"))
        if kind != "process":
            node_id, roles = self._next_node()
            victims.append(Victim(self._nodes[node_id], "node", f"node {node_id} ({', '.join(roles) or 'no role'})"))
        return victims

    def _next_node(self) -> tuple[int, list[str]]:
        """Returns the next node to kill, and all its roles. Each role has its turn before any has a second one."""
        self._turns = self._turns or self._draw.sample(list(self._roles), len(self._roles))
        holders = {role: [each for each in find() if each in self._nodes] for role, find in self._roles.items()}
        node_id = self._draw.choice(holders[self._turns.pop()] or list(self._nodes))
        roles = [role for role, node_ids in holders.items() if node_id in node_ids]
        self.roles_hit.update(roles)
        return node_id, roles

    def _leaders(self, topic: str | None = None) -> list[int]:
        """Returns the leader of each partition of a topic, or of all topics."""
        topics = cluster_of(self._admin).topics
        found = [each.partitions for name, each in sorted(topics.items()) if topic in (None, name)]
        return [partitions[number].leader for partitions in found for number in sorted(partitions)]

    def _coordinators(self, topic: str, keys: Iterable[str]) -> list[int]:
        leaders = self._leaders(topic)
        return [leaders[partition_for(key, len(leaders))] for key in keys] if leaders else []

    def _share_coordinators(self, queue: str) -> list[int]:
        request = MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name=queue)])
        (topic,) = wire.ask(self._any_address(), request, 12, MetadataResponse).topics
        keys = [SharePartitionKey(self._group, topic.topic_id, each.partition_index) for each in topic.partitions]
        return self._coordinators(SHARE_STATE_TOPIC, map(str, keys))

    def _controller(self) -> list[int]:
        topic = DescribeQuorumRequest.TopicData(
            topic_name="__cluster_metadata", partitions=[DescribeQuorumRequest.PartitionData(partition_index=0)]
        )
        answer = wire.ask(self._any_address(), DescribeQuorumRequest(topics=[topic]), 0, DescribeQuorumResponse)
        return [answer.topics[0].partitions[0].leader_id]

    def _any_address(self) -> str:
        return self._draw.choice(list(self._nodes.values())).bootstrap
