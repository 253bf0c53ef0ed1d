"""Fetch and FetchSnapshot on the metadata log, for all roles: leader, follower and observer.

A Fetch carries the follower's durable end offset and last epoch. The leader responds with one of these:

- records;
- the offset at which the two logs diverge (the follower truncates its log there, and fetches again);
- a snapshot to fetch instead.

A fetch that finds nothing new stays pending until there are records, the high watermark advances, or it times out.
Counterparts in Kafka: the Fetch and FetchSnapshot handlers of KafkaRaftClient, its fetchPurgatory, pollFollower.
"""

from __future__ import annotations

import logging
from dataclasses import replace
from typing import TYPE_CHECKING

import msgspec

from protocol.errors import DecodeError, ErrorCode, error_code
from protocol.extensions.tags import Tag, read_tag, set_tag
from protocol.extensions.voter_conditions import read_conditions, set_conditions
from protocol.ids import METADATA_TOPIC_ID, OffsetAndEpoch
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.fetch_snapshot import FetchSnapshotRequest, FetchSnapshotResponse
from protocol.schema import Message
from raft import checks, disagreements, membership, observer_epochs, rpc
from raft.committed_records import check_same_history
from raft.connections import INFINITY
from raft.events import (
    UNKNOWN_END,
    AbandonSnapshot,
    AppendAsFollower,
    AppendSnapshot,
    BeginSnapshot,
    DuplicateNodeIdError,
    InstallSnapshot,
    RequestArrived,
    ResponseArrived,
    SendRecords,
    SendSnapshot,
    SnapshotInstalled,
)
from raft.follower import FetchingSnapshot, Follower
from raft.leader import Leader
from raft.log import BOOTSTRAP_SNAPSHOT_ID, Validation, ValidationKind
from raft.records import as_buffer, control_records, valid_prefix
from raft.voters import BOOTSTRAP_OFFSET, Endpoints, Node, ReplicaKey

if TYPE_CHECKING:
    from raft.quorum import Quorum

logger = logging.getLogger(__name__)

FRESH_MS = 5_000
"""If the previous fetch response is at most this old, a follower may assume that new records were written just now.

Suppose that a follower was caught up after the previous response. The leader must have written any new records since
then. So their timestamps are close to the leader's current time. The follower compares these timestamps with its own
clock to detect clock skew.
"""


class PendingFetch(msgspec.Struct, frozen=True):
    event: RequestArrived
    request: FetchRequest
    expires_at_ms: float


# ---- Fetch, at the leader


def on_fetch_request(quorum: Quorum, event: RequestArrived, request: FetchRequest) -> None:
    if checks.is_wrong_cluster(quorum, request.cluster_id):
        quorum.respond(event.request_id, FetchResponse(error_code=ErrorCode.INCONSISTENT_CLUSTER_ID))
        return
    if not _names_metadata_partition(request):
        quorum.respond(event.request_id, FetchResponse(error_code=ErrorCode.INVALID_REQUEST))
        return
    partition = request.topics[0].partitions[0]
    observer_epochs.catch_up_with_observer(quorum, request)
    error = _check_fetch(quorum, request, partition)
    if error != ErrorCode.NONE:
        _respond_fetch_error(quorum, event, error)
        return
    validation = _validate_position(quorum, partition)
    if validation.kind is ValidationKind.VALID:
        _on_progress(quorum, request, partition)
    wait_ms = request.max_wait_ms
    if not _try_complete_fetch(quorum, event, request, is_final=wait_ms == 0):
        expires_at_ms = quorum.now.ms + wait_ms
        quorum.pending_fetches[event.request_id] = PendingFetch(event, request, expires_at_ms)


def _names_metadata_partition(request: FetchRequest | FetchResponse) -> bool:
    """Whether a Fetch request or response is about the metadata partition only.

    The topic is matched by id, or by name in older versions.
    """
    topics = request.topics if isinstance(request, FetchRequest) else request.responses
    if len(topics) != 1 or len(topics[0].partitions) != 1:
        return False
    topic = topics[0]
    if topic.topic_id != METADATA_TOPIC_ID and topic.topic != rpc.TOPIC:
        return False
    partition = topic.partitions[0]
    index = partition.partition if isinstance(partition, FetchRequest.FetchPartition) else partition.partition_index
    return index == rpc.PARTITION


