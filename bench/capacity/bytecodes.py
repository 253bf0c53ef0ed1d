"""Bytecodes and function calls per request on the node's event loop, beside another checkout of Barnabas.

    python -m bench.capacity.bytecodes ../old
    python -m bench.capacity.bytecodes ../old --rows heartbeat --durable
    python -m bench.capacity.bytecodes ../old --rows "commit 1 " --functions --system-calls

Unlike CPU time, the count hardly depends on the machine's load, so it shows changes of a percent. It leaves out the
work of C code. One request is in flight at a time. Each function counts with the lower quartile of its rounds, which
leaves the node's timers out. The exit status is 1 if a row's bytecodes have grown by more than `--tolerance`; the
functions that differ most are then listed.

`--system-calls` needs strace, and the permission to trace a process. Each `epoll_pwait` is an iteration of the loop.
"""

from __future__ import annotations

import argparse
import json
import re
import signal
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack, closing
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Final, NamedTuple

from bench.capacity import fetch, produce
from bench.capacity.brokers import Broker, Syncs
from bench.capacity.rows import ROWS, Row
from bench.capacity.workload import Client
from tests.support.node import ROOT
from tests.support.waiting import poll

MORE_TLS_ROWS: Final = (
    Row("TLS: produce one record", "TLS", partial(produce.plain, records=1, record_bytes=100, in_flight=1, tls=True)),
    Row("TLS: produce 1 MB", "TLS", partial(produce.plain, records=1000, record_bytes=1000, in_flight=1, tls=True)),
    Row("TLS: fetch 16 KB", "TLS", partial(fetch.plain, batches=1, tls=True)),
)
DEFAULT_ROWS: Final = (
    "produce one record of 100 B",
    "produce 16 KB",
    "produce 128 KB",
    "produce 1 MB",
    "idempotent produce of 16 KB",
    "fetch 16 KB",
    "fetch 1 MB",
    "commit 1 offset",
    "commit 12 offsets",
    "read 12 committed offsets",
    "heartbeat of a consumer group",
    "heartbeat of a classic group",
    "metadata of one topic",
    "end offsets of 100 partitions",
    "transaction of one batch, with its commit",
    "long poll that a produce wakes",
    "SCRAM login",
    "TLS: produce 16 KB",
    "TLS: fetch 1 MB",
    *(row.name for row in MORE_TLS_ROWS),
)
LISTED_FUNCTIONS: Final = 12
OPERATIONS: Final = 2
"""In a round. Most rounds must be too short for a timer of the node."""


class Counts(NamedTuple):
    """The work per request, by the name of the function or system call."""

    bytecodes: dict[str, float]
    calls: dict[str, float]
    system_calls: dict[str, float]


def _wait_until_idle(broker: Broker) -> None:
    """Waits until the event loop sleeps. Some work follows the response, such as the markers of a transaction."""
    stat = Path(f"/proc/{broker.nodes[0].pid}/stat")
    poll(lambda: stat.read_text().rpartition(")")[2].split()[0], "S".__eq__, "the node is idle", pause_s=0.002)


def _toggle_count(broker: Broker, file: Path) -> list[Counter[str]]:
    """Starts or ends the node's count. Returns the bytecodes and the calls that it has counted."""
    file.unlink(missing_ok=True)
    broker.nodes[0].send(signal.SIGUSR2)
    poll(file.exists, bool, "the node writes its count", pause_s=0.002)
    return [Counter(each) for each in json.loads(file.read_text())]


