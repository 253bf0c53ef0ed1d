"""Keeps the data for the live charts: the results of the console's polls of the cluster in the last few minutes. This
module does no I/O.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from admin.diagnosis.rates import OffsetSample, Rates, list_ends
from admin.diagnosis.snapshot import Topic
from admin.series import Value
from protocol.ids import TopicPartition

SHOWN_S: Final = 300.0
POINTS_MAX: Final = 160


class Figures(NamedTuple):
    """A compact map from topic or group names to their rates or lags, for one poll of the cluster.

    `values` is an array of 4-byte floats, and `places` maps each name to its index in that array. To save memory,
    consecutive polls share one `places` dictionary as long as the names stay the same.
    """

    places: Mapping[str, int]
    values: Sequence[float]

    def of(self, name: str) -> float | None:
        place = self.places.get(name)
        return None if place is None else self.values[place]


class Point(NamedTuple):
    at_s: float
    records_per_s: float
    lag: int
    size: int | None
    """The total size of the topics in bytes. None if the brokers do not report sizes."""
    topic_rates: Figures
    group_lags: Figures
    partial_lags: Mapping[str, int]
    """The groups whose lag is unknown in some partition, each with the number of partitions in which it is known."""
    lacks_ends: tuple[int, ...] = ()
    """The brokers whose end offsets are missing from the poll."""
    lacks_groups: tuple[int, ...] = ()
    """The brokers whose groups are missing from the poll."""
    uncounted_ends: Mapping[str, int | None] = {}
    """For each group in `partial_lags`, the result of `sum_uncounted_ends`."""

    def qualify(self, number: float | None, source: str, name: str | None) -> Value | None:
        """Wraps a number from this poll in a `Value`, which also says whether the number is based on incomplete data.
        Returns None if `number` is None.

        `source` and `name` say what the number describes. For example, they are "groups" and "billing" for the lag of
        the group `billing`. For a total over all topics or groups, `name` is None.
        """
        if source == "groups" and name is not None:
            return None if number is None else Value(number, name in self.partial_lags)
        missing = tuple(sorted({*self.lacks_ends, *self.lacks_groups})) if source == "groups" else self.lacks_ends
        is_partial = bool(missing or (source == "groups" and self.partial_lags))
        return None if number is None or (missing and not number) else Value(number, is_partial, missing)


def append_sample(
    points: Sequence[Point],
    at_s: float,
    rates: Rates,
    size: int | None,
    sample: OffsetSample | None = None,
    topics: Iterable[Topic] = (),
) -> tuple[Point, ...]:
    """Returns `points` plus a new chart point for the poll at the time `at_s`.

    Points that are too old are dropped.
    """
    last = points[-1] if points else None
    partial = {
        each.group: len(sample.positions[each.group].keys() & sample.ends.keys()) if sample else 0
        for each in rates.groups
        if not each.lag_is_whole
    }
    ends = list_ends(sample, topics) if sample and partial else {}
    uncounted = {group: sum_uncounted_ends(sample, ends, group) for group in partial} if sample else {}
    new = Point(
        at_s,
        rates.records_per_s,
        sum(each.lag for each in rates.groups),
        size,
        _figures({each.topic: each.records_per_s for each in rates.topics}, last.topic_rates if last else None),
        _figures({each.group: each.lag for each in rates.groups}, last.group_lags if last else None),
        last.partial_lags if last and last.partial_lags == partial else partial,
        tuple(sorted(sample.lacks_ends)) if sample else (),
        tuple(sorted(sample.lacks_groups)) if sample else (),
        last.uncounted_ends if last and last.uncounted_ends == uncounted else uncounted,
    )
    return (*(each for each in points[1 - POINTS_MAX :] if 0 < at_s - each.at_s <= SHOWN_S), new)


def sum_uncounted_ends(sample: OffsetSample, ends: Mapping[str, Mapping[int, int | None]], group: str) -> int | None:
    """Returns the sum of the end offsets in the partitions where a group has no commit, or None if it is unknown.

    It rises when those partitions receive records. The sample's subscriptions leave out a job's own changelogs.
    """
    positions, subscribed = sample.positions[group], sample.subscriptions.get(group, ())
    if subscribed is None:
        return None
    total = 0
    for topic in {each.topic for each in positions}.union(subscribed):
        for number, end in ends.get(topic, {}).items():
            if end is None:
                return None
            if TopicPartition(topic, number) not in positions:
                total += end
    return total


def list_comparable_lags(points: Sequence[Point], group: str) -> list[tuple[float, float]]:
    """Returns a group's lag in the polls that knew it in as many partitions as the last one, as (seconds, lag)."""
    lags = [(each.at_s, each.group_lags.of(group)) for each in _select_comparable(points, group)]
    return [(at_s, lag) for at_s, lag in lags if lag is not None]


def is_rest_idle(points: Sequence[Point], group: str) -> bool:
    """Whether the partitions that `list_comparable_lags` leaves out are known to have received no records."""
    sums = {each.uncounted_ends.get(group) for each in _select_comparable(points, group)}
    return len(sums) == 1 and None not in sums


def _select_comparable(points: Sequence[Point], group: str) -> list[Point]:
    return [each for each in points if each.partial_lags.get(group) == points[-1].partial_lags.get(group)]


def _figures(values: Mapping[str, float], before: Figures | None) -> Figures:
    if before is not None and before.places.keys() == values.keys():
        places = before.places
    else:
        places = {name: place for place, name in enumerate(values)}
    return Figures(places, array("f", map(values.__getitem__, places)))
