"""Chooses the topics or groups that get their own time series. Does no I/O."""

from __future__ import annotations

import math
from collections.abc import Generator, Mapping
from heapq import heappush, heappushpop
from typing import Final, NamedTuple

from broker.series.history import Names
from broker.series.period_values import EMPTY_ROW, OTHERS, Row, Table, TableRules, hash_name

DECAY: Final = 0.998
"""The factor by which the activity score of each topic or group shrinks at each sample.

The topics or groups with the highest scores get their own time series. A score halves in six hours, so a topic or group
keeps its series for a while after it becomes idle.
"""
REPLACEMENT_FACTOR: Final = 2
"""To displace a topic or group that has a time series, a candidate needs an activity score this many times as high.

Only a limited number of topics and groups get their own time series. Without this margin, two topics with similar
activity would keep displacing each other, and both series would have gaps.
"""
NAME_CHARACTERS_MAX: Final = 255


class Candidate(NamedTuple):
    row: Row
    activity: float
    topics: frozenset[str] = frozenset()
    """The topics that the group reads. Empty if the candidate is a topic."""
    is_preferred: bool = False
    """Whether the candidate comes before all others in this sample, whatever its score."""


class RowSelector:
    def __init__(self, rules: TableRules) -> None:
        self._rules = rules
        self._scores: dict[str, float] = {}
        self._ids: dict[str, int] = {}
        """Maps topic or group names to row ids. It has only the topics or groups that got their own time series in the
        last `select` call.
        """

    def select(self, candidates: Mapping[str, Candidate]) -> Generator[None, None, tuple[Table, Names]]:
        scores = {}
        best: list[tuple[float, bool, str]] = []
        for name, each in candidates.items():
            score = scores[name] = self._scores.get(name, 0.0) * DECAY + each.activity
            if len(name) <= NAME_CHARACTERS_MAX:
                has_series = name in self._ids
                push = heappush if len(best) < self._rules.rows_max else heappushpop
                rank = score * REPLACEMENT_FACTOR if has_series else score
                push(best, (math.inf if each.is_preferred else rank, has_series, name))
            yield
        self._scores = scores
        self._ids = {name: self._ids.get(name) or hash_name(name) for *_, name in best}
        rows: dict[int, Row] = {}
        for name, each in candidates.items():
            if name in self._ids:
                rows[self._ids[name]] = each.row
            else:
                rows[OTHERS] = self._rules.add(rows.get(OTHERS, EMPTY_ROW), each.row)
            yield
        return Table.pack(rows, self._rules), {name: candidates[name].topics for name in self._ids}
