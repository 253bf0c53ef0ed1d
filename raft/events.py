"""The inputs (events), outputs (effects) and configuration of the Raft state machine.

`Quorum.step(event, now)` returns a list of effects that must be performed strictly in order: that order is the
durability contract. `PersistElection` and the snapshot effects must be on disk before any later effect is performed. So
a vote or an epoch is durable before it is sent. Only `SyncLog` is asynchronous: a `LogSynced` event reports its
completion, and until then Raft does not count the records as stored.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from protocol.errors import ErrorCode
from protocol.ids import OffsetAndEpoch, TopicPartition, Uuid
from protocol.schema import Message
from raft.log import Buffer
from raft.quorum_state import ElectionState
from raft.voters import NO_ENDPOINTS, NO_VOTERS, Address, Endpoints, Node, ReplicaKey, VoterNode, VoterSet

UNKNOWN_END = OffsetAndEpoch(2**63 - 1, 2**31 - 1)
METADATA_TOPIC_PARTITION = TopicPartition("__cluster_metadata", 0)

# Kafka's bound on a batch of metadata records.
MAX_BATCH_SIZE_BYTES = 8 * 1024 * 1024


class Now(NamedTuple):
    """The current time on two clocks: `ms` is monotonic, for timers, and `wall_ms` is the wall clock, for
    timestamps.
    """

    ms: float
    wall_ms: int


class QuorumConfig(msgspec.Struct, frozen=True):
    """A quorum member's settings. The timeouts are Kafka's `controller.quorum.*` settings, with Kafka's defaults."""

    node_id: int
    directory_id: Uuid
    cluster_id: str
    directory: str = ""  # for messages: its meta.properties has the ids
    listener_name: str = "CONTROLLER"  # members talk to each other on this one
    endpoints: Endpoints = NO_ENDPOINTS
    can_become_voter: bool = True  # whether the node has the controller role
    static_voters: VoterSet = NO_VOTERS
    bootstrap_servers: tuple[Address, ...] = ()
    min_supported_kraft_version: int = 0
    max_supported_kraft_version: int = 1
    election_timeout_ms: int = 1000
    election_backoff_max_ms: int = 1000
    fetch_timeout_ms: int = 2000
    fetch_max_wait_ms: int = 500
    fetch_max_bytes: int = 1024 * 1024
    fetch_snapshot_max_bytes: int = 1024 * 1024
    request_timeout_ms: int = 2000
    retry_backoff_ms: int = 20
    auto_join: bool = False
    lost_end: OffsetAndEpoch | None = None
    """Where this node's metadata log used to end, if the log has since lost records through corruption.

    None if the log has lost no records. UNKNOWN_END if it has lost records, but its former end is unknown.
    """
    stored_committed_offset: int = 0
    """The committed offset that this node stored on disk before its last restart. The true committed offset may be
    higher.

    The log is not truncated below this offset, except after a `ReleaseIdleEnd` check. The value is not used to
    initialize the high watermark.
    """
    may_create_cluster: bool = True  # if not, an empty log starts no election before `NewClusterAllowed`

    @property
    def replica_key(self) -> ReplicaKey:
        return ReplicaKey(self.node_id, self.directory_id)

    @property
    def voter_node(self) -> VoterNode:
        return VoterNode(
            self.replica_key, self.endpoints, self.min_supported_kraft_version, self.max_supported_kraft_version
        )


# ---- events


class TimePassed(msgspec.Struct, frozen=True):
    """Event: the state machine's deadline was reached, or there is another reason to check the timers."""


class NewClusterAllowed(msgspec.Struct, frozen=True):
    """Event: from now on, this member may start an election even if its log is empty. Such an election creates a new
    cluster."""


class RequestArrived(msgspec.Struct, frozen=True):
    """Event: a peer or a client has sent a request.

    Exactly one `SendResponse` or `SendRecords` effect with the same request id follows, now or later.
    """

    request_id: int
    message: Message
    version: int
    listener_name: str


class ResponseArrived(msgspec.Struct, frozen=True):
    """The response to a `SendRequest`, or an error if none arrived."""

    correlation_id: int
    node: Node
    message: Message | None
    error: ErrorCode = ErrorCode.NONE
    is_refused: bool = False  # connection refused: the node's process is gone


