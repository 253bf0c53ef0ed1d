"""The JSON of `/diagnosis`: facts that `barnabas explain` and `doctor` cannot get through Kafka's protocol.

    node, now_ms           the node's id and its clock
    descriptors            the open file descriptors, and their limit
    replicas               out-of-sync replicas of partitions led here: when they fell behind, and their progress
    uncleanable            logs whose last compaction failed, and why
    rebalances             the time and reason of the last rebalance of each group coordinated here
    not_ready              streams groups coordinated here that are not ready, and why
    queues                 the in-flight records of share partitions led here

Keeping these facts costs only a few stored values per group and replica. The endpoint has no authentication, so member
ids are truncated: a full id would let a reader impersonate the member.
"""

from __future__ import annotations

import json
import math
import os
import re
import resource
import sys
import zlib
from collections import Counter
from itertools import islice
from typing import TYPE_CHECKING, Any, Final

from broker.environment.environment import Clock, thread_cpu_s
from broker.environment.time_slicing import portions
from broker.replication.replica import Replica
from broker.web.metrics.page import Slices

if TYPE_CHECKING:
    from broker.node.node import Node
    from broker.sharing.views import PartitionView, RunView

REPLICAS_MAX: Final = 20_000
"""The maximum number of out-of-sync replicas that `/diagnosis` reports."""
REPLICAS_AT_ONCE: Final = 64
GROUPS_MAX: Final = 20_000
UNCLEANABLE_MAX: Final = 1_000
_RANDOM_PART: Final = re.compile(r"([0-9a-f]{8})-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}")

RUNS_MAX: Final = 100
"""The maximum number of offset ranges that `/diagnosis` lists per share partition.

All records in a range have the same delivery state. The oldest ranges are listed, because they keep the share
partition's start offset from advancing.
"""
ALL_RUNS_MAX: Final = 50_000
"""The maximum number of offset ranges that `/diagnosis` lists over all share partitions.

Beyond this limit, the remaining partitions report only counts.
"""
_OPEN: Final = ("available", "delayed", "acquired")


async def diagnosis(node: Node, node_id: int, clock: Clock) -> tuple[list[bytes], float]:
    """Builds the JSON body of `/diagnosis`. Returns (body as a list of chunks, seconds of event loop time spent)."""
    slices = Slices(clock, thread_cpu_s)
    found: dict[str, Any] = {
        "node": node_id,
        "now_ms": clock.wall_ms(),
        "descriptors": {"used": _count_descriptors(), "limit": _limit()},
    }
    if node.is_broker:
        found["replicas"] = await _replicas(node, clock, slices)
        found["uncleanable"] = [
            {"topic": replica.topic_partition.topic, "partition": replica.topic_partition.partition, "reason": reason}
            for replica, reason in islice(node.broker.log_cleaner.causes.items(), UNCLEANABLE_MAX)
        ]
        found["rebalances"], found["not_ready"] = await _groups(node, slices)
        found["queues"] = await queues(node, clock.wall_ms(), slices)
    body = json.dumps(found).encode()
    slices.end()
    return [body], slices.worked_s


async def _replicas(node: Node, clock: Clock, slices: Slices) -> list[dict[str, Any]]:
    offset_ms = clock.wall_ms() - clock.monotonic() * 1000
    found: list[dict[str, Any]] = []
    for some in portions(list(node.broker.replicas), REPLICAS_AT_ONCE):
        for replica in some:
            state = replica.state
            if state.is_leader and len(state.isr) < len(state.replicas):
                found += _out_of_sync(replica, offset_ms)
        if len(found) >= REPLICAS_MAX:
            break
        await slices.pause()
    return found[:REPLICAS_MAX]


def _out_of_sync(replica: Replica, offset_ms: float) -> list[dict[str, Any]]:
    def wall_ms(monotonic_s: float | None) -> int | None:
        return None if monotonic_s is None or math.isinf(monotonic_s) else round(monotonic_s * 1000 + offset_ms)

    replica.note_fetches()
    topic, partition = replica.topic_partition
    return [
        {
            "topic": topic,
            "partition": partition,
            "replica": follower.broker_id,
            "out_since_ms": wall_ms(follower.out_since_s),
            "or_earlier": follower.was_out_before,
            "last_fetch_ms": wall_ms(follower.last_fetch_s),
            "log_end_offset": follower.log_end_offset,
            "leader_end_offset": replica.log.log_end_offset,
        }
        for follower in replica.state.followers.values()
        if follower.broker_id not in replica.state.isr
    ]


