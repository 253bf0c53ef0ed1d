"""The scenarios. Each returns the columns of a table, with the rounds of each column."""

from __future__ import annotations

import shutil
import signal
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from bench.comparison import BARNABAS, KAFKA
from bench.fleet import figures
from bench.fleet.cluster import FleetCluster
from bench.fleet.load import Fleet, Load, NotMeasuredError
from bench.fleet.rounds import BACKUP_AGE_MAX_S, LATENCY_MAX_MS, Round, Target, is_warm, measure_round
from bench.pages import ROOT
from bench.peers import Checkouts, program_of
from tests.support.waiting import Deadline

Columns = dict[str, list[Round]]

BESIDE_PEERS: Final = 0.2
"""The share of the default traffic at which two cores sustain four servers, one of them Apache Kafka, and their
clients. Runs with fewer servers have the same share, because a ratio depends on the load."""
BESIDE_IDLE_PARTITIONS: Final = 0.2
WARM_UP_ROUND_S: Final = 5
STORM_PRODUCERS: Final = 1500
STORM_LIMIT_S: Final = 90
THREE_NODES: Final = Load(replicas=3, members=1, producers=100, records_per_s=30, bulk_mb_per_s=0.5, probes_per_s=15)
"""Three nodes and their clients must fit on two cores."""
MANY_PARTITIONS: Final = Load(topics=2000)
STEPS: Final = ((1, 5), (5 / 3, 10), (5 / 3, 20), (5, 20))
"""Multiples of the default clients, and MB/s. The last has 9,000 connections."""


@dataclass(frozen=True)
class Plan:
    directory: Path
    clients: Path
    """The compiled Go program."""
    checkouts: Checkouts = field(default_factory=lambda: {BARNABAS: ROOT})
    """The servers of `steady`. The other scenarios measure only this checkout."""
    rounds: int = 3
    round_s: float = 15
    """The interval of the lag queries, and a multiple of those of commits, heartbeats and backup points. Rounds in
    which servers are compared last twice as long, so that each includes one check of every watcher."""
    settle_s: float = 5
    """The time in which every consumer commits once."""
    start_limit_s: float = 600
    warm_up_max_s: float = 300
    scale: float = 1
    traffic: float | None = None
    """Replaces the share of the default traffic in `steady` and `partitions`."""
    logs: Path | None = None


class Server(NamedTuple):
    checkout: Path | None = ROOT
    """None for Apache Kafka."""
    has_backup: bool = True


_ALONE: Final = {BARNABAS: Server()}


def say(text: str) -> None:
    sys.stderr.write(f"{time.strftime('%H:%M:%S')} {text}\n")


@contextmanager
def _new_cluster(plan: Plan, name: str, server: Server, replicas: int) -> Iterator[FleetCluster]:
    """Yields a cluster that has not started yet, and removes it afterwards."""
    cluster = FleetCluster(
        KAFKA if server.checkout is None else name,
        plan.directory / name.replace(" ", "-"),
        replicas,
        program_of(server.checkout or ROOT),
        has_backup=server.has_backup,
    )
    try:
        yield cluster
    finally:
        cluster.kill()
        if plan.logs is not None:
            folder = plan.logs / f"{time.strftime('%H%M%S')}-{cluster.directory.name}"
            folder.mkdir(parents=True, exist_ok=True)
            for log in cluster.directory.glob("node*/*.log"):
                shutil.copy(log, folder / f"{log.parent.name}-{log.name}")
        shutil.rmtree(cluster.directory, ignore_errors=True)


@contextmanager
def _running(plan: Plan, load: Load, servers: Mapping[str, Server] = _ALONE) -> Iterator[dict[str, Target]]:
    """Yields new clusters, each under that load."""
    load = load.scaled(plan.scale)
    say(f"starting {', '.join(servers)} with {load}")
    with ExitStack() as stack:
        clusters = [stack.enter_context(_new_cluster(plan, *each, load.replicas)) for each in servers.items()]
        with ThreadPoolExecutor() as pool:
            list(pool.map(FleetCluster.start, clusters))
        say("creating the topics")
        targets = {}
        for name, cluster in zip(servers, clusters, strict=True):
            cluster.set_compiler_niceness(-10)  # Shortens the warm-up of a JVM.
            own = replace(load, warm_up_s=2 * plan.round_s) if cluster.is_kafka else load
            fleet = stack.enter_context(closing(Fleet(plan.clients, cluster.client_settings, own)))
            targets[name] = Target(cluster, fleet)
        for name, (_, fleet) in targets.items():
            say(f"the clients of {name} have started in {fleet.wait_until_started(plan.start_limit_s).seconds:.0f} s")
        time.sleep(plan.settle_s)
        yield targets


