"""Answers `ReadSeries` requests from the time series in memory. A response has only the topics and groups that the
caller may describe. Does no I/O."""

from __future__ import annotations

import math
from array import array
from collections.abc import Callable, Collection, Generator, Iterator, Mapping
from itertools import compress

from broker.series.activity import read_activity
from broker.series.history import TIMING_TOLERANCE, Names, SeriesHistory
from broker.series.period_values import GROUP_RULES, OTHERS, TOPIC_RULES, PeriodValues, Table, hash_name
from protocol.acls import CLUSTER_NAME, ResourceType
from protocol.extensions.series_call import POINTS_KEPT, GroupValues, ReadSeries, SeriesPoint, SeriesReply, TopicValues
from protocol.internal_topics import INTERNAL_TOPICS

type MayDescribe = Callable[[ResourceType, str | None], bool]
"""Checks whether the caller may describe a resource. A name of None asks about all resources of the type."""


class _RowFilter:
    """Selects the topics or groups that a query asks for, and that the caller is authorized to see.

    The time series have one table per period. The selection is reused while consecutive tables list the same topics or
    groups.
    """

    def __init__(self, resource: ResourceType, name: str | None, may_describe: MayDescribe) -> None:
        self._resource = resource
        self._name = name
        self._may_describe = may_describe
        self._takes_others = name is None and may_describe(resource, None) and may_describe(ResourceType.TOPIC, None)
        self._known: set[int] = set()
        self._index_by_id: dict[int, int] = {}
        self._applied: tuple[bytes, set[int]] | None = None
        self._withheld_until: dict[int, float] = {}
        """For each group with hidden data, the last minute whose data is hidden from the caller. Keyed by row id.

        A group's lag includes every topic that the group reads. So if the group has read a topic that the caller may
        not describe, the lag is hidden up to the time when the group stopped reading that topic. The value is infinity
        if the group still reads such a topic.
        """
        self.partly_withheld: set[str] = set()
        self.names: list[str] = []
        self.is_denied = name is not None and not may_describe(resource, name)

    def authorize(
        self, names: Names, former_topics: Mapping[str, Mapping[str, int]], unlisted: Collection[str] = ()
    ) -> Iterator[None]:
        for name, topics in names.items():
            self._known.add(row_id := hash_name(name))
            is_wanted = name not in unlisted if self._name is None else name == self._name
            if is_wanted and self._may_describe(self._resource, name):
                needed: Collection[str | None] = (None,) if topics is None else topics
                former = former_topics.get(name, {})
                denied = [each for each in needed if not self._may_describe(ResourceType.TOPIC, each)]
                if denied:
                    self._withheld_until[row_id] = max(former.get(each or "", math.inf) for each in denied)
                if all(each in former for each in denied):
                    self._index_by_id[row_id] = len(self.names)
                    self.names.append(name)
                else:
                    self.is_denied = self._name is not None
            yield

    def apply(self, table: Table, first_minute: int) -> None:
        withheld = {each for each, until in self._withheld_until.items() if first_minute <= until}
        if self._applied == (table.packed_ids, withheld):
            return
        self._applied, ids = (table.packed_ids, withheld), table.read_ids()
        self.is_named = [each in self._index_by_id and each not in withheld for each in ids]
        self.indexes = [self._index_by_id[each] for each in compress(ids, self.is_named)]
        withheld_here = withheld.intersection(ids)
        self.withholds_rows = bool(withheld_here)
        self.partly_withheld |= {
            self.names[self._index_by_id[each]] for each in withheld_here & self._index_by_id.keys()
        }
        self.is_other = [self._takes_others and each not in self._known for each in ids]
        self.is_selected = list(map(max, self.is_named, self.is_other, strict=False))
        if self._name is None:
            self.has_reached_limit = not self._known.issuperset(ids)
        else:
            may_be_unnamed = OTHERS in ids or hash_name(self._name) in ids
            self.has_reached_limit = may_be_unnamed and not (self.indexes or self.is_denied or self.withholds_rows)
        self.lacks_rows = (self.has_reached_limit and not self._takes_others) or self.withholds_rows