class BatchAppended(msgspec.Struct, frozen=True):
    """Event: this node is the leader, and its controller appends a batch to the metadata log.

    The batch must start at the log end offset and carry the current epoch.
    """

    batch: bytes
    base_offset: int
    last_offset: int


class LogSynced(msgspec.Struct, frozen=True):
    """Event: a sync has finished, so everything below `end_offset` is durable.

    `truncations` is the log's count of truncations at the start of the sync. If the count is higher by now, the log was
    truncated during the sync, and `end_offset` is out of date.
    """

    end_offset: int
    truncations: int


class SnapshotCreated(msgspec.Struct, frozen=True):
    """Event: this node has written a snapshot of committed records, and the snapshot is durable."""

    snapshot_id: OffsetAndEpoch


class IdleEndReleased(msgspec.Struct, frozen=True):
    """Event: this node may truncate its log to `offset`, although the records from there on were committed.

    The state machine has asked for this permission with a `ReleaseIdleEnd` effect. The driver has then checked that the
    records change no metadata, and has lowered the committed offset that is stored on disk.
    """

    offset: int


class SnapshotInstalled(msgspec.Struct, frozen=True):
    """Event: the snapshot fetched from the leader is durable and visible.

    `kraft_version` and `voters` come from the snapshot's control records.
    """

    snapshot_id: OffsetAndEpoch
    kraft_version: int
    voters: VoterSet | None


class LogCleaned(msgspec.Struct, frozen=True):
    """Event: retention allows the deletion of all segments and snapshots before the snapshot `snapshot_id`."""

    snapshot_id: OffsetAndEpoch


class ResignRequested(msgspec.Struct, frozen=True):
    epoch: int


class KRaftVersionRequested(msgspec.Struct, frozen=True):
    """Event: the controller asks to finalize kraft.version.

    The result is left in `Quorum.upgrade_error`, which is None on success.
    """

    epoch: int
    kraft_version: int
    validate_only: bool


class BootstrapServersChanged(msgspec.Struct, frozen=True):
    """Event: `servers` replaces the addresses from `controller.quorum.bootstrap.servers`."""

    servers: tuple[Address, ...]


class VotersLost(msgspec.Struct, frozen=True):
    """Event: the disks of the voters in `keys` are permanently lost.

    The caller must be certain of the loss, because Raft cannot verify it.
    """

    keys: frozenset[ReplicaKey]


class ShutdownRequested(msgspec.Struct, frozen=True):
    timeout_ms: float


type Event = (
    TimePassed
    | RequestArrived
    | ResponseArrived
    | BatchAppended
    | LogSynced
    | IdleEndReleased
    | SnapshotCreated
    | SnapshotInstalled
    | LogCleaned
    | ResignRequested
    | KRaftVersionRequested
    | BootstrapServersChanged
    | NewClusterAllowed
    | VotersLost
    | ShutdownRequested
)


# ---- effects


class PersistElection(msgspec.Struct, frozen=True):
    """Effect: write the quorum-state file, and wait until it is durable."""

    state: ElectionState
    kraft_version: int


class AppendAsLeader(msgspec.Struct, frozen=True):
    batch: bytes
    epoch: int
    base_offset: int
    last_offset: int


class AppendAsFollower(msgspec.Struct, frozen=True):
    batches: list[Buffer]
    epoch: int  # the leader's
    base_offset: int
    last_offset: int


class SyncLog(msgspec.Struct, frozen=True):
    """Effect: sync the log up to its end.

    A `LogSynced` event reports completion, and one sync may satisfy many `SyncLog` effects.
    """

    end_offset: int


class ReleaseIdleEnd(msgspec.Struct, frozen=True):
    """Effect: check whether this node may truncate its log to `offset`, even though the truncation drops committed
    records.

    This node has records from `offset` on that the leader lacks. Some of these records are committed: they lie below
    the committed offset that this node stored before its last restart.

    The Raft driver reads the records. If they change no metadata, as with NoOpRecords, the driver allows the truncation
    with an `IdleEndReleased` event. Otherwise this node stops.
    """

    offset: int
    leader_id: int | None