async def _groups(node: Node, slices: Slices) -> tuple[dict[str, dict[str, Any]], dict[str, str]]:
    """Returns (rebalances, not ready) for `/diagnosis`. Both are keyed by group id.

    The first has the time and reason of each group's last rebalance. The second says why a streams group is not ready.
    """
    found: dict[str, dict[str, Any]] = {}
    not_ready: dict[str, str] = {}
    for shard in node.broker.groups.active_shards():
        for group in shard.with_members():
            if group.last_rebalance is not None and len(found) < GROUPS_MAX:
                at_ms, reason = group.last_rebalance
                found[group.group_id] = {"at_ms": at_ms, "reason": without_ids(reason)}
            problem = getattr(group, "problem", None)  # A node without streams groups does not import their class.
            if problem is not None and len(not_ready) < GROUPS_MAX:
                failures = node.broker.services.auto_topics.list_failures(getattr(group, "missing_topics", ()))
                causes = [f"; Creation failed: {name} ({reason})" for name, reason in islice(failures.items(), 1)]
                not_ready[group.group_id] = "".join([problem.detail, *causes])
            await slices.pause()
    return found, not_ready


def without_ids(text: str) -> str:
    """Shortens each UUID in the text to its first eight characters, so that member ids are not disclosed."""
    return _RANDOM_PART.sub(lambda match: f"{match[1]}...", text)


def _count_descriptors() -> int:
    """Returns the number of open file descriptors.

    From Linux 6.2 on, `stat` reports that number as the size of /dev/fd. This avoids listing the directory, which would
    block the event loop for milliseconds.
    """
    return (sys.platform == "linux" and os.stat("/dev/fd").st_size) or len(os.listdir("/dev/fd"))


def _limit() -> int:
    return resource.getrlimit(resource.RLIMIT_NOFILE)[0]


async def queues(node: Node, now_ms: int, slices: Slices) -> dict[str, dict[str, Any]]:
    """Returns the in-flight records of the share partitions that this node leads, by group."""
    found: dict[str, dict[str, Any]] = {}
    room = ALL_RUNS_MAX
    for view in node.broker.sharing.views():
        replica = node.broker.replicas.find(view.topic, view.partition)
        unread = 0 if replica is None else max(0, replica.log.high_watermark - view.end_offset)
        runs = [run for run in view.runs if run.state in _OPEN]
        delivered = [run for run in runs if run.delivery_count]
        shown = delivered[: min(RUNS_MAX, room)]
        undelivered = [run for run in runs if not run.delivery_count][: min(RUNS_MAX, room - len(shown))]
        room -= len(shown) + len(undelivered)
        found.setdefault(view.group_id, {})[f"{view.topic}-{view.partition}"] = {
            "start_offset": view.start_offset,
            "records": unread + sum(run.last_offset - run.first_offset + 1 for run in runs),
            "is_full": unread > 0 and view.is_full,
            "runs": [_run(run, now_ms) for run in shown],
            "more_runs": len(delivered) - len(shown),
            "undelivered_runs": [{**_run(run, now_ms), "is_delayed": run.state == "delayed"} for run in undelivered],
            "end_offset": view.end_offset,
            "counts": _count_by_state(runs),
            "is_delayed": any(run.state == "delayed" for run in runs),
            "lock_timeout": _lock_timeout(view, now_ms),
        }
        await slices.pause()
    return found


def _count_by_state(runs: list[RunView]) -> Counter[str]:
    counts: Counter[str] = Counter()
    for run in runs:
        state = {"acquired": "in flight", "delayed": "delayed"}.get(
            run.state, "retry" if run.backoff_left_ms else "ready"
        )
        counts[state] += run.last_offset - run.first_offset + 1
    return counts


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
    """Returns the JSON for one offset range of a share partition's records.

    If a group member has acquired the records, the JSON has the CRC-32 of the member's id. The id itself is left out,
    because `/diagnosis` has no authentication. A user who may describe the group can list the member ids, and find the
    id with that CRC.
    """
    found = {"first": run.first_offset, "last": run.last_offset, "deliveries": run.delivery_count}
    if run.state == "acquired":
        held_ms = max(0, now_ms - run.acquired_ms)
        found |= {"member": zlib.crc32(run.member_id.encode()), "held_ms": held_ms, "lock_left_ms": run.lock_left_ms}
    elif run.backoff_left_ms:
        found["backoff_left_ms"] = run.backoff_left_ms
    return found
