"""Formats one broker's time series for a support bundle. Does no I/O.

The output has the broker's own metrics. Topics and groups are not listed one by one: their metrics are added up.
"""

from __future__ import annotations

import csv
import io
import math
from array import array
from collections import Counter

from msgspec.structs import asdict

from common.times import time_text
from protocol.extensions.series_call import NodeValues, SeriesReply, TopicValues


def format_csv(reply: SeriesReply) -> str:
    """Formats a broker's time series as CSV. Unknown values are empty, and periods without data have no row."""
    text = io.StringIO()
    columns = ["time", "duration_s", "is_complete", "starts", *NodeValues.__struct_fields__, *TopicValues._fields]
    writer = csv.DictWriter(text, [*columns, "lag", "waited_s"], lineterminator="\n")
    writer.writeheader()
    starts = Counter(each // reply.step_ms for each in reply.starts_ms)
    for point in reply.points:
        values = asdict(point.node) if point.node else {}
        values |= {"duration_s": point.duration_s, "is_complete": point.is_complete, "starts": starts[point.number]}
        if point.topics:
            values |= point.topics._asdict() | ({} if point.has_sizes else {"size_bytes": None})
        if groups := point.groups:
            values |= {"lag": sum(array("f", groups.lags)) + groups.other_lag, "waited_s": groups.waited_s}
        known = {name: round(each, 3) for name, each in values.items() if each is not None and not math.isnan(each)}
        writer.writerow({"time": time_text(point.number * reply.step_ms), **known})
    return text.getvalue()
