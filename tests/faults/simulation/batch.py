"""Runs many seeds in worker processes. The report has one line of JSON per seed, so an interrupted run can resume.

`_line` defines the fields. A failing seed leaves its trace next to the report, in REPORT.traces/SEED.txt. Each process
is replaced after some seeds, so that no state accumulates.
"""

from __future__ import annotations

import gc
import json
import logging
import multiprocessing
import subprocess
import sys
import time
import traceback
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import FIRST_COMPLETED, Future, ProcessPoolExecutor, wait
from functools import partial
from pathlib import Path
from typing import Any, Final

from tests.faults.simulation.faults import ALL
from tests.faults.simulation.power_world import new_world
from tests.faults.simulation.world import Result

SEEDS_A_PROCESS: Final = 50
"""Nodes freeze their objects (`gc.freeze`), so a process keeps about 15 MB of each run."""
COUNTED: Final = {
    "acknowledged": "acknowledged",
    "faults": "faults",
    "leader_changes": "leader changes",
    "leaderships": "leaders",
    "elections": "elections",
    "truncations": "truncations",
    "metadata_truncations": "truncations of the metadata",
    "lost_unsynced": "power cuts that lost something",
    "read": "read",
    "offsets_committed": "offsets committed",
    "generations": "generations",
    "topics_deleted": "topics deleted",
    "deliveries": "deliveries",
    "dead_letters": "dead letters",
    "fenced_writes": "fenced writes",
    "restored_points": "restored points",
    "restored_incomplete_points": "restored incomplete points",
    "restored_clusters": "restored clusters",
    "clean_stops": "clean stops",
    "expired_objects": "expired objects",
    "planted_differences": "planted differences",
    "named_offsets": "named offsets",
    "discarded_logs": "discarded logs",
}
"""The numeric fields of a line, and their names in `Result.counts`."""
Line = dict[str, Any]


def seed_range(text: str) -> range:
    """Parses `A..B`, with both ends included. Raises ValueError for anything else."""
    first, dots, last = text.partition("..")
    if not dots or int(last) < int(first):
        raise ValueError(f"{text} is no range of seeds A..B")
    return range(int(first), int(last) + 1)


def run_batch(seeds: range, jobs: int, report: Path) -> bool:
    """Runs the seeds that the report lacks, prints a summary of these seeds, and returns whether all of them passed."""
    lines = {line["seed"]: line for line in read_report(report) if line["seed"] in seeds}
    missing = [seed for seed in seeds if seed not in lines]
    with report.open("a", encoding="utf-8") as file:
        if report.stat().st_size and not report.read_bytes().endswith(b"\n"):
            file.write("\n")
        for line, events in run_in_workers(partial(_run_one, commit=_commit()), missing, jobs):
            lines[line["seed"]] = line
            file.write(json.dumps(line) + "\n")
            file.flush()
            if not line["good"]:
                kept = _keep_trace(report, line, events)
                sys.stdout.write(f"seed {line['seed']}: BAD, {line['violations'][:1]}, see {kept}\n")
                sys.stdout.flush()
    sys.stdout.write(summary(list(lines.values())))
    return all(line["good"] for line in lines.values())


def read_report(report: Path) -> list[Line]:
    """Returns the complete lines, without a partial line left by an interrupted run."""
    found: list[Line] = []
    for text in report.read_text(encoding="utf-8").splitlines() if report.exists() else []:
        try:
            found.append(json.loads(text))
        except json.JSONDecodeError:
            continue
    return found


def _commit() -> str:
    """Returns the commit of the working tree, with a + if it has changes."""
    done = subprocess.run(
        ["git", "describe", "--always", "--abbrev=10", "--exclude=*", "--dirty=+"],
        cwd=Path(__file__).parent, capture_output=True, text=True, check=False,
    )  # fmt: skip
    return done.stdout.strip() or "unknown"


def _keep_trace(report: Path, line: Line, events: list[str]) -> Path:
    directory = report.with_name(report.name + ".traces")
    directory.mkdir(exist_ok=True)
    path = directory / f"{line['seed']}.txt"
    path.write_text("\n".join([*events, *line["violations"]]) + "\n", encoding="utf-8")
    return path


def run_in_workers[Item, Outcome](
    function: Callable[[Item], Outcome], items: Iterable[Item], jobs: int
) -> Iterator[Outcome]:
    """Yields the function's result for each item, in any order. Takes an item only shortly before it runs."""
    context = multiprocessing.get_context("spawn")
    with ProcessPoolExecutor(jobs, context, _prepare, max_tasks_per_child=SEEDS_A_PROCESS) as pool:
        waiting: set[Future[Outcome]] = set()
        for item in items:
            waiting.add(pool.submit(function, item))
            if len(waiting) > jobs:
                done, waiting = wait(waiting, return_when=FIRST_COMPLETED)
                yield from (each.result() for each in done)
        yield from (each.result() for each in waiting)


def _prepare() -> None:
    logging.disable(logging.CRITICAL)
    # Imported objects stay, and the objects of a run are freed together at its end.
    gc.freeze()
    gc.set_threshold(100_000, 50, 50)


def _run_one(seed: int, commit: str) -> tuple[Line, list[str]]:
    events: list[str] = []
    wall_s, cpu_s = time.monotonic(), time.process_time()
    world = new_world(seed, log=events.append)
    try:
        result = world.run()
    except Exception:
        result = Result(seed, "", 0.0, 0, [f"the simulator fails: {traceback.format_exc()}"], world.counts)
    line = _line(result)
    line.update(
        commit=commit, wall_s=round(time.monotonic() - wall_s, 2), cpu_s=round(time.process_time() - cpu_s, 2)
    )  # fmt: skip
    return line, [] if result.is_good else events


def _line(result: Result) -> Line:
    counts = result.counts
    return {
        "seed": result.seed,
        "good": result.is_good,
        "meets_floor": result.meets_floor(),
        "violations": result.violations[:20],
        "trace": result.trace,
        "nodes": result.nodes,
        **{field: counts[name] for field, name in COUNTED.items()},
        "kinds": {kind: counts[kind] for kind in sorted(set(ALL)) if counts[kind]},
        "virtual_s": round(result.virtual_s, 1),
        "steps": result.steps,
    }


def summary(lines: list[Line]) -> str:
    """Summarizes the report; only successful runs count."""
    good = [line for line in lines if line["good"]]
    counted = [line for line in good if line["meets_floor"]]
    lone = sum(line["nodes"] == 1 for line in good if not line["meets_floor"])
    totals = {field: sum(line.get(field, 0) for line in good) for field in COUNTED}
    kinds: Counter[str] = Counter()
    for line in good:
        kinds.update(line["kinds"])
    text = [
        f"{len(lines)} seeds, {len(lines) - len(good)} bad; {len(counted)} have enough writes, faults and leader"
        f" changes to count, {len(good) - len(counted)} have not, {lone} of them with one node",
        f"commits: {', '.join(sorted({line['commit'] for line in lines}))}",
        f"virtual hours: {sum(line['virtual_s'] for line in good) / 3600:.1f};"
        f" processor hours: {sum(line['cpu_s'] for line in lines) / 3600:.1f}",
        ", ".join(f"{field} {count}" for field, count in totals.items()),
        ", ".join(f"{kind} {count}" for kind, count in kinds.most_common()),
        *(f"least {field} that counts: {min(line[field] for line in counted)}"
          for field in ("acknowledged", "faults", "leader_changes") if counted),
        *(f"bad: {line['seed']}: {line['violations'][:1]}" for line in lines if not line["good"]),
    ]  # fmt: skip
    return "\n".join(text) + "\n"
