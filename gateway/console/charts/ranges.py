"""Parses a page's `range` URL parameter, which selects the time range for the charts. Pure."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from protocol.extensions.series_call import MINUTES, POINTS_KEPT, QUARTERS


class TimeRange(NamedTuple):
    resolution: int
    points: int
    """How many points of each time series to read, counted back from the newest."""
    window_ms: tuple[int, int] | None = None
    """The start and end time that the user has zoomed to, if any."""


class HistoryExtent(NamedTuple):
    """How far back the brokers' time series go, and where they end."""

    samples: int
    """How many sampling intervals the brokers' recorded time series cover."""
    end_ms: int
    interval_ms: int


LIVE: Final = "live"
ZOOMED: Final = "zoomed"
RANGES: Final = {
    "hour": TimeRange(MINUTES, 60),
    "day": TimeRange(MINUTES, POINTS_KEPT[MINUTES]),
    "week": TimeRange(QUARTERS, POINTS_KEPT[QUARTERS]),
}
SAMPLES_MIN: Final = 2
_WINDOW: Final = re.compile(r"([0-9]{1,14})-([0-9]{1,14})")
"""The start and the end of a zoomed range, in milliseconds since 1970."""


def choose_range(text: str, extent: HistoryExtent | None, *, has_live: bool) -> tuple[str, TimeRange | None]:
    """Parses the URL's `range` parameter, and returns the range's name and `TimeRange`.

    The `TimeRange` is None for live charts, which show the console's own polls of the cluster. The default range is a
    day, or less for a new cluster.

    The user may choose "week" although the brokers have recorded at most a day. The result then has the name "week",
    but the `TimeRange` of a day. That `TimeRange` covers all the recorded data, at a higher resolution.
    """
    if extent is None or (has_live and text == LIVE):
        return LIVE, None
    if (found := _WINDOW.fullmatch(text)) and (start_ms := int(found[1])) < (end_ms := int(found[2])):
        samples = min(extent.samples, -((start_ms - extent.end_ms) // extent.interval_ms))
        return ZOOMED, RANGES[_name_covering(samples)]._replace(window_ms=(start_ms, end_ms))
    if text not in RANGES:
        if has_live and extent.samples < SAMPLES_MIN:
            return LIVE, None
        text = "hour" if _name_covering(extent.samples) == "hour" else "day"
    return text, RANGES["day" if text == "week" and _name_covering(extent.samples) != "week" else text]


def _name_covering(samples: int) -> str:
    return next((name for name, each in RANGES.items() if samples <= each.points * each.resolution), "week")
