"""Sums up the time series of some topics: how many records each got, and when it was last written and read. No I/O.

One pass over the history serves all topics of a call. Sending each topic's points instead would cost a pass and
thousands of points per topic.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Generator, Iterator, Mapping, Sequence

from broker.series.history import SeriesHistory
from broker.series.period_values import OTHERS, TOPIC_RULES, PeriodValues, hash_name
from protocol.extensions.series_call import MINUTES, POINTS_KEPT, QUARTERS, ActivityReply, ReadSeries, TopicActivity


def read_activity(
    history: SeriesHistory, call: ReadSeries, topics: Collection[str], now_ms: int
) -> Generator[None, None, ActivityReply]:
    """Returns the activity of the `topics` in the time that the call's resolution and count cover, and since then."""
    minutes = min(call.count, POINTS_KEPT[call.resolution]) * call.resolution
    is_loading = history.is_loading and history.has_earlier_file
    found = {name: TopicActivity(is_partial=is_loading) for name in topics}
    ids = {name: hash_name(name) for name in topics}
    packed_ids = None
    for period in _list_periods(history, minutes):
        if period.topics.packed_ids != packed_ids:
            packed_ids, row_ids = period.topics.packed_ids, period.topics.read_ids()
            rows = _find_rows(row_ids, ids)
            has_others = OTHERS in row_ids[:1]
            unlisted = found.keys() - rows.keys()
        end_ms = (period.number + 1) * period.resolution * history.interval_ms
        records, _, bytes_read, _ = period.topics.read_columns(TOPIC_RULES)
        for name, row in rows.items():
            _add(found[name], records[row], bytes_read[row], end_ms)
        if has_others and (records[0] or bytes_read[0]):
            while unlisted:
                found[unlisted.pop()].is_partial = True
        yield
    for name, activity in found.items():
        values = history.read_unsampled(name)
        _add(activity, values.records_written, values.bytes_read, now_ms)
    catalog = history.catalog
    since_ms = max(now_ms - minutes * history.interval_ms, catalog.intact_since_ms, *catalog.starts_ms[:1])
    return ActivityReply(now_ms=now_ms, since_ms=since_ms, topics=found, is_loading=is_loading)


def _list_periods(history: SeriesHistory, minutes: int) -> Iterator[PeriodValues]:
    """Yields the periods of the last `minutes`, oldest first, each at the finest resolution that is still kept."""
    first = history.open_minute - minutes
    first_fine = max(first, history.open_minute - POINTS_KEPT[MINUTES])
    quarters = range(0)
    if first < first_fine:
        quarters = range(first // QUARTERS, first_fine // QUARTERS + 1)
        first_fine = quarters.stop * QUARTERS
    # The open minute has a period if the broker has restarted within it.
    for resolution, numbers in ((QUARTERS, quarters), (MINUTES, range(first_fine, history.open_minute + 1))):
        yield from filter(None, (history.find(resolution, number) for number in numbers))


def _find_rows(sorted_ids: Sequence[int], wanted: Mapping[str, int]) -> dict[str, int]:
    rows = {name: bisect_left(sorted_ids, row_id) for name, row_id in wanted.items()}
    return {name: row for name, row in rows.items() if row < len(sorted_ids) and sorted_ids[row] == wanted[name]}


def _add(activity: TopicActivity, records: float, bytes_read: float, at_ms: int) -> None:
    if records > 0:
        activity.records_written += round(records)
        activity.last_written_ms = at_ms
    if bytes_read > 0:
        activity.last_read_ms = at_ms