def _check_fetch(quorum: Quorum, request: FetchRequest, partition: FetchRequest.FetchPartition) -> ErrorCode:
    invalid = (
        request.max_wait_ms < 0
        or partition.fetch_offset < 0
        or not 0 <= partition.last_fetched_epoch <= partition.current_leader_epoch
    )
    if invalid:
        return ErrorCode.INVALID_REQUEST
    error = checks.check_leader_request(quorum, partition.current_leader_epoch)
    if error == ErrorCode.NONE and rpc.fetch_replica_id(request) == quorum.config.node_id:
        if quorum.log_throttle.is_due("duplicate id", quorum.now.ms):
            logger.error("another process with this node's id fetches from it: node.id=%d", quorum.config.node_id)
        return ErrorCode.UNKNOWN_SERVER_ERROR
    return error


def _respond_fetch_error(quorum: Quorum, event: RequestArrived, error: ErrorCode) -> None:
    leadership = quorum.leadership(event.listener_name)
    response = rpc.fetch_response(error, leadership, event.version, log_start_offset=quorum.outline.start_offset)
    quorum.respond(event.request_id, response)


def _validate_position(quorum: Quorum, partition: FetchRequest.FetchPartition) -> Validation:
    latest = quorum.outline.latest_snapshot
    if partition.fetch_offset == 0 and latest is not None and latest != BOOTSTRAP_SNAPSHOT_ID:
        # An empty replica catches up faster from a snapshot. The bootstrap snapshot is never replicated.
        return Validation(ValidationKind.SNAPSHOT, latest)
    tag = read_tag(partition, Tag.EPOCH_CHECKSUM)
    checksum = None if tag is None else int.from_bytes(tag)
    return quorum.outline.validate(partition.fetch_offset, partition.last_fetched_epoch, checksum)


def _on_progress(quorum: Quorum, request: FetchRequest, partition: FetchRequest.FetchPartition) -> None:
    replica_id = rpc.fetch_replica_id(request)
    leader = quorum.state
    if replica_id < 0 or not isinstance(leader, Leader):
        return  # a debugging tool sent this, not a replica
    key = ReplicaKey.of(replica_id, partition.replica_directory_id)
    duplicate_directories = leader.duplicate_directories(key)
    if duplicate_directories is not None:
        disagreements.on_duplicate_id(quorum, replica_id, duplicate_directories)
    leader.progress(key).conditions = read_conditions(request)
    if leader.on_fetch(key, partition.fetch_offset, quorum.outline.end_offset, quorum.now):
        quorum.on_high_watermark(leader)


def _try_complete_fetch(quorum: Quorum, event: RequestArrived, request: FetchRequest, is_final: bool) -> bool:
    """Responds to a pending fetch if there is anything new for the replica. With `is_final`, the response is sent even
    if there is nothing new.

    Returns whether the response was sent.
    """
    partition = request.topics[0].partitions[0]
    leader = quorum.state
    assert isinstance(leader, Leader)
    response = rpc.fetch_response(
        ErrorCode.NONE,
        quorum.leadership(event.listener_name),
        event.version,
        high_watermark=leader.high_watermark,
        log_start_offset=quorum.outline.start_offset,
    )
    result = response.responses[0].partitions[0]
    validation = _validate_position(quorum, partition)
    match validation.kind:
        case ValidationKind.DIVERGING:
            at = validation.at
            result.diverging_epoch = FetchResponse.EpochEndOffset(epoch=at.epoch, end_offset=at.offset)
        case ValidationKind.SNAPSHOT:
            at = validation.at
            result.snapshot_id = FetchResponse.SnapshotId(end_offset=at.offset, epoch=at.epoch)
        case ValidationKind.VALID:
            start_offset, end_offset = partition.fetch_offset, quorum.outline.end_offset
            if start_offset < end_offset:
                quorum.emit(
                    SendRecords(
                        event.request_id, response, leader.epoch, start_offset, end_offset, max(0, request.max_bytes)
                    )
                )
                return True
            if not is_final and partition.high_watermark >= result.high_watermark:
                return False
    quorum.respond(event.request_id, response)
    return True


