"""The scenarios. Each returns the columns of a table, with the rounds of each column."""

from __future__ import annotations

import shutil
import signal
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from bench.fleet import figures
from bench.fleet.cluster import FleetCluster
from bench.fleet.load import Fleet, Load, NotMeasuredError
from bench.fleet.rounds import LATENCY_MAX_MS, Round, is_warm, measure_round
from commands.setup.services import PROGRAM
from tests.support.waiting import Deadline

Columns = dict[str, list[Round]]

BESIDE_KAFKA: Final = 0.5
"""The share of the default traffic in a comparison with Apache Kafka, which barely sustains all of it on two cores."""
BESIDE_IDLE_PARTITIONS: Final = 0.2
WARM_UP_ROUND_S: Final = 5
STORM_PRODUCERS: Final = 1500
STORM_LIMIT_S: Final = 90
THREE_NODES: Final = Load(replicas=3, members=1, producers=100, records_per_s=30, bulk_mb_per_s=0.5, probes_per_s=15)
"""Three nodes and their clients must fit on two cores."""
STEPS: Final = ((1, 5), (5 / 3, 10), (5 / 3, 20), (5, 20))
"""Multiples of the default clients, and MB/s. The last has 9,000 connections."""


@dataclass(frozen=True)
class Plan:
    directory: Path
    clients: Path
    """The compiled Go program."""
    program: Sequence[str] = PROGRAM
    peer: str = "kafka"
    """Or none, or the path of another `barnabas`."""
    rounds: int = 3
    round_s: float = 15
    """The interval of the lag queries, and a multiple of those of commits, heartbeats and backup points."""
    settle_s: float = 5
    """The time in which every consumer commits once."""
    start_limit_s: float = 600
    warm_up_max_s: float = 300
    scale: float = 1
    traffic: float | None = None
    """Replaces the share of the default traffic in `steady` and `partitions`."""
    logs: Path | None = None


class _Server(NamedTuple):
    name: str = "barnabas"
    program: Sequence[str] = ()
    """By default the plan's."""
    has_backup: bool = True


_BARNABAS: Final = _Server()


def say(text: str) -> None:
    sys.stderr.write(f"{time.strftime('%H:%M:%S')} {text}\n")


@contextmanager
def _running(plan: Plan, load: Load, server: _Server = _BARNABAS) -> Iterator[tuple[FleetCluster, Fleet]]:
    """Yields a new cluster under that load."""
    load = load.scaled(plan.scale)
    say(f"starting {server.name} with {load}")
    cluster = FleetCluster(
        server.name,
        plan.directory / "cluster",
        load.replicas,
        server.program or plan.program,
        has_backup=server.has_backup,
    )
    try:
        cluster.start()
        say("creating the topics")
        cluster.set_compiler_niceness(-10)  # Shortens the warm-up of a JVM.
        with closing(Fleet(plan.clients, cluster.client_settings, load)) as fleet:
            say(f"the clients have started in {fleet.wait_until_started(plan.start_limit_s).seconds:.0f} s")
            time.sleep(plan.settle_s)
            yield cluster, fleet
    finally:
        cluster.kill()
        if plan.logs is not None:
            folder = plan.logs / f"{time.strftime('%H%M%S')}-{server.name}"
            folder.mkdir(parents=True, exist_ok=True)
            for log in cluster.directory.glob("node*/*.log"):
                shutil.copy(log, folder / f"{log.parent.name}-{log.name}")
        shutil.rmtree(cluster.directory, ignore_errors=True)


def _measure_round(cluster: FleetCluster, fleet: Fleet, seconds: float) -> Round:
    measured = measure_round(cluster, fleet, seconds)
    names = (figures.CPU, figures.WRITE_P99, figures.COMMIT_P99, *([figures.COMPILER_CPU] if cluster.is_kafka else []))
    shown = "; ".join(f"{name}: {measured.figures[name]:.0f} {figures.UNITS[name]}" for name in names)
    say(f"{cluster.name}: {shown}" + "".join(f"; FELL BEHIND: {each}" for each in measured.shortfalls))
    return measured


