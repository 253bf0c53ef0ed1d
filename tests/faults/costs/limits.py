"""Runs a measurement on two checkouts, and decides which amounts have grown too much."""

from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from tests.support.seeds import SEED

MARGIN_MIN = 0.2
SPREAD_FACTOR = 1.5
"""A few runs show only a part of the spread, so the margin is wider than they are apart."""
RUNS = 3


class Cost(NamedTuple):
    name: str
    previous: list[float]
    current: list[float]

    @property
    def spread(self):
        """How far the previous release differs from itself, as a fraction of its highest amount."""
        return 1 - min(self.previous) / max(self.previous) if max(self.previous) else 0

    @property
    def limit(self):
        return max(self.previous) * (1 + max(MARGIN_MIN, SPREAD_FACTOR * self.spread))

    @property
    def is_too_high(self):
        return min(self.current) > self.limit

    def __str__(self):
        previous, current = (" ".join(f"{each:,.0f}" for each in runs) for runs in (self.previous, self.current))
        return f"{self.name}: {current}; before {previous} (spread {self.spread:.1%}); limit {self.limit:,.0f}"


def compare(measure, previous, current, *, runs_min=1):
    """Returns the costs. `measure` takes a checkout and a seed, and runs on both checkouts at the same time.

    A spread can only raise a limit. So runs beyond `runs_min` happen only while some amount is above its limit.
    """
    results = []
    while True:
        with ThreadPoolExecutor() as threads:
            results.append(list(threads.map(measure, (previous, current), [SEED + len(results)] * 2)))
        costs = [
            Cost(name, [before[name] for before, _ in results], [after[name] for _, after in results])
            for name in results[0][0]
        ]
        if len(results) >= (max(RUNS, runs_min) if any(each.is_too_high for each in costs) else runs_min):
            return costs