def complete_pending_fetches(quorum: Quorum, high_watermark_rose: bool = False) -> None:
    """Responds to the pending fetches for which there is something new.

    If the high watermark rose, responds to all pending fetches.
    """
    for request_id, pending in list(quorum.pending_fetches.items()):
        if _try_complete_fetch(quorum, pending.event, pending.request, is_final=high_watermark_rose):
            del quorum.pending_fetches[request_id]


def expire_pending_fetches(quorum: Quorum) -> None:
    for request_id, pending in list(quorum.pending_fetches.items()):
        if quorum.now.ms >= pending.expires_at_ms:
            del quorum.pending_fetches[request_id]
            _try_complete_fetch(quorum, pending.event, pending.request, is_final=True)


def fail_pending_fetches(quorum: Quorum) -> None:
    """Fails the pending fetches when this node stops leading, so that replicas look for the next leader at once."""
    pending_fetches = list(quorum.pending_fetches.values())
    quorum.pending_fetches.clear()
    for pending in pending_fetches:
        _respond_fetch_error(quorum, pending.event, ErrorCode.NOT_LEADER_OR_FOLLOWER)


# ---- Fetch, at a follower or observer


def poll_follower(quorum: Quorum, follower: Follower) -> float:
    if quorum.may_start_election and quorum.now.ms >= follower.fetch_at_ms:
        logger.info("no successful fetch from leader %d in time", follower.leader_id)
        quorum.transition_to_prospective()
        return quorum.now.ms
    tell_leader = membership.maybe_update_voter if quorum.is_voter else membership.maybe_join
    retry_at_ms = tell_leader(quorum, follower) or _fetch(quorum, follower)
    return min(retry_at_ms, follower.fetch_at_ms) if quorum.may_start_election else retry_at_ms


def _fetch(quorum: Quorum, follower: Follower) -> float:
    """Fetches from the leader, and returns when to poll again.

    While requests to the leader fail or time out, this node fetches from a bootstrap server instead, to discover a new
    leader.
    """
    address = follower.leader_endpoints.address(quorum.config.listener_name)
    if address is None:
        disagreements.on_missing_address(quorum, follower.leader_id, follower.leader_endpoints)
        return fetch_from_bootstrap(quorum)
    leader = Node(follower.leader_id, *address)
    connections = quorum.connections
    if connections.has_timed_out(leader, quorum.now.ms):
        connections.reset(leader)
        return fetch_from_bootstrap(quorum)
    if connections.is_backing_off(leader, quorum.now.ms):
        return min(fetch_from_bootstrap(quorum), connections.ready_at(leader, quorum.now.ms))
    if connections.has_request_in_flight(quorum.now.ms):
        return connections.bootstrap_server_at(quorum.now.ms)
    fetching = follower.fetching_snapshot
    if fetching is not None:
        return quorum.send(leader, lambda: _fetch_snapshot_request(quorum, fetching))
    return _send_fetch(quorum, leader)


def fetch_from_bootstrap(quorum: Quorum) -> float:
    voters, config = quorum.membership.voters, quorum.config
    # A voter learns of a leader through elections.
    others = [] if quorum.may_start_election else [each for each in voters.ids if each != config.node_id]
    quorum.connections.set_voters([node for each in others if (node := voters.node(each, config.listener_name))])
    node = quorum.connections.ready_bootstrap_server(quorum.now.ms)
    if node is None:
        return quorum.connections.bootstrap_server_at(quorum.now.ms)
    return _send_fetch(quorum, node)


