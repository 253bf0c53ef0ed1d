"""Checks for empty and overloaded brokers."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Final

from admin.balance.layout import Broker, Layout, Load, LogDir, Partition, apply_moves, broker_loads, count_loads
from admin.balance.planner import plan_rebalance
from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity, some
from admin.diagnosis.findings.addresses import suggest_change
from admin.diagnosis.findings.machines import list_hosts
from admin.diagnosis.remedy import advise
from admin.diagnosis.snapshot import Snapshot
from common.quantities import count_text, size_text
from protocol.ids import TopicPartition

ABOVE_MEAN: Final = 1.25
"""A broker counts as overloaded if its load is above this multiple of the mean.

The value is well above the tolerance of `cluster rebalance`, so that `doctor`'s finding about the imbalance does not
keep appearing and disappearing.
"""
_MEASURES: Final = (("bytes", 100_000_000), ("replicas", 10), ("leaders", 10))
"""The measures by which brokers are compared.

Each item is (a field of `Load`, a minimum difference). A broker is reported only if it exceeds the mean by at least
that difference.
"""


def find(snapshot: Snapshot) -> Iterator[Finding]:
    partitions = [each for topic in snapshot.topics for each in topic.partitions]
    if any(each.is_fenced or not each.log_dirs for each in snapshot.brokers):
        return  # A rebalance has to wait, and other findings say for what.
    if not partitions or any(each.replicas != each.isr and set(each.replicas) != set(each.isr) for each in partitions):
        return
    brokers, loads = _list_brokers(snapshot), _count_loads(snapshot)
    for broker, each in brokers.items():
        if each.is_cordoned and not loads[broker].replicas:
            yield Finding(
                kinds.BROKER_CORDONED,
                Severity.NOTE,
                f"broker {broker} is cordoned and has no replicas, as after a decommission",
                advise(
                    "stop and unregister it. Or, to use it again",
                    suggest_change(snapshot, "config", "unset", "broker", str(broker), "cordoned.log.dirs"),
                ),
            )
    usable = {broker: loads[broker] for broker, each in brokers.items() if each.accepts_replicas}
    # Racks or a large partition may allow nothing better, which only a plan shows.
    if usable and (before := _problems(usable)):
        layout = _layout(snapshot)
        after = broker_loads(apply_moves(layout, plan_rebalance(layout)))
        remaining = _problems({broker: after[broker] for broker in usable})
        if solved := [text for key, (size, text) in before.items() if remaining.get(key, (0, ""))[0] < 0.9 * size]:
            yield Finding(
                kinds.CLUSTER_UNBALANCED,
                Severity.NOTE,
                "; ".join(solved),
                advise("preview a rebalance", suggest_change(snapshot, "cluster", "rebalance", "--dry-run")),
            )


def _problems(loads: dict[int, Load]) -> dict[str, tuple[float, str]]:
    """Returns the imbalances among the brokers, keyed by kind: `empty`, `bytes`, `replicas` or `leaders`.

    Each value is (magnitude, text for the finding). For `empty`, the magnitude is the number of brokers without
    replicas. For the other kinds, it is the highest load of any broker.
    """
    found: dict[str, tuple[float, str]] = {}
    empty = [broker for broker, load in loads.items() if not load.replicas]
    if empty and sum(load.replicas for load in loads.values()) >= 2 * len(loads):
        found["empty"] = len(empty), f"broker {some(empty)} has no replicas"
    for key, least in _MEASURES:
        values: dict[int, int] = {broker: getattr(load, key) for broker, load in loads.items()}
        mean, top = sum(values.values()) // len(values), max(values, key=values.__getitem__)
        if values[top] > ABOVE_MEAN * mean and values[top] - mean >= least:
            text, unit = (size_text, "") if key == "bytes" else (count_text, f" {key}")
            found[key] = values[top], f"broker {top} has {text(values[top])}{unit}, but the average is {text(mean)}"
    return found


def _count_loads(snapshot: Snapshot) -> dict[int, Load]:
    """Returns the same as `broker_loads(_layout(snapshot))`, without the cost of building the layout."""
    leaders_return = _do_leaders_return(snapshot)
    partitions = [
        (each.replicas, each.replicas[0] if leaders_return else each.leader, each.size_bytes)
        for topic in snapshot.topics
        for each in topic.partitions
    ]
    return count_loads((each.id for each in snapshot.brokers), partitions)


def _do_leaders_return(snapshot: Snapshot) -> bool:
    """Whether leadership returns to the preferred replicas by itself, for example after a restart."""
    return all(each.configs.get("auto.leader.rebalance.enable") != "false" for each in snapshot.brokers)


def _list_brokers(snapshot: Snapshot) -> dict[int, Broker]:
    """Describes the brokers for the rebalance planner.

    Each broker is modelled as one log directory of unlimited size. Disk limits are ignored here, because
    `cluster rebalance` reports those limits itself.
    """
    hosts = list_hosts(snapshot)
    return {
        each.id: Broker(
            each.rack,
            {"": LogDir(math.inf, all(one.is_cordoned or one.error for one in each.log_dirs))},
            host=hosts[each.id],
        )
        for each in snapshot.brokers
    }


def _layout(snapshot: Snapshot) -> Layout:
    """Builds the rebalance planner's input from a snapshot."""
    brokers, leaders_return = _list_brokers(snapshot), _do_leaders_return(snapshot)
    partitions = {
        TopicPartition(topic.name, each.number): Partition(
            each.replicas,
            dict.fromkeys(brokers.keys() & each.replicas, ""),
            each.size_bytes,
            each.replicas[0] if leaders_return else each.leader,
        )
        for topic in snapshot.topics
        for each in topic.partitions
    }
    return Layout(brokers, partitions)