def read_series(
    history: SeriesHistory, call: ReadSeries, may_describe: MayDescribe, now_ms: int
) -> Generator[None, None, SeriesReply]:
    catalog, open_minute = history.catalog, history.open_minute
    newest = (open_minute - 1) // call.resolution
    numbers = range(newest + 1 - min(call.count, POINTS_KEPT[call.resolution]), newest + 1)
    periods = [history.find(call.resolution, each) for each in numbers]
    step_ms = history.interval_ms * call.resolution
    reply = SeriesReply(
        step_ms=step_ms,
        newest=newest,
        next_sample_in_ms=max(0, min((open_minute + 1) * history.interval_ms - now_ms, history.interval_ms)),
        recorded_samples=max((open_minute + 1 - (each.number + 1) * each.resolution for each in history), default=0),
        intact_since_ms=now_ms if history.is_loading else catalog.intact_since_ms,
        is_loading=history.is_loading,
        starts_ms=[each for each in catalog.starts_ms if each >= numbers.start * step_ms],
    )
    if call.activity_of:
        allowed = [name for name in call.activity_of if may_describe(ResourceType.TOPIC, name)]
        reply.activity = yield from read_activity(history, call, allowed, now_ms)
        return reply
    topics = _RowFilter(ResourceType.TOPIC, call.name, may_describe) if call.with_topics else None
    groups = _RowFilter(ResourceType.GROUP, call.name, may_describe) if call.with_groups else None
    if topics:
        yield from topics.authorize(catalog.topics, {}, unlisted=INTERNAL_TOPICS)
    if groups:
        yield from groups.authorize(catalog.groups, catalog.former_topics)
        reply.groups = groups.names
    filters = [each for each in (topics, groups) if each]
    with_node = call.with_node and may_describe(ResourceType.CLUSTER, CLUSTER_NAME)
    reply.is_denied = with_node != call.with_node or any(each.is_denied for each in filters)
    for period in filter(None, periods):
        point = _describe_time(period, open_minute, history.interval_ms / 1000)
        if topics:
            point.topics = _sum_topics(period, topics)
            point.lacks_topics = topics.lacks_rows
        if groups:
            point.groups = _list_groups(period, groups)
            point.lacks_groups = groups.lacks_rows or period.lacks_groups
            reply.withholds_groups |= groups.withholds_rows
        point.node = period.node if with_node else None
        reply.has_reached_limit |= any(each.has_reached_limit for each in filters)
        reply.points.append(point)
        yield
    reply.partly_withheld_groups = sorted(groups.partly_withheld) if groups else []
    return reply


def _describe_time(period: PeriodValues, open_minute: int, interval_s: float) -> SeriesPoint:
    first = period.number * period.resolution
    end = min(first + period.resolution, open_minute)
    length_s = (end - first) * interval_s
    is_complete = abs(period.counted_s - length_s) <= TIMING_TOLERANCE * interval_s
    return SeriesPoint(
        number=period.number,
        # Another broker has taken over the rest of a short point, so its rate must not be scaled up.
        duration_s=length_s if is_complete else max(length_s, period.counted_s),
        is_complete=is_complete,
        has_sizes=period.sizes_minute == end - 1,
        brokers=period.brokers,
        fenced_brokers=period.fenced_brokers,
    )


def _sum_topics(period: PeriodValues, rows: _RowFilter) -> TopicValues | None:
    rows.apply(period.topics, period.number * period.resolution)
    if not any(rows.is_selected):
        return None
    return TopicValues(*(sum(compress(each, rows.is_selected)) for each in period.topics.read_columns(TOPIC_RULES)))


def _list_groups(period: PeriodValues, rows: _RowFilter) -> GroupValues | None:
    rows.apply(period.groups, period.number * period.resolution)
    if not any(rows.is_selected):
        return None
    lags, waits, lag_flags, wait_flags = period.groups.read_columns(GROUP_RULES)
    named = list(compress(lags, rows.is_named))
    return GroupValues(
        indexes=array("H", compress(rows.indexes, named)).tobytes(),
        lags=array("f", filter(None, named)).tobytes(),
        lower_bounds=array("H", compress(rows.indexes, compress(lag_flags, rows.is_named))).tobytes(),
        # Without names, nothing shows whether another coordinator reports the same groups.
        other_lag=0.0 if period.lacks_groups else sum(compress(lags, rows.is_other)),
        waited_s=max(compress(waits, rows.is_selected)),
        is_lag_lower_bound=any(compress(lag_flags, rows.is_selected)),
        is_wait_lower_bound=any(compress(wait_flags, rows.is_selected)),
    )
