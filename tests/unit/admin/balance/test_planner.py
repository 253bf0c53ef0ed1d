"""Properties of plans on seeded random clusters, and examples. `PLANNER_SEEDS=5000` runs more seeds."""

from __future__ import annotations

import math
import os
from collections import Counter
from random import Random

import pytest

from admin.balance.batches import PARTITIONS_MAX, find_disks, next_batch
from admin.balance.layout import (
    Broker,
    Layout,
    LogDir,
    Move,
    Partition,
    PlanError,
    apply_moves,
    cordon,
    directory_loads,
    pin,
)
from admin.balance.planner import plan_decommission, plan_rebalance
from admin.balance.watch import CHECKS, COOLDOWN_CHECKS, WatchPolicy
from client.log_dirs import Directory
from protocol.ids import TopicPartition
from tests.support.layouts import GB, random_layout

SEEDS = range(int(os.environ.get("PLANNER_SEEDS", "100")))


def any_layout(random):
    brokers = random.randint(2, 9)
    layout = random_layout(
        random,
        brokers=brokers,
        partitions=random.randint(1, 120),
        topics=random.randint(1, 10),
        empty=random.randint(0, brokers // 2),
        racks=random.choice([0, 0, 2, 3, 4]),
        directories=random.choice([1, 1, 2, 3]),
        factors=random.choice([(1,), (2,), (3,), (1, 2, 3, 4)]),
        sigma=random.choice([0, 0.5, 1, 3]),
        skew=random.choice([0, 1, 2]),
        has_small_disks=random.random() < 0.4,
    )
    if random.random() < 0.2:
        layout = cordon(layout, [random.randint(1, brokers)], random.choice([None, "/disk0"]))
    for name, each in layout.partitions.items():
        layout.partitions[name] = each._replace(can_relocate=random.random() > 0.05)
    return pin(layout, [name for name in layout.partitions if random.random() < 0.03])


def checked(layout, moves, leaving=()):
    """Asserts the safety of a plan without the planner's bookkeeping, and returns the layout after it."""
    growth = Counter()
    receiving = set()
    racks_left = {
        each.rack for broker, each in layout.brokers.items() if each.accepts_replicas and broker not in leaving
    }
    for name, move in moves.items():
        old = layout.partitions[name]
        assert not old.is_pinned
        assert old.can_relocate or not move.relocated
        assert move.before == old.replicas
        assert len(set(move.after)) == len(move.after) == len(old.replicas)
        before, after = ({layout.brokers[broker].rack for broker in each} for each in (move.before, move.after))
        assert len(after) >= min(len(before), len(racks_left | after) if leaving else math.inf)
        assert set(move.added) <= move.directories.keys() <= set(move.after)
        if move.after != move.before:
            assert not any(layout.brokers[broker].is_cordoned for broker in move.after), "a controller rejects that"
        for broker, path in old.directories.items():
            growth[broker, path] -= old.size * (broker not in move.after or broker in move.directories)
        for broker, path in move.directories.items():
            assert layout.brokers[broker].directories[path].is_usable
            growth[broker, path] += old.size
            receiving.add((broker, path))
    for broker, path in receiving:
        assert growth[broker, path] <= layout.brokers[broker].directories[path].free_bytes
    return apply_moves(layout, moves)


def sizes(layout):
    return [
        sum(each.size for each in layout.partitions.values() if broker in each.replicas) for broker in layout.brokers
    ]


def counts(layout, topic=None, *, of_leaders=False):
    own = [each for name, each in layout.partitions.items() if topic in (None, name.topic)]
    return [sum(broker in each.replicas[: 1 if of_leaders else None] for each in own) for broker in layout.brokers]


def copied(moves):
    return sum(move.copied_bytes for move in moves.values())


def test_a_rebalance_is_safe_and_a_second_one_moves_nothing():
    planned = 0
    for seed in SEEDS:
        layout = any_layout(Random(seed))
        moves = plan_rebalance(layout)
        planned += bool(moves)
        assert plan_rebalance(checked(layout, moves)) == {}, seed
    assert planned > len(SEEDS) / 2


def test_a_decommission_is_safe_and_moves_only_the_replicas_that_must():
    outcomes = Counter()
    for seed in SEEDS:
        random = Random(seed)
        layout = any_layout(random)
        leaving = random.sample(sorted(layout.brokers), random.choice([1, 1, 2]))
        directory = random.choice([None, None, "/disk0"])
        try:
            moves = plan_decommission(layout, leaving, directory)
        except PlanError as error:
            outcomes["refused"] += 1
            usable = [
                broker for broker, each in cordon(layout, leaving, directory).brokers.items() if each.accepts_replicas
            ]
            factor = max(len(each.replicas) for each in layout.partitions.values())
            has_small_disks = any(
                each.free_bytes < sum(sizes(layout))
                for one in layout.brokers.values()
                for each in one.directories.values()
            )
            if not all(each.can_relocate for each in layout.partitions.values()):
                usable = set(usable) - set(leaving)
            assert factor > len(usable) or (has_small_disks and "Free or add disks" in str(error)), seed
            continue
        outcomes["planned"] += 1
        after = checked(cordon(layout, leaving, directory), moves, leaving)
        for each in after.partitions.values():
            there = [
                path for broker, path in each.directories.items() if broker in leaving and directory in (None, path)
            ]
            assert each.is_pinned or not there, seed
        for move in moves.values():
            for broker in {*move.relocated, *set(move.before) - set(move.after)}:
                assert broker in leaving or layout.brokers[broker].is_cordoned, seed
        assert plan_decommission(after, leaving, directory) == {}, seed
    assert min(outcomes["planned"], outcomes["refused"]) > len(SEEDS) / 10


@pytest.mark.extended
def test_the_fullest_broker_ends_within_a_tenth_of_the_mean():
    """Sizes surely allow that if no partition is larger than a tenth of the mean."""
    tried = 0
    for seed in SEEDS[: len(SEEDS) // 3]:
        random = Random(seed)
        racks = random.choice([0, 3])
        layout = random_layout(
            random,
            brokers=random.choice([6, 9]),
            partitions=random.randint(100, 400),
            topics=random.randint(1, 20),
            empty=random.randint(0, 3),
            racks=racks,
            sigma=random.choice([0, 0.5, 1]),
            skew=random.choice([1, 2]),
        )
        mean = sum(sizes(layout)) / len(layout.brokers)
        if max(each.size for each in layout.partitions.values()) <= mean / 10:
            tried += 1
            moves = plan_rebalance(layout)
            after = checked(layout, moves)
            assert max(sizes(after)) <= 1.1 * mean, seed
            assert max(counts(after, of_leaders=True)) <= 1.1 * len(layout.partitions) / len(layout.brokers) + 1, seed
            least = sum(max(each - mean, 0) for each in sizes(layout))
            assert copied(moves) <= 1.5 * least + mean / 2, seed
    assert tried > len(SEEDS) / 6


def cluster(brokers, *partitions, free=math.inf, racks=""):
    """A partition is (topic, gigabytes, replicas...)."""
    found = {
        TopicPartition(topic, number): Partition(replicas, dict.fromkeys(replicas, "/d"), size * GB, replicas[0])
        for number, (topic, size, *replicas) in enumerate(partitions)
    }
    nodes = {each: Broker(racks[each - 1 : each] or None, {"/d": LogDir(free)}) for each in range(1, brokers + 1)}
    return Layout(nodes, found)


def test_new_brokers_get_exactly_their_share_of_each_topic():
    orders = [(1, 2, 3), (2, 3, 1), (3, 1, 2)] * 5
    layout = cluster(5, *[(topic, size, *order) for topic, size in (("a", 1), ("b", 7)) for order in orders])
    moves = plan_rebalance(layout)
    after = checked(layout, moves)
    for topic in "ab":
        assert counts(after, topic) == [9] * 5
        assert counts(after, topic, of_leaders=True) == [3] * 5
    assert copied(moves) == 2 * 9 * 8 * GB


def test_topics_are_spread_even_if_the_totals_are_even():
    layout = cluster(2, *[("a", 1, 1)] * 4, *[("b", 1, 2)] * 4)
    after = checked(layout, plan_rebalance(layout))
    assert counts(after, "a") == counts(after, "b") == [2, 2]


def test_large_partitions_are_swapped_for_small_ones():
    layout = cluster(2, ("a", 10, 1), ("a", 10, 1), ("a", 6, 2), ("a", 6, 2))
    assert sizes(checked(layout, plan_rebalance(layout))) == [16 * GB] * 2


def test_a_partition_that_is_too_large_to_help_stays():
    assert plan_rebalance(cluster(3, ("a", 100, 1), ("a", 1, 2), ("a", 1, 3))) == {}


def test_empty_partitions_are_balanced_by_count():
    layout = cluster(3, *[(f"t{number}", 0, 1) for number in range(9)])
    assert counts(checked(layout, plan_rebalance(layout))) == [3, 3, 3]


def test_leaders_pass_along_a_chain_without_a_copy():
    layout = cluster(3, ("a", 1, 1, 2), ("a", 1, 1, 2), ("a", 1, 2, 3), ("a", 1, 3, 1), ("a", 1, 1, 3), ("a", 1, 2, 3))
    layout = pin(layout, [TopicPartition("a", 4)])
    moves = plan_rebalance(layout)
    assert copied(moves) == 0
    assert counts(checked(layout, moves), of_leaders=True) == [2, 2, 2]


def test_a_disk_above_its_limit_is_relieved_though_the_bytes_are_even():
    layout = cluster(3, *[("a", 1, broker) for broker in (1, 2, 3)] * 20)
    layout.brokers[1].directories["/d"] = LogDir(-5 * GB)
    assert checked(layout, plan_rebalance(layout)).brokers[1].directories["/d"].free_bytes >= 0


def test_a_new_disk_is_filled_without_the_network():
    layout = cluster(1, *[("a", 1, 1)] * 10)
    layout.brokers[1].directories["/new"] = LogDir(math.inf)
    assert [move.directories for move in plan_rebalance(layout).values()] == [{1: "/new"}] * 5


def test_the_replicas_of_an_offline_directory_are_rebuilt_on_other_brokers():
    layout = cluster(3, ("a", 1, 2, 1), ("a", 1, 1, 2))
    layout.brokers[1].directories["/broken"] = LogDir(math.inf, is_offline=True)
    del layout.partitions[TopicPartition("a", 0)].directories[1]
    (move,) = plan_decommission(layout, [1], "/broken").values()
    assert (move.before, sorted(move.after)) == ([2, 1], [2, 3])


def test_an_offline_directory_without_a_spare_broker_needs_a_restart():
    layout = cluster(2, ("a", 1, 2, 1))
    layout.brokers[1].directories["/broken"] = LogDir(math.inf, is_offline=True)
    del layout.partitions[TopicPartition("a", 0)].directories[1]
    with pytest.raises(PlanError, match=r"take it out of log\.dirs, and restart the broker"):
        plan_decommission(layout, [1], "/broken")


def test_the_replicas_of_an_unregistered_broker_are_rebuilt():
    (move,) = plan_decommission(cluster(3, ("a", 1, 1, 8, 9)), [9]).values()
    assert sorted(move.after) == [1, 2, 3]


def test_a_decommission_names_the_reason_for_a_refusal():
    with pytest.raises(PlanError, match="a-0 has 3 replicas, and only 2 brokers would remain"):
        plan_decommission(cluster(3, ("a", 1, 1, 2, 3)), [3])
    with pytest.raises(PlanError, match="No remaining broker has 2 GB free for a-0"):
        plan_decommission(cluster(2, ("a", 2, 1), free=GB), [1])
    layout = cluster(4, ("a", 2, 1, 3), racks="aabb")
    layout.brokers[4].directories["/d"] = LogDir(GB)
    with pytest.raises(PlanError, match="a-0 would be on fewer racks"):
        plan_decommission(layout, [3])


def test_a_batch_is_limited_per_broker_by_free_space_and_in_total():
    def moves(count, size):
        return {TopicPartition("a", n): Move([9], [n % 2], size, {n % 2: "/d"}) for n in range(count)}

    def disks(*usable, hosts="ab"):
        directories = [Directory(broker, "/d", 0, 100 * GB, each, {}) for broker, each in enumerate(usable)]
        return find_disks(directories, dict(enumerate(hosts)), 0.5)

    assert len(next_batch(moves(20, GB), disks(99 * GB, 99 * GB), 3)) == 6
    assert len(next_batch(moves(500, 0), disks(99 * GB, 99 * GB), 3)) == PARTITIONS_MAX
    assert len(next_batch(moves(20, GB), disks(52 * GB), 3)) == 2
    assert len(next_batch(moves(20, GB), disks(52 * GB, 52 * GB + 1), 3)) == 4
    assert len(next_batch(moves(20, GB), disks(52 * GB, 52 * GB + 1, hosts="aa"), 3)) == 2, "they share a disk"
    assert len(next_batch(moves(20, GB), disks(51 * GB, 99 * GB, hosts="aa"), 3)) == 4


def resized(layout, size_of):
    return layout._replace(
        partitions={name: each._replace(size=size_of(name)) for name, each in layout.partitions.items()}
    )


def test_watching_settles_while_sizes_fluctuate():
    random = Random(1)
    first = layout = random_layout(random, brokers=5, partitions=60, topics=3, empty=2, sigma=0.5)
    policy = WatchPolicy(0.1)
    acted = []
    for check in range(3 * COOLDOWN_CHECKS):
        layout = resized(layout, lambda name: int(first.partitions[name].size * random.uniform(0.8, 1.2)))
        if moves := policy.check(layout):
            acted.append(check)
            layout = apply_moves(layout, moves)
    assert acted == [CHECKS - 1]


def test_watching_does_not_chase_a_load_that_follows_it():
    layout = cluster(2, *[("a", 1, broker) for broker in (1, 2)] * 4)
    policy = WatchPolicy(0.1)
    copies = Counter()
    for _ in range(COOLDOWN_CHECKS):
        on_first = {name for name, each in layout.partitions.items() if each.replicas == [1]}
        layout = resized(layout, lambda name, large=on_first: (5 if name in large else 1) * GB)
        moves = policy.check(layout)
        copies.update(moves.keys())
        layout = apply_moves(layout, moves)
    assert max(copies.values()) == 1


@pytest.mark.parametrize("seed", range(40))
def test_a_broker_is_emptied_while_another_is_down(seed):
    layout = random_layout(Random(seed), brokers=5, partitions=12, topics=1, factors=(3,))
    layout.brokers[2] = layout.brokers[2]._replace(is_alive=False, directories={})
    for name, each in layout.partitions.items():
        layout.partitions[name] = each._replace(
            directories={key: path for key, path in each.directories.items() if key != 2}
        )
    after = apply_moves(layout, plan_decommission(layout, [5]))
    assert not any(5 in each.replicas for each in after.partitions.values())


def test_a_refusal_names_the_brokers_that_do_not_count():
    layout = random_layout(Random(0), brokers=5, partitions=3, topics=1, empty=2, factors=(3,))
    first, second = (each for each in layout.brokers if each not in next(iter(layout.partitions.values())).replicas)
    layout.brokers[first] = layout.brokers[first]._replace(is_alive=False, directories={})
    with pytest.raises(PlanError, match=rf"Broker {first} is down. Broker {second} is cordoned"):
        plan_decommission(cordon(layout, [second]), [next(iter(layout.partitions.values())).replicas[0]])


@pytest.mark.extended
def test_plans_around_full_disks_are_safe_and_relieve_them():
    relieved = 0
    for seed in SEEDS:
        random = Random(seed)
        layout = any_layout(random)
        for broker in random.sample(sorted(layout.brokers), random.choice([1, 1, 2])):
            directories = layout.brokers[broker].directories
            directories["/disk0"] = directories["/disk0"]._replace(free_bytes=-random.randint(1, 20 * GB), is_full=True)
        moves = plan_rebalance(layout)
        before, after = directory_loads(layout), directory_loads(checked(layout, moves))
        full = [key for key in before if layout.brokers[key[0]].directories[key[1]].is_full]
        assert all(after[key].bytes <= before[key].bytes for key in full), seed
        relieved += any(after[key].bytes < before[key].bytes for key in full)
    assert relieved > len(SEEDS) / 4
