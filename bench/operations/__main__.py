"""How long an operator waits for Barnabas and for Apache Kafka. It needs Linux, 12 GB of disk and, for Kafka, Java.

    python -m bench.operations                           all scenarios
    python -m bench.operations replica absence --write   two of them, and update the pages
    python -m bench.operations replica --peer previous   beside the previous release
    python -m bench.operations --scale 0.01 --rounds 1 --peer none

With `--write`, each scenario waits for an idle machine, and is stored in bench/operations.json once it is measured.
Every round checks its result. A scenario that fails has no figures, and makes the exit code 1.
"""

from __future__ import annotations

import argparse
import signal
import sys
import time
import traceback
from collections.abc import Sequence
from pathlib import Path

from bench.comparison import KAFKA, format_report
from bench.fairness import wait_until_idle
from bench.operations.page import publish
from bench.operations.scenarios import SCENARIOS, measure
from bench.peers import add_peer_option, prepare_checkouts
from bench.results import Conditions


def parse_options(arguments: Sequence[str] | None) -> argparse.Namespace:
    listed = "".join(f"\n  {name:12}{scenario.run.__doc__}" for name, scenario in SCENARIOS.items())
    parser = argparse.ArgumentParser(
        prog="python -m bench.operations",
        description=f"{__doc__}\nscenarios:{listed}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("scenarios", nargs="*", metavar="SCENARIO", help="by default all")
    add_peer_option(parser)
    add("--rounds", type=int, default=5, help="more rounds lower the noise")
    add("--scale", type=float, default=1, metavar="F", help="multiplies partitions, records and members")
    add("--directory", type=Path, help="the parent of the data; by default the temporary directory")
    add("--write", action="store_true", help="store the figures, and regenerate the pages")
    options = parser.parse_args(arguments)
    if unknown := [name for name in options.scenarios if name not in SCENARIOS]:
        parser.error(f"there is no scenario {unknown[0]}; choose from {', '.join(SCENARIOS)}")
    if options.rounds < 1 or not options.scale > 0:
        parser.error("--rounds and --scale must be above 0")
    if options.write and (KAFKA not in options.peer or options.scale != 1 or options.rounds < 3):
        parser.error("--write needs at least 3 rounds beside Apache Kafka, at the full scale")
    return options


def main(arguments: Sequence[str] | None = None) -> int:
    options = parse_options(arguments)
    checkouts = prepare_checkouts(options.peer)
    failed = []
    for name in options.scenarios or SCENARIOS:
        if options.write:
            wait_until_idle()
        conditions, began_s = Conditions.now(options.rounds, options.scale), time.monotonic()
        try:
            rows = measure(SCENARIOS[name], checkouts, options.rounds, options.scale, options.directory)
        except Exception:
            traceback.print_exc()
            failed.append(name)
            continue
        sys.stdout.write(f"\n{name} took {time.monotonic() - began_s:.0f} s; in seconds:\n\n{format_report(rows)}\n\n")
        sys.stdout.flush()
        if options.write:
            publish(name, conditions, rows)
    if failed:
        sys.stderr.write(f"No result: {', '.join(failed)}\n")
    return int(bool(failed))


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # Stops the servers too.
    sys.exit(main())
