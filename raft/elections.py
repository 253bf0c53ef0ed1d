"""Leader election: the requests and responses of Vote, BeginQuorumEpoch and EndQuorumEpoch.

The sender of a request acts on the error code, so each request is validated in the same order as in Kafka:

1. the cluster id
2. the partition
3. the field values
4. the epoch
5. whether the request is addressed to this replica

Because step 4 comes before step 5, this node adopts a newer epoch even from a request that is addressed to another
replica. Counterparts in Kafka: KafkaRaftClient's handlers for these requests, and `canGrantVote` of each Raft state.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import TYPE_CHECKING

from protocol.errors import ErrorCode, error_code
from protocol.ids import OffsetAndEpoch
from protocol.messages.begin_quorum_epoch import BeginQuorumEpochRequest, BeginQuorumEpochResponse
from protocol.messages.end_quorum_epoch import EndQuorumEpochRequest, EndQuorumEpochResponse
from protocol.messages.vote import VoteRequest, VoteResponse
from protocol.schema import Message
from raft import checks, disagreements, membership, rpc
from raft.candidate import Candidate, Nominee, Prospective
from raft.connections import INFINITY
from raft.events import RequestArrived, ResponseArrived
from raft.follower import Follower, Unattached
from raft.leader import Leader, Resigned
from raft.voters import Endpoints, ReplicaKey

if TYPE_CHECKING:
    from raft.quorum import Quorum

logger = logging.getLogger(__name__)


# ---- Vote


def request_votes(quorum: Quorum, nominee: Nominee) -> float:
    """Sends a Vote request to each voter that has not responded yet, as long as the election can still be won.

    Returns the time of the next retry.
    """
    if nominee.election.is_rejected:
        return INFINITY
    pre_vote = isinstance(nominee, Prospective)
    retry_at_ms = INFINITY
    for voter in nominee.election.unrecorded:
        retry_at_ms = min(retry_at_ms, _request_vote(quorum, voter, pre_vote))
    return retry_at_ms


def _request_vote(quorum: Quorum, voter: ReplicaKey, pre_vote: bool) -> float:
    config = quorum.config
    node = quorum.membership.voters.node(voter.id, config.listener_name)
    if node is None:
        disagreements.on_missing_address(quorum, voter.id, quorum.membership.voters.listeners(voter.id))
        return INFINITY

    def make() -> Message:
        return rpc.vote_request(
            config.cluster_id, quorum.epoch, config.replica_key, voter, quorum.outline.end, pre_vote
        )

    return quorum.send(node, make)


def on_vote_request(quorum: Quorum, event: RequestArrived, request: VoteRequest) -> None:
    error = _check_address(quorum, request)
    if error != ErrorCode.NONE:
        quorum.respond(event.request_id, VoteResponse(error_code=error))
        return
    partition = request.topics[0].partitions[0]
    error = _check_vote(quorum, partition)
    granted = False
    if error == ErrorCode.NONE:
        if partition.replica_epoch > quorum.epoch:
            quorum.transition_to_unattached(partition.replica_epoch)
        meant = ReplicaKey.of(request.voter_id, partition.voter_directory_id)
        if checks.is_intended_here(quorum, meant):
            granted = _vote(quorum, partition)
        else:
            disagreements.on_misdirected(quorum, partition.replica_id, meant)
            error = ErrorCode.INVALID_VOTER_KEY
    leadership = quorum.leadership(event.listener_name)
    quorum.respond(event.request_id, rpc.vote_response(error, leadership, granted, event.version))


def _check_vote(quorum: Quorum, partition: VoteRequest.PartitionData) -> ErrorCode:
    """Validates the epochs and the offset in a Vote request.

    The candidate's epoch must be above the epoch of its last record. In a pre-vote, the two epochs may be equal.
    """
    limit = partition.replica_epoch if partition.pre_vote else partition.replica_epoch - 1
    if partition.last_offset < 0 or not 0 <= partition.last_offset_epoch <= limit:
        return ErrorCode.INVALID_REQUEST
    return checks.check_voter_request(quorum, partition.replica_id, partition.replica_epoch)


def _vote(quorum: Quorum, partition: VoteRequest.PartitionData) -> bool:
    candidate = ReplicaKey.of(partition.replica_id, partition.replica_directory_id)
    if candidate.id == quorum.config.node_id:
        return False  # another process has our id; this node votes for itself without a request
    disagreements.on_candidate(quorum, candidate)
    theirs = OffsetAndEpoch(partition.last_offset, partition.last_offset_epoch)
    up_to_date = is_up_to_date(theirs, quorum.outline.end) and is_up_to_date(theirs, quorum.lost_end or theirs)
    granted = can_grant_vote(quorum, candidate, up_to_date, partition.pre_vote)
    if granted and not partition.pre_vote and quorum.state.voted_key is None:
        quorum.add_vote(candidate)
    kind, outcome = "pre-vote" if partition.pre_vote else "vote", "granted" if granted else "denied"
    line = f"{kind} for {candidate} in epoch {quorum.epoch}: {outcome}"
    if quorum.election_log_throttle.is_due(line, quorum.now.ms):
        logger.info("%s", line)
    return granted


def is_up_to_date(theirs: OffsetAndEpoch, ours: OffsetAndEpoch) -> bool:
    """Whether a candidate's log is at least as up to date as this node's log, as Raft requires for a vote.

    `theirs` and `ours` are the ends of the two logs. The epochs are compared first, and then the offsets.
    """
    return (theirs.epoch, theirs.offset) >= (ours.epoch, ours.offset)


def can_grant_vote(quorum: Quorum, candidate: ReplicaKey, up_to_date: bool, pre_vote: bool) -> bool:
    match quorum.state:
        case Leader():
            return False
        case Follower() as follower:
            # Deny the pre-vote only if we have fetched from the leader, not if we have merely heard of one.
            return pre_vote and up_to_date and not follower.has_fetched
        case Candidate() | Resigned():
            return pre_vote and up_to_date
        case Unattached() | Prospective() as state:
            if pre_vote:
                return up_to_date
            if state.voted_key is not None:
                return state.voted_key.matches(candidate)
            return state.leader_id is None and up_to_date


def on_vote_response(quorum: Quorum, event: ResponseArrived, response: VoteResponse) -> bool:
    if response.error_code == ErrorCode.UNSUPPORTED_VERSION and isinstance(quorum.state, Prospective):
        logger.info("a voter does not know pre-votes; standing for election at once")
        quorum.transition_to_candidate()
        return True
    handled = _handle_common(quorum, event, response)
    if handled is not None:
        return handled
    granted = response.topics[0].partitions[0].vote_granted
    state = quorum.state
    if isinstance(state, Prospective | Candidate):
        state.election.record(event.node.id, granted)
        if granted:
            quorum.advance_nominee(state)
        elif isinstance(state, Prospective) and state.election.is_rejected:
            lose_pre_vote(quorum, state)
    return True


def lose_pre_vote(quorum: Quorum, prospective: Prospective) -> None:
    """Handles a pre-vote that this node has lost.

    If the address of the last leader is known, this node follows that leader again. Otherwise it waits for a leader.
    """
    leader_id = prospective.leader_id
    if leader_id is not None and leader_id != quorum.config.node_id and prospective.leader_endpoints:
        quorum.transition_to_follower(prospective.epoch, leader_id, prospective.leader_endpoints)
    else:
        quorum.transition_to_unattached(prospective.epoch, leader_id)


# ---- BeginQuorumEpoch


def send_begin_quorum_epochs(quorum: Quorum, leader: Leader) -> float:
    """Announces this leader to the voters that are not fetching. Returns the time at which to check those voters
    again.
    """
    if quorum.membership.voters.ids == [leader.leader_id]:
        return INFINITY
    if quorum.now.ms >= leader.begin_quorum_at_ms:
        for voter in leader.voters_needing_begin_epoch(quorum.now):
            _send_begin_quorum_epoch(quorum, leader, voter)
        leader.begin_quorum_at_ms = quorum.now.ms + leader.begin_quorum_timeout_ms
    return leader.begin_quorum_at_ms


def _send_begin_quorum_epoch(quorum: Quorum, leader: Leader, voter: ReplicaKey) -> None:
    node = quorum.membership.voters.node(voter.id, quorum.config.listener_name)
    if node is not None:
        request = rpc.begin_quorum_epoch_request(
            quorum.config.cluster_id, leader.epoch, leader.leader_id, leader.leader_endpoints, voter
        )
        quorum.send(node, lambda: request)
    else:
        disagreements.on_missing_address(quorum, voter.id, quorum.membership.voters.listeners(voter.id))


def on_begin_quorum_epoch_request(quorum: Quorum, event: RequestArrived, request: BeginQuorumEpochRequest) -> None:
    error = _check_address(quorum, request)
    if error != ErrorCode.NONE:
        quorum.respond(event.request_id, BeginQuorumEpochResponse(error_code=error))
        return
    partition = request.topics[0].partitions[0]
    error = _follow(quorum, partition.leader_id, partition.leader_epoch, rpc.endpoints_of(request.leader_endpoints))
    if error == ErrorCode.NONE:
        quorum.correct_leader_address(rpc.endpoints_of(request.leader_endpoints))
    meant = ReplicaKey.of(request.voter_id, partition.voter_directory_id)
    if error == ErrorCode.NONE and not checks.is_intended_here(quorum, meant):
        disagreements.on_misdirected(quorum, partition.leader_id, meant)
        error = ErrorCode.INVALID_VOTER_KEY
    leadership = quorum.leadership(event.listener_name)
    quorum.respond(event.request_id, rpc.begin_quorum_epoch_response(error, leadership, event.version))


def _follow(quorum: Quorum, leader_id: int, epoch: int, endpoints: Endpoints) -> ErrorCode:
    """Follows a leader that has announced itself."""
    error = checks.check_voter_request(quorum, leader_id, epoch)
    if error != ErrorCode.NONE:
        return error
    if not endpoints:
        endpoints = quorum.membership.voters.listeners(leader_id)
    return ErrorCode.NONE if quorum.maybe_transition(leader_id, epoch, endpoints) else ErrorCode.INVALID_REQUEST


def on_begin_quorum_epoch_response(quorum: Quorum, event: ResponseArrived, response: BeginQuorumEpochResponse) -> bool:
    handled = _handle_common(quorum, event, response)
    return True if handled is None else handled


# ---- EndQuorumEpoch


def send_end_quorum_epoch(quorum: Quorum, state: Resigned) -> float:
    config = quorum.config
    request = rpc.end_quorum_epoch_request(config.cluster_id, state.epoch, config.node_id, state.preferred_successors)
    retry_at_ms = INFINITY
    for voter_id in sorted(state.unacknowledged):
        node = quorum.membership.voters.node(voter_id, config.listener_name)
        if node is not None:
            retry_at_ms = min(retry_at_ms, quorum.send(node, lambda: request))
    return retry_at_ms


def on_end_quorum_epoch_request(quorum: Quorum, event: RequestArrived, request: EndQuorumEpochRequest) -> None:
    error = _check_address(quorum, request)
    if error != ErrorCode.NONE:
        quorum.respond(event.request_id, EndQuorumEpochResponse(error_code=error))
        return
    partition = request.topics[0].partitions[0]
    error = _follow(quorum, partition.leader_id, partition.leader_epoch, rpc.endpoints_of(request.leader_endpoints))
    state = quorum.state
    if error == ErrorCode.NONE and isinstance(state, Follower) and state.leader_id == partition.leader_id:
        candidates = rpc.preferred_candidates(partition)
        state.fetch_at_ms = quorum.now.ms + _election_backoff_ms(quorum, candidates)
    leadership = quorum.leadership(event.listener_name)
    quorum.respond(event.request_id, rpc.end_quorum_epoch_response(error, leadership, event.version))


def _election_backoff_ms(quorum: Quorum, candidates: Sequence[ReplicaKey]) -> float:
    """Returns how long this node waits before it starts an election, after the leader has resigned.

    `candidates` are the leader's preferred successors, ordered from the most complete log to the least complete. The
    first candidate does not wait. From the second on, the wait doubles with each position. So the candidate with the
    most complete log is likely to win.
    """
    position = next((i for i, key in enumerate(candidates) if key.matches(quorum.config.replica_key)), len(candidates))
    maximum_ms = quorum.config.election_backoff_max_ms
    if position >= len(candidates):
        return maximum_ms
    if position == 0:
        return 0
    return min(maximum_ms, (maximum_ms >> (len(candidates) - 1)) << (position - 1))


def on_end_quorum_epoch_response(quorum: Quorum, event: ResponseArrived, response: EndQuorumEpochResponse) -> bool:
    handled = _handle_common(quorum, event, response)
    if handled is not None:
        return handled
    if isinstance(quorum.state, Resigned):
        quorum.state.acknowledge(event.node.id)
    return True


# ---- shared helpers


def _check_address(quorum: Quorum, request: VoteRequest | BeginQuorumEpochRequest | EndQuorumEpochRequest) -> ErrorCode:
    """Checks that a request is for this cluster and for the metadata log's partition."""
    if checks.is_wrong_cluster(quorum, request.cluster_id):
        return ErrorCode.INCONSISTENT_CLUSTER_ID
    return ErrorCode.NONE if rpc.names_metadata_partition(request) else ErrorCode.INVALID_REQUEST


