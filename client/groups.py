"""Lists, describes and deletes groups. Also reads and commits their offsets.

The class `Group` describes groups of all types. `share_groups.py` and `streams_groups.py` build it for share and
streams groups, and `any_group.py` finds a group of unknown type. Counterpart: the group methods of KafkaAdminClient.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from copy import copy
from functools import partial
from itertools import groupby
from typing import Final, NamedTuple

from client.addresses import Address
from client.client import Client, Node
from client.errors import ClientError, RefusedError, UnreachableError, UnsupportedApiError, check
from common.listing import some_of
from protocol.errors import DecodeError, ErrorCode
from protocol.exchange import api_key
from protocol.extensions.tags import Tag, set_tag
from protocol.ids import TopicPartition, by_topic
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment, ConsumerProtocolSubscription
from protocol.schema import Message
from protocol.versioned import decode_versioned

CONSUMER_GROUP_DESCRIBE: Final = 69
CONSUMER: Final = "consumer"
"""The protocol type of consumer groups, as opposed to `connect` and others.

The same string also names the new rebalance protocol of KIP-848.
"""
CONNECT: Final = "connect"
"""The protocol type of the groups of Kafka Connect's workers."""
CLASSIC: Final = "classic"
SHARE: Final = "share"
STREAMS: Final = "streams"
DEAD: Final = "Dead"
EMPTY: Final = "Empty"
NOT_READY: Final = "NotReady"
REBALANCING: Final = ("PreparingRebalance", "CompletingRebalance")
"""The states in which a classic group is described without its members' subscriptions and assignments."""
COMMIT_BYTES: Final = 512 << 10
"""The size of the records of one commit. A coordinator writes them as one batch, which by default may have 1 MiB."""
_OFFSET_RECORD_BYTES: Final = 80
"""The size of a committed offset's record, without its group, topic and metadata."""
_CLASSIC_MEMBER: Final = 0


class Listing(NamedTuple):
    id: str
    protocol: str
    state: str
    type: str

    @property
    def is_of_consumers(self) -> bool:
        return self.protocol in (CONSUMER, "")

    @property
    def reads_topics(self) -> bool:
        """Whether the group consumes topics.

        Some groups use the group protocol only to distribute work. Kafka Connect and schema registries have such
        groups.
        """
        return self.is_of_consumers or self.type in (SHARE, STREAMS)


class Task(NamedTuple):
    subtopology: str
    partition: int

    def __str__(self) -> str:
        return f"{self.subtopology}_{self.partition}"


class Tasks(NamedTuple):
    active: list[Task]
    standby: list[Task]
    warmup: list[Task]


class StreamsMember(NamedTuple):
    """The additional details of a group member that exist only in a streams group."""

    process_id: str
    topology_epoch: int
    tasks: Tasks
    target: Tasks


class DerivedTopic(NamedTuple):
    """An internal topic of a streams group, which must have as many partitions as the largest of `inputs`."""

    name: str
    inputs: Sequence[str]
    is_certain: bool
    """False for a repartition topic whose partition count may instead be set by the application, or by a join."""


class Topology(NamedTuple):
    epoch: int
    inputs: Mapping[str, Sequence[str]]
    """The topics that each subtopology reads."""
    sources: Sequence[str]
    """The topology's source topics, which the user has to create."""
    internal: Sequence[str]
    """The repartition and changelog topics, which the coordinator creates."""
    partitions: Mapping[str, int]
    """The partition count of each topic in the topology. Topics that do not exist are left out."""
    derived: Sequence[DerivedTopic] = ()

    def missing(self, topics: Sequence[str]) -> list[str]:
        return [topic for topic in topics if topic not in self.partitions]


class Member(NamedTuple):
    id: str
    instance_id: str | None
    client_id: str
    host: str
    assignment: list[TopicPartition]
    epoch: int | None = None
    """The member epoch, or None in a classic group."""
    target: list[TopicPartition] | None = None
    subscribed: Sequence[str] = ()
    """The topics that the member subscribes to by name, if the coordinator reports them."""
    protocol: str = CLASSIC
    """The rebalance protocol that this member uses. A group may mix both protocols while its applications migrate."""
    worker: StreamsMember | None = None
    is_assignment_known: bool = True
    """Whether the member's assignment could be parsed.

    The leader of a classic group may write assignments in a custom format.
    """

    @property
    def name(self) -> str:
        return f"{self.client_id} at {self.host.removeprefix('/')}"

    @property
    def topics(self) -> set[str]:
        """The topics in the member's subscription, assignment and target assignment."""
        return {*self.subscribed, *(each.topic for each in (*self.assignment, *(self.target or ())))}


