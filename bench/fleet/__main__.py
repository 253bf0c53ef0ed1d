"""Thousands of mostly idle clients on nodes from `barnabas init`. It needs Linux, Go and, for Apache Kafka, Java.

    python -m bench.fleet                          all scenarios
    python -m bench.fleet storm restarts --write   two of them, and update the pages
    python -m bench.fleet steady --peer ../old    beside another checkout

With `--write`, each scenario waits for an idle machine, and is stored in bench/fleet.json as soon as it is measured.
A scenario is not stored, and the exit code is 1, if a server fell behind or the control's CPU time was too noisy.
"""

from __future__ import annotations

import argparse
import signal
import sys
import tempfile
import time
from pathlib import Path

from bench.comparison import KAFKA, SPREAD_MAX, compare, format_percent, format_report
from bench.fairness import wait_until_idle
from bench.fleet import figures, page
from bench.fleet.load import NotMeasuredError, build_clients
from bench.fleet.scenarios import SCENARIOS, Columns, Plan, by_figure, say, select_publishable
from bench.peers import add_peer_option, prepare_checkouts
from bench.results import Conditions, Results


def _positive(text: str) -> float:
    if not float(text) > 0:
        raise argparse.ArgumentTypeError(f"{text} is not above 0")
    return float(text)


def parse_options(arguments: list[str] | None) -> argparse.Namespace:
    listed = "".join(f"\n  {name:12}{scenario.__doc__}" for name, scenario in SCENARIOS.items())
    parser = argparse.ArgumentParser(
        prog="python -m bench.fleet",
        description=f"{__doc__}\nscenarios:{listed}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("scenarios", nargs="*", metavar="SCENARIO", help="by default all")
    add_peer_option(parser)
    add("--rounds", type=int, default=Plan.rounds)
    add("--traffic", type=_positive, metavar="F", help="the share of the full traffic in `steady` and `partitions`")
    add("--scale", type=_positive, default=Plan.scale, metavar="F", help="multiplies topics, clients and traffic")
    add("--warm-up", type=_positive, default=Plan.warm_up_max_s, metavar="SECONDS", help="Kafka's longest")
    add("--directory", type=Path, help="the parent of the data; by default the temporary directory")
    add("--logs", type=Path, metavar="FOLDER", help="keep the servers' logs here")
    add("--write", action="store_true", help="store the figures, and regenerate the pages")
    options = parser.parse_args(arguments)
    if unknown := [name for name in options.scenarios if name not in SCENARIOS]:
        parser.error(f"there is no scenario {unknown[0]}; choose from {', '.join(SCENARIOS)}")
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if options.write and (KAFKA not in options.peer or options.scale != 1):
        parser.error("--write needs this checkout beside Apache Kafka, at the full scale")
    return options


def publish(scenario: str, conditions: Conditions, columns: Columns) -> None:
    if scenario == figures.STEADY:
        cpu = compare(page.by_server(by_figure(columns), figures.CPU), KAFKA)
        if not cpu.is_publishable:
            raise NotMeasuredError(
                f"the control's spread of CPU time is {format_percent(cpu.spread)}, and may be at most "
                f"{format_percent(SPREAD_MAX)}; raise --rounds"
            )
    results = Results(page.DATA)
    results.put(scenario, conditions, by_figure(columns))
    results.save()
    for section in page.sections(results):
        section.write()


def _format_columns(scenario: str, columns: Columns) -> str:
    measured = by_figure(columns)
    if scenario == figures.STEADY and len(columns) > 1:
        return f"{page.table(measured)}\n\n{format_report(page.list_costs(measured))}"
    return page.table(measured)


def main(arguments: list[str] | None = None) -> int:
    options = parse_options(arguments)
    code = 0
    with tempfile.TemporaryDirectory(prefix="barnabas-fleet-", dir=options.directory) as name:
        plan = Plan(
            directory=Path(name).resolve(),
            clients=build_clients(Path(name).resolve()),
            checkouts=prepare_checkouts(options.peer),
            rounds=options.rounds,
            warm_up_max_s=options.warm_up,
            scale=options.scale,
            traffic=options.traffic,
            logs=options.logs,
        )
        for scenario in options.scenarios or SCENARIOS:
            if options.write:
                wait_until_idle()
            conditions, began_s = Conditions.now(plan.rounds, plan.scale), time.monotonic()
            try:
                columns = select_publishable(scenario, SCENARIOS[scenario](plan))
                shown = _format_columns(scenario, columns)
                sys.stdout.write(f"\n{scenario} took {time.monotonic() - began_s:.0f} s:\n\n{shown}\n")
                sys.stdout.flush()
                if options.write:
                    publish(scenario, conditions, columns)
            except NotMeasuredError as error:
                say(f"{scenario} has no result: {error}")
                code = 1
    return code


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # Stops the servers too.
    sys.exit(main())
