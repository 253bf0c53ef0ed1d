"""Formats the figures of rows as a table, for the terminal and for RESULTS.md."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from statistics import median
from typing import Final

from bench.comparison import BARNABAS, KAFKA, PREVIOUS, WITHHELD
from bench.pages import FURTHER_RESULTS, NOT_MEASURED, Section, wrap
from bench.results import Results, Rounds, describe_conditions, median_and_spread, three_digits
from bench.synced_writes.rows import ROWS

DATA: Final = Path(__file__).parents[1] / "synced_writes_rows.json"
SECTION: Final = "synced writes by load"
PUBLISHED_PEERS: Final = [PREVIOUS, KAFKA]


def format_header(servers: Iterable[str]) -> str:
    peers = [each for each in servers if each != BARNABAS]
    columns = [BARNABAS, *peers, *(f"{BARNABAS} / {peer}" for peer in peers)]
    return f"| load | figure | {' | '.join(columns)} |\n|---|---|{'---:|' * len(columns)}"


def format_row(title: str, measured: Mapping[str, Rounds]) -> str:
    """Returns a line for each figure, with each server's median and range, and the ratios of the medians."""
    peers = [rounds for server, rounds in measured.items() if server != BARNABAS]
    lines = []
    for figure, ours in measured[BARNABAS].items():
        cells = [title, figure, _format_values(ours)]
        cells += [_format_values(peer[figure]) for peer in peers]
        cells += [_format_ratio(median(ours), median(peer[figure])) for peer in peers]
        lines.append(f"| {' | '.join(cells)} |")
        title = ""
    return "\n".join(lines)


def _format_values(values: Sequence[float]) -> str:
    return median_and_spread(values) if len(values) > 1 else three_digits(values[0])


def _format_ratio(ours: float, theirs: float) -> str:
    return three_digits(ours / theirs) if theirs else WITHHELD


def section(results: Results) -> Section:
    titles = [row.title for row in ROWS if row.title in results]
    if not titles:
        return Section(FURTHER_RESULTS, SECTION, NOT_MEASURED)
    lines = [format_header(PUBLISHED_PEERS)]
    lines += [format_row(title, results.measured(title)) for title in titles]
    conditions = describe_conditions([results.conditions(title) for title in titles])
    return Section(FURTHER_RESULTS, SECTION, "\n".join(lines) + "\n\n" + wrap(conditions))
