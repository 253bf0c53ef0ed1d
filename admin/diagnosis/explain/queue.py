"""Explains a share group's backlog: which member has acquired which records, when it did so, and how often the records
were delivered.

Kafka's protocol shows only start offsets and lag. The in-flight records come from the leaders' `/diagnosis` pages.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterator, Mapping
from functools import cache, partial
from typing import Any, Final

import msgspec

from admin.diagnosis.finding import some
from admin.diagnosis.node_pages import NodePages
from client.advice import command
from client.client import Client
from client.configs import BROKER, GROUP, Resource, describe_configs
from client.errors import RefusedError
from client.groups import Group
from client.lag import describe_full_lag
from client.offsets import leaders
from common.quantities import duration_text, pluralize

PARTITIONS_NAMED: Final = 5
RUNS_NAMED: Final = 10
_DEPARTED: Final = "a member that has left"
_LOCK: Final = "share.record.lock.duration.ms"
_LOCK_LIMIT: Final = "group.share.max.record.lock.duration.ms"
_LONGEST_LOCK_MS: Final = 3_600_000
"""The highest value that group.share.max.record.lock.duration.ms can have."""
_POLL_INTERVAL_MS: Final = 300_000
"""The clients' default of max.poll.interval.ms."""


class InFlightRange(msgspec.Struct, kw_only=True):
    """Consecutive in-flight records with the same state."""

    first: int
    last: int
    deliveries: int
    member: str | None = None
    """The member that has acquired these records; None while they wait for their next delivery."""
    held_ms: int | None = None
    lock_left_ms: int | None = None
    backoff_left_ms: int | None = None


class LockTimeout(msgspec.Struct, kw_only=True):
    """Describes the most recent lock timeout in one partition of a share group.

    A lock times out if a member has acquired records, but does not acknowledge them in time.
    """

    ago_ms: int
    records: int
    """How many records of one fetch were still unacknowledged when their lock expired."""
    max_records: int
    """How many records the member had asked for when it fetched the records whose lock expired."""
    is_strict: bool
    """Whether the partition's leader currently limits each fetch to the number of records that the member asks for.

    The leader may have turned this limit on after the lock expired.
    """
    lock_ms: int | None = None
    lock_limit_ms: int | None = None
    """The longest lock duration that the leader allows.

    This field and `lock_ms` are None if the user may not see the settings that hold these values.
    """


class SharePartitionFacts(msgspec.Struct, kw_only=True):
    """A share group's state in one partition."""

    partition: str
    start_offset: int | None
    records: int | None
    """The number of records that the share group has not finished processing.

    None while the group has no start offset.
    """
    members: int
    has_leader: bool
    runs: list[InFlightRange] | None = None
    """The ranges of in-flight records. None if the leader does not report them."""
    more_runs: int = 0
    is_full: bool = False
    """Whether the partition has reached its limit of in-flight records.

    No new records are then delivered until the oldest in-flight records have been processed.
    """
    is_delayed: bool = False
    """Whether some records are held back because they are younger than barnabas.share.delay.ms."""
    lock_timeout: LockTimeout | None = None


def collect_facts(client: Client, group: Group, pages: NodePages) -> list[SharePartitionFacts]:
    """Returns a share group's state in each partition, largest backlog first."""
    reach = describe_full_lag(client, group)
    there = leaders(client, {each.partition.topic for each in reach})
    reported = {
        leader: _queue_partitions(pages.of(leader), group.id) for leader in set(there.values()) if leader is not None
    }
    names = {zlib.crc32(each.id.encode()): f"{each.name} ({each.id[:8]})" for each in group.members}
    shares, get_setting = [], cache(partial(_read_setting, client))
    for each in reach:
        leader = there.get(each.partition)
        share = SharePartitionFacts(
            partition=str(each.partition),
            start_offset=None if each.position is None else each.position.offset,
            records=each.lag,
            members=len(each.sharers),
            has_leader=leader is not None,
        )
        if leader is not None and (of_leader := reported[leader]) is not None:
            _add_flight(share, of_leader.get(share.partition), names)
            if share.lock_timeout is not None:
                share.lock_timeout.lock_ms = get_setting(Resource(GROUP, group.id), _LOCK)
                share.lock_timeout.lock_limit_ms = get_setting(Resource(BROKER, str(leader)), _LOCK_LIMIT)
        shares.append(share)
    return sorted(shares, key=lambda each: (-(each.records or 0), each.partition))


