"""The requests that the test process sends to its node, and their results. `encoding.py` has the wire format.

The test process and the node run the same release (`installation.py`), so the messages are not versioned.
"""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from typing import TypeVar, dataclass_transform

T = TypeVar("T")


@dataclass_transform(field_specifiers=(field,))
def _message(cls: type[T]) -> type[T]:
    """Makes a dataclass without `==` and `repr`. Both processes would otherwise compile those at every start."""
    return dataclass(cls, eq=False, repr=False)


@dataclass(frozen=True, slots=True)
class Record:
    """A stored record. `timestamp` is in milliseconds."""

    topic: str
    partition: int
    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]


@_message
class Start:
    """The request that starts the node. It is sent once, as the first message. The response lists the node's client
    endpoints.
    """

    settings: dict[str, str]
    cluster_id: str
    directory: str
    """The node's data folder, which the node removes when the tests have ended."""
    parent: int
    """The PID of the process that runs the tests. The node exits when that process ends."""
    peers: dict[int, list[int]] = field(default_factory=dict)
    """The ports of the cluster's other nodes, by node id."""
    secret: str | None = None
    """For a secure cluster, the hexadecimal number from which all nodes derive the CA and the passwords."""


@_message
class Stop:
    """Stops the node gracefully, and keeps its data."""


@_message
class Reset:
    """The request to remove all injected faults, and everything that clients have created since the node started."""


@_message
class CreateTopic:
    topic: str
    partitions: int
    replication_factor: int
    settings: dict[str, str]


@_message
class Topics:
    """Requests the names of the topics that clients have created."""


@_message
class Leaders:
    """Requests the (leader epoch, leader id) of each partition of a topic. The leader id is -1 if there is no leader.

    If the topic does not exist and `creates` is set, the node creates the topic first. Without `creates`, the result
    for such a topic is empty.
    """

    topic: str
    creates: bool = False


@_message
class JavaPartition:
    """Requests the partition that Java's producers choose for a key."""

    key: bytes
    partition_count: int


@_message
class Produce:
    """The request to append a record.

    The response is the record's offset and timestamp, or None if the node is not the partition's leader.
    """

    topic: str
    partition: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]


@_message
class LeaderRequest:
    """A request that must be sent to the leader of the `partitions` that it names. The response is None if the node is
    not yet ready to lead them all.
    """

    topic: str
    partitions: list[int]


@_message
class LogEnds(LeaderRequest):
    """Requests the high watermark and log end offset of each partition, as a list of `LogEnd`."""


@_message
class LogEnd:
    partition: int
    start_offset: int
    high_watermark: int
    end_offset: int
    has_open_transaction: bool
    may_have_gaps: bool
    """Whether some offsets may have no record for consumers, because of transactions or compaction."""


@_message
class Read(LeaderRequest):
    """Requests the replicated records of partitions. `offsets` says where to start in each partition. A partition
    without an entry is read from its beginning.
    """

    offsets: dict[int, int]
    uncommitted: bool = False
    """Whether to also return the records of open or aborted transactions."""


@_message
class Committing(LeaderRequest):
    """Requests the transactional ids of the transactions that are being committed to `written_topic`.

    This node's transaction coordinator has decided to commit these transactions. But it may not have written their
    commit markers to the topic yet, so their records may still be invisible.
    """

    written_topic: str


@_message
class Decode:
    """Requests the JSON form of a key or value that was serialized with a registered schema."""

    registry_url: str
    data: bytes
    topic: str | None = None
    """The record's topic, or None if only its bytes are known."""
    part: str = "value"
    headers: list[tuple[str, bytes | None]] = field(default_factory=list)


@_message
class Encode:
    """Requests the serialized bytes of a JSON value. If `schema` is given, it is registered and used. Otherwise the
    subject's latest schema is used.
    """

    registry_url: str
    json: bytes
    subject: str
    schema: str | None
    message: str | None


@_message
class Committed(LeaderRequest):
    """Requests a group's committed offsets, as (topic, partition, offset) tuples.

    `partitions` names partitions of `__consumer_offsets`. If none of them stores the group's offsets, the result is
    empty.
    """

    group: str


@_message
class Shares(LeaderRequest):
    """Requests a share group's progress, as a list of `Share`. The list covers the partitions whose share state this
    node coordinates.
    """

    group: str


