"""Measures the everyday commands of several builds, each against a node from its own `barnabas init`.

The builds run each command at the same time on one core, so they see the same machine. The elapsed time is therefore
longer than a user's, but it shows a command that has begun to wait for something.
"""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections import defaultdict
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from bench.comparison import ByServer
from bench.fleet.cluster import FleetCluster
from bench.fleet.load import NotMeasuredError
from bench.fleet.rounds import BACKUP_AGE_MAX_S
from bench.pages import ROOT
from bench.peers import Checkouts, program_of
from bench.servers import tree_cpu_s
from tests.support.waiting import wait_until

RECORDS: Final = 20_000


class Command(NamedTuple):
    words: Sequence[str]
    """May contain `{records}` for a file of records, `{backup}` for the backup's URL and `{round}` for a number."""
    expected: str = ""
    """Must be in the output, so that a command that does nothing cannot look cheap. `{last}` is the last id."""


# The writes come first, so that the node backs them up within the round.
COMMANDS: Final = {
    "produce": Command(("produce", "events", "--file", "{records}")),
    "topic create": Command(("topic", "create", "topic-{round}", "-p", "3")),
    "topic list": Command(("topic", "list"), "topic-{round}"),
    "consume": Command(("consume", "orders", "-e", "-f", "%v\n"), '"id": {last},'),
    "group list": Command(("group", "list"), "readers"),
    "doctor": Command(("doctor",)),
    "sql": Command(("sql", "select max(id), sum(total) from orders"), "{last}"),
    "backup verify": Command(("backup", "verify", "{backup}")),
}


def _set_up(cluster: FleetCluster, records: Path) -> None:
    cluster.generate()
    node = cluster.nodes[0]
    for topic in "orders", "events":
        node.run("topic", "create", topic, "-p", "3")
    node.run("produce", "orders", "--file", records)
    node.run("consume", "orders", "-g", "readers", "-n", "1")
    wait_until(lambda: cluster.read_backup_age_s() <= BACKUP_AGE_MAX_S, "the backup has a point")


def time_command(
    command: Command, values: Mapping[str, object], cluster: FleetCluster, checkout: Path
) -> tuple[float, float]:
    """Returns the CPU time and the elapsed time, in seconds."""
    words = [word.format(backup=cluster.backup_url, **values) for word in command.words]
    os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})  # Applies only to this thread, and to its children.
    output = cluster.directory / "output"
    environment = {**os.environ, "BARNABAS_DIR": str(cluster.nodes[0].folder)}
    began_s = time.monotonic()
    with output.open("w") as file:
        process = subprocess.Popen(
            [*program_of(checkout), *words], env=environment, stdin=subprocess.DEVNULL, stdout=file, stderr=file
        )
        _, status, usage = os.wait4(process.pid, 0)
    elapsed_s, process.returncode = time.monotonic() - began_s, os.waitstatus_to_exitcode(status)
    text = output.read_text()
    # `doctor` exits with 1 for findings, which depend on the machine.
    has_failed = process.returncode not in ((0, 1) if words == ["doctor"] else (0,)) or "Traceback" in text
    if has_failed or command.expected.format(**values) not in text:
        raise NotMeasuredError(f"`barnabas {' '.join(words)}` of {cluster.name} failed: {text[-1000:]}")
    return usage.ru_utime + usage.ru_stime, elapsed_s


def measure_commands(directory: Path, checkouts: Checkouts, rounds: int, scale: float) -> Mapping[str, ByServer]:
    records, count = directory / "records", max(1, round(RECORDS * scale))
    lines = (json.dumps({"id": n, "customer": f"customer-{n % 997}", "total": n % 100}) for n in range(count))
    records.write_text("\n".join(lines) + "\n")
    builds = {name: checkout or ROOT for name, checkout in checkouts.items()}
    rows: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    with ExitStack() as stack:
        clusters = []
        for name, checkout in builds.items():
            clusters.append(FleetCluster(name, directory / name, 1, program_of(checkout)))
            stack.callback(clusters[-1].kill)
        with ThreadPoolExecutor() as pool:
            list(pool.map(partial(_set_up, records=records), clusters))
        with ThreadPoolExecutor(len(clusters)) as pool:
            for number in range(1 + rounds):
                values = {"records": records, "round": number, "last": count - 1}
                before_s = [tree_cpu_s(cluster.node_pids) for cluster in clusters]
                for title, command in COMMANDS.items():
                    times = pool.map(partial(time_command, command, values), clusters, builds.values())
                    for name, (cpu_s, elapsed_s) in zip(builds, times, strict=True):
                        rows[f"{title}: CPU time, ms"][name].append(1000 * cpu_s)
                        rows[f"{title}: elapsed, ms"][name].append(1000 * elapsed_s)
                for cluster, each_s in zip(clusters, before_s, strict=True):
                    cpu_s = tree_cpu_s(cluster.node_pids) - each_s
                    rows["the node and its backup meanwhile: CPU time, ms"][cluster.name].append(1000 * cpu_s)
    # The first round is a warm-up: it fills the page cache, and starts the node's schema registry.
    return {title: {name: each[1:] for name, each in row.items()} for title, row in rows.items()}