def _handle_common(
    quorum: Quorum, event: ResponseArrived, response: VoteResponse | BeginQuorumEpochResponse | EndQuorumEpochResponse
) -> bool | None:
    """Handles what Vote, BeginQuorumEpoch and EndQuorumEpoch responses have in common.

    Returns None if the response has no error; the caller must then process the response further. In all other cases,
    returns True if the next request may be sent immediately, and False to back off.
    """
    if response.error_code != ErrorCode.NONE:
        return disagreements.on_refusal(quorum, event.node, response.error_code)
    if not rpc.names_metadata_partition(response):
        return False
    partition = response.topics[0].partitions[0]
    leader_id = partition.leader_id if partition.leader_id >= 0 else None
    endpoints = rpc.endpoints_of_leader(quorum.config.listener_name, partition.leader_id, response.node_endpoints)
    error = error_code(partition.error_code)
    handled = checks.handle_common(quorum, error, leader_id, partition.leader_epoch, endpoints, event.node)
    if handled is None and error != ErrorCode.NONE:
        return disagreements.on_refusal(quorum, event.node, partition.error_code)
    return handled


def on_request_failed(quorum: Quorum, event: ResponseArrived) -> None:
    """Handles a request that got no response.

    If a pre-vote request failed because the receiver does not support pre-votes, this node becomes a candidate at once.
    """
    if event.error == ErrorCode.UNSUPPORTED_VERSION and isinstance(quorum.state, Prospective):
        quorum.transition_to_candidate()
    if event.error == ErrorCode.UNSUPPORTED_VERSION and isinstance(quorum.state, Follower):
        quorum.state.has_updated_leader = True  # the leader is too old for UpdateRaftVoter
    if event.is_refused:
        _on_refused(quorum, event.node.id)
    membership.on_request_failed(quorum, event)


def _on_refused(quorum: Quorum, node_id: int) -> None:
    """Schedules an early election if `node_id` is the leader and has refused a connection.

    A refused connection suggests that the leader's process has died. Kafka would still wait for the whole fetch
    timeout. That wait gains nothing, because the process will not be the leader after its restart. So this voter
    schedules an early election, and becomes willing to grant pre-votes to other voters.

    The leader may in fact be alive, behind a firewall that blocks only this voter. The other voters then reject this
    voter's pre-vote. After a few tries, this voter falls back to waiting for the fetch timeout.
    """
    follower = quorum.state
    if not isinstance(follower, Follower) or follower.leader_id != node_id:
        return
    follower.has_fetched = False
    if quorum.may_start_early_election():
        follower.fetch_at_ms = min(follower.fetch_at_ms, quorum.early_election_at_ms(node_id))
