"""`can-stop`, `rebalance` and `decommission` on random clusters with dead, restarting, full and cordoned brokers.
`PLANNER_SEEDS=2000` runs more seeds."""

import json
import os
import re
from collections import Counter

import pytest

from tests.support.faulty_clusters import CORDONED, DEAD, FULL, MIN_ISR, RESTARTING, FaultyCluster, name_of
from tests.support.lines import run_line

SEEDS = range(int(os.environ.get("PLANNER_SEEDS", "60")))
REASONS = {DEAD: "is down", FULL: "has a full disk", CORDONED: "is cordoned"}


def run(cluster, words):
    with cluster.serving():
        done = run_line(f"cluster {words}", "127.0.0.1:1")
    return done, [json.loads(line) for line in done.out.splitlines()]


def checked_moves(cluster, rows):
    """Returns the moves by partition, none of which gives anything to an unhealthy broker."""
    moves = {name_of(row): row for row in rows if row["kind"] == "move"}
    for name, move in moves.items():
        before, after = move["replicas"], move["new_replicas"]
        targets = {(int(broker), path) for broker, path in move["directories"].items()}
        assert cluster.partitions[name].leader is not None and len(set(after)) == len(before)
        assert set(after) - set(before) <= {broker for broker, _ in targets}
        assert targets.isdisjoint(cluster.full) and cluster.having(DEAD, CORDONED).isdisjoint(dict(targets))
        assert after == before or cluster.having(CORDONED).isdisjoint(after), "a controller rejects that"
        staying_full = [each for each in after if each not in dict(targets) and cluster.is_full(name, each)]
        assert after[0] not in staying_full or set(after) <= {*staying_full, *cluster.having(DEAD)}, "it is elected"
    return moves


def test_can_stop_agrees_with_the_replicas_that_would_take_a_write_and_names_the_others():
    outcomes = Counter()
    for seed in SEEDS:
        cluster = FaultyCluster(seed)
        node = cluster.random.choice(sorted(cluster.layout.brokers))
        done, [row] = run(cluster, f"can-stop {node}")
        reasons = {name_of(each): each["reason"] for each in row["obstacles"]}
        for name, each in cluster.partitions.items():
            writable = {one for one in each.isr if one != node and not cluster.is_full(name, one)}
            assert (name in reasons) == (len(writable) < min(MIN_ISR, len(each.replicas))), seed
            for broker in set(each.replicas) - writable - {node} if name in reasons else ():
                why = " (down)" if broker in cluster.having(DEAD) else " (disk full)" * cluster.is_full(name, broker)
                assert f"broker {broker}{why}" in reasons[name], seed
        assert row["can_stop"] == (done.code == 0) == (not reasons)
        outcomes[done.code] += 1
    assert min(outcomes[0], outcomes[1]) > len(SEEDS) / 20


@pytest.mark.extended
def test_rebalance_relieves_full_disks_or_says_why_not():
    outcomes = Counter()
    for seed in SEEDS:
        cluster = FaultyCluster(seed)
        done, rows = run(cluster, "rebalance --dry-run --no-throttle")
        holding = {broker for each in cluster.partitions.values() for broker in each.replicas}
        if dead := sorted(cluster.having(DEAD) & holding):
            assert done.code == 1 and f"Broker {', '.join(map(str, dead))} is down" in done.errors, seed
            outcomes["refused"] += 1
            continue
        assert done.code == 0, (seed, done.errors)
        moves = checked_moves(cluster, rows)
        assert all(cluster.having(RESTARTING).isdisjoint(each["replicas"]) for each in moves.values()), seed
        for directory in (each for each in cluster.directories if each.is_full and each.sizes):
            broker = directory.broker
            staying = [
                name
                for name in directory.sizes
                if name not in moves
                or (broker in moves[name]["new_replicas"] and str(broker) not in moves[name]["directories"])
            ]
            needed = directory.total_bytes - sum(directory.sizes.values())
            needed += sum(max(each.sizes.get(name, 0) for each in cluster.directories) for name in staying)
            if staying and needed > 0.9 * directory.total_bytes + 1:
                assert f"on broker {broker} is full, and keeps replicas" in done.errors, seed
                assert "Nothing has to move" not in done.errors
                outcomes["stays full"] += 1
            else:
                outcomes["relieved"] += 1
    assert min(outcomes[each] for each in ("refused", "stays full", "relieved")) > len(SEEDS) / 30, outcomes


@pytest.mark.extended
def test_decommission_empties_the_broker_or_names_each_broker_that_does_not_count():
    outcomes = Counter()
    for seed in SEEDS:
        cluster = FaultyCluster(seed)
        node = cluster.random.choice(sorted(cluster.layout.brokers))
        done, rows = run(cluster, f"decommission {node} --dry-run --no-throttle")
        outcomes[done.code] += 1
        if done.code == 0:
            moves = checked_moves(cluster, rows)
            for name, each in cluster.partitions.items():
                if node in (moves[name]["new_replicas"] if name in moves else each.replicas):
                    assert each.leader is None and "cannot be moved without a leader" in done.errors, seed
        elif "No running broker would remain" not in done.errors:
            topic, number = re.search(r"(topic\d+)-(\d+)", done.errors).groups()
            replicas = cluster.partitions[topic, int(number)].replicas
            has_second_disk = len(cluster.layout.brokers[1].directories) > 1
            for broker in cluster.having(DEAD, CORDONED, *[FULL] * (not has_second_disk)) - set(replicas):
                assert f"Broker {broker} {REASONS[cluster.faults[broker]]}" in done.errors, (seed, done.errors)
    assert min(outcomes[0], outcomes[1]) > len(SEEDS) / 10