def _warm_up(plan: Plan, cluster: FleetCluster, fleet: Fleet) -> None:
    deadline, rounds = Deadline(plan.warm_up_max_s), list[Round]()
    while not rounds or not is_warm(rounds):
        if deadline.has_passed:
            raise NotMeasuredError(
                f"Apache Kafka was not warm, or not keeping up, after {plan.warm_up_max_s:.0f} s; "
                "raise --warm-up or lower --traffic"
            )
        rounds.append(_measure_round(cluster, fleet, WARM_UP_ROUND_S))
    cluster.set_compiler_niceness(19)  # Their CPU time is not counted, so they must not delay requests either.
    say("Apache Kafka is warm")


def _measure_steady(plan: Plan, load: Load, server: _Server = _BARNABAS) -> list[Round]:
    """Ends with the first round in which the server falls behind. Trying again would select its best rounds."""
    rounds: list[Round] = []
    with _running(plan, load, server) as (cluster, fleet):
        if cluster.is_kafka:
            _warm_up(plan, cluster, fleet)
        while len(rounds) < plan.rounds and not has_fallen_behind(rounds):
            rounds.append(_measure_round(cluster, fleet, plan.round_s))
    return rounds


def has_fallen_behind(rounds: Sequence[Round]) -> bool:
    return any(each.shortfalls for each in rounds)


def steady(plan: Plan) -> Columns:
    """One node under steady load, and then its peer. Two fleets at once would not fit on two cores."""
    load = Load().with_traffic(plan.traffic or (BESIDE_KAFKA if plan.peer == "kafka" else 1))
    columns = {"barnabas": _measure_steady(plan, load)}
    if plan.peer == "kafka":
        columns["kafka"] = _measure_steady(plan, replace(load, warm_up_s=plan.round_s), _Server("kafka"))
    elif plan.peer != "none":
        columns["other"] = _measure_steady(plan, load, _Server("other", [plan.peer]))
    return columns


def storm(plan: Plan) -> Columns:
    """1,500 more producers, with three connections each, log in to one node within a second."""
    idle = Load(groups=0, records_per_s=0, bulk_mb_per_s=0, probes_per_s=0, lag_interval_s=0)
    arriving = replace(idle, topics=20, topic_partitions=1, producers=STORM_PRODUCERS, ramp_s=1).scaled(plan.scale)
    rounds = []
    with _running(plan, Load(topic_partitions=3, lag_interval_s=0)) as (cluster, fleet):
        for number in range(plan.rounds):
            if number:
                time.sleep(plan.settle_s)  # The node closes the connections of the last round.
            impairments = cluster.count_impairments()
            fleet.reset()
            with closing(Fleet(plan.clients, cluster.client_settings, arriving)) as newcomers:
                arrived = newcomers.wait_until_started(STORM_LIMIT_S)
                others = fleet.reset()
            measured = {
                figures.CONNECTIONS: others.connections,
                figures.NEW_CONNECTIONS: arrived.connections,
                figures.STORM_TIME: arrived.seconds,
                figures.WRITE_P99: others.latencies["probe"].p99_ms,
                figures.SLOWEST_PROBE: others.latencies["probe"].max_ms / 1000,
                figures.FAILED_WRITES: others.counts["failed writes"],
                figures.ASSIGNMENTS: others.counts["assignments"],
                figures.IMPAIRMENTS: cluster.count_impairments() - impairments,
            }
            say(f"storm: {_describe(measured)}")
            rounds.append(Round(measured))
    return {"barnabas": rounds}


def restarts(plan: Plan) -> Columns:
    """Three nodes: the active controller is killed, it returns, and then all nodes restart in turn."""
    columns: Columns = {}
    with _running(plan, THREE_NODES) as (cluster, fleet):
        for number in range(plan.rounds):
            if number:
                # Otherwise the node that restarted last would lead no partition, and its death would cost nothing.
                cluster.nodes[0].run("cluster", "elect")
                time.sleep(plan.settle_s)
            for name, event in _list_events(plan, cluster).items():
                measured = _measure_event(cluster, fleet, event)
                say(f"{name}: {_describe(measured)}")
                columns.setdefault(name, []).append(Round(measured))
    return columns


