"""Measures a row: warms each broker up until its figures are stable, then alternates between them."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Sequence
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

_CORES: Final = frozenset(os.sched_getaffinity(0) if sys.platform == "linux" else {0})
_SERVER_CORE: Final = frozenset({min(_CORES)})
_OTHER_CORES: Final = _CORES - _SERVER_CORE or _CORES


class Round(NamedTuple):
    cpu_us: float
    """Per request, without a JVM's compilers."""
    per_second: float
    compiler_share: float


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

    def run_round(self, seconds: float) -> Round:
        self.workload.before_round(seconds)
        compiler_before_s = self.process.compiler_cpu_s()
        cpu_before_s, began = self.process.cpu_s(), time.monotonic()
        operations = self.load.run(self.workload.operations, seconds)
        cpu_s, elapsed_s = self.process.cpu_s() - cpu_before_s, time.monotonic() - began
        compiler_s = self.process.compiler_cpu_s() - compiler_before_s
        self.workload.after_round(operations)
        requests = operations * self.workload.requests_each
        return Round((cpu_s - compiler_s) / requests * 1e6, requests / elapsed_s, compiler_s / elapsed_s)


def is_stable(rounds: Sequence[Round]) -> bool:
    if any(each.compiler_share > COMPILER_SHARE_MAX for each in rounds[-2:]):
        return False
    return has_stopped_improving([each.cpu_us for each in rounds], len(rounds) // 4)


def _warm_up_jvm(target: _Target, max_s: float) -> Series:
    began = time.monotonic()
    rounds: list[Round] = []
    while not is_stable(rounds) and time.monotonic() - began < max_s:
        rounds.append(target.run_round(WARM_UP_ROUND_S))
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
        targets = []
        for broker in brokers:
            client = stack.enter_context(closing(Client(broker)))
            process = broker.nodes[row.measured_node - 1]
            others = [node for node in broker.nodes if node is not process]
            targets.append(_Target(broker.name, process, others, client.load, row.set_up(client)))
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
        for target in targets:
            target.run_round(plan.seconds / 4)
        for number in range(plan.rounds):
            for target in reversed(targets) if number % 2 else targets:
                measured = target.run_round(plan.seconds / 4 if target.name == FLOOR else plan.seconds)
                results[target.name].cpu_us.append(round(measured.cpu_us, 2))
                results[target.name].per_second.append(round(measured.per_second))
        return results