def _read_setting(client: Client, resource: Resource, key: str) -> int | None:
    try:
        entries = describe_configs(client, [resource], keys=[key])[resource]
    except RefusedError:
        return None
    return next((int(each.value) for each in entries if each.name == key and each.value), None)


def _queue_partitions(page: Mapping[str, Any], group: str) -> Mapping[str, Any] | None:
    """Returns a share group's partitions from a node's `/diagnosis` page; None if the page has no `queues` section."""
    return page["queues"].get(group, {}) if "queues" in page else None


def _add_flight(share: SharePartitionFacts, reported: Mapping[str, Any] | None, names: Mapping[int, str]) -> None:
    share.runs = []
    if reported is not None:
        share.start_offset, share.records = reported["start_offset"], reported["records"]
        share.more_runs, share.is_full = reported["more_runs"], reported["is_full"]
        share.is_delayed = reported.get("is_delayed", False)
        share.lock_timeout = msgspec.convert(reported.get("lock_timeout"), LockTimeout | None)
        for run in reported["runs"]:
            member = names.get(run["member"], _DEPARTED) if "member" in run else None
            share.runs.append(msgspec.convert({**run, "member": member}, InFlightRange))


def sentences(group: str, shares: list[SharePartitionFacts], *, lists_jobs: bool = True) -> Iterator[str]:
    """Yields the sentences that explain a share group's backlog.

    By default, partitions with a backlog are described one by one, with their in-flight records. If `lists_jobs` is
    false, in-flight records are left out, and only the blocked partitions are described. A partition is blocked if it
    has no leader or has reached its limit of in-flight records.
    """
    left = [each for each in shares if each.records or each.runs]
    unknown = [each.partition for each in shares if each.records is None]
    if left:
        total = sum(each.records or 0 for each in left)
        yield f"It has {pluralize(total, 'record')} left, in {pluralize(len(left), 'partition')}."
    elif not shares:
        yield "Its lag is unknown, because it has no start offsets and no assigned partitions."
    elif not unknown:
        yield "It has no records left."
    named = [each for each in left if lists_jobs or each.is_full or not each.has_leader]
    for share in named[:PARTITIONS_NAMED]:
        records = pluralize(share.records or 0, "record")
        yield f"{share.partition}: {records} from offset {share.start_offset} on{_why(share)}."
        if not lists_jobs:
            continue
        runs = share.runs or []
        yield from (_run(share.partition, run) for run in runs[:RUNS_NAMED])
        if more := len(runs[RUNS_NAMED:]) + share.more_runs:
            yield f"{share.partition} has {pluralize(more, 'more range')} of records in flight."
    timeouts = [(each.partition, each.lock_timeout) for each in shares if each.lock_timeout is not None]
    if timeouts:
        yield _explain_timeout(group, *min(timeouts, key=lambda each: each[1].ago_ms))
    if any(run.member == _DEPARTED for each in shares for run in each.runs or ()):
        yield (
            "A worker has left the group in the middle of a job. It does so when the jobs of one poll take longer "
            "than its max.poll.interval.ms (by default 5 minutes): raise that in the workers."
        )
    if unknown:
        seek = command("group", "seek", "--to=start", f"--topic={unknown[0].rpartition('-')[0]}", names=[group])
        yield (
            f"It has stored no start offset in {some(unknown)}. It starts at the end there, unless its "
            f"share.auto.offset.reset says otherwise; without members, `{seek}` gives it the older records."
        )
    if lists_jobs and any(each.runs is None and each.has_leader for each in left):
        yield "To see which records are in flight, give the address of the leader's metrics (--metrics)."


