"""The records in flight of the share partitions that this node leads, for `barnabas explain group`."""

from __future__ import annotations

import zlib
from typing import TYPE_CHECKING, Any, Final

from broker.web.metrics.page import Slices

if TYPE_CHECKING:
    from broker.node.node import Node
    from broker.sharing.views import PartitionView, RunView

RUNS_MAX: Final = 100
"""Each partition lists its oldest runs, because they hold back the others."""
ALL_RUNS_MAX: Final = 50_000
"""After this many runs, the remaining partitions report only counts."""
_OPEN: Final = ("available", "delayed", "acquired")


async def queues(node: Node, now_ms: int, slices: Slices) -> dict[str, dict[str, Any]]:
    """Returns the partitions of each group."""
    found: dict[str, dict[str, Any]] = {}
    room = ALL_RUNS_MAX
    for view in node.broker.sharing.views():
        replica = node.broker.replicas.find(view.topic, view.partition)
        unread = 0 if replica is None else max(0, replica.log.high_watermark - view.end_offset)
        runs = [run for run in view.runs if run.state in _OPEN]
        delivered = [run for run in runs if run.delivery_count]
        shown = delivered[: min(RUNS_MAX, room)]
        room -= len(shown)
        found.setdefault(view.group_id, {})[f"{view.topic}-{view.partition}"] = {
            "start_offset": view.start_offset,
            "records": unread + sum(run.last_offset - run.first_offset + 1 for run in runs),
            "is_full": unread > 0 and view.is_full,
            "runs": [_run(run, now_ms) for run in shown],
            "more_runs": len(delivered) - len(shown),
            "is_delayed": any(run.state == "delayed" for run in runs),
            "lock_timeout": _lock_timeout(view, now_ms),
        }
        await slices.pause()
    return found


def _lock_timeout(view: PartitionView, now_ms: int) -> dict[str, int] | None:
    if view.last_timeout is None:
        return None
    at_ms, records, max_records = view.last_timeout
    return {
        "ago_ms": max(0, now_ms - at_ms),
        "records": records,
        "max_records": max_records,
        "is_strict": view.is_strict,
    }


def _run(run: RunView, now_ms: int) -> dict[str, int]:
    """A member appears as the CRC-32 of its id, so only a reader that may describe the group can identify it."""
    found = {"first": run.first_offset, "last": run.last_offset, "deliveries": run.delivery_count}
    if run.state == "acquired":
        held_ms = max(0, now_ms - run.acquired_ms)
        found |= {"member": zlib.crc32(run.member_id.encode()), "held_ms": held_ms, "lock_left_ms": run.lock_left_ms}
    elif run.backoff_left_ms:
        found["backoff_left_ms"] = run.backoff_left_ms
    return found
