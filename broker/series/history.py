"""Holds a broker's time series in memory, together with the names of the topics and groups in these series. Also holds
the times at which the broker started.

This module does no I/O. The values for each minute or quarter-hour go into a ring buffer. The time determines the slot.
Suppose that the clock jumps to a wrong time, and is corrected five minutes later. Only the slots for those five wrong
minutes are overwritten, and the rest of the history survives. If a minute occurs twice because the clock was set back,
its counts are added up.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from itertools import chain
from typing import Final

import msgspec
from msgspec.structs import replace

from broker.series.period_values import PeriodValues, merge_periods
from protocol.extensions.series_call import GROUPS_MAX, POINTS_KEPT, TOPICS_MAX, TopicValues

STARTS_MAX: Final = 200
NAMES_PER_ROW: Final = 2
"""How many topic or group names the history keeps, as a multiple of the number that fits into one sample.

For example, if a sample holds at most 400 topics, the history keeps 800 topic names. The same goes for groups.

A sample holds only the most active topics, and these change over time. Old samples still refer to the topics that were
active then, so more names are needed than one sample has. Beyond the limit, the least recently used names are dropped.
Queries then count the values of a dropped name under `OTHERS`, the total of all unlisted topics or groups.
"""
TOPICS_PER_GROUP_MAX: Final = 64
TIMING_TOLERANCE: Final = 0.1
"""The fraction of the sampling interval by which a sample may be early or late."""

type Names = Mapping[str, frozenset[str] | None]
"""The topic or group names in the history. Each name maps to a set of topics. To see the name's time series, a user
needs the Describe permission on all of these topics.

The user also needs the Describe permission on the named group or topic itself.

- A group name maps to the topics that the group reads or used to read (see `Catalog.former_topics`). None stands for
  all topics.
- A topic name maps to an empty set.
"""


class Catalog(msgspec.Struct, frozen=True, array_like=True, tag=2):
    topics: Names = {}
    groups: Names = {}
    starts_ms: tuple[int, ...] = ()
    intact_since_ms: int = 0
    """The time from which the history is intact: none of the data recorded since then has been lost.

    If a starting broker finds its series file missing or damaged, it sets this field to its start time.
    """
    former_topics: Mapping[str, Mapping[str, int]] = {}
    """The topics that each group used to read, as {group: {topic: last minute}}.

    Up to that minute, the group's recorded lag may include the topic. So a user who may not describe the topic sees
    only the lag that was recorded after that minute. Catalogs written by 0.7.0 lack this field.
    """

    def merge(self, later: Catalog, last_minute: int) -> Catalog:
        """Returns a new catalog that has the topic and group names of both `self` and the `later` catalog.

        `last_minute` is the number of the last minute that `self` covers. Suppose that a group reads a topic according
        to `self`, but not according to `later`. The new catalog then lists the topic in `former_topics`, as read until
        `last_minute`.
        """
        groups = _merge_names(self.groups, later.groups, NAMES_PER_ROW * GROUPS_MAX)
        former_topics = dict(self.former_topics)
        for name, topics in later.groups.items():
            known, now_former = former_topics.pop(name, {}), later.former_topics.get(name, {})
            if ever_read := groups.get(name):
                former = {each: known.get(each, last_minute) for each in ever_read.difference(topics or ())}
                former_topics[name] = former | {each: max(last_minute, at) for each, at in now_former.items()}
        return Catalog(
            _merge_names(self.topics, later.topics, NAMES_PER_ROW * TOPICS_MAX),
            groups,
            (self.starts_ms + later.starts_ms)[-STARTS_MAX:],
            max(self.intact_since_ms, later.intact_since_ms),
            {name: each for name, each in former_topics.items() if each and name in groups},
        )


def _merge_names(earlier: Names, later: Names, limit: int) -> Names:
    """Merges two mappings of topic or group names. Keeps only the `limit` names that were used most recently."""
    merged = dict(earlier)
    for name, topics in later.items():
        known = merged.pop(name, topics)
        if known is not None and topics is not None and not topics <= known:
            known |= topics
        merged[name] = None if topics is None or len(known or ()) > TOPICS_PER_GROUP_MAX else known
    return dict(list(merged.items())[-limit:])


class SeriesHistory:
    def __init__(self, interval_ms: int) -> None:
        self.interval_ms = interval_ms
        """The time between two samples. It is one minute except in tests, so the code calls this interval a
        "minute".
        """
        self.catalog = Catalog()
        self.open_minute = 0
        """The number of the minute that is being counted now. The next sample completes that minute."""
        self.is_loading = False
        self.has_earlier_file = False
        """Whether the series file existed at the start. If not, loading adds nothing."""
        self.read_unsampled: Callable[[str], TopicValues] = lambda topic: TopicValues(0, 0, 0, 0)
        """Returns a topic's traffic since the last sample, once a recorder has started."""
        self._rings: dict[int, dict[int, PeriodValues]] = {each: {} for each in POINTS_KEPT}

    def __iter__(self) -> Iterator[PeriodValues]:
        return chain.from_iterable(each.values() for each in self._rings.values())

    def find(self, resolution: int, number: int) -> PeriodValues | None:
        period = self._rings[resolution].get(number % POINTS_KEPT[resolution])
        return period if period is not None and period.number == number else None

    def put(self, period: PeriodValues) -> PeriodValues:
        """Stores one period's values in that period's ring buffer slot. A period is a minute or a quarter-hour.
        Replaces the slot's old content, and returns the stored copy.
        """
        if (before := self.find(period.resolution, period.number - 1)) is not None:
            topics, groups = period.topics.share_ids(before.topics), period.groups.share_ids(before.groups)
            brokers = before.brokers if before.brokers == period.brokers else period.brokers
            period = replace(period, topics=topics, groups=groups, brokers=brokers)
        self._rings[period.resolution][period.number % POINTS_KEPT[period.resolution]] = period
        return period

    def add_names(self, later: Catalog) -> None:
        """Adds topic and group names to the catalog. Call this before adding the samples that use them."""
        # After the clock has stepped back, the newest minute is not the last one that was recorded.
        last_minute = max((each.number * each.resolution for each in self), default=0)
        self.catalog = self.catalog.merge(later, last_minute)

    def add_sample(self, sample: PeriodValues) -> list[PeriodValues]:
        """Adds a sample to the two periods that contain it: its minute and its quarter-hour. Returns the updated
        periods.

        A sample covers up to one minute.
        """
        return [self._merge(replace(sample, resolution=each, number=sample.number // each)) for each in POINTS_KEPT]

    def prepend(self, earlier: SeriesHistory) -> None:
        """Adds `earlier`, the history that was recorded before this broker started, to this history."""
        earlier.add_names(self.catalog)
        recent, self._rings, self.catalog = list(self), earlier._rings, earlier.catalog
        for period in recent:
            self._merge(period)

    def _merge(self, period: PeriodValues) -> PeriodValues:
        known = self.find(period.resolution, period.number)
        return self.put(period if known is None else merge_periods(known, period))
