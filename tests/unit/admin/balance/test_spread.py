"""Placement and all plans, over random machines and racks."""

import math
import random

import pytest

from admin.balance import reassignment
from admin.balance.layout import Broker, Layout, LogDir, Partition, PlanError, apply_moves
from admin.balance.planner import plan_decommission, plan_rebalance
from broker.controller.placement import ReplicaPlacer
from protocol.ids import TopicPartition
from tests.support.controller import SeededRandom, broker_record, image_of

SEEDS = [range(50), pytest.param(range(50, 1500), marks=pytest.mark.long)]


class RandomCluster:
    """Its racks are missing, shared by machines, or given to only some. Its replicas are anywhere."""

    def __init__(self, seed):
        self.rng = rng = random.Random(seed)
        names = rng.choice(([None], ["a"], ["a", "b"], ["a", "b", "c", "d"], [None, "a"], [None, "a", "b"]))
        racks = {f"host{number}": rng.choice(names) for number in range(rng.randint(2, 6))}
        hosts = [*racks, *rng.choices(list(racks), k=rng.randint(1, 6))]
        rng.shuffle(hosts)
        self.brokers = {node: Broker(racks[host], {"": LogDir(math.inf)}, host=host) for node, host in enumerate(hosts)}
        self.factor = rng.randint(2, min(4, len(hosts) - 1))
        self.replicas = {
            TopicPartition(rng.choice("tu"), n): rng.sample(range(len(hosts)), self.factor) for n in range(16)
        }
        partitions = {
            name: Partition(each, dict.fromkeys(each, ""), rng.choice((0, 10**7, 10**9)), each[0])
            for name, each in self.replicas.items()
        }
        self.layout = Layout(self.brokers, partitions)

    def count(self, nodes):
        """Returns over how many machines and racks a partition on these nodes can spread."""
        own = [self.brokers[each] for each in nodes]
        places = {each.host for each in own}, {each.rack or each.host for each in own}
        return [min(len(each), self.factor) for each in places]

    def keeps_spread(self, before, after, available):
        counts = zip(self.count(before), self.count(after), self.count(available), strict=True)
        return len(set(after)) == self.factor and all(new >= min(old, most) for old, new, most in counts)


@pytest.mark.parametrize("seeds", SEEDS)
def test_new_partitions_spread_as_far_as_they_can(seeds):
    for seed in seeds:
        cluster = RandomCluster(seed)
        records = [
            broker_record(node, host=each.host, rack=each.rack, fenced=node > 0 and cluster.rng.random() < 0.2)
            for node, each in cluster.brokers.items()
        ]
        for record, _ in records:
            record.end_points.append(record.BrokerEndpoint(name="CLIENTS", host=f"public{record.broker_id}", port=1))
        placer = ReplicaPlacer(image_of(*records).cluster, SeededRandom(seed), listener="PLAINTEXT")
        for replicas in placer.place(30, cluster.factor):
            assert cluster.keeps_spread(cluster.brokers, replicas, cluster.brokers), seed


@pytest.mark.parametrize("seeds", SEEDS)
@pytest.mark.extended
def test_a_rebalance_repairs_each_partition_and_then_moves_nothing(seeds):
    for seed in seeds:
        cluster = RandomCluster(seed)
        after = apply_moves(cluster.layout, plan_rebalance(cluster.layout))
        for each in after.partitions.values():
            assert cluster.keeps_spread(cluster.brokers, each.replicas, cluster.brokers), seed
        assert not plan_rebalance(after), seed


@pytest.mark.parametrize("seeds", SEEDS)
@pytest.mark.extended
def test_no_other_plan_loses_a_machine_or_a_rack(seeds):
    for seed in seeds:
        cluster = RandomCluster(seed)
        staying, topology = cluster.brokers.keys() - {0}, cluster.layout.build_topology()
        emptied = {name: each.after for name, each in plan_decommission(cluster.layout, [0]).items()}
        for plan in (emptied, reassignment.plan(cluster.replicas, staying, topology)):
            for name, after in (cluster.replicas | plan).items():
                assert 0 not in after and cluster.keeps_spread(cluster.replicas[name], after, staying), seed
        for present in ([0], list(cluster.brokers)):
            plan = reassignment.plan(
                dict.fromkeys(cluster.replicas, present), cluster.brokers, topology, cluster.factor
            )
            for name in cluster.replicas:
                assert cluster.keeps_spread(cluster.brokers, plan[name], cluster.brokers), seed


def test_a_full_disk_is_no_reason_to_share_a_machine():
    brokers = {
        node: Broker(None, {"": LogDir(0 if host == "c" else 100)}, host=host) for node, host in enumerate("abac")
    }
    layout = Layout(brokers, {TopicPartition("t", 0): Partition([0, 1], {0: "", 1: ""}, 10, 0)})
    with pytest.raises(PlanError, match="fewer machines"):
        plan_decommission(layout, [1])