class Group(NamedTuple):
    id: str
    state: str
    assignor: str
    coordinator: Node
    members: list[Member]
    epoch: int | None = None
    target_epoch: int | None = None
    is_simple: bool = False
    """Whether the group has only offsets and never had members, because its consumers assign partitions manually."""
    type: str = CLASSIC
    other_protocol: str | None = None
    """The protocol type, such as `connect`, if this is a classic group that reads no topics."""
    topology: Topology | None = None

    @property
    def hides_topics(self) -> bool:
        """Whether the members may read any topic, although they are described without one."""
        is_rebalancing = self.state in REBALANCING and self.other_protocol is None
        return is_rebalancing and any(not each.topics for each in self.members)


class Position(NamedTuple):
    offset: int
    leader_epoch: int
    metadata: str = ""
    lag: int | None = None
    """The number of records that a share group still has to process in the partition. None if the coordinator does not
    report this number.
    """


def list_groups(client: Client, states: Collection[str] = (), types: Collection[str] = ()) -> list[Listing]:
    """Returns the consumer groups, sorted by id."""
    return [each for each in list_all_groups(client, states, types) if each.is_of_consumers]


def list_all_groups(client: Client, states: Collection[str] = (), types: Collection[str] = ()) -> list[Listing]:
    """Returns the groups of every type and protocol, in the order of their ids."""

    def attempt() -> list[Listing]:
        listed = client.map(lambda broker: list_groups_at(client, broker, states, types), client.view().nodes)
        found = {each.id: each for of_broker in listed for each in of_broker}
        return [found[group] for group in sorted(found)]

    return client.retry(attempt)


def list_groups_at(
    client: Client, broker: int, states: Collection[str] = (), types: Collection[str] = ()
) -> list[Listing]:
    """Returns the groups that one broker coordinates. Nothing is retried."""
    from protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse

    request = ListGroupsRequest(states_filter=sorted(states), types_filter=sorted(types))
    response = client.ask(request, ListGroupsResponse, broker)
    check(response.error_code)
    if response.groups:
        client.note_groups()
    return [
        Listing(each.group_id, each.protocol_type, each.group_state, each.group_type or CLASSIC)
        for each in response.groups
    ]


def describe_group(client: Client, group: str) -> Group:
    """Returns a consumer group and its members.

    Raises RefusedError with GROUP_ID_NOT_FOUND if the group does not exist. Older clusters instead report a missing
    group with the state DEAD.
    """
    found = describe_coordinated(client, group)
    if found.other_protocol is not None:
        raise RefusedError(
            ErrorCode.INVALID_GROUP_ID, f"GroupId {group} is not a consumer group ({found.other_protocol})."
        )
    return found


def describe_coordinated(client: Client, group: str) -> Group:
    """Describes a consumer group, or a classic group of any other protocol type, such as Kafka Connect's."""

    def attempt() -> Group:
        coordinator = client.coordinator(group)
        if client.connection(coordinator.address).knows(CONSUMER_GROUP_DESCRIBE):
            try:
                return _describe_consumer_group(client, coordinator, group)
            except RefusedError as error:
                if error.code not in (ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.UNSUPPORTED_VERSION):
                    raise
        return _describe_classic_group(client, coordinator, group)

    return client.retry(attempt)


def _describe_consumer_group(client: Client, coordinator: Node, group: str) -> Group:
    from protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse

    request = ConsumerGroupDescribeRequest(group_ids=[group])
    (found,) = client.ask_at(coordinator.address, request, ConsumerGroupDescribeResponse).groups
    check(found.error_code, found.error_message, "describe", group=group)

    def partitions(assignment: ConsumerGroupDescribeResponse.Assignment) -> list[TopicPartition]:
        return [
            TopicPartition(each.topic_name, part) for each in assignment.topic_partitions for part in each.partitions
        ]

    members = [
        Member(
            each.member_id,
            each.instance_id,
            each.client_id,
            each.client_host,
            partitions(each.assignment),
            each.member_epoch,
            partitions(each.target_assignment),
            each.subscribed_topic_names,
            CLASSIC if each.member_type == _CLASSIC_MEMBER else CONSUMER,
        )
        for each in found.members
    ]
    epochs = found.group_epoch, found.assignment_epoch
    return Group(group, found.group_state, found.assignor_name, coordinator, members, *epochs, type=CONSUMER)


def _describe_classic_group(client: Client, coordinator: Node, group: str) -> Group:
    from protocol.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse

    request = DescribeGroupsRequest(groups=[group])
    (found,) = client.ask_at(coordinator.address, request, DescribeGroupsResponse).groups
    check(found.error_code, found.error_message, "describe", group=group)
    other = None if found.protocol_type in (CONSUMER, "") else found.protocol_type
    members = [
        Member(
            each.member_id,
            each.group_instance_id,
            each.client_id,
            each.client_host,
            [] if other else assigned_in(each.member_assignment),
            subscribed=[] if other else subscribed_in(each.member_metadata),
            is_assignment_known=not each.member_assignment or _decode_assignment(each.member_assignment) is not None,
        )
        for each in found.members
    ]
    is_simple = not found.protocol_type and not members
    return Group(
        group, found.group_state, found.protocol_data, coordinator, members, is_simple=is_simple, other_protocol=other
    )