def _send_fetch(quorum: Quorum, node: Node) -> float:
    """Sends a Fetch request, and returns the time at which to poll the Raft state machine again.

    The leader assumes that a voter has synced all records below its fetch offset. So a node that is a voter, or can
    become one, sends no Fetch until its log is synced.
    """
    if quorum.must_sync_before_fetch and quorum.synced_offset < quorum.outline.end_offset:
        return INFINITY
    config = quorum.config

    def make() -> Message:
        request = rpc.fetch_request(
            config.cluster_id,
            config.replica_key,
            max(quorum.epoch, quorum.duplicate_id_epoch),
            quorum.outline.end,
            quorum.state.high_watermark,
            max_bytes=config.fetch_max_bytes,
            max_wait_ms=config.fetch_max_wait_ms,
        )
        set_conditions(request, quorum.conditions)
        observer_epochs.add_observer_epoch(quorum, request)
        if (checksum := quorum.outline.first_checksums.get(quorum.outline.last_epoch)) is not None:
            set_tag(request.topics[0].partitions[0], Tag.EPOCH_CHECKSUM, checksum.to_bytes(4))
        return request

    return quorum.send(node, make)


def on_fetch_response(quorum: Quorum, event: ResponseArrived, response: FetchResponse) -> bool:
    if response.error_code != ErrorCode.NONE:
        return disagreements.on_refusal(quorum, event.node, response.error_code)
    if not _names_metadata_partition(response):
        return False
    partition = response.responses[0].partitions[0]
    current = partition.current_leader
    leader_id = current.leader_id if current.leader_id >= 0 else None
    endpoints = rpc.endpoints_of_leader(quorum.config.listener_name, current.leader_id, response.node_endpoints)
    error = error_code(partition.error_code)
    if leader_id == quorum.config.node_id and current.leader_epoch >= quorum.epoch:
        address = endpoints.address(quorum.config.listener_name)
        if address is not None and address != quorum.config.endpoints.address(quorum.config.listener_name):
            quorum.connections.add_bootstrap_server(Node(-1, *address))  # Only that leader's response is proof.
        return _on_duplicate_id(quorum, event.node, current.leader_epoch, error)
    if error == ErrorCode.UNKNOWN_LEADER_EPOCH and quorum.duplicate_id_epoch > quorum.epoch:
        return False  # this node itself may be among those that it asks, for example
    handled = checks.handle_common(quorum, error, leader_id, current.leader_epoch, endpoints, event.node)
    if handled is not None:
        return handled
    follower = quorum.state
    if error != ErrorCode.NONE or not isinstance(follower, Follower):
        return disagreements.on_refusal(quorum, event.node, partition.error_code)
    quorum.correct_leader_address(endpoints)
    return _on_fetched(quorum, follower, partition)


def _on_duplicate_id(quorum: Quorum, node: Node, epoch: int, error: ErrorCode) -> bool:
    """Handles a fetch response that names this node's id as the leader's id, although this node is not the leader.

    There are two possible causes, and Kafka exits for both:

    1. The leader is another process with the same node id.
    2. This node was the leader before it lost its disk, and no new leader has been elected yet.

    A response from the leader itself proves the first cause. This function then raises DuplicateNodeIdError.

    A response from any other node proves nothing, so this node keeps fetching in order to reach the leader. A leader
    rejects fetches with an older epoch. So the next fetches carry `epoch`, the leader epoch from the response.
    """
    config = quorum.config
    if error in (ErrorCode.NONE, ErrorCode.UNKNOWN_SERVER_ERROR):
        raise DuplicateNodeIdError(
            f"node.id={config.node_id} is taken: the controller at {node.host}:{node.port}, which leads the quorum, "
            "has the same id. Set another node.id for this node; every broker and controller needs a unique one. If "
            "that controller has replaced this machine, leave this one switched off"
        )
    quorum.duplicate_id_epoch = max(quorum.duplicate_id_epoch, epoch)
    if quorum.log_throttle.is_due(("duplicate id", epoch), quorum.now.ms):
        logger.info(
            "%s:%d says that node %d leads epoch %d, which is this node's id: waiting for another leader, or for a "
            "response from that one",
            node.host,
            node.port,
            config.node_id,
            epoch,
        )
    return False


