"""Samples a cluster's offsets repeatedly, for `barnabas top` and the console. It uses only the Kafka protocol.

A sample takes one request per leader for the end offsets, and one per coordinator for the group offsets. With many
groups, each sample covers only some of the groups, to limit its cost. Metadata and the groups' subscriptions are
refreshed every few samples, after a failure, and while a broker is down.

A failed request does not show that its broker is down. For example, a coordinator that has lost its followers answers
no request about groups, but still serves offsets. So a broker counts as silent only if it fails a trivial request. That
request comes first, so that a silent broker costs only one timeout.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping
from enum import Enum, auto
from functools import partial
from typing import Final

from admin.diagnosis.down_nodes import list_replica_holders
from admin.diagnosis.metadata import brokers_of, topics_of
from admin.diagnosis.rates import OffsetSample
from admin.diagnosis.snapshot import Snapshot
from client.client import Client
from client.compacted_topics import find_own_changelogs
from client.errors import ClientError, UnreachableError, UnsupportedApiError, check
from client.group_offsets import committed_at, start_offsets_at
from client.groups import DEAD, EMPTY, SHARE
from client.offsets import offsets_from
from client.partial_reader import BROKER_TIMEOUT_S
from client.subscriptions import Subscriptions, ask_subscriptions
from client.topics import ask_metadata
from protocol.constants import LATEST
from protocol.ids import TopicPartition
from protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse

METADATA_EVERY_SAMPLES: Final = 5
"""Metadata is refreshed once in this many samples."""
SILENT_S: Final = 15.0
"""How long a request that timed out is not repeated. This keeps a hung broker from delaying every sample."""
GROUPS_AT_ONCE: Final = 100
SINGLE_GROUPS_AT_ONCE: Final = 20
"""The maximum number of groups whose offsets one sample reads from a broker that needs a request for each group."""
_READS_TOPICS: Final = ("", "consumer", "share", "streams")
"""The protocol types of groups that consume topics. The type is empty for a group that only commits offsets."""


class _Part(Enum):
    """What a sample requests from a broker. Each part can fail while the others work."""

    ENDS = auto()
    GROUPS = auto()
    ANY_RESPONSE = auto()


class ClusterSampler:
    def __init__(self, client: Client, clock: Callable[[], float], groups_at_once: int = GROUPS_AT_ONCE) -> None:
        self._client = client
        self._clock = clock
        self._groups_at_once = groups_at_once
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
        self._has_unlisted_broker = False
        self._turn = 0
        self._failures: dict[_Part, dict[int, str]] = {part: {} for part in _Part}
        """The errors of the current sample, by broker id."""
        self._timed_out: dict[tuple[int, _Part], tuple[float, str]] = {}
        self.snapshot = Snapshot(taken_ms=0)
        """The brokers and topics from the last Metadata response, as an otherwise empty `Snapshot` of the cluster."""

    def sample(self) -> OffsetSample:
        """Returns the current end offsets and group offsets. Raises ClientError if no broker responds."""
        self._failures = {part: {} for part in _Part}
        is_refresh_due = self._samples_count % METADATA_EVERY_SAMPLES == 0
        if is_refresh_due:
            self._refresh_metadata()
        trivial = MetadataRequest(topics=[])
        for broker in self.snapshot.brokers:
            self._ask(broker.id, _Part.ANY_RESPONSE, partial(self._client.ask, trivial, MetadataResponse, broker.id))
        if is_refresh_due:
            self._refresh_groups()
        self._samples_count += 1
        ends: dict[TopicPartition, int] = {}
        at_s = self._clock()
        for leader, wanted in self._leaders.items():
            found = self._ask(leader, _Part.ENDS, partial(offsets_from, self._client, leader, wanted))
            ends |= {each: told.offset for each, told in (found or {}).items()}
        self._read_positions(ends)
        if self._has_unlisted_broker or any(self._failures.values()):
            self._samples_count = 0
        silent = self._failures[_Part.ANY_RESPONSE]
        return OffsetSample(
            at_s,
            ends,
            dict(self._positions),
            {group: state for group, (_, state) in self._groups.items()},
            silent,
            self._types,
            self._non_consumers,
            dict(self._subscriptions),
            without_ends={each: why for each, why in self._failures[_Part.ENDS].items() if each not in silent},
            without_groups={each: why for each, why in self._failures[_Part.GROUPS].items() if each not in silent},
        )

    def _ask[T](self, broker: int, part: _Part, request: Callable[[], T], *, may_retry: bool = True) -> T | None:
        """Calls `request`, which must ask only `broker`. If that fails, records why, and returns None.

        After a timeout, this part is skipped on this broker for SILENT_S, except in a single-broker cluster. After a
        lost connection, the request is repeated once, because a broker without a quorum closes connections regularly.
        """
        for each in (_Part.ANY_RESPONSE, part):
            until_s, why = self._timed_out.get((broker, each), (0.0, ""))
            if why and self._clock() < until_s and len(self.snapshot.brokers) > 1:
                self._failures[each][broker] = why
            if broker in self._failures[each]:
                return None
        try:
            with self._client.timeout(BROKER_TIMEOUT_S):
                return request()
        except ClientError as error:
            # A client forgets the brokers' addresses after an error, and might ask a silent broker for them.
            self._client.learn(self._metadata)
            if isinstance(error.__cause__, TimeoutError):
                self._timed_out[broker, part] = self._clock() + SILENT_S, str(error)
            elif may_retry and isinstance(error, UnreachableError):
                return self._ask(broker, part, request, may_retry=False)
            self._failures[part][broker] = str(error)
        return None

    def _refresh_metadata(self) -> None:
        response = self._metadata = self._client.retry(lambda: ask_metadata(self._client))
        self.snapshot.cluster_id = response.cluster_id
        self.snapshot.brokers, self.snapshot.topics = brokers_of(response), topics_of(response)
        listed = {each.id for each in self.snapshot.brokers}
        self._has_unlisted_broker = not list_replica_holders(self.snapshot) <= listed
        leaders: defaultdict[int, dict[TopicPartition, int]] = defaultdict(dict)
        for topic in self.snapshot.topics:
            for each in topic.partitions:
                if each.leader is not None:
                    leaders[each.leader][TopicPartition(topic.name, each.number)] = LATEST
        self._leaders = dict(leaders)

    def _refresh_groups(self) -> None:
        groups: dict[str, tuple[int, str]] = {}
        self._types, self._non_consumers = {}, set()
        for broker in self.snapshot.brokers:
            for group in self._ask(broker.id, _Part.GROUPS, partial(_list_groups, self._client, broker.id)) or ():
                groups[group.group_id] = broker.id, group.group_state
                self._types[group.group_id] = group.group_type
                if group.protocol_type not in _READS_TOPICS:
                    self._non_consumers.add(group.group_id)
        self._groups = groups
        self._positions = {group: each for group, each in self._positions.items() if group in groups}
        self._subscriptions = {group: each for group, each in self._subscriptions.items() if self._has_consumers(group)}
        self._denied &= self._subscriptions.keys()
        self._described = set(self._denied)

    def _has_consumers(self, group: str) -> bool:
        return (
            group in self._groups and self._groups[group][1] not in (EMPTY, DEAD) and group not in self._non_consumers
        )

    def _read_positions(self, ends: Mapping[TopicPartition, int]) -> None:
        """Reads the committed offsets of the next `groups_at_once` groups.

        In a cluster with more groups than that, the groups take turns from one sample to the next.
        """
        names = sorted(self._groups)
        start = self._turn if self._turn < len(names) else 0
        portion = names[start : start + self._groups_at_once]
        self._turn = start + self._groups_at_once
        by_coordinator: defaultdict[int, list[str]] = defaultdict(list)
        for group in portion:
            by_coordinator[self._groups[group][0]].append(group)
        for broker, groups in by_coordinator.items():
            self._ask(broker, _Part.GROUPS, partial(self._read_groups, broker, groups, ends))

    def _read_groups(self, broker: int, groups: list[str], ends: Mapping[TopicPartition, int]) -> None:
        if others := [group for group in groups if self._types[group] != SHARE]:
            self._positions |= _positions_of(self._client, broker, others)
        if shared := [group for group in groups if self._types[group] == SHARE]:
            self._positions |= _share_positions(self._client, broker, shared, ends)
        self._read_subscriptions(broker, groups)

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
            found = ask_subscriptions(self._client, broker, types)
            self._subscriptions |= {group: self._drop_changelogs(group, topics) for group, topics in found.items()}
            self._denied.update(group for group, topics in found.items() if topics is None)
            self._described.update(types)

    def _drop_changelogs(self, group: str, topics: set[str] | None) -> set[str] | None:
        if not topics:
            return topics
        uncommitted = topics - {each.topic for each in self._positions[group]}
        if not uncommitted:
            return topics
        visible = (each.name for each in self.snapshot.topics if each.name in uncommitted)
        return topics - find_own_changelogs(self._client, group, visible)


def _list_groups(client: Client, broker: int) -> list[ListGroupsResponse.ListedGroup]:
    response = client.ask(ListGroupsRequest(), ListGroupsResponse, broker)
    check(response.error_code)
    return response.groups


def _share_positions(
    client: Client, broker: int, groups: list[str], ends: Mapping[TopicPartition, int]
) -> dict[str, dict[TopicPartition, int]]:
    return {
        group: {
            partition: each.offset if each.lag is None or partition not in ends else ends[partition] - each.lag
            for partition, each in found.items()
            if each is not None
        }
        for group, found in start_offsets_at(client, broker, groups).items()
        if not isinstance(found, ClientError)
    }


def _positions_of(client: Client, broker: int, groups: list[str]) -> dict[str, dict[TopicPartition, int]]:
    """Returns the committed offsets of `groups`, which all have `broker` as their coordinator.

    A group for which the broker returns an error is left out.
    """
    try:
        found = committed_at(client, broker, groups)
    except UnsupportedApiError:
        return {group: _positions_of_one(client, broker, group) for group in groups[:SINGLE_GROUPS_AT_ONCE]}
    return {group: each for group, each in found.items() if not isinstance(each, ClientError)}


def _positions_of_one(client: Client, broker: int, group: str) -> dict[TopicPartition, int]:
    response = client.ask(OffsetFetchRequest(group_id=group, topics=None), OffsetFetchResponse, broker, newest=7)
    check(response.error_code)
    return {
        TopicPartition(topic.name, each.partition_index): each.committed_offset
        for topic in response.topics
        for each in topic.partitions
        if each.committed_offset >= 0 and not each.error_code
    }