def _count_system_calls(broker: Broker, file: Path, run: Callable[[], None]) -> Counter[str]:
    """Counts the system calls of the node's event loop during `run`."""
    command = ["strace", "-e", "raw=all", "-o", str(file), "-p", str(broker.nodes[0].pid)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as tracer:
        assert tracer.stderr is not None
        if "attached" not in (line := tracer.stderr.readline()):
            raise RuntimeError(line)
        try:
            run()
        finally:
            tracer.terminate()
    return Counter(re.findall(r"^(\w+)\(.*\) += ", file.read_text(), re.MULTILINE))


def _lower_quartiles(rounds: Sequence[Counter[str]]) -> dict[str, int]:
    """Returns each name's usual count. Timers add to some rounds, and a fast path is missing from a few."""
    return {name: sorted(each[name] for each in rounds)[len(rounds) // 4] for name in chain.from_iterable(rounds)}


def count_work(row: Row, broker: Broker, file: Path, rounds: int, *, with_system_calls: bool) -> Counts:
    with closing(Client(broker)) as client:
        workload = row.set_up(client)

        def run_operations() -> None:
            for _ in range(OPERATIONS):
                client.load.run(workload.operations[:1], 0)
                _wait_until_idle(broker)

        def run_round() -> list[Counter[str]]:
            workload.before_round(0.1)
            _wait_until_idle(broker)
            _toggle_count(broker, file)
            run_operations()
            counts = _toggle_count(broker, file)
            workload.after_round(OPERATIONS)
            return counts

        def trace_round() -> Counter[str]:
            workload.before_round(0.1)
            _wait_until_idle(broker)
            counts = _count_system_calls(broker, file, run_operations)
            workload.after_round(OPERATIONS)
            return counts

        def per_request(each_round: Iterable[Counter[str]]) -> dict[str, float]:
            usual = _lower_quartiles(list(each_round))
            return {name: count / OPERATIONS / workload.requests_each for name, count in usual.items() if count}

        bytecodes, calls = map(per_request, zip(*(run_round() for _ in range(rounds)), strict=True))
        return Counts(bytecodes, calls, per_request(trace_round() for _ in range(rounds)) if with_system_calls else {})


def _report(row: Row, peer: Counts, here: Counts, tolerance: float, *, lists_functions: bool) -> bool:
    """Prints a row, and returns whether its growth is within the tolerance."""
    before, after = sum(peer.bytecodes.values()), sum(here.bytecodes.values())
    growth = 100 * (after / before - 1)
    calls = f"calls {sum(peer.calls.values()):5.0f} -> {sum(here.calls.values()):5.0f}"
    lines = [f"{row.name:45} peer {before:7.0f}   here {after:7.0f}   {growth:+5.1f} %   {calls}"]
    for name in here.system_calls | peer.system_calls:
        lines.append(f"    {peer.system_calls.get(name, 0):6.1f} -> {here.system_calls.get(name, 0):6.1f} {name}")
    if lists_functions:
        lines += [f"    {count:6.0f} {here.calls.get(name, 0):6.1f} {name}" for name, count in here.bytecodes.items()]
    if growth > tolerance:
        changes = Counter(here.bytecodes)
        changes.subtract(Counter(peer.bytecodes))
        largest = sorted(changes, key=lambda name: -abs(changes[name]))[:LISTED_FUNCTIONS]
        lines += [f"    {changes[name]:+6.0f} {name}" for name in largest]
    sys.stdout.write("\n".join(lines) + "\n")
    sys.stdout.flush()
    return growth <= tolerance


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m bench.capacity.bytecodes",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("peer", type=Path, help="the directory of another checkout, with its C extension built")
    parser.add_argument("--rows", nargs="+", metavar="TEXT", help="the rows with this text in their names")
    parser.add_argument("--durable", action="store_true", help="both nodes sync every write")
    parser.add_argument("--functions", action="store_true", help="list this checkout's bytecodes and calls by function")
    parser.add_argument("--system-calls", action="store_true", help="also count the event loop's system calls")
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--tolerance", type=float, default=2.0, metavar="PERCENT")
    options = parser.parse_args(arguments)
    rows = [
        row
        for row in (*ROWS, *MORE_TLS_ROWS)
        if row.nodes == 1
        and (any(text in row.name for text in options.rows) if options.rows else row.name in DEFAULT_ROWS)
    ]
    if not rows:
        parser.error("--rows: no row of a single node matches; `python -m bench.capacity --list` prints the names")
    if not (options.peer / "broker").is_dir():
        parser.error(f"{options.peer} is not a checkout of Barnabas")
    are_within = []
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="barnabas-bytecodes-")))
        file = directory / "count"
        program = sys.executable, str(Path(__file__).with_name("counting_node.py")), str(file)
        syncs = Syncs.EVERY_WRITE if options.durable else Syncs.NONE
        brokers = [
            Broker(name, directory / name, checkout, syncs=syncs, program=program)
            for name, checkout in (("peer", options.peer.resolve()), ("here", ROOT))
        ]
        for broker in brokers:
            stack.callback(broker.close)
            broker.launch()
        for broker in brokers:
            broker.wait_until_ready()
        for row in rows:
            peer, here = (
                count_work(row, broker, file, options.rounds, with_system_calls=options.system_calls)
                for broker in brokers
            )
            are_within.append(_report(row, peer, here, options.tolerance, lists_functions=options.functions))
    return int(not all(are_within))


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # Stops the nodes too.
    sys.exit(main())
