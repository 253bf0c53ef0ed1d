"""Measures a round of steady load, and decides whether the server kept up with it.

A server that falls behind does less work than it was offered, so its CPU time would look better than it is.
"""

from __future__ import annotations

import math
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple

from bench.fairness import COMPILER_SHARE_MAX, ROUNDS_COMPARED_MIN, has_stopped_improving
from bench.fleet import figures
from bench.fleet.cluster import FleetCluster
from bench.fleet.load import Fleet, Load, Report
from bench.servers import compiler_cpu_s, cpu_clock_s, proportional_megabytes, thread_cpu_s, tree_cpu_s

LATENCY_MAX_MS: Final = 1000
BACKUP_AGE_MAX_S: Final = 15
"""Three intervals."""
DONE_SHARE_MIN: Final = 0.9
"""The rest may be on its way when a round ends."""
_FAILURES: Final = ("failed writes", "failed commits", "failed connections", "failed lag queries", "assignments")
_TIMED: Final = ("write", "probe", "bulk write", "read", "bulk read", "OffsetCommit")


class Target(NamedTuple):
    """A server with its own clients."""

    cluster: FleetCluster
    fleet: Fleet


class Round(NamedTuple):
    figures: dict[str, float]
    shortfalls: Sequence[str] = ()
    """The signs that the server fell behind. A round that has one is never published."""


def find_shortfalls(load: Load, report: Report, backup_age_s: float = 0) -> list[str]:
    found = [f"{report.counts[name]} {name}" for name in _FAILURES if report.counts[name]]
    if backup_age_s > BACKUP_AGE_MAX_S:
        found.append(
            f"the backup was {backup_age_s:.0f} s old" if backup_age_s < math.inf else "the backup did not work"
        )
    for kind in _TIMED:
        latency = report.latencies[kind]
        if latency.p99_ms > LATENCY_MAX_MS:
            found.append(f"the p99 of a {kind} was {latency.p99_ms:.0f} ms")
        elif latency.waiting_ms > LATENCY_MAX_MS:
            found.append(f"a {kind} still waited after {latency.waiting_ms:.0f} ms")
    if load.groups and not report.latencies["OffsetCommit"].max_ms:
        found.append("no commit was answered")
    for work, done, due in (
        ("bytes to write", report.counts["bytes in"], load.bulk_mb_per_s * 1e6 * report.seconds),
        ("small records to read", report.counts["read done"], report.counts["read due"]),
        ("bulk records to read", report.counts["bulk read done"], report.counts["bulk read due"]),
    ):
        if done < DONE_SHARE_MIN * due:
            found.append(f"only {done / due:.0%} of the {work} were done")
    return found


def is_warm(rounds: Sequence[Round]) -> bool:
    """Whether a JVM keeps up, hardly compiles, and no longer gets cheaper."""
    last = rounds[-ROUNDS_COMPARED_MIN:]
    return (
        has_stopped_improving([each.figures[figures.CPU] for each in rounds])
        and median(each.figures[figures.COMPILER_CPU] for each in last) <= 100 * COMPILER_SHARE_MAX
        and not last[-1].shortfalls
    )


def measure_round(targets: Mapping[str, Target], seconds: float) -> dict[str, Round]:
    """Measures all servers in the same seconds. Their memory and backups are read afterwards, which takes CPU time."""
    before = {name: (each.fleet.reset(), _read_cpu_s(*each)) for name, each in targets.items()}
    time.sleep(seconds)
    after = {name: (each.fleet.reset(), _read_cpu_s(*each)) for name, each in targets.items()}
    rounds = {}
    for name, (report, after_s) in after.items():
        cpu_s = {figure: max(0, after_s[figure] - before_s) for figure, before_s in before[name][1].items()}
        rounds[name] = _summarize(targets[name], report, cpu_s)
    return rounds


def _summarize(target: Target, report: Report, cpu_s: Mapping[str, float]) -> Round:
    cluster, fleet = target
    measured = {
        figures.PARTITION_COUNT: fleet.load.topics * fleet.load.topic_partitions,
        figures.CONNECTIONS: report.connections,
        figures.REQUESTS: report.counts["requests"] / report.seconds,
        figures.WRITTEN: report.counts["bytes in"] / report.seconds / 1e6,
        figures.READ: report.counts["bytes out"] / report.seconds / 1e6,
        **{name: 100 * each / report.seconds for name, each in cpu_s.items()},
        figures.MEMORY: proportional_megabytes(cluster),
        figures.WRITE_P50: report.latencies["probe"].p50_ms,
        figures.WRITE_P99: report.latencies["probe"].p99_ms,
        figures.END_TO_END_P50: report.latencies["read"].p50_ms,
        figures.END_TO_END_P99: report.latencies["read"].p99_ms,
        figures.COMMIT_P50: report.latencies["OffsetCommit"].p50_ms,
        figures.COMMIT_P99: report.latencies["OffsetCommit"].p99_ms,
    }
    backup_age_s = cluster.read_backup_age_s() if cluster.has_backup else 0
    return Round(measured, find_shortfalls(fleet.load, report, backup_age_s))


def _read_cpu_s(cluster: FleetCluster, fleet: Fleet) -> dict[str, float]:
    nodes = cluster.node_pids
    compilers_s = sum(map(compiler_cpu_s, nodes))
    nodes_s, with_children_s = sum(map(cpu_clock_s, nodes)), tree_cpu_s(nodes)
    watchers_s = tree_cpu_s(cluster.watcher_pids)
    return {
        figures.CPU: with_children_s + watchers_s - compilers_s,
        figures.NODE_CPU: nodes_s - compilers_s,
        figures.LOOP_CPU: sum(thread_cpu_s(Path(f"/proc/{pid}/task/{pid}")) for pid in nodes),
        figures.CHILD_CPU: with_children_s - nodes_s,
        figures.WATCHER_CPU: watchers_s,
        figures.COMPILER_CPU: compilers_s,
        figures.CLIENT_CPU: cpu_clock_s(fleet.pid),
    }