def _why(share: SharePartitionFacts) -> str:
    if not share.has_leader:
        return f"; it has no leader (`{command('explain', 'partition', names=[share.partition])}`)"
    if not share.members:
        return "; no member reads it"
    if share.is_full:
        return "; no new ones are delivered until the first are done (share.partition.max.record.locks)"
    if share.is_delayed:
        return "; some of them are younger than barnabas.share.delay.ms"
    is_idle = share.runs is not None and not any(run.member for run in share.runs)
    return f"; it has {pluralize(share.members, 'member')}{', and no record is in flight' if is_idle else ''}"


def _run(partition: str, run: InFlightRange) -> str:
    is_one = run.first == run.last
    offsets = f"Offset {run.first}" if is_one else f"Offsets {run.first} to {run.last}"
    if run.member is None:
        verb = "waits" if is_one else "wait"
        left = (
            f", after a backoff that ends in {duration_text(-(-run.backoff_left_ms // 1000))}"
            if run.backoff_left_ms
            else ""
        )
        return f"{offsets} of {partition} came back, and {verb} for delivery {run.deliveries + 1}{left}."
    held, left = (duration_text((each or 0) // 1000) for each in (run.held_ms, run.lock_left_ms))
    return (
        f"{offsets} of {partition} went to {run.member} {held} ago, in delivery {run.deliveries}; "
        f"the lock expires in {left}."
    )


def _explain_timeout(group: str, partition: str, timeout: LockTimeout) -> str:
    ago, records = duration_text(timeout.ago_ms // 1000), pluralize(timeout.records, "unfinished record")
    fact = f"A lock expired {ago} ago on {records} of {partition}; the worker had asked for {timeout.max_records}."
    advice = []
    if timeout.records > timeout.max_records:
        advice.append(
            "It had received a producer's whole batch, and the leader now delivers no more than workers ask for."
            if timeout.is_strict
            else "It had received a producer's whole batch; barnabas.share.strict.limit=true prevents that."
        )
    if timeout.max_records > 1:
        advice.append(
            "Unless that worker was stuck, workers ask for more than they finish within a lock: lower their "
            "max.poll.records, or lengthen the lock."
        )
    elif timeout.records == 1:
        advice.append("If one job can take that long, lengthen the lock.")
    if timeout.max_records > 1 or timeout.records == 1:
        advice += _advise_longer_lock(group, timeout.lock_ms, timeout.lock_limit_ms)
    return " ".join([fact, *advice])


def _advise_longer_lock(group: str, lock_ms: int | None, limit_ms: int | None) -> Iterator[str]:
    """Yields advice on raising a share group's record lock duration.

    The advice considers two limits. Brokers reject a lock duration above `limit_ms`. And a share consumer leaves the
    group if it does not poll within max.poll.interval.ms.
    """
    if lock_ms is None or limit_ms is None:
        yield (
            f"That is the group's {_LOCK}. Beyond 60 s, first restart the nodes with a higher {_LOCK_LIMIT}; "
            "beyond 5 minutes, also raise the workers' max.poll.interval.ms."
        )
        return
    if lock_ms >= _LONGEST_LOCK_MS:
        yield "No lock can be longer than an hour, so such jobs must renew their locks, or be split."
        return
    longer_ms = min(2 * lock_ms, limit_ms if lock_ms < limit_ms else _LONGEST_LOCK_MS)
    change = command("config", "set", "group", names=[group, f"{_LOCK}={longer_ms}"])
    if longer_ms > limit_ms:
        yield (
            f"It lasts {duration_text(lock_ms / 1000)}, the most that the nodes allow: restart each with "
            f"{_LOCK_LIMIT}={_LONGEST_LOCK_MS}, and then run `{change}`."
        )
    else:
        yield f"It lasts {duration_text(lock_ms / 1000)}: run `{change}`."
        if limit_ms < _LONGEST_LOCK_MS:
            yield f"For more than {duration_text(limit_ms / 1000)}, restart the nodes with a higher {_LOCK_LIMIT}."
    if longer_ms >= _POLL_INTERVAL_MS:
        yield f"The workers' max.poll.interval.ms (by default 5 minutes) must be at least {longer_ms} too."
