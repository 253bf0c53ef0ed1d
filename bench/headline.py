"""The rows of `bench.run` that README.md and docs/performance.md show, and the sections with their figures."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from bench.pages import Section, wrap
from bench.results import Results, server_title, three_digits

START: Final = "start, cold"
_TWELVE: Final = "1 KB, default producer, 12 partitions"
FIGURES: Final = (
    ("start of a node", START, "start", " ms"),
    ("memory of an idle node", START, "memory", " MB"),
    ("one record per request, 1 connection", "one record a request, 1 connection", "rate", "/s"),
    ("1 KB records, default producer, 1 partition: produce", "1 KB, default producer, 1 partition", "produce", " MB/s"),
    ("the same, 12 partitions: produce", _TWELVE, "produce", " MB/s"),
    ("the same, 12 partitions: consume", _TWELVE, "consume", " MB/s"),
    ("end to end at 1,000 records/s, `acks=all`: p99", "end to end at 1,000/s, acks=all", "p99", " ms"),
)
"""The title, the row, the figure and its unit."""
ROWS: Final = tuple(dict.fromkeys(row for _, row, _, _ in FIGURES))


def sections(results: Results) -> list[Section]:
    def cell(row: str, figure: str, unit: str, server: str) -> str:
        return three_digits(results.median(row, server, figure)) + unit

    def start_and_memory(server: str) -> tuple[str, str]:
        return cell(START, "start", " ms", server), cell(START, "memory", " MB", server)

    conditions = [results.conditions(row) for row in ROWS]
    kafka = server_title("kafka", ({"kafka": each.kafka} for each in conditions))
    lines = [f"| | Barnabas | {kafka} |", "|---|---:|---:|"]
    for title, row, figure, unit in FIGURES:
        lines.append(f"| {title} | {cell(row, figure, unit, 'barnabas')} | {cell(row, figure, unit, 'kafka')} |")
    loads, rounds = [each.load for each in conditions], [each.rounds for each in conditions]
    note = (
        f"These are medians of at least {min(rounds)} alternating rounds on {conditions[0].cores} cores, at load "
        f"averages of {min(loads)} to {max(loads)}. The benchmark itself causes about 2."
    )
    start, memory = start_and_memory("barnabas")
    claim = (
        f"It starts in {start} and idles at {memory} ({kafka}: {' and '.join(start_and_memory('kafka'))}). "
        "See [performance](docs/performance.md)."
    )
    return [
        Section(Path("README.md"), "start", wrap(claim)),
        Section(Path("docs/performance.md"), "clients", "\n".join(lines) + "\n\n" + wrap(note)),
    ]
