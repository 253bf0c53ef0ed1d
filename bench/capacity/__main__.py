"""CPU time per request on one core, beside Apache Kafka or another checkout of Barnabas.

    python -m bench.capacity                                       all rows, beside Apache Kafka
    make bench-capacity                                            the same, and update the published figures
    python -m bench.capacity --defaults --python ../3.15/bin/python    also with the default syncs, and on Python 3.15
    python -m bench.capacity --peer kafka previous                 the previous release too, in the same rounds
    python -m bench.capacity --durable                             some rows, while the brokers sync every write
    python -m bench.capacity --rows lz4 heartbeat --peer ../old    some rows, beside another checkout
    python -m bench.capacity --rows "fetch 1 MB" --peer none --rounds 1 --seconds 30       for a profiler

bench/CAPACITY.md describes the method. It needs Linux, and a C compiler for the floors.
"""

from __future__ import annotations

import argparse
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from bench.capacity import durable
from bench.capacity.brokers import Broker, Syncs
from bench.capacity.floor import compile_floor
from bench.capacity.measure import Plan, measure
from bench.capacity.results import DEFAULTS, OTHER_PYTHON, RowResult, format_results, progress_line, publish
from bench.capacity.rows import ROWS, Row
from bench.comparison import KAFKA
from bench.fairness import wait_until_idle
from bench.pages import ROOT
from bench.peers import Checkouts, add_peer_option, prepare_checkouts
from bench.results import Conditions

ROW_OVERHEAD_S: Final = 2.0
"""Setting a row up, checking its rounds and removing its topics, on average."""
SLICE_OVERHEAD: Final = 1.4
"""The factor by which the last responses of each slice, and the pause after it, lengthen a round."""
FOLLOWERS_START_S: Final = 25.0
BASIC_WARM_UP_S: Final = 3.5
OTHER_WARM_UP_S: Final = 8.0
"""Kept back for the warm-up of each later row. The basic rows share more code."""
WARM_UP_MIN_S: Final = 1.5


def parse_arguments(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m bench.capacity", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--rows", nargs="+", default=[], metavar="TEXT", help="only rows with this name, or else with this text in it")
    add("--list", action="store_true", help="print the names of the rows, and measure nothing")
    add_peer_option(parser)
    add("--durable", action="store_true", help="the brokers sync every write; the rates are compared")
    add("--defaults", action="store_true", help="also measure this checkout with its default, which is to sync")
    add("--python", type=Path, help="also measure this checkout on this Python, which must have its libraries")
    add("--rounds", type=int, default=6)
    add("--seconds", type=float, default=0.2, help="of load on each broker in a round")
    add("--warm-up", type=float, default=120, metavar="SECONDS", help="the JVM's longest warm-up for one row")
    add("--minutes", type=float, default=20, help="warm-ups are cut short so that the run ends in this time")
    add("--no-floor", action="store_true", help="do not measure the floors")
    add("--write", action="store_true", help="store the rows, and regenerate the pages that show them")
    add("--directory", type=Path, help="the parent of the brokers' data; by default the temporary directory")
    options = parser.parse_args(arguments)
    if options.write and KAFKA not in options.peer:
        parser.error("--write needs Apache Kafka as a peer")
    if options.write and not options.durable and not (options.defaults and options.python):
        parser.error("--write needs --defaults and --python, or else --durable")
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    for text in options.rows:
        if not select_rows([text]):
            parser.error(f"--rows: no row has {text!r} in its name; --list prints the names")
    return options


def select_rows(texts: Sequence[str]) -> list[Row]:
    parts = set(texts) - {row.name for row in ROWS}
    return [row for row in ROWS if not texts or row.name in texts or any(part in row.name for part in parts)]


def _select_rows_of(options: argparse.Namespace) -> list[Row]:
    return select_rows(options.rows or (durable.ROW_NAMES if options.durable else ()))


def _warm_up_max_s(options: argparse.Namespace, brokers: int, remaining: Sequence[Row], seconds_left: float) -> float:
    """Returns the time that the first of the remaining rows may take from the others."""
    rounds_s = (options.rounds + 0.5) * options.seconds * brokers * SLICE_OVERHEAD
    needed_s = len(remaining) * (rounds_s + ROW_OVERHEAD_S)
    needed_s += sum(BASIC_WARM_UP_S if row.is_basic else OTHER_WARM_UP_S for row in remaining[1:])
    if remaining[0].measured_node == 1 and remaining[-1].nodes > 1:
        needed_s += FOLLOWERS_START_S
    return float(min(options.warm_up, max(WARM_UP_MIN_S, seconds_left - needed_s)))


def _say(text: str) -> None:
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


def _create_brokers(options: argparse.Namespace, checkouts: Checkouts, directory: Path) -> list[Broker]:
    syncs = Syncs.EVERY_WRITE if options.durable else Syncs.NONE
    brokers = [Broker(name, directory / name, each, syncs=syncs) for name, each in checkouts.items()]
    if options.defaults:
        brokers.append(Broker(DEFAULTS, directory / DEFAULTS, ROOT, syncs=Syncs.DEFAULT))
    if options.python:
        python = str(options.python.absolute())
        version = subprocess.check_output([python, "--version"], text=True).split()[1]
        name, program = f"{OTHER_PYTHON}{version}", (python, "-m", "barnabas")
        brokers.append(Broker(name, directory / "python", ROOT, syncs=syncs, program=program))
    return brokers


def measure_rows(options: argparse.Namespace, checkouts: Checkouts) -> Iterator[tuple[str, RowResult]]:
    """Keeps all brokers running, and yields each row as soon as it is measured."""
    rows = _select_rows_of(options)
    deadline = time.monotonic() + options.minutes * 60
    conditions = Conditions.now(options.rounds, options.seconds)
    with ExitStack() as stack:
        temporary = tempfile.TemporaryDirectory(prefix="barnabas-capacity-", dir=options.directory)
        directory = Path(stack.enter_context(temporary))
        brokers = _create_brokers(options, checkouts, directory)
        for broker in brokers:
            stack.callback(broker.close)
            broker.launch()
        floor_program = None if options.no_floor or options.durable else compile_floor(directory)
        for broker in brokers:
            broker.wait_until_ready()
            _say(f"{broker.name} has process id {broker.nodes[0].pid}")
        for index, row in enumerate(rows):
            if options.write:
                wait_until_idle()
            warm_up_max_s = _warm_up_max_s(options, len(brokers), rows[index:], deadline - time.monotonic())
            series = measure(row, brokers, Plan(options.rounds, options.seconds, warm_up_max_s, floor_program))
            result = RowResult(conditions, round(os.getloadavg()[0], 1), series)
            _say(progress_line(row.name, result))
            yield row.name, result


def main(arguments: Sequence[str] | None = None) -> int:
    options = parse_arguments(arguments)
    if options.list:
        _say("\n".join(row.name for row in _select_rows_of(options)))
        return 0
    results: dict[str, RowResult] = {}
    for name, result in measure_rows(options, prepare_checkouts(options.peer)):
        results[name] = result
        if options.write:
            (durable.publish if options.durable else publish)(results)
    _say("\n" + format_results(results, as_rates=options.durable))
    return 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # Stops the brokers too.
    sys.exit(main())
