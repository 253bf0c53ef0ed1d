"""The console's home page: charts, the findings of `doctor`, and the topics and groups that stand out."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from client.errors import ClientError
from gateway.console.charts.table import RECORDS, SIZE, TOTAL_LAG
from gateway.console.request_context import RequestContext
from gateway.console.views.charts import chart_panel
from protocol.internal_topics import INTERNAL_TOPICS

FEW: Final = 8


def overview(context: RequestContext) -> Mapping[str, Any]:
    cluster = context.await_rates()
    rows = [row for row in cluster.rows if row.name not in INTERNAL_TOPICS]
    charts = chart_panel(
        context,
        (RECORDS, TOTAL_LAG, SIZE),
        {RECORDS: lambda each: each.records_per_s, TOTAL_LAG: lambda each: each.lag, SIZE: lambda each: each.size},
    )
    return {
        "cluster": cluster,
        "nodes": cluster.count_nodes(context.user_context.doctor.recall_nodes()),
        "charts": charts,
        "partitions": sum(row.partitions for row in rows),
        "busiest": sorted(rows, key=lambda row: (-row.records_per_s, -(row.size or 0)))[:FEW],
        "behind": sorted(cluster.readers, key=lambda each: (each.lag, charts.find_peak(each)), reverse=True)[:FEW],
    }


def findings(context: RequestContext) -> Mapping[str, Any]:
    user = context.user_context
    with suppress(ClientError):  # The check reports a cluster that does not respond.
        user.poller.cluster()  # Only a running poll notices a failure that outdates the last check.
    return {"report": user.doctor.report(user.poller.recall_health_version())}
