"""Samples a cluster's offsets repeatedly, for `barnabas top` and the console. It uses only the Kafka protocol.

A sample takes one request per leader for the end offsets, and one per coordinator for the group offsets. With many
groups, each sample covers only some of the groups, to limit its cost. Metadata and the groups' subscriptions are
refreshed every few samples and after a failure.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping
from functools import partial
from typing import Final, TypeVar

from admin.diagnosis.collector import ask_metadata, brokers_of, topics_of
from admin.diagnosis.rates import OffsetSample
from admin.diagnosis.snapshot import Snapshot
from client.client import Client
from client.errors import ClientError, UnsupportedApiError, check
from client.groups import DEAD, EMPTY, SHARE
from client.offsets import offsets_from
from client.partial_reader import BROKER_TIMEOUT_S
from client.share_groups import offsets_request, positions_in
from client.subscriptions import Subscriptions, ask_subscriptions
from protocol.constants import LATEST
from protocol.ids import TopicPartition
from protocol.messages.describe_share_group_offsets import DescribeShareGroupOffsetsResponse
from protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse

T = TypeVar("T")

METADATA_EVERY_SAMPLES: Final = 5
"""Metadata is refreshed once in this many samples."""
SILENT_S: Final = 15.0
"""How long a broker is skipped after a request to it timed out. This keeps a hung broker from delaying every sample."""
GROUPS_AT_ONCE: Final = 100
SINGLE_GROUPS_AT_ONCE: Final = 20
"""The maximum number of groups whose offsets one sample reads from a broker that needs a request for each group."""
_READS_TOPICS: Final = ("", "consumer", "share", "streams")
"""The protocol types of groups that consume topics. The type is empty for a group that only commits offsets."""


class ClusterSampler:
    def __init__(self, client: Client, clock: Callable[[], float]) -> None:
        self._client = client
        self._clock = clock
        self._samples_count = 0
        self._leaders: dict[int, dict[TopicPartition, int]] = {}
        self._groups: dict[str, tuple[int, str]] = {}
        """The coordinator and the state of each group."""
        self._positions: dict[str, dict[TopicPartition, int]] = {}
        self._types: dict[str, str] = {}
        self._non_consumers: set[str] = set()
        self._subscriptions: Subscriptions = {}
        self._described: set[str] = set()
        """The groups whose subscriptions were read since the last metadata refresh."""
        self._denied: set[str] = set()
        """The groups that subscribe to a topic which the user may not describe.

        Their subscriptions are not requested again. Every request would be denied, and the operator could mistake the
        repeated denials for a real problem.
        """
        self._unlisted: dict[int, str] = {}
        """The error from each broker whose groups could not be listed at the last metadata refresh, by broker id."""
        self._turn = 0
        self._timed_out: dict[int, tuple[float, ClientError]] = {}
        self.snapshot = Snapshot(taken_ms=0)
        """The brokers and topics from the last Metadata response, as an otherwise empty `Snapshot` of the cluster."""

    def sample(self) -> OffsetSample:
        """Returns the current end offsets and group offsets. Raises ClientError if no broker responds."""
        if self._samples_count % METADATA_EVERY_SAMPLES == 0:
            self._refresh()
        self._samples_count += 1
        ends: dict[TopicPartition, int] = {}
        silent = dict(self._unlisted)
        at_s = self._clock()
        for leader, wanted in self._leaders.items():
            try:
                found = self._ask(leader, partial(offsets_from, self._client, leader, wanted))
                ends |= {each: told.offset for each, told in found.items()}
            except ClientError as error:
                silent[leader] = str(error)
        self._read_positions(ends, silent)
        if silent:
            self._samples_count = 0
        states = {group: state for group, (_, state) in self._groups.items()}
        positions, subscriptions = dict(self._positions), dict(self._subscriptions)
        return OffsetSample(at_s, ends, positions, states, silent, self._types, self._non_consumers, subscriptions)

    def _ask(self, broker: int, request: Callable[[], T]) -> T:
        """Calls `request` with a short timeout. That function must send a request to `broker`. Raises ClientError.

        After a request to a broker has timed out, that broker is skipped for SILENT_S: this method sends nothing, and
        raises the same error again at once. In a single-broker cluster, the broker is never skipped.
        """
        begun_s = self._clock()
        until_s, failure = self._timed_out.get(broker, (begun_s, None))
        if failure is not None and begun_s < until_s and len(self.snapshot.brokers) > 1:
            raise failure
        try:
            with self._client.timeout(BROKER_TIMEOUT_S):
                return request()
        except ClientError as error:
            if isinstance(error.__cause__, TimeoutError):
                self._timed_out[broker] = self._clock() + SILENT_S, error
            raise

    def _refresh(self) -> None:
        response = self._client.retry(lambda: ask_metadata(self._client))
        self.snapshot.cluster_id = response.cluster_id
        self.snapshot.brokers, self.snapshot.topics = brokers_of(response), topics_of(response)
        leaders: defaultdict[int, dict[TopicPartition, int]] = defaultdict(dict)
        for topic in self.snapshot.topics:
            for each in topic.partitions:
                if each.leader is not None:
                    leaders[each.leader][TopicPartition(topic.name, each.number)] = LATEST
        self._leaders = dict(leaders)
        groups: dict[str, tuple[int, str]] = {}
        self._types, self._non_consumers, self._unlisted = {}, set(), {}
        for broker in self.snapshot.brokers:
            try:
                told = self._ask(
                    broker.id, partial(self._client.ask, ListGroupsRequest(), ListGroupsResponse, broker.id)
                )
            except ClientError as error:
                self._unlisted[broker.id] = str(error)
                continue
            groups |= {each.group_id: (broker.id, each.group_state) for each in told.groups}
            self._types |= {each.group_id: each.group_type for each in told.groups}
            self._non_consumers |= {each.group_id for each in told.groups if each.protocol_type not in _READS_TOPICS}
        self._groups = groups
        self._positions = {group: each for group, each in self._positions.items() if group in groups}
        self._subscriptions = {group: each for group, each in self._subscriptions.items() if self._has_consumers(group)}
        self._denied &= self._subscriptions.keys()
        self._described = set(self._denied)

    def _has_consumers(self, group: str) -> bool:
        return (
            group in self._groups and self._groups[group][1] not in (EMPTY, DEAD) and group not in self._non_consumers
        )

    def _read_positions(self, ends: Mapping[TopicPartition, int], silent: dict[int, str]) -> None:
        """Reads the committed offsets of the next `GROUPS_AT_ONCE` groups.

        In a cluster with more groups than that, the groups take turns from one sample to the next.
        """
        names = sorted(self._groups)
        start = self._turn if self._turn < len(names) else 0
        portion = names[start : start + GROUPS_AT_ONCE]
        self._turn = start + GROUPS_AT_ONCE
        by_coordinator: defaultdict[int, list[str]] = defaultdict(list)
        for group in portion:
            by_coordinator[self._groups[group][0]].append(group)
        for broker, groups in by_coordinator.items():
            if broker not in silent:
                shared = [group for group in groups if self._types[group] == SHARE]
                others = [group for group in groups if self._types[group] != SHARE]
                try:
                    if others:
                        self._positions |= self._ask(broker, partial(_positions_of, self._client, broker, others))
                    if shared:
                        self._positions |= self._ask(
                            broker, partial(_share_positions, self._client, broker, shared, ends)
                        )
                    self._read_subscriptions(broker, groups)
                except ClientError as error:
                    silent[broker] = str(error)

    def _read_subscriptions(self, broker: int, groups: list[str]) -> None:
        """Reads which topics the groups' members subscribe to. Raises ClientError.

        Committed offsets do not reveal all of these topics, because a member may not have committed anything yet.
        """
        types = {
            group: self._types[group]
            for group in groups
            if group in self._positions and group not in self._described and self._has_consumers(group)
        }
        if types:
            self._subscriptions |= dict.fromkeys(types)
            found = self._ask(broker, partial(ask_subscriptions, self._client, broker, types))
            self._subscriptions |= found
            self._denied.update(group for group, topics in found.items() if topics is None)
            self._described.update(types)


def _share_positions(
    client: Client, broker: int, groups: list[str], ends: Mapping[TopicPartition, int]
) -> dict[str, dict[TopicPartition, int]]:
    return {
        found.group_id: {
            partition: each.offset if each.lag is None or partition not in ends else ends[partition] - each.lag
            for partition, each in positions_in(found).items()
            if each is not None
        }
        for found in client.ask(offsets_request(groups), DescribeShareGroupOffsetsResponse, broker).groups
        if not found.error_code
    }


def _positions_of(client: Client, broker: int, groups: list[str]) -> dict[str, dict[TopicPartition, int]]:
    """Returns the committed offsets of `groups`, which all have `broker` as their coordinator.

    A group for which the broker returns an error is left out.
    """
    make = OffsetFetchRequest.OffsetFetchRequestGroup
    try:
        request = OffsetFetchRequest(groups=[make(group_id=group, topics=None) for group in groups])
        response = client.ask(request, OffsetFetchResponse, broker, newest=9, oldest=8)
    except UnsupportedApiError:
        return {group: _positions_of_one(client, broker, group) for group in groups[:SINGLE_GROUPS_AT_ONCE]}
    return {
        found.group_id: {
            TopicPartition(topic.name, each.partition_index): each.committed_offset
            for topic in found.topics
            for each in topic.partitions
            if each.committed_offset >= 0 and not each.error_code
        }
        for found in response.groups
        if not found.error_code
    }


def _positions_of_one(client: Client, broker: int, group: str) -> dict[TopicPartition, int]:
    response = client.ask(OffsetFetchRequest(group_id=group, topics=None), OffsetFetchResponse, broker, newest=7)
    check(response.error_code)
    return {
        TopicPartition(topic.name, each.partition_index): each.committed_offset
        for topic in response.topics
        for each in topic.partitions
        if each.committed_offset >= 0 and not each.error_code
    }
