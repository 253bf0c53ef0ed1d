"""Stores the measured operations, and generates their sections of the manual."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path
from typing import Final

from bench.comparison import BARNABAS, KAFKA, ByServer, Comparison, compare
from bench.operations.scenarios import SCENARIOS, Rows
from bench.pages import NOT_MEASURED, PERFORMANCE, ROOT, Section, wrap
from bench.results import Conditions, Results, describe_conditions, median_and_spread, server_title

DATA: Final = Path("bench/operations.json")
"""Relative to the repository's root."""


class _Operation(Comparison):
    """A round lasts seconds and depends on the disk, so its noise is rarely within the limit of other benchmarks."""

    @property
    def is_publishable(self) -> bool:
        """Also true if the noise leaves no doubt which server is faster."""
        return super().is_publishable or abs(self.ratio.value - 1) > self.ratio.value * self.noise


def compare_with_kafka(rounds: ByServer) -> Comparison:
    return _Operation(*compare(rounds, KAFKA))


def publish(scenario: str, conditions: Conditions, rows: Rows, root: Path = ROOT) -> None:
    results = Results(root / DATA)
    servers = next(iter(rows.values()))
    results.put(scenario, conditions, {server: {row: rows[row][server] for row in rows} for server in servers})
    results.save()
    for section in sections(results):
        section.write(root)


def sections(results: Results) -> list[Section]:
    measured = [name for name in SCENARIOS if name in results]
    rows: dict[str, ByServer] = {
        row: {server: rounds[row] for server, rounds in results.measured(name).items()}
        for name in measured
        for row in results.figures(name, BARNABAS)
    }
    table = conditions = NOT_MEASURED
    if measured:
        each = [results.conditions(name) for name in measured]
        table, conditions = _format_table(rows, server_title(KAFKA, map(asdict, each))), describe_conditions(each)
    return [
        Section(PERFORMANCE, "operations", table, conditions),
        Section(PERFORMANCE, "slower operations", wrap(_describe_slower(rows, len(measured) == len(SCENARIOS)))),
    ]


def _format_table(rows: dict[str, ByServer], kafka_title: str) -> str:
    lines = [f"| | unit | Barnabas | {kafka_title} | ratio |", "|---|---|---:|---:|---:|"]
    for row, rounds in rows.items():
        ours, theirs = median_and_spread(rounds[BARNABAS]), median_and_spread(rounds[KAFKA])
        lines.append(f"| {row} | s | {ours} | {theirs} | {compare_with_kafka(rounds).format()} |")
    if not all(compare_with_kafka(rounds).is_publishable for rounds in rows.values()):
        lines += ["", "A dash means that the rounds were too noisy to tell which is faster."]
    return "\n".join(lines)


def _describe_slower(rows: dict[str, ByServer], is_complete: bool) -> str:
    """Also names a row that is too noisy for a ratio, so that noise cannot hide it."""
    slower = [row for row, rounds in rows.items() if compare(rounds, KAFKA).ratio.value > 1]
    sentences = [f"Apache Kafka took less time to {'; '.join(slower)}."] if slower else []
    unclear = [row for row, rounds in rows.items() if not (row in slower or compare_with_kafka(rounds).is_publishable)]
    if unclear:
        sentences.append(f"Within the noise, Apache Kafka was as fast to {'; '.join(unclear)}.")
    if not is_complete:
        sentences.append("Apache Kafka may also be faster at operations that have not been measured.")
    return " ".join(sentences) or "Apache Kafka was faster at none of the [operations](#operations)."
