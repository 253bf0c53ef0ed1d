"""Bytecodes per request on the node's event loop, beside another checkout of Barnabas.

    python -m bench.capacity.bytecodes ../old
    python -m bench.capacity.bytecodes ../old --rows heartbeat --durable

Unlike CPU time, the count hardly depends on the machine's load, so it shows changes of a percent.
One request is in flight at a time. Each function counts with its lowest round, which leaves the node's timers out. The
exit status is 1 if a row has grown by more than `--tolerance`; the functions that differ most are then listed.
"""

from __future__ import annotations

import argparse
import json
import operator
import signal
import sys
import tempfile
from collections import Counter
from collections.abc import Sequence
from contextlib import ExitStack, closing
from functools import partial, reduce
from pathlib import Path
from typing import Final

from bench.capacity import fetch, produce
from bench.capacity.brokers import Broker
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
    "long poll that a produce wakes",
    "TLS: produce 16 KB",
    "TLS: fetch 1 MB",
    *(row.name for row in MORE_TLS_ROWS),
)
LISTED_FUNCTIONS: Final = 12
OPERATIONS: Final = 2
"""In a round. Most rounds must be too short for a timer of the node."""


def _toggle_count(broker: Broker, file: Path) -> Counter[str]:
    file.unlink(missing_ok=True)
    broker.nodes[0].send(signal.SIGUSR2)
    poll(file.exists, bool, "the node writes its count", pause_s=0.002)
    return Counter(json.loads(file.read_text()))


def count_bytecodes(row: Row, broker: Broker, file: Path, rounds: int) -> dict[str, float]:
    """Returns the bytecodes per request, by function."""
    with closing(Client(broker)) as client:
        workload = row.set_up(client)

        def run_round() -> Counter[str]:
            workload.before_round(0.1)
            _toggle_count(broker, file)
            for _ in range(OPERATIONS):
                client.load.run(workload.operations[:1], 0)
            count = _toggle_count(broker, file)
            workload.after_round(OPERATIONS)
            return count

        lowest = reduce(operator.and_, (run_round() for _ in range(rounds)))
        return {name: count / OPERATIONS / workload.requests_each for name, count in lowest.items()}


def _report(row: Row, peer: dict[str, float], here: dict[str, float], tolerance: float) -> bool:
    """Prints a row, and returns whether its growth is within the tolerance."""
    before, after = sum(peer.values()), sum(here.values())
    growth = 100 * (after / before - 1)
    lines = [f"{row.name:45} peer {before:7.0f}   here {after:7.0f}   {growth:+5.1f} %"]
    if growth > tolerance:
        changes = {name: here.get(name, 0) - peer.get(name, 0) for name in peer.keys() | here.keys()}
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
        brokers = [
            Broker(name, directory / name, checkout, is_durable=options.durable, program=program)
            for name, checkout in (("peer", options.peer.resolve()), ("here", ROOT))
        ]
        for broker in brokers:
            stack.callback(broker.close)
            broker.launch()
        for broker in brokers:
            broker.wait_until_ready()
        for row in rows:
            peer, here = (count_bytecodes(row, broker, file, options.rounds) for broker in brokers)
            are_within.append(_report(row, peer, here, options.tolerance))
    return int(not all(are_within))


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # Stops the nodes too.
    sys.exit(main())
