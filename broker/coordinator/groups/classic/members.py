"""A member of a classic group: its identity, its protocols, and its waiting requests.

Most of a member's fields are stored in the log, in a GroupMetadataValue record. The fields `awaiting_join`,
`awaiting_sync` and `is_new` are not stored. Counterpart: ClassicGroupMember.

Consumers exchange their subscriptions and assignments through the coordinator, as encoded metadata. The coordinator
reads only parts of that metadata:

- The subscribed topics, because offsets of topics in use must not expire or be deleted.
- The assigned and owned partitions, to check that every partition has an owner.

All versions of the metadata begin with the fields of version 0. When the coordinator needs only those fields, it parses
any version as version 0. Counterpart: ConsumerProtocol.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass
from typing import Final, NamedTuple

from protocol.errors import DecodeError
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment, ConsumerProtocolSubscription
from protocol.messages.describe_groups import DescribeGroupsResponse
from protocol.messages.join_group import JoinGroupResponse
from protocol.messages.sync_group import SyncGroupResponse
from protocol.schema import decode
from protocol.versioned import decode_versioned

type JoinReply = Callable[[JoinGroupResponse], None]
type SyncReply = Callable[[SyncGroupResponse], None]

type Protocols = tuple[tuple[str, bytes], ...]
"""A member's protocols as (name, metadata) pairs, in its order of preference."""

NO_ASSIGNMENT = b""

CONSUMER_PROTOCOL_TYPE: Final = "consumer"
COOPERATIVE_ASSIGNOR: Final = "cooperative-sticky"

_VERSION: Final = struct.Struct(">h")


class MemberSettings(NamedTuple):
    """The settings that a member sends in each JoinGroup request. They replace the member's earlier settings."""

    client_id: str
    client_host: str
    rebalance_timeout_ms: int
    session_timeout_ms: int
    protocols: Protocols


@dataclass(slots=True, eq=False, repr=False)
class ClassicMember:
    member_id: str
    group_instance_id: str | None
    client_id: str
    client_host: str
    _: KW_ONLY
    rebalance_timeout_ms: int
    session_timeout_ms: int
    protocol_type: str
    protocols: Protocols
    assignment: bytes = NO_ASSIGNMENT
    awaiting_join: JoinReply | None = None
    awaiting_sync: SyncReply | None = None
    is_new: bool = False

    def renamed(self, member_id: str) -> ClassicMember:
        """Returns a copy of the member under a new id. The copy has no pending JoinGroup or SyncGroup request."""
        return ClassicMember(
            member_id,
            self.group_instance_id,
            self.client_id,
            self.client_host,
            rebalance_timeout_ms=self.rebalance_timeout_ms,
            session_timeout_ms=self.session_timeout_ms,
            protocol_type=self.protocol_type,
            protocols=self.protocols,
            assignment=self.assignment,
        )

    @property
    def settings(self) -> MemberSettings:
        return MemberSettings(
            self.client_id, self.client_host, self.rebalance_timeout_ms, self.session_timeout_ms, self.protocols
        )

    def apply(self, settings: MemberSettings) -> None:
        self.client_id, self.client_host = settings.client_id, settings.client_host
        self.rebalance_timeout_ms, self.session_timeout_ms = settings.rebalance_timeout_ms, settings.session_timeout_ms
        self.protocols = settings.protocols

    @property
    def is_static(self) -> bool:
        return self.group_instance_id is not None

    @property
    def has_satisfied_heartbeat(self) -> bool:
        """Whether the member needs no heartbeats now, because it is waiting for a JoinGroup or SyncGroup response.

        This is always False for a new member, because a new member must be able to time out while it waits. A new
        member's client learns the member id only from the JoinGroup response. If the client gives up and sends
        JoinGroup again, the coordinator creates a second member, and only a timeout removes the first.
        """
        return not self.is_new and (self.awaiting_join is not None or self.awaiting_sync is not None)

    @property
    def protocol_names(self) -> list[str]:
        return [name for name, _ in self.protocols]

    def metadata(self, protocol_name: str) -> bytes | None:
        for name, metadata in self.protocols:
            if name == protocol_name:
                return metadata
        return None

    def vote(self, candidates: Collection[str]) -> str | None:
        return next((name for name in self.protocol_names if name in candidates), None)

    def described(self, protocol_name: str | None) -> DescribeGroupsResponse.DescribedGroupMember:
        """Returns the member's entry for DescribeGroups, with its metadata for `protocol_name`.

        Pass None while the group rebalances. The entry then has neither metadata nor an assignment, because the member
        may have given up its partitions.
        """
        return DescribeGroupsResponse.DescribedGroupMember(
            member_id=self.member_id,
            group_instance_id=self.group_instance_id,
            client_id=self.client_id,
            client_host=self.client_host,
            member_metadata=b"" if protocol_name is None else self.metadata(protocol_name) or b"",
            member_assignment=NO_ASSIGNMENT if protocol_name is None else self.assignment,
        )


def shares_protocol(names: Iterable[str], others: Collection[Collection[str]]) -> bool:
    """Whether one of a member's protocols is supported by all the other members."""
    return any(all(name in each for each in others) for name in names)


def validates_positions(metadata: bytes | None) -> bool:
    """Whether a consumer detects log truncation by itself, using leader epochs (KIP-320).

    `metadata` is the consumer's subscription. No field of the subscription says whether the consumer detects
    truncation, so the subscription's version serves as a hint. Java, librdkafka and franz-go send version 3 and detect
    truncation. Sarama sends at most version 2 and does not.
    """
    return metadata is not None and len(metadata) >= _VERSION.size and _VERSION.unpack_from(metadata)[0] >= 3


def subscribed_topics(metadata: Iterable[bytes | None]) -> frozenset[str] | None:
    """Returns all topics that the members subscribe to, or None if any member's metadata cannot be parsed."""
    topics: set[str] = set()
    for each in metadata:
        if each is None or len(each) < _VERSION.size or _VERSION.unpack_from(each)[0] < 0:
            return None
        try:
            topics.update(decode(ConsumerProtocolSubscription, 0, each, _VERSION.size).topics)
        except DecodeError:
            return None
    return frozenset(topics)


def owned_partitions(metadata: Iterable[bytes | None]) -> set[tuple[str, int]]:
    """Returns the partitions that members still owned when they joined. Only members that rebalance cooperatively keep
    partitions while they join."""
    owned: set[tuple[str, int]] = set()
    for each in filter(None, metadata):
        with suppress(DecodeError):
            subscription, _ = decode_versioned(ConsumerProtocolSubscription, each, allow_newer=True)
            owned.update((topic.topic, index) for topic in subscription.owned_partitions for index in topic.partitions)
    return owned


def assigned_partitions(assignments: Iterable[bytes]) -> dict[str, set[int]] | None:
    """Returns the assigned partition numbers by topic, or None if any member's assignment cannot be parsed."""
    partitions: dict[str, set[int]] = {}
    for each in assignments:
        if each == NO_ASSIGNMENT:
            continue
        if len(each) < _VERSION.size or _VERSION.unpack_from(each)[0] < 0:
            return None
        try:
            assignment = decode(ConsumerProtocolAssignment, 0, each, _VERSION.size)
        except DecodeError:
            return None
        for topic in assignment.assigned_partitions:
            partitions.setdefault(topic.topic, set()).update(topic.partitions)
    return partitions
