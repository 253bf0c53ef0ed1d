"""A group member's subscription, the member's side of the consumer protocol, and the partition assignors.

Counterparts: ConsumerCoordinator, RangeAssignor, RoundRobinAssignor.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from itertools import cycle, groupby
from typing import Final

from client.client import Client
from client.errors import check
from client.groups import assigned_in, subscribed_in
from client.membership import Membership
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment, ConsumerProtocolSubscription
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.versioned import encode_versioned

type Subscriptions = Mapping[str, Collection[str]]
"""The subscribed topics of each group member, by member id."""
type Shares = dict[str, list[TopicPartition]]


class Subscription:
    def __init__(self, client: Client, names: Collection[str], matches: Callable[[str], bool] | None = None) -> None:
        """Subscribes either to the topics in `names`, or to every topic name for which `matches` returns True."""
        self._client = client
        self._matches = matches
        self.topics = sorted(set(names))
        """The subscribed topics. For a pattern, these are the topics that matched at the last check."""
        self._of_others: set[str] = set()
        """The topics that any member of the group subscribes to. Empty unless this member is the group's leader.

        The leader watches these topics for changes.
        """
        self._counts: dict[str, int] = {}
        self._first_counts: dict[str, int] | None = None

    @property
    def lacks_topics(self) -> bool:
        return not self.topics or any(topic not in self._counts for topic in self.topics)

    def is_newer(self, partition: TopicPartition) -> bool:
        """Whether the partition was created after this consumer subscribed."""
        return self._first_counts is not None and partition.partition >= self._first_counts.get(partition.topic, 0)

    def has_changed(self) -> bool:
        """Refreshes the topics' metadata, and returns whether the group must rebalance. Raises ClientError."""
        before, self._counts = self._counts, self._client.retry(self._fetch_partition_counts)
        if self._first_counts is None:
            self._first_counts = self._counts
        return before != self._counts

    def join(self, membership: Membership) -> list[TopicPartition]:
        """Joins the group, and returns this member's partitions in the new generation. Raises ClientError."""
        # Only the leader needs fresh metadata. In a large group, a request by each member would dominate the rebalance.
        if self._first_counts is None or self._of_others or self._matches is not None:
            self._of_others = set()
            self.has_changed()
        metadata = encode_versioned(ConsumerProtocolSubscription(topics=self.topics), 0)
        members = membership.join(dict.fromkeys(ASSIGNORS, metadata))
        return assigned_in(membership.sync(self._assign(membership.protocol, members) if members else {}))

    def _assign(self, assignor: str, members: Mapping[str, bytes]) -> dict[str, bytes]:
        subscriptions = {member: set(subscribed_in(metadata)) for member, metadata in members.items()}
        self._of_others = set().union(*subscriptions.values())
        own = self.topics
        self.has_changed()
        shares = ASSIGNORS[assignor](subscriptions, self._counts)
        if self.topics != own:
            self._counts = {}  # A topic has just begun to match, so the next check starts another rebalance.
        return {member: _assignment(share) for member, share in shares.items()}

    def _fetch_partition_counts(self) -> dict[str, int]:
        named = [MetadataRequest.MetadataRequestTopic(name=name) for name in {*self.topics, *self._of_others}]
        request = MetadataRequest(topics=named if self._matches is None else None, allow_auto_topic_creation=False)
        found = {each.name or "": each for each in self._client.ask(request, MetadataResponse).topics}
        if self._matches is not None:
            self.topics = sorted(name for name, each in found.items() if not each.is_internal and self._matches(name))
        for name in found.keys() & self.topics:
            if found[name].error_code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                check(found[name].error_code, operation="read", topic=name)
        watched = found.keys() & {*self.topics, *self._of_others}
        return {name: len(found[name].partitions) for name in watched if found[name].partitions}


def _assignment(share: list[TopicPartition]) -> bytes:
    topics = [
        ConsumerProtocolAssignment.TopicPartition(topic=topic, partitions=[each.partition for each in partitions])
        for topic, partitions in groupby(sorted(share), lambda each: each.topic)
    ]
    return encode_versioned(ConsumerProtocolAssignment(assigned_partitions=topics), 0)


def by_range(subscriptions: Subscriptions, counts: Mapping[str, int]) -> Shares:
    shares: Shares = {member: [] for member in subscriptions}
    for topic, count in sorted(counts.items()):
        members = sorted(member for member, topics in subscriptions.items() if topic in topics)
        end = 0
        for index, member in enumerate(members):
            share, remainder = divmod(count, len(members))
            start = end
            end += share + 1 if index < remainder else share
            shares[member] += [TopicPartition(topic, number) for number in range(start, end)]
    return shares


def by_round_robin(subscriptions: Subscriptions, counts: Mapping[str, int]) -> Shares:
    shares: Shares = {member: [] for member in subscriptions}
    turns = cycle(sorted(subscriptions))
    for topic in sorted(counts.keys() & set().union(*subscriptions.values())):
        for number in range(counts[topic]):
            member = next(each for each in turns if topic in subscriptions[each])
            shares[member].append(TopicPartition(topic, number))
    return shares


ASSIGNORS: Final[dict[str, Callable[[Subscriptions, Mapping[str, int]], Shares]]] = {
    "range": by_range,
    "roundrobin": by_round_robin,
}