@_message
class Share:
    topic: str
    partition: int
    start_offset: int
    """The first offset that is neither accepted nor archived."""
    done: list[tuple[int, int]]
    """The ranges of offsets after `start_offset` that are already accepted or archived, as (first, last) pairs."""


@_message
class ConfigureGroup:
    group: str
    settings: dict[str, str]


@_message
class Refusals:
    """Asks what the node has rejected or dropped since the last reset. The response is a list of descriptions."""


@_message
class Groups(LeaderRequest):
    """Asks for the groups that the node coordinates."""


@_message
class Memberships(LeaderRequest):
    """Requests the members of the groups that the node coordinates, as a list of `Membership`."""


@_message
class GroupMember:
    client_id: str
    partitions: list[tuple[str, int]]


@_message
class Membership:
    group: str
    is_queue: bool
    is_stable: bool
    """Whether the group has members, and all of them have received their final assignments."""
    changed_s: float
    """When the members or their assignments last changed. All times are those of the nodes' monotonic clock."""
    topics: dict[str, int]
    """The number of partitions in each subscribed topic; 0 if the topic does not exist."""
    members: list[GroupMember]
    changelogs: list[str]
    """The subscribed topics in which a stream job keeps its state. It pauses them, except to restore that state."""


@_message
class PastMembers:
    """Requests the client ids of the members that a group has had on this node, with the time when each joined."""

    group: str


@_message
class Fetches:
    """Requests what clients have fetched from the node since a given time, as a list of `Fetched`."""

    since_s: float


@_message
class Fetched:
    """What one connection has fetched from one partition."""

    reader: str
    """A client id, or the id of a share group."""
    is_queue: bool
    topic: str
    partition: int
    lowest_offset: int
    is_connected: bool


@_message
class Rebalance(LeaderRequest):
    """Starts a rebalance. The response has the time, or is empty if none of `partitions` stores the group."""

    group: str


@_message
class Expire(LeaderRequest):
    """Removes a group's members, and sets its offsets in the same step. The response is that of `Rebalance`."""

    group: str
    offsets: list[tuple[str, int, int]]
    """The offsets to set, as (topic, partition, offset) tuples."""


@_message
class CloseQueue:
    """Makes a leader drop the sessions and the loaded state of a share group."""

    group: str


@_message
class CreateClient:
    """Does what `barnabas client` does. The response is the folder with the client's settings."""

    name: str
    all_topics: bool
    monitor: bool
    bootstrap_servers: str
    reachable_servers: str
    """The addresses at which the login must work before the response is sent."""


@_message
class ActiveController:
    """Requests the leader of the metadata quorum, as far as the node knows."""


@_message
class Fault:
    """Injects a fault into the next `times` client requests.

    If `times` is None, the fault lasts until it is cleared.
    """

    api: str
    """The name or the number of an API."""
    times: int | None
    client_id: str | None
    topic: str | None
    partition: int | None
    group: str | None
    error: str = ""
    """The name or the number of the error code to return."""
    delay_s: float = 0.0
    disconnects: bool = False
    is_late: bool = False
    """For a fault that closes the connection: whether the node first processes the request, so that only the response
    is lost.
    """
    hits_file: str = field(default_factory=lambda: f"fault-{os.urandom(8).hex()}")
    """The file in the node's folder that grows by one byte with each hit.

    Unlike a count in memory, it can be read after the test has paused or killed the node.
    """


@_message
class ClearFaults:
    ends_test: bool = False
    """Whether to also drop the requests that a fault is currently delaying."""


@_message
class Cut:
    """The request to simulate a network partition. `nodes` lists the peers that the node can no longer reach.

    Each request replaces the previous one, so an empty list reconnects all peers.
    """

    nodes: list[int]
    clients: bool


Request = (
    Start
    | Stop
    | Reset
    | CreateTopic
    | Topics
    | Leaders
    | JavaPartition
    | Produce
    | LogEnds
    | Read
    | Committing
    | Decode
    | Encode
    | Committed
    | Shares
    | ConfigureGroup
    | Groups
    | Memberships
    | PastMembers
    | Fetches
    | Rebalance
    | Expire
    | CloseQueue
    | CreateClient
    | Refusals
    | ActiveController
    | Fault
    | ClearFaults
    | Cut
)