def assigned_in(assignment: bytes) -> list[TopicPartition]:
    """Parses the assignment of a classic group's member; empty if it cannot be parsed."""
    return _decode_assignment(assignment) or []


def _decode_assignment(assignment: bytes) -> list[TopicPartition] | None:
    try:
        found, _ = decode_versioned(ConsumerProtocolAssignment, assignment, allow_newer=True)
    except DecodeError:
        return None
    return [TopicPartition(each.topic, part) for each in found.assigned_partitions for part in each.partitions]


def subscribed_in(metadata: bytes) -> list[str]:
    """Returns the topics in a classic group member's subscription, or an empty list if `metadata` cannot be parsed."""
    try:
        found, _ = decode_versioned(ConsumerProtocolSubscription, metadata, allow_newer=True)
    except DecodeError:
        return []
    return found.topics


def committed(client: Client, group: str, *, requires_stable: bool = False) -> dict[TopicPartition, Position]:
    """Returns all committed offsets of the group.

    With `requires_stable`, it first waits for any open transaction that is committing offsets for the group.
    """

    def attempt() -> dict[TopicPartition, Position]:
        found, pending = _fetch_offsets(client, group, None, requires_stable)
        if pending:
            raise RefusedError(ErrorCode.UNSTABLE_OFFSET_COMMIT)
        return found

    return client.retry(attempt)


def stable_offsets(
    client: Client, group: str, partitions: Collection[TopicPartition]
) -> tuple[dict[TopicPartition, Position], set[TopicPartition]]:
    """Fetches a group's committed offsets in `partitions`. Returns a pair: the offsets, and a set of pending
    partitions.

    A partition is pending while an open transaction is committing an offset for it.
    """
    return client.retry(lambda: _fetch_offsets(client, group, partitions, True))


def _fetch_offsets(
    client: Client, group: str, partitions: Collection[TopicPartition] | None, requires_stable: bool
) -> tuple[dict[TopicPartition, Position], set[TopicPartition]]:
    from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse

    request = OffsetFetchRequest(group_id=group, topics=None)
    if partitions is not None:
        make = OffsetFetchRequest.OffsetFetchRequestTopic
        request.topics = [make(name=name, partition_indexes=each) for name, each in by_topic(partitions).items()]
    try:
        address = client.coordinator(group).address
    except RefusedError as error:
        if error.code == ErrorCode.GROUP_ID_NOT_FOUND:
            return {}, set()
        raise
    request.require_stable = requires_stable and client.connection(address).newest_version(api_key(request)) >= 7
    response = client.ask_at(address, request, OffsetFetchResponse, newest=7)
    check(response.error_code, operation="describe", group=group)
    found: dict[TopicPartition, Position] = {}
    pending: set[TopicPartition] = set()
    for topic in response.topics:
        for each in topic.partitions:
            partition = TopicPartition(topic.name, each.partition_index)
            if each.error_code == ErrorCode.UNSTABLE_OFFSET_COMMIT:
                pending.add(partition)
            elif each.error_code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                check(each.error_code, operation="describe", topic=topic.name, group=group)
                if each.committed_offset >= 0:
                    found[partition] = Position(each.committed_offset, each.committed_leader_epoch, each.metadata or "")
    return found, pending