def _measure_round(targets: Mapping[str, Target], seconds: float) -> dict[str, Round]:
    rounds = measure_round(targets, seconds)
    for server, measured in rounds.items():
        names = (
            figures.CPU,
            figures.WRITE_P99,
            figures.COMMIT_P99,
            *([figures.COMPILER_CPU] if server == KAFKA else []),
        )
        shown = "; ".join(f"{name}: {measured.figures[name]:.1f} {figures.UNITS[name]}" for name in names)
        say(f"{server}: {shown}" + "".join(f"; FELL BEHIND: {each}" for each in measured.shortfalls))
    return rounds


def _warm_up_kafka(plan: Plan, target: Target) -> None:
    deadline, rounds = Deadline(plan.warm_up_max_s), list[Round]()
    while not rounds or not is_warm(rounds):
        if deadline.has_passed:
            raise NotMeasuredError(
                f"Apache Kafka was not warm, or not keeping up, after {plan.warm_up_max_s:.0f} s; "
                "raise --warm-up or lower --traffic"
            )
        rounds.append(_measure_round({KAFKA: target}, WARM_UP_ROUND_S)[KAFKA])
    target.cluster.set_compiler_niceness(19)  # Their CPU time is not counted, so they must not delay requests either.
    say("Apache Kafka is warm")


def _warm_up(plan: Plan, targets: Mapping[str, Target], round_s: float) -> None:
    """Barnabas needs a warm-up too: its first backup, its watcher's first check and its first round cost more."""
    deadline = Deadline(plan.warm_up_max_s)
    for cluster, _ in targets.values():
        while cluster.has_backup and cluster.read_backup_age_s() > BACKUP_AGE_MAX_S and not deadline.has_passed:
            time.sleep(plan.settle_s)
    if KAFKA in targets:
        _warm_up_kafka(plan, targets[KAFKA])
    else:
        time.sleep(round_s)


def measure_steady(plan: Plan, load: Load, servers: Mapping[str, Server] = _ALONE) -> Columns:
    """Ends with the first round in which a server falls behind. Trying again would select its best rounds."""
    columns: Columns = {name: [] for name in servers}
    round_s = plan.round_s if len(servers) == 1 else 2 * plan.round_s
    with _running(plan, load, servers) as targets:
        _warm_up(plan, targets, round_s)
        for _ in range(plan.rounds):
            for name, measured in _measure_round(targets, round_s).items():
                columns[name].append(measured)
            if any(map(has_fallen_behind, columns.values())):
                break
    return columns


def has_fallen_behind(rounds: Sequence[Round]) -> bool:
    return any(each.shortfalls for each in rounds)


def steady(plan: Plan) -> Columns:
    """One node under steady load, at the same time as its control and its peers."""
    load = Load().with_traffic(plan.traffic or (BESIDE_PEERS if len(plan.checkouts) > 1 else 1))
    return measure_steady(plan, load, {name: Server(checkout) for name, checkout in plan.checkouts.items()})


def storm(plan: Plan) -> Columns:
    """1,500 more producers, with three connections each, log in to one node within a second."""
    idle = Load(groups=0, records_per_s=0, bulk_mb_per_s=0, probes_per_s=0, lag_interval_s=0)
    arriving = replace(idle, topics=20, topic_partitions=1, producers=STORM_PRODUCERS, ramp_s=1).scaled(plan.scale)
    rounds = []
    with _running(plan, Load(topic_partitions=3, lag_interval_s=0)) as targets:
        cluster, fleet = targets[BARNABAS]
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
    return {BARNABAS: rounds}


def restarts(plan: Plan) -> Columns:
    """Three nodes: the active controller is killed, it returns, and then all nodes restart in turn."""
    columns: Columns = {}
    with _running(plan, THREE_NODES) as targets:
        cluster, fleet = targets[BARNABAS]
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
    """Two nodes with 20,000 mostly idle partitions each, of which one has a backup."""
    # Much of the backup runs on the event loop, so only a difference shows it, which heavy traffic would hide.
    load = MANY_PARTITIONS.with_traffic(plan.traffic or BESIDE_IDLE_PARTITIONS)
    return measure_steady(plan, load, {figures.WITH_BACKUP: Server(), figures.WITHOUT_BACKUP: Server(has_backup=False)})


def core(plan: Plan) -> Columns:
    """Ever larger loads, each on a new node, up to the first that is not sustained."""
    columns: Columns = {}
    for number, (clients, mb_per_s) in enumerate(STEPS, 1):
        load = replace(Load().with_clients(clients), bulk_mb_per_s=mb_per_s, ramp_s=Load.ramp_s * clients)
        try:
            rounds = measure_steady(replace(plan, start_limit_s=STORM_LIMIT_S), load)[BARNABAS]
        except NotMeasuredError as error:  # The smaller steps still count.
            rounds = [Round({}, [str(error)])]
        columns[f"step {number}"] = rounds
        if has_fallen_behind(rounds):
            break
    return columns


def by_figure(columns: Columns) -> dict[str, dict[str, list[float]]]:
    return {
        title: {name: [float(f"{each.figures[name]:.4g}") for each in rounds] for name in rounds[0].figures}
        for title, rounds in columns.items()
    }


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
