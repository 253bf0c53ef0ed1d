"""The first page: charts, the findings of `doctor`, and the topics and groups that stand out."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from gateway.console.charts import chart, count_of, rate_of, size_of
from gateway.console.request_context import RequestContext
from protocol.internal_topics import COORDINATOR_TOPICS

FEW: Final = 8


def overview(context: RequestContext) -> Mapping[str, Any]:
    cluster = context.cluster
    rows = [row for row in cluster.rows if row.name not in COORDINATOR_TOPICS]
    return {
        "cluster": cluster,
        "rate": chart(((each.at_s, each.records_per_s) for each in cluster.points), rate_of),
        "lag": chart(((each.at_s, each.lag) for each in cluster.points), count_of),
        "size": chart(((each.at_s, each.size) for each in cluster.points), size_of),
        "partitions": sum(row.partitions for row in rows),
        "busiest": sorted(rows, key=lambda row: (-row.records_per_s, -(row.size or 0)))[:FEW],
        "behind": cluster.rates.groups[:FEW],
    }


def findings(context: RequestContext) -> Mapping[str, Any]:
    return {"report": context.user_context.doctor.report()}
