"""Finds groups that keep rebalancing.

It reads the latest records of `__consumer_offsets`, and polls the groups that are rebalancing now.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from admin.diagnosis.broker_clients import BrokerClients, led_partitions
from admin.diagnosis.explain.streams import why_not_ready
from admin.diagnosis.group_history import Rebalance, rebalances
from admin.diagnosis.snapshot import Group, Snapshot
from client.any_group import find_of_type
from client.client import Client
from client.errors import ClientError, check
from client.groups import CONNECT, DEAD, EMPTY, NOT_READY, SHARE, STREAMS
from client.offsets import offsets_from
from client.range_reader import RangePart, RangeReader
from client.reader import FetchConfig
from protocol.constants import EARLIEST, LATEST
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC
from protocol.ids import TopicPartition
from protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse

READ_TIMEOUT_S: Final = 3.0
RESTLESS: Final = frozenset({"PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling"})
_WATCHED: Final = RESTLESS | {NOT_READY}
RECENT_MS: Final = 10 * 60 * 1000
RECORDS: Final = 2_000
BYTES_MAX: Final = 512 << 10
"""The maximum number of bytes to read from the end of each `__consumer_offsets` partition."""
LOOK_S: Final = 6.0
PAUSE_S: Final = 0.5
LOOKED_AT_MAX: Final = 100


def collect_unstable_groups(clients: BrokerClients, snapshot: Snapshot, reads_rebalances: bool) -> None:
    found = clients.ask_each("groups", lambda client, broker: _find_at(client, broker.id, snapshot, reads_rebalances))
    groups = {name: group for of_broker in found.values() for name, group in of_broker.items()}
    snapshot.groups = [groups[name] for name in sorted(groups)]


def _find_at(client: Client, broker: int, snapshot: Snapshot, reads_rebalances: bool) -> dict[str, Group]:
    groups: dict[str, Group] = {}
    for group, recent in _recent_rebalances(client, broker, snapshot).items() if reads_rebalances else ():
        if not recent[-1].members:
            continue  # Its consumers have simply all stopped.
        minutes = (snapshot.taken_ms - min(each.timestamp_ms for each in recent)) / 60_000
        groups[group] = Group(
            id=group,
            generations=len(recent),
            minutes=round(max(minutes, 0.0), 1),
            quiet_s=max(snapshot.taken_ms - recent[-1].timestamp_ms, 0) // 1000,
            why=_why(recent[-1]),
        )
    listed = client.retry(lambda: _list_groups(client, [broker]))
    if any(each.group_type == SHARE for each in listed):
        snapshot.has_share_groups = True
    snapshot.connect_groups.extend(
        each.group_id for each in listed if each.protocol_type == CONNECT and each.group_state not in (EMPTY, DEAD)
    )
    for group, (states, seconds) in _watch_unstable(client, [broker], listed).items():
        found = groups.setdefault(group, Group(id=group))
        found.states, found.seconds = states, seconds
        if states[-1] == NOT_READY and (described := find_of_type(client, group, STREAMS)) and described.topology:
            found.not_ready = why_not_ready(described.topology)
    return groups


def states_of(client: Client, brokers: list[int]) -> dict[str, str]:
    """Returns the state of each group that the `brokers` coordinate, by group id."""
    return {each.group_id: each.group_state for each in _list_groups(client, brokers)}


def _list_groups(client: Client, brokers: list[int]) -> list[ListGroupsResponse.ListedGroup]:
    found = []
    for response in client.map(lambda broker: client.ask(ListGroupsRequest(), ListGroupsResponse, broker), brokers):
        check(response.error_code)
        found += response.groups
    return found


def _watch_unstable(
    client: Client, brokers: list[int], listed: list[ListGroupsResponse.ListedGroup]
) -> dict[str, tuple[list[str], float]]:
    """Polls the groups that are rebalancing or not ready, until all are stable or LOOK_S has passed.

    Returns a pair for each of these groups, by group id: (the states that were seen, the seconds of polling).
    """
    watched = {each.group_id: [each.group_state] for each in listed if each.group_state in _WATCHED}
    watched = dict(list(watched.items())[:LOOKED_AT_MAX])
    begun_s = time.monotonic()
    while any(seen[-1] in _WATCHED for seen in watched.values()) and time.monotonic() - begun_s < LOOK_S:
        time.sleep(PAUSE_S)
        states = client.retry(lambda: states_of(client, brokers))
        for group, seen in watched.items():
            seen.append(states.get(group, "Dead"))
    seconds = round(time.monotonic() - begun_s, 1)
    return {group: (seen, seconds) for group, seen in watched.items()}


def _recent_rebalances(client: Client, leader: int, snapshot: Snapshot) -> dict[str, list[Rebalance]]:
    """Returns recent rebalances by group id.

    They are read from the ends of the `__consumer_offsets` partitions that the broker `leader` leads.
    """
    found: defaultdict[str, list[Rebalance]] = defaultdict(list)
    partitions = led_partitions(snapshot, leader, [GROUP_METADATA_TOPIC])
    for rebalance in _read_rebalances(client, leader, partitions, RECORDS, BYTES_MAX) if partitions else ():
        if rebalance.timestamp_ms >= snapshot.taken_ms - RECENT_MS and not rebalance.is_harmless:
            found[rebalance.group].append(rebalance)
    return found


def recent_rebalances(
    client: Client, leader: int, partition: TopicPartition, records: int = RECORDS, bytes_max: int = BYTES_MAX
) -> list[Rebalance]:
    """Returns the rebalances in the last records of a `__consumer_offsets` partition."""
    return _read_rebalances(client, leader, [partition], records, bytes_max)


def _read_rebalances(
    client: Client, leader: int, partitions: list[TopicPartition], records: int, bytes_max: int
) -> list[Rebalance]:
    starts, ends = client.map(
        lambda at: offsets_from(client, leader, dict.fromkeys(partitions, at)), (EARLIEST, LATEST)
    )
    ranges = {
        each: range(max(starts[each].offset if each in starts else 0, end.offset - records), end.offset)
        for each, end in ends.items()
    }
    found: list[Rebalance] = []
    with suppress(ClientError):  # The user may not be authorized to read this topic.
        for parts in _read(client, ranges, bytes_max):
            with suppress(ClientError):  # A damaged record hides no other partition.
                found += list(rebalances(record for part in parts for record in part.records()))
    return found


def _why(last: Rebalance) -> str:
    joined, left = last.joined or [], last.left or []
    parts = [f"{', '.join(map(str, each[:3]))} {verb}" for each, verb in ((left, "left"), (joined, "joined")) if each]
    return ", ".join(parts)


def _read(client: Client, ranges: dict[TopicPartition, range], bytes_max: int) -> Iterator[list[RangePart]]:
    """Fetches a range of offsets from each partition, and yields one list of fetched data per partition.

    Reading a partition stops early once `bytes_max` bytes have been fetched from it.
    """
    config = FetchConfig(max_wait_ms=0, partition_bytes=min(FetchConfig().partition_bytes, bytes_max), prefetches=False)
    read: defaultdict[TopicPartition, list[RangePart]] = defaultdict(list)
    with RangeReader(client, config, READ_TIMEOUT_S) as reader:
        for part in reader.read(ranges):
            read[part.partition].append(part)
            size = sum(len(each.fetched.data) for each in read[part.partition])
            if size >= bytes_max or part.offsets.stop >= ranges[part.partition].stop:
                reader.drop(part.partition)
                yield read.pop(part.partition)