class TruncateLog(msgspec.Struct, frozen=True):
    offset: int


class AdvanceHighWatermark(msgspec.Struct, frozen=True):
    """Effect: advance the high watermark, because everything below `offset` is committed.

    The offset never decreases.
    """

    offset: int


class ChangeLeader(msgspec.Struct, frozen=True):
    """Effect: notify the listeners (the consumers of the metadata log) of a new leader or epoch.

    `start_offset` is set only if this node is the new leader, and is the first offset of the new epoch. Each listener
    is then notified only after it has read past that offset. This way, the listener has seen all records of earlier
    epochs before it learns that this node leads.
    """

    leader_id: int | None
    epoch: int
    start_offset: int | None = None


class SendRequest(msgspec.Struct, frozen=True):
    correlation_id: int
    node: Node
    message: Message


class SendResponse(msgspec.Struct, frozen=True):
    request_id: int
    message: Message


class SendRecords(msgspec.Struct, frozen=True):
    """Effect: respond to a Fetch with the records from `start_offset` up to `end_offset`, which the driver reads from
    the log.
    """

    request_id: int
    message: Message
    epoch: int
    start_offset: int
    end_offset: int
    max_bytes: int


class SendSnapshot(msgspec.Struct, frozen=True):
    """Effect: respond to a FetchSnapshot with a slice of the snapshot. The response may instead be the error
    SNAPSHOT_NOT_FOUND or POSITION_OUT_OF_RANGE.
    """

    request_id: int
    message: Message
    snapshot_id: OffsetAndEpoch
    position: int
    max_bytes: int


class BeginSnapshot(msgspec.Struct, frozen=True):
    """Effect: start writing a snapshot that is fetched from the leader, and discard any unfinished snapshot."""

    snapshot_id: OffsetAndEpoch


class AppendSnapshot(msgspec.Struct, frozen=True):
    data: Buffer


class InstallSnapshot(msgspec.Struct, frozen=True):
    """Effect: make the fetched snapshot durable, and replace the log with an empty log that starts at the snapshot's
    end.

    A `SnapshotInstalled` event follows.
    """

    snapshot_id: OffsetAndEpoch


class AbandonSnapshot(msgspec.Struct, frozen=True):
    """Effect: discard the partly fetched snapshot."""


class DeleteBefore(msgspec.Struct, frozen=True):
    """Effect: delete the segments and snapshots before the snapshot `snapshot_id`."""

    snapshot_id: OffsetAndEpoch


class CompleteShutdown(msgspec.Struct, frozen=True):
    """Effect: report that the graceful shutdown is over. `timed_out` means that no other voter took over in time."""

    timed_out: bool


type Effect = (
    PersistElection
    | AppendAsLeader
    | AppendAsFollower
    | SyncLog
    | ReleaseIdleEnd
    | TruncateLog
    | AdvanceHighWatermark
    | ChangeLeader
    | SendRequest
    | SendResponse
    | SendRecords
    | SendSnapshot
    | BeginSnapshot
    | AppendSnapshot
    | InstallSnapshot
    | AbandonSnapshot
    | DeleteBefore
    | CompleteShutdown
)


class QuorumInvariantError(Exception):
    """Raised when a Raft invariant is violated. The process then stops, because continuing could lose records.

    Examples are two leaders in one epoch, and a truncation of committed records.
    """


class DuplicateNodeIdError(Exception):
    """Raised when another process has this node's id. That process either leads the quorum or has taken this node's
    place.

    The message is written for the operator.
    """


class ReplacedNodeError(DuplicateNodeIdError):
    """Another machine or disk has taken over this node's id."""

    def __init__(self, node_id: int, replacement: str) -> None:
        super().__init__(
            f"node.id={node_id} is taken: this node has been replaced by {replacement}, and its data is outdated. "
            "Leave it off, or empty its directories and give it another node.id. To go back to this data instead, "
            f"stop the replacement, and run `barnabas cluster remove-controller {node_id}` if it is a voter and "
            f"`barnabas cluster unregister {node_id}` if it is a broker"
        )
