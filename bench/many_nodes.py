"""The controller's CPU time for health verdicts, and the virtual time of a failover, with simulated nodes.

    python -m bench.many_nodes [--nodes 100]

To measure another checkout, run this file with that checkout's Python and with its root as PYTHONPATH.
"""

from __future__ import annotations

import argparse
import asyncio
import gc
import logging
import statistics
import sys
import time
from typing import Any
from unittest.mock import patch

from broker.controller.impaired_brokers import ImpairedBrokers
from tests.support.hung_syncs import HungSyncs
from tests.support.virtual_topics import TopicCluster

REPLICATION_PORT = 9094
MEASURED_S = 4
FAULTS = ("hung disk", "closed port", "power failure")


def report(line: str) -> None:
    sys.stdout.write(f"{line}\n")


def build_cluster(size: int, seed: int = 0) -> Any:
    """Three nodes vote, and all have the default timeouts."""
    cluster = TopicCluster(size, {"log.flush.interval.messages": "1", "min.insync.replicas": "2"}, seed=seed)
    voters = {"controller.quorum.voters": ",".join(f"{each.id}@{each.host}:9093" for each in cluster.machines[:3])}
    for each in cluster.machines:
        broker_only = {"process.roles": "broker", "listeners": f"PLAINTEXT://{each.host}:9092"}
        each.reconfigure(voters | (broker_only if each.id > 3 else {}))
        each.add_replication_listener(REPLICATION_PORT)
    return cluster


async def fail_over(cluster: Any, fault: str, delay_s: float = 0) -> float:
    """Returns the seconds until a partition has another leader. A closed port stays closed."""
    victim = next(each for each in reversed(cluster.machines) if each is not cluster.controller)
    await cluster.create("orders", [victim.id, *(each for each in (1, 2, 3) if each != victim.id)][:3])
    await asyncio.sleep(delay_s)
    began_s = cluster.loop.now
    syncs = HungSyncs(victim) if fault == "hung disk" else None
    if fault == "closed port":
        cluster.loop.network.closed_ports.add((victim.host, REPLICATION_PORT))
    elif fault == "power failure":
        victim.end(with_power=False)
    await cluster.until(lambda: cluster.partition("orders").leader != victim.id)
    if syncs is not None:
        syncs.end()
    return float(cluster.loop.now - began_s)


async def measure_share_of_core() -> float:
    on_heartbeat, times_s = ImpairedBrokers.on_heartbeat, []

    def timed(*arguments: Any) -> None:
        gc.disable()  # A collection would go through the objects of all nodes.
        began_s = time.thread_time()
        on_heartbeat(*arguments)
        times_s.append(time.thread_time() - began_s)
        gc.enable()

    with patch.object(ImpairedBrokers, "on_heartbeat", timed):
        await asyncio.sleep(MEASURED_S)
    return sum(times_s) / MEASURED_S


def report_cost(size: int) -> None:
    cluster = build_cluster(size)

    async def run() -> None:
        await asyncio.sleep(12)
        report(f"{size} nodes, verdicts while healthy: {await measure_share_of_core():.2%} of a core")
        report(f"{size} nodes, closed port: new leader after {await fail_over(cluster, 'closed port'):.1f} s")
        report(f"{size} nodes, verdicts during that fault: {await measure_share_of_core():.2%} of a core")

    cluster.run(run)


def measure_failover_s(size: int, fault: str, seed: int) -> float:
    cluster, times_s = build_cluster(size, seed), []

    async def run() -> None:
        times_s.append(await fail_over(cluster, fault, 3 + 0.7 * seed))

    cluster.run(run)
    return times_s[0]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, default=100)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    logging.disable(logging.CRITICAL)
    for size in (3, 12):
        for fault in FAULTS:
            times_s = [measure_failover_s(size, fault, seed) for seed in range(options.rounds)]
            report(
                f"{size} nodes, {fault}: new leader after {statistics.mean(times_s):.1f} s, at most {max(times_s):.1f}"
            )
    report_cost(options.nodes)


if __name__ == "__main__":
    main()
