"""Measures a row: warms the brokers up, and then alternates between them in slices of a round.

The machine's speed changes within seconds, so the slices are much shorter than that. The brokers do not run at the
same time, because they would share the core's caches and the load generator, and neither would be saturated.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, NamedTuple

from bench.capacity.brokers import Broker, Process
from bench.capacity.floor import running_floor
from bench.capacity.load import LoadGenerator
from bench.capacity.rows import Row
from bench.capacity.workload import Client, Workload
from bench.fairness import COMPILER_SHARE_MAX, has_stopped_improving

FLOOR: Final = "floor"
WARM_UP_ROUND_S: Final = 0.5
SLICE_S: Final = 0.04
QUIET_S: Final = 0.005
"""Longer than the usual scheduler tick of 4 ms, at which Linux updates the CPU time of a running thread."""
QUIET_SHARE_MAX: Final = 0.2
BACKGROUND_WORK_MAX_S: Final = 1

_CORES: Final = frozenset(os.sched_getaffinity(0) if sys.platform == "linux" else {0})
_SERVER_CORE: Final = frozenset({min(_CORES)})
_OTHER_CORES: Final = _CORES - _SERVER_CORE or _CORES


class Round(NamedTuple):
    cpu_us: float
    """Per request, without a JVM's compilers."""
    per_second: float
    compiler_share: float


@dataclass
class _Totals:
    """The sums of one server's slices in a round."""

    operations: int = 0
    elapsed_s: float = 0
    cpu_s: float = 0
    compiler_s: float = 0


@dataclass
class Series:
    """One server's rounds of one row."""

    cpu_us: list[float] = field(default_factory=list)
    per_second: list[float] = field(default_factory=list)
    warm_up_s: float = 0.0
    is_stable: bool = True


@dataclass(frozen=True)
class Plan:
    rounds: int
    seconds: float
    warm_up_max_s: float
    floor_program: Path | None


@dataclass(frozen=True)
class _Target:
    name: str
    process: Process
    other_processes: Sequence[Process]
    load: LoadGenerator
    workload: Workload

    def pin(self) -> None:
        self.process.pin(_SERVER_CORE, _OTHER_CORES)
        for process in self.other_processes:
            process.pin(_OTHER_CORES, _OTHER_CORES)

    def unpin(self) -> None:
        for process in (self.process, *self.other_processes):
            process.pin(_CORES, _CORES)

    def run_slice(self, seconds: float, totals: _Totals) -> None:
        compiler_before_s = self.process.compiler_cpu_s()
        cpu_before_s, began = self.process.cpu_s(), time.monotonic()
        totals.operations += self.load.run(self.workload.operations, seconds)
        totals.elapsed_s += time.monotonic() - began
        totals.cpu_s += wait_until_quiet(self.process) - cpu_before_s
        totals.compiler_s += self.process.compiler_cpu_s() - compiler_before_s


def wait_until_quiet(process: Process) -> float:
    """Returns the CPU time of the process once it has finished the background work that its requests have caused.

    That work, such as a JVM's concurrent garbage collection, then counts, and does not disturb the next broker's slice.
    The timers of an idle broker do not count, because their sum would depend on how many other brokers take turns.
    """
    cpu_s = process.cpu_s()
    for _ in range(round(BACKGROUND_WORK_MAX_S / QUIET_S)):
        time.sleep(QUIET_S)
        before_s, cpu_s = cpu_s, process.cpu_s()
        if cpu_s - before_s < QUIET_SHARE_MAX * QUIET_S:
            break
    return cpu_s


def run_round(targets: Sequence[_Target], seconds: float, slice_s: float = SLICE_S) -> dict[str, Round]:
    """Gives each server `seconds` of load, and at least one slice.

    A slice lasts until all its requests are answered, so slices differ in length. The next one goes to the server that
    has had the least time, which spreads each server's slices over the whole round.
    """
    totals = {target.name: _Totals() for target in targets}
    for target in targets:
        target.workload.before_round(seconds + min(seconds, slice_s))
    while due := [each for each in targets if totals[each.name].elapsed_s <= seconds]:
        target = min(due, key=lambda each: totals[each.name].elapsed_s)
        target.run_slice(min(seconds, slice_s), totals[target.name])
    rounds = {}
    for target in targets:
        total = totals[target.name]
        target.workload.after_round(total.operations)
        requests = total.operations * target.workload.requests_each
        rounds[target.name] = Round(
            total.cpu_s / requests * 1e6, requests / total.elapsed_s, total.compiler_s / total.elapsed_s
        )
    return rounds


def is_stable(rounds: Sequence[Round]) -> bool:
    if any(each.compiler_share > COMPILER_SHARE_MAX for each in rounds[-2:]):
        return False
    return has_stopped_improving([each.cpu_us for each in rounds], len(rounds) // 4)


def _warm_up_jvm(target: _Target, max_s: float) -> Series:
    began = time.monotonic()
    rounds: list[Round] = []
    while not is_stable(rounds) and time.monotonic() - began < max_s:
        rounds.append(run_round([target], WARM_UP_ROUND_S, WARM_UP_ROUND_S)[target.name])
    return Series(warm_up_s=round(time.monotonic() - began, 1), is_stable=is_stable(rounds))


def _add_followers(brokers: Sequence[Broker], nodes: int) -> None:
    for broker in brokers:
        while len(broker.nodes) < nodes:
            broker.launch_follower()
    for broker in brokers:
        broker.wait_until_ready()


def measure(row: Row, brokers: Sequence[Broker], plan: Plan) -> dict[str, Series]:
    """Returns the rounds of each broker, and of the floor if the row has one."""
    _add_followers(brokers, row.nodes)
    with ExitStack() as stack:
        clients = [stack.enter_context(closing(Client(broker))) for broker in brokers]
        with ThreadPoolExecutor() as pool:  # Setting up is mostly waiting.
            workloads = list(pool.map(row.set_up, clients))
        targets = []
        for broker, client, workload in zip(brokers, clients, workloads, strict=True):
            process = broker.nodes[row.measured_node - 1]
            others = [node for node in broker.nodes if node is not process]
            targets.append(_Target(broker.name, process, others, client.load, workload))
        if plan.floor_program is not None and targets[0].workload.floor:
            server, load, workload = stack.enter_context(running_floor(plan.floor_program, targets[0].workload))
            targets.append(_Target(FLOOR, server, (), load, workload))
        os.sched_setaffinity(0, _OTHER_CORES)
        stack.callback(os.sched_setaffinity, 0, _CORES)
        for target in targets:
            target.pin()
            stack.callback(target.unpin)

        results = {target.name: Series() for target in targets}
        for broker, target in zip(brokers, targets, strict=False):
            if broker.is_jvm:
                results[target.name] = _warm_up_jvm(target, plan.warm_up_max_s)
        for broker in brokers:
            broker.clear_deleted_logs()
        run_round(targets, plan.seconds / 2)
        compared, floors = targets[: len(brokers)], targets[len(brokers) :]
        for _ in range(plan.rounds):
            compared.append(compared.pop(0))  # Each broker takes its turn at going first.
            for name, measured in (run_round(compared, plan.seconds) | run_round(floors, plan.seconds / 8)).items():
                results[name].cpu_us.append(round(measured.cpu_us, 2))
                results[name].per_second.append(round(measured.per_second))
        return results