def _on_fetched(quorum: Quorum, follower: Follower, partition: FetchResponse.PartitionData) -> bool:
    diverging, snapshot = partition.diverging_epoch, partition.snapshot_id
    if diverging.epoch >= 0:
        divergence = OffsetAndEpoch(diverging.end_offset, diverging.epoch)
        check_same_history(quorum.config, follower.leader_id, quorum.outline.end_offset, divergence.offset)
        quorum.truncate_to(quorum.outline.truncation_offset(divergence))
    elif snapshot.epoch >= 0 or snapshot.end_offset >= 0:
        if snapshot.epoch < 0 or snapshot.end_offset < 0:
            logger.error("the leader names an impossible snapshot (%d, %d)", snapshot.end_offset, snapshot.epoch)
            return False
        _on_successful_fetch(quorum, follower)
        return _begin_snapshot(quorum, follower, OffsetAndEpoch(snapshot.end_offset, snapshot.epoch))
    else:
        is_fresh = follower.is_caught_up and quorum.now.ms - quorum.leader_heard_ms <= FRESH_MS
        is_taken = _append(quorum, partition, is_fresh=is_fresh)
        follower.is_caught_up = partition.high_watermark <= quorum.outline.end_offset
        _follow_high_watermark(quorum, follower, partition.high_watermark)
        if partition.high_watermark == quorum.outline.end_offset:
            membership.check_not_replaced(quorum)
        _on_successful_fetch(quorum, follower)
        return is_taken
    _on_successful_fetch(quorum, follower)
    return True


def _on_successful_fetch(quorum: Quorum, follower: Follower) -> None:
    follower.fetch_at_ms = quorum.now.ms + quorum.config.fetch_timeout_ms
    follower.has_fetched = True
    quorum.leader_heard_ms = quorum.now.ms


def _append(quorum: Quorum, partition: FetchResponse.PartitionData, *, is_fresh: bool) -> bool:
    """Appends the fetched batches that continue the log.

    Returns False if the response had records but no valid batch. The caller then backs off, because the next response
    is likely to be the same.

    `is_fresh` means that the leader has only just written the records, so their timestamps can reveal clock skew.
    """
    outline = quorum.outline
    batches = valid_prefix(partition.records, outline.end_offset, quorum.epoch, outline.last_epoch)
    if not batches:
        is_empty = len(as_buffer(partition.records)) == 0
        if not is_empty and quorum.log_throttle.is_due(("records", quorum.leader_id), quorum.now.ms):
            logger.error(
                "the records that leader %s sent do not continue the log at %s. If controllers have gone back to old "
                'disks, see "Two histories of metadata" in fix/repair.md of the manual',
                quorum.leader_id,
                outline.end,
            )
        return is_empty
    if is_fresh:
        disagreements.on_fresh_record(quorum, batches[0].max_timestamp)
    base_offset, last_offset = batches[0].base_offset, batches[-1].last_offset
    for batch in batches:
        if batch.partition_leader_epoch > outline.last_epoch:
            outline.set_first_checksum(batch.partition_leader_epoch, batch.crc)
        outline.append(batch.partition_leader_epoch, batch.base_offset, batch.last_offset)
    quorum.emit(AppendAsFollower([batch.buffer for batch in batches], quorum.epoch, base_offset, last_offset))
    for batch in batches:
        if batch.is_control:
            try:
                records = control_records(batch)
            except DecodeError as error:
                raise AssertionError(f"control batch {batch}, its CRC intact, cannot be read: {error}") from None
            quorum.apply_control_records(records, batch.base_offset)
            if batch.partition_leader_epoch == quorum.epoch:
                disagreements.on_control_records(quorum, records)
    quorum.request_sync()  # An observer does not wait for it, but stores only a synced offset as committed.
    return True


def _follow_high_watermark(quorum: Quorum, follower: Follower, high_watermark: int) -> None:
    if quorum.lost_end == UNKNOWN_END and high_watermark >= 0:
        quorum.lost_end = OffsetAndEpoch(high_watermark, quorum.epoch)
    reached = min(high_watermark, quorum.outline.end_offset)
    if reached >= 0 and (follower.high_watermark is None or reached > follower.high_watermark):
        follower.high_watermark = reached
        quorum.commit_to(reached)


# ---- FetchSnapshot, at the leader


