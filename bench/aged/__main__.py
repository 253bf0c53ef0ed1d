"""Runs every ordinary task on a node with the data of a year, and on one with a tenth of it.

    python -m bench.aged                           both sizes; it needs Linux and 10 GB of disk
    python -m bench.aged --write                   the same, and update bench/RESULTS.md
    python -m bench.aged --only tenth --checkout ../old

A sampled task should cost the same at both sizes, and any other at most ten times as much.
"""

from __future__ import annotations

import argparse
import signal
import sys
import tempfile
from pathlib import Path
from typing import Final

from bench.aged.data import Sizes, generate
from bench.aged.node import Node
from bench.aged.tasks import START, Cost, Tasks
from bench.fairness import wait_until_idle
from bench.pages import FURTHER_RESULTS, ROOT, Section, wrap
from bench.results import Conditions, Results, describe_conditions, three_digits

DATA: Final = ROOT / "bench/aged.json"
SIZES: Final = {"tenth": Sizes().tenth(), "year": Sizes()}


def measure(directory: Path, checkout: Path, sizes: Sizes) -> dict[str, Cost]:
    costs: dict[str, Cost] = {}

    def report(name: str, cost: Cost) -> None:
        costs[name] = cost
        sys.stderr.write(f"{name}: {', '.join(f'{key} {value:.2f}' for key, value in cost._asdict().items())}\n")

    node = Node(directory, checkout)
    try:
        generate(node, sizes)
        Tasks(node, sizes, report).run()
    finally:
        node.kill()
    return costs


def section(results: Results) -> Section:
    tasks = results.figures("year", "cpu_s")
    lines = [
        "| task | CPU s, a tenth | CPU s, a year | MB read, a tenth | MB read, a year | then MB of memory, a year |",
        "|---|---:|---:|---:|---:|---:|",
    ]
    columns = [*((size, field) for field in ("cpu_s", "read_mb") for size in SIZES), ("year", "memory_mb")]
    for task in tasks:
        lines.append(f"| {task} | {' | '.join(three_digits(results.median(*each, task)) for each in columns)} |")
    conditions = wrap(describe_conditions([results.conditions("year")]))
    memory_mb = {task: results.median("year", "memory_mb", task) for task in tasks}
    sentence = (
        "With 500 GB in 200 partitions, 10,000 small segments and 3,000 groups, a node starts in "
        f"{results.median('year', 'seconds', START):.1f} s with {memory_mb[START]:.0f} MB, "
        f"and has at most {max(memory_mb.values()):.0f} MB after any task."
    )
    return Section(FURTHER_RESULTS, "aged", "\n\n".join((wrap(sentence), "\n".join(lines), conditions)))


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.aged", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--only", choices=SIZES, help="one of the two sizes")
    parser.add_argument("--checkout", type=Path, default=ROOT, help="measure the node of another checkout")
    parser.add_argument("--directory", type=Path, help="the parent of the data; by default the temporary directory")
    parser.add_argument("--write", action="store_true", help="store the figures, and regenerate the page")
    options = parser.parse_args()
    if options.write and (options.only or options.checkout != ROOT):
        parser.error("--write needs both sizes of this checkout")
    results, conditions = Results(DATA), Conditions.now(1, 1.0)
    for name in [options.only] if options.only else SIZES:
        if options.write:
            wait_until_idle()
        with tempfile.TemporaryDirectory(prefix="barnabas-aged-", dir=options.directory) as directory:
            costs = measure(Path(directory), options.checkout.resolve(), SIZES[name])
        figures = {
            field: {task: [round(getattr(cost, field), 2)] for task, cost in costs.items()} for field in Cost._fields
        }
        results.put(name, conditions, figures)
    if options.write:
        results.save()
        section(results).write()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # Stops the nodes too.
    main()
