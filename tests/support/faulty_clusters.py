"""Random clusters with unhealthy brokers, as the admin API describes them."""

from __future__ import annotations

from contextlib import ExitStack, contextmanager
from random import Random
from types import SimpleNamespace
from unittest import mock

from client.addresses import Address
from client.availability.rules import FETCH_WAIT_MS
from client.client import ClusterMetadata, Node
from client.cluster import Broker, Quorum, Replica
from client.errors import UnreachableError
from client.log_dirs import Directory
from client.topics import Partition, Topic
from protocol.ids import ZERO_UUID, TopicPartition
from tests.support.layouts import random_layout

DEAD, RESTARTING, FULL, CORDONED = FAULTS = ("dead", "restarting", "full", "cordoned")
MIN_ISR = 2
CONTROLLER = 100


class FaultyCluster:
    """A dead broker is fenced. A restarting one serves, but has not caught up. A broker with a full disk is out of some
    ISRs, and may have other directories. One dedicated controller runs."""

    def __init__(self, seed):
        random = self.random = Random(seed)
        count = random.randint(3, 8)
        self.layout = random_layout(
            random,
            brokers=count,
            partitions=random.randint(1, 25),
            topics=random.randint(1, 4),
            empty=random.randint(0, count // 2),
            racks=random.choice([0, 0, 3]),
            directories=random.choice([1, 1, 2]),
            factors=random.choice([(2,), (3,), (3,), (1, 2, 3)]),
        )
        self.faults = {each: random.choice(FAULTS) for each in random.sample(range(1, count + 1), random.randint(1, 3))}
        self.full = {(each, "/disk0") for each in self.having(FULL)}
        self.partitions = {name: self._partition(name, each) for name, each in sorted(self.layout.partitions.items())}
        total = 4 * sum(each.size for each in self.layout.partitions.values())
        self.directories = [
            self._directory(broker, path, total)
            for broker, each in self.layout.brokers.items()
            for path in each.directories
            if self.faults.get(broker) != DEAD
        ]
        self._now_ms = 1_000_000

    def having(self, *faults):
        return {broker for broker, fault in self.faults.items() if fault in faults}

    def is_full(self, name, broker):
        return (broker, self.layout.partitions[name].directories[broker]) in self.full

    def _partition(self, name, found):
        isr = [each for each in found.replicas if each not in self.having(DEAD, RESTARTING)]
        writable = [each for each in isr if not self.is_full(name, each)]
        if writable and self.random.random() < 0.7:
            isr = writable
        return Partition(name.partition, next(iter(writable or isr), None), list(found.replicas), isr)

    def _directory(self, broker, path, total):
        sizes = {
            name: each.size if broker in self.partitions[name].isr else each.size // 2
            for name, each in self.layout.partitions.items()
            if each.directories.get(broker) == path
        }
        usable = total - sum(sizes.values())
        if (broker, path) in self.full:
            total, usable = max(sum(sizes.values()), 1) * self.random.choice([1, 1, 50]), 0
        return Directory(broker, path, 0, total, usable, sizes, is_cordoned=self.faults.get(broker) == CORDONED)

    def _topics(self, _client):
        names = sorted({name.topic for name in self.partitions})
        return [
            Topic(topic, ZERO_UUID, False, [each for name, each in self.partitions.items() if name.topic == topic])
            for topic in names
        ]

    def _everything(self, client):
        nodes = {
            broker: Node(broker, Address("127.0.0.1", 1), each.rack)
            for broker, each in self.layout.brokers.items()
            if broker not in self.having(DEAD)
        }
        return ClusterMetadata(None, CONTROLLER, nodes), self._topics(client)

    def _brokers(self, _client):
        return [
            Broker(broker_id=broker, host="127.0.0.1", rack=each.rack, is_fenced=broker in self.having(DEAD))
            for broker, each in self.layout.brokers.items()
        ]

    def _log_dirs(self, _client, brokers, _partitions=None):
        failures = {each: UnreachableError("refused") for each in self.having(DEAD).intersection(brokers)}
        return [each for each in self.directories if each.broker in brokers], failures

    def _quorum(self, _client, **_):
        self._now_ms += 2 * FETCH_WAIT_MS

        def replica(node):
            time_ms = 0 if node in self.having(DEAD) else self._now_ms
            return Replica(replica_id=node, last_fetch_timestamp=time_ms, last_caught_up_timestamp=time_ms)

        observers = list(map(replica, self.layout.brokers))
        return Quorum(leader_id=CONTROLLER, current_voters=[replica(CONTROLLER)], observers=observers), {}

    @contextmanager
    def serving(self):
        """Makes the read-only commands see this cluster."""
        client = mock.MagicMock(of_controllers=False)
        client.__enter__.return_value = client
        client.retry = lambda attempt: attempt()
        client.map_by_key = lambda call, keys: {key: call(key) for key in keys}
        replaced = {
            "admin.balance.observe.everything": self._everything,
            "client.availability.admin_source.all_topics": self._topics,
            "client.availability.admin_source.needed_in_sync": lambda _, topics: dict.fromkeys(topics, MIN_ISR),
            "client.availability.admin_source.time": SimpleNamespace(sleep=lambda _: None, monotonic=lambda: 1.0),
            "client.availability.admin_source.describe_quorum": self._quorum,
            "admin.votes.describe_quorum": self._quorum,
        }
        for module in ("client.availability.admin_source", "admin.balance.observe"):
            replaced[f"{module}.brokers"] = self._brokers
            replaced[f"{module}.describe_log_dirs"] = self._log_dirs
            replaced[f"{module}.reassignments"] = lambda _: {}
        for module in ("can_stop", "decommission", "rebalance"):
            replaced[f"commands.client.operations.{module}.client_of"] = lambda _: client
        with ExitStack() as stack:
            for name, function in replaced.items():
                stack.enter_context(mock.patch(name, function))
            yield


def name_of(row):
    return TopicPartition(row["topic"], row["partition"])