def _list_events(plan: Plan, cluster: FleetCluster) -> dict[str, Callable[[], None]]:
    controller = cluster.find_controller()

    def kill() -> None:
        cluster.end_node(controller, signal.SIGKILL)
        time.sleep(plan.settle_s + 2)  # The node misses some writes.

    def restart_all() -> None:
        for node in cluster.nodes:
            cluster.end_node(node, signal.SIGTERM)
            cluster.start_node(node)

    return {
        "the controller is killed": kill,
        "it returns": partial(cluster.start_node, controller),
        "rolling restart": restart_all,
    }


def _measure_event(cluster: FleetCluster, fleet: Fleet, event: Callable[[], None]) -> dict[str, float]:
    impairments, connections = cluster.count_impairments(), fleet.reset().connections
    event()
    deadline = Deadline()
    while True:  # A write that has begun to wait belongs to this event.
        time.sleep(1)
        if all(each.waiting_ms < LATENCY_MAX_MS for each in fleet.peek().latencies.values()):
            break
        if deadline.has_passed:
            raise NotMeasuredError("writes have not resumed")
    report = fleet.reset()
    return {
        figures.CONNECTIONS: connections,
        figures.DURATION: report.seconds,
        figures.SLOWEST_PROBE: report.latencies["probe"].max_ms / 1000,
        figures.SLOWEST_WRITE: max(report.latencies[kind].max_ms for kind in ("probe", "write")) / 1000,
        figures.LOGINS: report.counts["logins"],
        figures.FAILED_WRITES: report.counts["failed writes"],
        figures.ASSIGNMENTS: report.counts["assignments"],
        figures.IMPAIRMENTS: cluster.count_impairments() - impairments,
    }


def _describe(measured: Mapping[str, float]) -> str:
    return "; ".join(f"{name}: {value:.4g}" for name, value in measured.items())


def partitions(plan: Plan) -> Columns:
    """One node with 20,000 mostly idle partitions, with and without a backup."""
    # Much of the backup runs on the event loop, so only a difference shows it, which heavy traffic would hide.
    load = Load(topics=2000).with_traffic(plan.traffic or BESIDE_IDLE_PARTITIONS)
    plan = replace(plan, round_s=2 * plan.round_s)  # A round must include a check of the watcher.
    return {
        figures.WITH_BACKUP: _measure_steady(plan, load),
        figures.WITHOUT_BACKUP: _measure_steady(plan, load, _Server(has_backup=False)),
    }


def core(plan: Plan) -> Columns:
    """Ever larger loads, each on a new node, up to the first that is not sustained."""
    columns: Columns = {}
    for number, (clients, mb_per_s) in enumerate(STEPS, 1):
        load = replace(Load().with_clients(clients), bulk_mb_per_s=mb_per_s, ramp_s=Load.ramp_s * clients)
        try:
            rounds = _measure_steady(replace(plan, start_limit_s=STORM_LIMIT_S), load)
        except NotMeasuredError as error:  # The smaller steps still count.
            rounds = [Round({}, [str(error)])]
        columns[f"step {number}"] = rounds
        if has_fallen_behind(rounds):
            break
    return columns


SCENARIOS: Final[Mapping[str, Callable[[Plan], Columns]]] = {
    figures.STEADY: steady,
    figures.STORM: storm,
    figures.RESTARTS: restarts,
    figures.PARTITIONS: partitions,
    figures.CORE: core,
}


def select_publishable(scenario: str, columns: Columns) -> Columns:
    """Returns the columns without a round in which a server fell behind. Only a series of steps may lose one."""
    kept = {name: rounds for name, rounds in columns.items() if not has_fallen_behind(rounds)}
    if not kept or (len(kept) < len(columns) and scenario != figures.CORE):
        signs = [f"{name}: {sign}" for name, rounds in columns.items() for each in rounds for sign in each.shortfalls]
        raise NotMeasuredError(f"a server fell behind ({'; '.join(signs)})")
    return kept