def commit(
    client: Client,
    group: str,
    offsets: Mapping[TopicPartition, int],
    member: tuple[str, int] = ("", -1),
    metadata: Mapping[TopicPartition, str] | None = None,
    epochs: Mapping[TopicPartition, int] | None = None,
    *,
    is_move: bool = False,
) -> None:
    """Commits offsets for a group.

    `member` is (member id, generation). If it is omitted, the group must have no members. `epochs` has the leader epoch
    of the last consumed record in each partition. With these epochs, the next consumer can detect a log truncation.
    `is_move` makes Barnabas record the commit in its audit log.

    Thousands of offsets need several commits. If only some offsets are set, the error says which.
    """
    from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse

    notes, known_epochs = metadata or {}, epochs or {}

    def send(address: Address, request: OffsetCommitRequest) -> OffsetCommitResponse:
        if is_move:
            tagged = copy(request)
            set_tag(tagged, Tag.GROUP_MOVE)
            with suppress(UnsupportedApiError):  # Apache Kafka before 2.4 has no tagged fields.
                return client.ask_at(address, tagged, OffsetCommitResponse, newest=9, oldest=8)
        return client.ask_at(address, request, OffsetCommitResponse, newest=9)

    def attempt(part: Sequence[TopicPartition]) -> None:
        topics: dict[str, OffsetCommitRequest.OffsetCommitRequestTopic] = {}
        for key in part:
            entry = topics.setdefault(key.topic, OffsetCommitRequest.OffsetCommitRequestTopic(name=key.topic))
            entry.partitions.append(
                OffsetCommitRequest.OffsetCommitRequestPartition(
                    partition_index=key.partition,
                    committed_offset=offsets[key],
                    committed_leader_epoch=known_epochs.get(key, -1),
                    committed_metadata=notes.get(key, ""),
                )
            )
        request = OffsetCommitRequest(
            group_id=group, member_id=member[0], generation_id_or_member_epoch=member[1], topics=list(topics.values())
        )
        address = client.coordinator(group, is_new=True).address
        codes = {
            TopicPartition(topic.name, each.partition_index): each.error_code
            for topic in send(address, request).topics
            for each in topic.partitions
        }
        done.update(key for key, code in codes.items() if not code)
        for key, code in codes.items():
            check(code, operation="read", topic=key.topic, group=group)

    with report_partial_success(group, offsets) as done:
        for part in _split_commit(group, offsets, notes):
            client.retry(partial(attempt, part))


@contextmanager
def report_partial_success(group: str, partitions: Collection[TopicPartition]) -> Iterator[set[TopicPartition]]:
    """Yields a set for the partitions whose offsets have been set, and names those in a ClientError."""
    done: set[TopicPartition] = set()
    try:
        yield done
    except ClientError as error:
        if done:  # The error keeps its class and code, by which callers choose what to do.
            # A request without a response may have taken effect.
            bound = "At least" if isinstance(error, UnreachableError) else "Only"
            error.args = (
                f"{bound} {len(done):,} of the {len(partitions):,} offsets of group {group} were set "
                f"({_describe_ranges(sorted(map(TopicPartition._make, partitions)), done)}): {error}",
            )
        raise


def _split_commit(
    group: str, offsets: Mapping[TopicPartition, int], metadata: Mapping[TopicPartition, str]
) -> Iterator[list[TopicPartition]]:
    part: list[TopicPartition] = []
    size, fixed_bytes = 0, _OFFSET_RECORD_BYTES + len(group.encode())
    for key in sorted(map(TopicPartition._make, offsets)):
        record_bytes = fixed_bytes + len(key.topic) + len((metadata.get(key) or "").encode())
        if part and size + record_bytes > COMMIT_BYTES:
            yield part
            part, size = [], 0
        part.append(key)
        size += record_bytes
    if part:
        yield part


def _describe_ranges(partitions: Sequence[TopicPartition], chosen: Collection[TopicPartition]) -> str:
    """Names the `chosen` ones of the sorted `partitions`, as in `a-0 to b-17, c-3`."""
    runs = (list(run) for is_chosen, run in groupby(partitions, chosen.__contains__) if is_chosen)
    return some_of(f"{run[0]} to {run[-1]}" if len(run) > 1 else run[0] for run in runs)


def delete_group(client: Client, group: str) -> None:
    from protocol.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse

    def attempt() -> None:
        request = DeleteGroupsRequest(groups_names=[group])
        for result in _ask_coordinator(client, group, request, DeleteGroupsResponse).results:
            check(result.error_code, operation="delete", group=group)

    client.retry(attempt)


def delete_offsets(client: Client, group: str, partitions: Sequence[TopicPartition]) -> dict[TopicPartition, int]:
    """Deletes a group's committed offsets for these partitions, and returns an error code for each.

    Raises RefusedError if the request fails for the group as a whole.
    """
    from protocol.messages.offset_delete import OffsetDeleteRequest, OffsetDeleteResponse

    topics: dict[str, OffsetDeleteRequest.OffsetDeleteRequestTopic] = {}
    for topic, partition in partitions:
        entry = topics.setdefault(topic, OffsetDeleteRequest.OffsetDeleteRequestTopic(name=topic))
        entry.partitions.append(OffsetDeleteRequest.OffsetDeleteRequestPartition(partition_index=partition))
    request = OffsetDeleteRequest(group_id=group, topics=list(topics.values()))

    def attempt() -> dict[TopicPartition, int]:
        response = _ask_coordinator(client, group, request, OffsetDeleteResponse)
        check(response.error_code, operation="delete", group=group)
        return {
            TopicPartition(topic.name, each.partition_index): each.error_code
            for topic in response.topics
            for each in topic.partitions
        }

    return client.retry(attempt)


def _ask_coordinator[M: Message](
    client: Client, group: str, request: Message, response_type: type[M], newest: int | None = None
) -> M:
    return client.ask_at(client.coordinator(group).address, request, response_type, newest)