def on_fetch_snapshot_request(quorum: Quorum, event: RequestArrived, request: FetchSnapshotRequest) -> None:
    if checks.is_wrong_cluster(quorum, request.cluster_id):
        quorum.respond(event.request_id, FetchSnapshotResponse(error_code=ErrorCode.INCONSISTENT_CLUSTER_ID))
        return
    if len(request.topics) != 1 or len(request.topics[0].partitions) != 1:
        quorum.respond(event.request_id, FetchSnapshotResponse(error_code=ErrorCode.INVALID_REQUEST))
        return
    leadership = quorum.leadership(event.listener_name)
    topic, partition = request.topics[0], request.topics[0].partitions[0]
    if topic.name != rpc.TOPIC or partition.partition != rpc.PARTITION:
        response = rpc.unknown_snapshot_partition(topic.name, partition.partition, leadership, event.version)
        quorum.respond(event.request_id, response)
        return
    snapshot_id = OffsetAndEpoch(partition.snapshot_id.end_offset, partition.snapshot_id.epoch)
    error = checks.check_leader_request(quorum, partition.current_leader_epoch)
    if error == ErrorCode.NONE and (
        snapshot_id not in quorum.outline.snapshots or snapshot_id == BOOTSTRAP_SNAPSHOT_ID
    ):
        error = ErrorCode.SNAPSHOT_NOT_FOUND
    if error == ErrorCode.NONE and partition.position < 0:
        error = ErrorCode.POSITION_OUT_OF_RANGE
    if error != ErrorCode.NONE:
        quorum.respond(event.request_id, rpc.fetch_snapshot_response(error, leadership, event.version))
        return
    _serve_snapshot(quorum, event, request, partition, snapshot_id)


def _serve_snapshot(
    quorum: Quorum,
    event: RequestArrived,
    request: FetchSnapshotRequest,
    partition: FetchSnapshotRequest.PartitionSnapshot,
    snapshot_id: OffsetAndEpoch,
) -> None:
    leader = quorum.state
    assert isinstance(leader, Leader)
    if request.replica_id != quorum.config.node_id:
        leader.on_voter_heard(ReplicaKey.of(request.replica_id, partition.replica_directory_id), quorum.now)
    leadership = quorum.leadership(event.listener_name)
    response = rpc.fetch_snapshot_response(ErrorCode.NONE, leadership, event.version, snapshot_id, partition.position)
    quorum.emit(SendSnapshot(event.request_id, response, snapshot_id, partition.position, max(0, request.max_bytes)))


# ---- FetchSnapshot, at a follower or observer


def _begin_snapshot(quorum: Quorum, follower: Follower, snapshot_id: OffsetAndEpoch) -> bool:
    """Starts to fetch a snapshot from the leader.

    Returns False if this node already has the snapshot. The caller then backs off, because the next response is likely
    to be the same.
    """
    if snapshot_id in quorum.outline.snapshots:
        if quorum.log_throttle.is_due(snapshot_id, quorum.now.ms):
            logger.info("the leader names snapshot %s, which this node already has", snapshot_id)
        return False
    check_same_history(quorum.config, follower.leader_id, quorum.outline.end_offset, snapshot_id.offset)
    quorum.check_truncation(snapshot_id.offset)  # The snapshot replaces the whole log.
    follower.fetching_snapshot = FetchingSnapshot(snapshot_id)
    quorum.emit(BeginSnapshot(snapshot_id))
    return True


def _fetch_snapshot_request(quorum: Quorum, fetching: FetchingSnapshot) -> Message:
    config = quorum.config
    return rpc.fetch_snapshot_request(
        config.cluster_id,
        config.replica_key,
        quorum.epoch,
        fetching.snapshot_id,
        fetching.position,
        config.fetch_snapshot_max_bytes,
    )


