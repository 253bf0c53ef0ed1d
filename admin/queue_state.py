"""Counts the jobs (records) of a share group by state, and lists the oldest jobs in each state.

Kafka's protocol shows only start offsets and lag. The states come from the `/diagnosis` HTTP pages of the partition
leaders. Such a page lists a partition only while the group has members that consume it.
"""

from __future__ import annotations

import zlib
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from enum import StrEnum
from functools import cache
from itertools import islice
from typing import Any, Final, NamedTuple

from admin.diagnosis.node_pages import NodePages
from client.client import Client
from client.groups import Group
from client.lag import PartitionLag, describe_full_lag
from client.offsets import leaders, offsets_at, offsets_since
from common.times import now_ms
from protocol.constants import EARLIEST
from protocol.ids import TopicPartition

JOBS_PER_STATE: Final = 15


class JobState(StrEnum):
    IN_FLIGHT = "in flight"
    RETRY = "retry"
    DELAYED = "delayed"
    READY = "ready"
    UNKNOWN = "not known"
    """The job's state is unknown, and it may already be done."""


class Job(NamedTuple):
    partition: TopicPartition
    offset: int
    state: JobState
    deliveries: int | None = None
    worker: str | None = None
    left_ms: int | None = None
    """The time until the record's acquisition lock expires, or until the backoff before its next delivery ends."""


class QueueState(NamedTuple):
    counts: Counter[JobState]
    """The number of jobs (records) in each state.

    If a partition's leader reports no states, its unfinished jobs count as UNKNOWN.
    """
    jobs: list[Job]
    unknown_partitions: int
    """The number of partitions left out of the counts, because they have no start offset or no leader."""


class _Range(NamedTuple):
    first: Job
    end: int


def describe_queue(client: Client, group: Group, pages: NodePages, delay_ms: int) -> QueueState:
    """Counts a share group's jobs by state, and lists the oldest jobs in each state.

    `delay_ms` is the group's barnabas.share.delay.ms. Raises ClientError.
    """
    lags = sorted(describe_full_lag(client, group), key=lambda each: each.partition)
    leader_of = leaders(client, {each.partition.topic for each in lags})
    led = [each.partition for each in lags if leader_of.get(each.partition) is not None and each.end is not None]
    starts = offsets_at(client, led, EARLIEST)
    young = offsets_since(client, led, now_ms() - delay_ms)[0] if delay_ms and led else {}
    workers = {zlib.crc32(each.id.encode()): each.name for each in group.members}
    get_page = cache(pages.of)
    counts: Counter[JobState] = Counter()
    ranges: list[_Range] = []
    unknown = 0
    for lag in lags:
        partition, leader = lag.partition, leader_of.get(lag.partition)
        queues = get_page(leader).get("queues") if leader is not None and partition in starts else None
        reported = (queues or {}).get(group.id, {}).get(str(partition))
        if reported and "counts" in reported:
            counts.update({JobState(state): count for state, count in reported["counts"].items()})
            ranges += _reported_ranges(partition, reported, workers)
            unread = _unread_ranges(lag, max(reported["end_offset"], starts[partition]), young, deliveries=0)
        elif partition not in starts or lag.lag is None:
            unknown += 1
            continue
        elif lag.position is None or lag.lag <= 0:
            continue
        else:
            start = max(lag.position.offset, starts[partition])
            unread = _unread_ranges(lag, start, young, deliveries=None)
            is_idle = not lag.sharers or (queues is not None and reported is None)
            if not is_idle or lag.lag < (lag.end or 0) - start:  # Only the leader knows which of these are done.
                delayed = sum(each.end - each.first.offset for each in unread if each.first.state is JobState.DELAYED)
                delayed = min(delayed, lag.lag)
                counts.update({JobState.READY if is_idle else JobState.UNKNOWN: lag.lag - delayed})
                counts.update({JobState.DELAYED: delayed})
                ranges += [_as_unknown(each) for each in unread]
                continue
        for each in unread:
            counts[each.first.state] += each.end - each.first.offset
        ranges += unread
    jobs = [job for state in JobState for job in islice(_jobs(ranges, state), JOBS_PER_STATE)]
    return QueueState(counts, jobs, unknown)


def _reported_ranges(
    partition: TopicPartition, reported: Mapping[str, Any], workers: Mapping[int, str]
) -> list[_Range]:
    ranges = []
    for run in (*reported["runs"], *reported["undelivered_runs"]):
        job = Job(
            partition, run["first"], JobState.DELAYED if run.get("is_delayed") else JobState.READY, run["deliveries"]
        )
        if "member" in run:
            worker = workers.get(run["member"], "a worker that has left")
            job = job._replace(state=JobState.IN_FLIGHT, worker=worker, left_ms=run["lock_left_ms"])
        elif "backoff_left_ms" in run:
            job = job._replace(state=JobState.RETRY, left_ms=run["backoff_left_ms"])
        ranges.append(_Range(job, run["last"] + 1))
    return sorted(ranges, key=lambda each: each.first.offset)


def _unread_ranges(
    lag: PartitionLag, start: int, young: Mapping[TopicPartition, int], deliveries: int | None
) -> list[_Range]:
    """Splits a partition's undelivered records, from offset `start` on, into two ranges: ready, and still delayed.

    A share group can delay the delivery of new records. `young` maps each partition to the offset of its first
    record that is still too new to deliver.
    """
    end = max(start, lag.end or 0)
    middle = min(max(start, young.get(lag.partition, end)), end)
    return [
        _Range(Job(lag.partition, start, JobState.READY, deliveries), middle),
        _Range(Job(lag.partition, middle, JobState.DELAYED, deliveries), end),
    ]


def _as_unknown(found: _Range) -> _Range:
    is_ready = found.first.state is JobState.READY
    return found._replace(first=found.first._replace(state=JobState.UNKNOWN)) if is_ready else found


def _jobs(ranges: Sequence[_Range], state: JobState) -> Iterator[Job]:
    for first, end in ranges:
        if first.state is state:
            yield from (first._replace(offset=offset) for offset in range(first.offset, end))
