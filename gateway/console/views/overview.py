"""The first page: charts, the findings of `doctor`, and the topics and groups that stand out."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from client.topics import INTERNAL
from gateway.console.asked import Asked
from gateway.console.charts import chart, count_of, rate_of, size_of

FEW: Final = 8


def overview(asked: Asked) -> Mapping[str, Any]:
    scene = asked.scene
    rows = [row for row in scene.rows if row.name not in INTERNAL]
    return {
        "scene": scene,
        "rate": chart(((each.at_s, each.records_per_s) for each in scene.points), rate_of),
        "lag": chart(((each.at_s, each.lag) for each in scene.points), count_of),
        "size": chart(((each.at_s, each.size) for each in scene.points), size_of),
        "partitions": sum(row.partitions for row in rows),
        "busiest": sorted(rows, key=lambda row: (-row.records_per_s, -(row.size or 0)))[:FEW],
        "behind": scene.rates.groups[:FEW],
    }


def findings(asked: Asked) -> Mapping[str, Any]:
    return {"report": asked.site.doctor.report()}