def on_fetch_snapshot_response(quorum: Quorum, event: ResponseArrived, response: FetchSnapshotResponse) -> bool:
    if response.error_code != ErrorCode.NONE:
        return disagreements.on_refusal(quorum, event.node, response.error_code)
    if len(response.topics) != 1 or len(response.topics[0].partitions) != 1 or response.topics[0].name != rpc.TOPIC:
        return False
    partition = response.topics[0].partitions[0]
    current = partition.current_leader
    leader_id = current.leader_id if current.leader_id >= 0 else None
    endpoints: Endpoints = rpc.endpoints_of_leader(
        quorum.config.listener_name, current.leader_id, response.node_endpoints
    )
    error = error_code(partition.error_code)
    handled = checks.handle_common(quorum, error, leader_id, current.leader_epoch, endpoints, event.node)
    if handled is not None:
        return handled
    follower = quorum.state
    if not isinstance(follower, Follower) or follower.fetching_snapshot is None:
        return disagreements.on_refusal(quorum, event.node, partition.error_code)
    return _on_snapshot_slice(quorum, event, follower, follower.fetching_snapshot, partition)


def _on_snapshot_slice(
    quorum: Quorum,
    event: ResponseArrived,
    follower: Follower,
    fetching: FetchingSnapshot,
    partition: FetchSnapshotResponse.PartitionSnapshot,
) -> bool:
    snapshot_id = OffsetAndEpoch(partition.snapshot_id.end_offset, partition.snapshot_id.epoch)
    error = error_code(partition.error_code)
    if error == ErrorCode.SNAPSHOT_NOT_FOUND or (error == ErrorCode.NONE and min(snapshot_id) < 0):
        if quorum.log_throttle.is_due(fetching.snapshot_id, quorum.now.ms):
            logger.info("the leader no longer has snapshot %s; asking it again", fetching.snapshot_id)
        _abandon(quorum, follower)
        _on_successful_fetch(quorum, follower)
        return False
    if error != ErrorCode.NONE:
        return disagreements.on_refusal(quorum, event.node, error)
    if snapshot_id != fetching.snapshot_id or partition.position != fetching.position:
        logger.error("asked for %s, got %s at %d", fetching, snapshot_id, partition.position)
        _abandon(quorum, follower)
        return False
    data = as_buffer(partition.unaligned_records)
    quorum.emit(AppendSnapshot(data))
    follower.fetching_snapshot = replace(fetching, position=fetching.position + len(data))
    if fetching.position + len(data) >= partition.size:
        _install(quorum, follower, snapshot_id)
    _on_successful_fetch(quorum, follower)
    return True


def _abandon(quorum: Quorum, follower: Follower) -> None:
    follower.fetching_snapshot = None
    quorum.emit(AbandonSnapshot())


def _install(quorum: Quorum, follower: Follower, snapshot_id: OffsetAndEpoch) -> None:
    """Replaces the log with a snapshot that has been fetched completely from the leader.

    From this call on, the Raft state machine regards the log as empty, with the snapshot's end offset as its start. The
    files on disk are changed later, by `RaftDriver`, which then also reads the voters from the snapshot. Until the
    voters are known, this node neither fetches nor starts an election.
    """
    follower.fetching_snapshot = None
    outline = quorum.outline
    assert (snapshot_id.epoch, snapshot_id.offset) > (outline.last_epoch, outline.end_offset), (snapshot_id, outline)
    quorum.installing = True
    outline.add_snapshot(snapshot_id)
    outline.truncate_to_snapshot(snapshot_id)
    quorum.truncations += 1
    quorum.synced_offset = snapshot_id.offset
    quorum.emit(InstallSnapshot(snapshot_id))


def on_snapshot_installed(quorum: Quorum, event: SnapshotInstalled) -> None:
    quorum.installing = False
    quorum.membership.clear()
    offset = event.snapshot_id.offset - 1
    if event.kraft_version > 0:
        quorum.membership.add_kraft_version(max(offset, BOOTSTRAP_OFFSET), event.kraft_version)
    if event.voters is not None:
        quorum.membership.add_voters(max(offset, BOOTSTRAP_OFFSET), event.voters)
    if isinstance(quorum.state, Follower):
        # Everything in a snapshot is committed.
        quorum.state.high_watermark = max(event.snapshot_id.offset, quorum.state.high_watermark or 0)
    quorum.commit_to(event.snapshot_id.offset)
