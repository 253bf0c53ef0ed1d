"""Generates the sections of the manual and of bench/FLEET.md that show the scenarios' stored results."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import median
from typing import Final

from bench.comparison import BARNABAS, CONTROL, KAFKA, ByServer, compare, format_percent
from bench.fleet import figures
from bench.fleet.scenarios import SCENARIOS, STEPS
from bench.pages import FLEET, NOT_MEASURED, PERFORMANCE, ROOT, Section, wrap
from bench.results import Results, Rounds, describe_conditions, median_and_spread, server_title, three_digits

DATA: Final = ROOT / "bench/fleet.json"
LIMITS: Final = Path("docs/run/limits.md")
PLANNED_SHARE: Final = 2 / 3
"""Two nodes must be able to carry the load of three."""

_IN_MANUAL: Final = (figures.STEADY, figures.CORE)
_LOAD: Final = (figures.PARTITION_COUNT, figures.CONNECTIONS, figures.REQUESTS, figures.WRITTEN, figures.READ)
_TAILS: Final = (figures.WRITE_P99, figures.COMMIT_P99)
_SHOWN: Final = {
    figures.PARTITIONS: (
        *_LOAD,
        figures.CPU,
        figures.NODE_CPU,
        figures.CHILD_CPU,
        figures.WATCHER_CPU,
        figures.MEMORY,
        *_TAILS,
    ),
    figures.CORE: (
        *_LOAD,
        figures.CPU,
        figures.LOOP_CPU,
        figures.CLIENT_CPU,
        figures.MEMORY,
        *_TAILS,
    ),
}
"""`steady` has a table of its own, and the other scenarios show all their figures."""


def sections(results: Results) -> list[Section]:
    return [*(_section(results, name) for name in SCENARIOS), Section(LIMITS, "sizing", _describe_sizing(results))]


def by_server(columns: Mapping[str, Rounds], figure: str) -> ByServer:
    return {server: rounds[figure] for server, rounds in columns.items()}


def list_costs(columns: Mapping[str, Rounds]) -> dict[str, ByServer]:
    return {f"{name}, {figures.UNITS[name]}": by_server(columns, name) for name in figures.COSTS}


def table(columns: Mapping[str, Rounds], shown: Sequence[str] = ()) -> str:
    lines = [f"| | unit | {' | '.join(columns)} |", f"|---|---|{'---:|' * len(columns)}"]
    for name in shown or next(iter(columns.values())):
        lines.append(_format_line(name, [_format_cell(name, rounds[name]) for rounds in columns.values()]))
    return "\n".join(lines)


def _format_line(name: str, cells: Sequence[str]) -> str:
    return f"| {name} | {figures.UNITS.get(name, '')} | {' | '.join(cells)} |"


def _format_cell(name: str, values: Sequence[float]) -> str:
    """The load is a condition, and a count that never varies needs no range either."""
    is_plain = name in _LOAD or (name not in figures.UNITS and min(values) == max(values))
    return three_digits(median(values)) if is_plain else median_and_spread(values)


def _section(results: Results, scenario: str) -> Section:
    page, name = PERFORMANCE if scenario in _IN_MANUAL else FLEET, f"fleet, {scenario}"
    if scenario not in results:
        return Section(page, name, NOT_MEASURED)
    text, conditions = _describe_scenario(results, scenario), describe_conditions([results.conditions(scenario)])
    if scenario == figures.STEADY and CONTROL in (columns := results.measured(scenario)):
        spread = format_percent(compare(by_server(columns, figures.CPU), KAFKA).spread)
        conditions += (
            f" {len(columns)} servers ran at the same time. The control's spread was {spread} for the CPU time."
        )
    return (
        Section(page, name, f"{text}\n\n{wrap(conditions)}") if page == FLEET else Section(page, name, text, conditions)
    )


def _describe_scenario(results: Results, scenario: str) -> str:
    conditions, columns = results.conditions(scenario), results.measured(scenario)
    if scenario == figures.STEADY:
        parts = _describe_steady(columns, server_title(KAFKA, [{"kafka": conditions.kafka}]))
    else:
        titled = {"Barnabas" if name == BARNABAS else name: rounds for name, rounds in columns.items()}
        parts = [table(titled, _SHOWN.get(scenario, ()))]
    if scenario == figures.CORE:
        parts.append(wrap(_describe_steps(results)))
    elif scenario == figures.PARTITIONS:
        parts.append(_describe_backup(results))
    return "\n\n".join(parts)


def _describe_steady(columns: Mapping[str, Rounds], kafka_title: str) -> list[str]:
    lines = [f"| | unit | Barnabas | {kafka_title} | ratio |", "|---|---|---:|---:|---:|"]
    noisy = []
    for name in (*_LOAD, *figures.COSTS):
        cells = [_format_cell(name, columns[server][name]) for server in (BARNABAS, KAFKA)]
        comparison = None if name in _LOAD else compare(by_server(columns, name), KAFKA)
        if comparison is not None and not comparison.is_publishable:
            noisy.append(name)
            if name in figures.TAILS:
                continue
        lines.append(_format_line(name, [*cells, "" if comparison is None else comparison.format()]))
    notes = [wrap(f"These figures were too noisy to compare: {'; '.join(noisy)}.")] if noisy else []
    return ["\n".join(lines), *notes]


def _describe_backup(results: Results) -> str:
    columns = figures.WITH_BACKUP, figures.WITHOUT_BACKUP
    with_backup, without = (results.median(figures.PARTITIONS, each, figures.CPU) for each in columns)
    if with_backup <= without:
        return "The backup's CPU time is below the noise of this measurement."
    return f"By the difference of the medians, the backup takes {with_backup - without:.1f} % of a core."


def _find_step_of_one_core(results: Results) -> str | None:
    """Returns the largest step that was sustained with at most one core for all processes."""
    steps = results.measured(figures.CORE) if figures.CORE in results else {}
    return next((name for name in reversed(list(steps)) if median(steps[name][figures.CPU]) <= 100), None)


def _describe_steps(results: Results) -> str:
    step, sustained = _find_step_of_one_core(results), len(results.measured(figures.CORE))
    served = (
        f"**One core is enough for {_describe_share(results, step, 1)}**, which is the load of {step}."
        if step
        else "Even the first step takes more than one core."
    )
    if sustained == len(STEPS):
        return f"{served} No larger step was tried."
    return f"{served} Step {sustained + 1} was not sustained on this machine."


def _describe_sizing(results: Results) -> str:
    step = _find_step_of_one_core(results)
    if step is None:
        return NOT_MEASURED
    return wrap(f"On the measured machine, that is {_describe_share(results, step, PLANNED_SHARE)}.")


def _describe_share(results: Results, step: str, share: float) -> str:
    def format_figure(name: str, factor: float = share) -> str:
        return three_digits(float(f"{results.median(figures.CORE, step, name) * factor:.2g}"))

    # A node gets no further replicas when another one fails.
    return (
        f"{format_figure(figures.PARTITION_COUNT, 1)} partitions, {format_figure(figures.CONNECTIONS)} connections, "
        f"{format_figure(figures.REQUESTS)} requests per second, "
        f"{format_figure(figures.WRITTEN)} MB/s in and {format_figure(figures.READ)} MB/s out"
    )
