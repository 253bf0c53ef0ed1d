"""Stores benchmark results by row: a JSON file holds every round, and the published tables are generated from it.

Rows may be measured at different times; each keeps its date and its conditions. A row measured again replaces the old.
"""

from __future__ import annotations

import json
import os
import platform
import statistics
import subprocess
import sys
import sysconfig
import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from tests.support.kafka_peer import VERSION

DATA = Path(__file__).with_name("results.json")


@dataclass(frozen=True)
class Conditions:
    date: str
    commit: str
    rounds: int
    scale: float
    python: str
    kafka: str
    cores: int
    load: float
    """The machine's load average in the minute before the run."""

    @classmethod
    def now(cls, rounds: int, scale: float) -> Conditions:
        return cls(
            date=time.strftime("%Y-%m-%d %H:%M", time.gmtime()),
            commit=commit(),
            rounds=rounds,
            scale=scale,
            python=python_build(),
            kafka=VERSION,
            cores=os.cpu_count() or 1,
            load=round(os.getloadavg()[0], 1),
        )


def server_title(server: str, measured: Iterable[Mapping[str, object]]) -> str:
    """Names a server. Apache Kafka gets the versions with which these were measured."""
    if server == "barnabas":
        return "Barnabas"
    return f"Apache Kafka {' and '.join(sorted({str(each['kafka']) for each in measured}))}"


def python_build() -> str:
    """Distributions and Docker's images build Python with profile-guided optimization. Builds from source mostly lack
    it, and are slower."""
    flags = " ".join(str(sysconfig.get_config_var(name)) for name in ("CONFIG_ARGS", "PY_CFLAGS_NODIST"))
    origin = f" of {platform.freedesktop_os_release()['ID'].title()}" if sys.base_prefix == "/usr" else ""
    return platform.python_version() + (
        origin or (" with PGO" if "--enable-optimizations" in flags else " without PGO")
    )


def describe_conditions(measured: Sequence[Conditions]) -> str:
    def listed(values: Iterable[object]) -> str:
        return " and ".join(sorted(set(map(str, values))))

    rounds = listed(each.rounds for each in measured)
    lowest, highest = min(each.load for each in measured), max(each.load for each in measured)
    return (
        f"Measured on {listed(each.date[:10] for each in measured)} "
        f"at commit {listed(each.commit for each in measured)}, "
        f"with Python {listed(each.python for each in measured)} on {listed(each.cores for each in measured)} cores: "
        f"{rounds} {'round' if rounds == '1' else 'rounds'}. The load average before the run was "
        f"{lowest if lowest == highest else f'{lowest} to {highest}'}."
    )


def commit() -> str:
    """Adds -dirty if any file other than the generated results differs from the commit."""

    def git(*words: str) -> str:
        done = subprocess.run(["git", *words], capture_output=True, text=True, cwd=DATA.parent, check=False)
        return done.stdout.strip()

    written = (
        "bench/*.json",
        "bench/*.md",
        "README.md",
        "docs/reference/performance.md",
        "docs/run/limits.md",
        "docs/run/distance.md",
    )
    changed = git("status", "--porcelain", "--untracked-files=no", *(f":!/{pattern}" for pattern in written))
    return (git("describe", "--always") or "unknown") + ("-dirty" if changed else "")


Rounds = Mapping[str, Sequence[float]]
"""Figure to its values, round by round."""


class Results:
    """By row: its conditions, and server to figure to values."""

    def __init__(self, path: Path = DATA) -> None:
        self._path = path
        self._rows = json.loads(path.read_text()) if path.exists() else {}

    def __contains__(self, row: str) -> bool:
        return row in self._rows

    def is_current(self, row: str, rounds: int, scale: float) -> bool:
        """Whether the row was measured at this commit, with so many rounds of so much data."""
        known = self._rows.get(row)
        return (
            known is not None and known["commit"] == commit() and known["rounds"] >= rounds and known["scale"] >= scale
        )

    def conditions(self, row: str) -> Conditions:
        return Conditions(**{key: value for key, value in self._rows[row].items() if key != "measured"})

    def measured(self, row: str) -> Mapping[str, Rounds]:
        return dict(self._rows[row]["measured"])

    def figures(self, row: str, server: str) -> list[str]:
        return list(self._rows[row]["measured"][server])

    def rounds(self, row: str, server: str, figure: str) -> list[float]:
        return list(self._rows[row]["measured"][server][figure])

    def median(self, row: str, server: str, figure: str) -> float:
        return statistics.median(self.rounds(row, server, figure))

    def put(self, row: str, conditions: Conditions, measured: Mapping[str, Rounds]) -> None:
        self._rows[row] = {**asdict(conditions), "measured": measured}

    def save(self) -> None:
        lines = (f" {json.dumps({row: each}, ensure_ascii=False)[1:-1]}" for row, each in self._rows.items())
        self._path.write_text("{\n" + ",\n".join(lines) + "\n}\n")


def median_and_spread(values: Sequence[float]) -> str:
    return f"{three_digits(statistics.median(values))} ({three_digits(min(values))}–{three_digits(max(values))})"


def three_digits(value: float) -> str:
    """Returns three significant digits, without an exponent for large values."""
    text = f"{value:.3g}"
    return f"{float(text):,.0f}" if "e+" in text else text
