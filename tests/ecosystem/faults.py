"""Who is killed while an application works, and for how long: drawn from a seed.

Processes of the application and nodes of the cluster are killed with kill -9 and started again. The nodes are those
that the application needs most: leaders of partitions, coordinators of its groups and transactions, the active
controller. Often the application must go on while somebody is still missing.
"""

from __future__ import annotations

import random
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Protocol

from confluent_kafka.admin import AdminClient

from protocol.coordinator.partitioning import (
    GROUP_METADATA_TOPIC,
    SHARE_STATE_TOPIC,
    TRANSACTION_STATE_TOPIC,
    partition_for,
)
from protocol.messages.describe_quorum import DescribeQuorumRequest, DescribeQuorumResponse
from tests.support import wire
from tests.support.files_check import assert_sound
from tests.support.librdkafka import cluster_of

DEADLINE_S = 180.0
GAP_MAX_S = 3.0
MORE = 50
"""So many results show that the application goes on."""


class Node(Protocol):
    @property
    def bootstrap(self) -> str: ...
    @property
    def data(self) -> Path: ...
    def stop(self) -> None: ...
    def kill(self) -> None: ...
    def start(self) -> object: ...


class Process(Protocol):
    """Of the application."""

    def kill(self) -> None: ...
    def start(self) -> None: ...
    def check(self) -> None:
        """It must not end by itself."""
        ...


class Faults:
    """`results` counts what the application has committed so far; `group` is the group of its consumers."""

    def __init__(
        self,
        nodes: Mapping[int, Node],
        programs: Sequence[Process],
        group: str,
        results: Callable[[], int],
        draw: random.Random,
        *,
        is_queue: bool = False,
    ) -> None:
        other, topic = ("share", SHARE_STATE_TOPIC) if is_queue else ("transaction", TRANSACTION_STATE_TOPIC)
        self._nodes = nodes
        self._programs = programs
        self._group = group
        self._results = results
        self._draw = draw
        self._admin = AdminClient({"bootstrap.servers": ",".join(each.bootstrap for each in nodes.values())})
        self.counts: Counter[str] = Counter()
        self.seen = 0
        """The last number of results."""
        self._kinds: Mapping[str, Callable[[], int]] = {
            "partition leader": self._partition_leader,
            "group coordinator": lambda: self._coordinator(GROUP_METADATA_TOPIC, self._group),
            f"{other} coordinator": lambda: self._leader(topic),
            "active controller": self._controller,
        }

    @property
    def kills(self) -> int:
        return self.counts.total()

    def round(self) -> str:
        """Kills, waits, and starts again; returns what it did."""
        victims = self._victims()
        for what, victim in victims:
            victim.kill()
            self.counts[what] += 1
        time.sleep(self._draw.choice((0.0, self._draw.uniform(0, GAP_MAX_S))))
        said = " and ".join(what for what, _ in victims)
        if self._draw.random() < 0.5 and self._is_served_without([victim for _, victim in victims]):
            self.until_more()
            said += ", the others went on"
        killed = [victim for _, victim in victims]
        for node in self._nodes.values():
            if node in killed:
                assert_sound(node.data)
        for victim in killed:
            victim.start()
        if self._draw.random() < 0.7:
            self.until_more()
            said += ", all went on"
        return said

    def begin_anew(self, check: Callable[[], object]) -> None:
        """Kills all processes and a node. They must come to what `check` wants to see without the node, if there are
        others, and again when it is back."""
        what = self._draw.choice(list(self._kinds))
        node = self._nodes[self._kinds[what]()]
        for program in self._programs:
            program.kill()
        node.kill()
        self.counts.update({"process": len(self._programs), what: 1})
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
        """A busy machine may take long, but there must be more all the while."""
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

    def _victims(self) -> list[tuple[str, Process | Node]]:
        kind = self._draw.choice(("process", "node", "node", "both")) if self.kills else "both"
        victims: list[tuple[str, Process | Node]] = []
        if kind != "node":
            victims.append(("process", self._draw.choice(self._programs)))
        if kind != "process":
            what = self._draw.choice(list(self._kinds))
            victims.append((what, self._nodes[self._kinds[what]()]))
        return victims

    def _partition_leader(self) -> int:
        return self._leader(self._draw.choice(sorted(cluster_of(self._admin).topics)))

    def _leader(self, topic: str) -> int:
        """Of any partition; any node if there is none."""
        partitions = cluster_of(self._admin, topic).topics[topic].partitions
        leader = self._draw.choice([each.leader for each in partitions.values()] or [-1])
        return leader if leader in self._nodes else self._draw.choice(list(self._nodes))

    def _coordinator(self, topic: str, key: str) -> int:
        partitions = cluster_of(self._admin, topic).topics[topic].partitions
        leader = partitions[partition_for(key, len(partitions))].leader
        return leader if leader in self._nodes else self._draw.choice(list(self._nodes))

    def _controller(self) -> int:
        topic = DescribeQuorumRequest.TopicData(
            topic_name="__cluster_metadata", partitions=[DescribeQuorumRequest.PartitionData(partition_index=0)]
        )
        node = self._draw.choice(list(self._nodes.values()))
        answer = wire.ask(node.bootstrap, DescribeQuorumRequest(topics=[topic]), 0, DescribeQuorumResponse)
        leader = answer.topics[0].partitions[0].leader_id
        return leader if leader in self._nodes else self._draw.choice(list(self._nodes))
