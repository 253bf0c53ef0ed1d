"""Prints the result of `barnabas restore`."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Sequence

from common.escaping import escape_lines
from common.quantities import pluralize, size_text
from common.times import time_text
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC, SCHEMAS_TOPIC
from restore.damage import Loss
from restore.restoring import RestoreResult

_CONSEQUENCES = {
    GROUP_METADATA_TOPIC: "Some groups may have older offsets, or none. Check them before the consumers start.",
    TRANSACTION_STATE_TOPIC: "Transactions that were being committed at the point may be aborted in some partitions.",
    SHARE_STATE_TOPIC: "Some queues may deliver records again, or have lost their position.",
    REMOTE_LOG_METADATA_TOPIC: "Some remote segments may be unknown: they are neither read nor deleted.",
    SCHEMAS_TOPIC: "Some schemas may be missing, so that their records cannot be decoded.",
}


def print_result(result: RestoreResult, next_steps: Sequence[str], *, as_json: bool) -> None:
    plan = result.plan
    topics = {each.topic for each in result.losses}
    notes = [f"{topic} has lost records. {text}" for topic, text in _CONSEQUENCES.items() if topic in topics]
    if as_json:
        row = {
            "point": plan.point,
            "time": time_text(plan.point_time_ms),
            "cluster_id": plan.cluster_id,
            "partitions": result.partitions_count,
            "bytes": result.size,
            "lost": [_row_of(each) for each in result.losses],
            "notes": [*notes, *next_steps],
        }
        print(json.dumps(row))
        return
    size = f"{pluralize(result.partitions_count, 'partition')} with {size_text(result.size)}"
    print(f"Restored point {plan.point} of {time_text(plan.point_time_ms)}: {size}, in cluster {plan.cluster_id}.")
    sys.stdout.writelines(f"{escape_lines(line)}\n" for line in (*_lines_of(result.losses), *notes, *next_steps))


def _row_of(loss: Loss) -> dict[str, object]:
    return {
        "topic": loss.topic,
        "partition": loss.partition,
        "first_offset": loss.start_offset,
        "last_offset": loss.end_offset - 1,
        "aborted": loss.is_aborted,
        "reason": loss.reason,
    }


def _lines_of(losses: Sequence[Loss]) -> Iterator[str]:
    for loss in losses:
        offsets = f"offsets {loss.start_offset} to {loss.end_offset - 1} of {loss.topic}-{loss.partition}"
        yield f"{'Aborted within' if loss.is_aborted else 'Lost'} {offsets}: {loss.reason}."
