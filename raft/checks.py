"""Request and response validation shared by the Raft APIs."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from protocol.errors import ErrorCode
from raft import disagreements
from raft.candidate import Prospective
from raft.follower import Follower, Unattached
from raft.voters import Endpoints, Node, ReplicaKey

if TYPE_CHECKING:
    from raft.quorum import Quorum

EPOCH_MAX: Final = 2**31 - 2**20
"""The highest epoch that is accepted in a request.

Normal elections never reach it. Epochs are 32-bit numbers, so a higher epoch would leave too little room for further
elections.
"""


def is_wrong_cluster(quorum: Quorum, cluster_id: str | None) -> bool:
    return cluster_id is not None and cluster_id != quorum.config.cluster_id


def check_voter_request(quorum: Quorum, sender_id: int, epoch: int) -> ErrorCode:
    """Validates the sender and epoch of a Vote, BeginQuorumEpoch or EndQuorumEpoch request."""
    if epoch < quorum.epoch:
        return ErrorCode.FENCED_LEADER_EPOCH
    return ErrorCode.INVALID_REQUEST if sender_id < 0 or epoch > EPOCH_MAX else ErrorCode.NONE


def check_leader_request(quorum: Quorum, epoch: int) -> ErrorCode:
    """Checks that this node can serve a request as the leader of `epoch`. Returns the error code, or NONE if it can."""
    if epoch < quorum.epoch:
        return ErrorCode.FENCED_LEADER_EPOCH
    if epoch > quorum.epoch:
        return ErrorCode.UNKNOWN_LEADER_EPOCH
    if not quorum.is_leader:
        return ErrorCode.NOT_LEADER_OR_FOLLOWER
    return ErrorCode.BROKER_NOT_AVAILABLE if quorum.is_shutting_down else ErrorCode.NONE


def is_intended_here(quorum: Quorum, key: ReplicaKey) -> bool:
    """Whether a Raft request is meant for this node. `key` is the receiver that the request names.

    The node id in `key` must be this node's, or negative, which stands for any node. If `key` has this node's id and
    also a directory id, the directory id must be this node's too.
    """
    return key.id < 0 or (key.id == quorum.config.node_id and key.matches(quorum.config.replica_key))


def handle_common(
    quorum: Quorum, error: ErrorCode, leader_id: int | None, epoch: int, endpoints: Endpoints, source: Node
) -> bool | None:
    """Handles what every Raft response can contain: a newer epoch, a newly known leader, or a generic error.

    Returns:

    - True if the next request may be sent immediately;
    - False if the sender must back off;
    - None if the API's own handler must process the response.
    """
    if leader_id is not None and not endpoints:
        endpoints = quorum.membership.voters.listeners(leader_id)  # from a version that does not name them
    if epoch < quorum.epoch or error == ErrorCode.UNKNOWN_LEADER_EPOCH:
        return disagreements.on_older_epoch(quorum, source, epoch)
    names_other_leader = epoch == quorum.epoch and leader_id is not None and quorum.leader_id not in (None, leader_id)
    if names_other_leader and isinstance(quorum.state, Prospective):
        # Most voters have gone back to old disks, and used this epoch again. This node can follow only in a new one.
        quorum.transition_to_unattached(epoch + 1)
        return True
    stale = (ErrorCode.FENCED_LEADER_EPOCH, ErrorCode.NOT_LEADER_OR_FOLLOWER)
    if epoch > quorum.epoch or error in stale:
        before = quorum.state
        # Back off if the response has no new information, or we would poll in a tight loop until there is a leader.
        return quorum.maybe_transition(leader_id, epoch, endpoints) and quorum.state is not before
    if leader_id is not None and (quorum.leader_id is None or isinstance(quorum.state, Unattached)):
        if not quorum.maybe_transition(leader_id, epoch, endpoints):
            return False
        return None if error == ErrorCode.NONE and isinstance(quorum.state, Follower) else True
    if error == ErrorCode.BROKER_NOT_AVAILABLE:
        return False
    if error in (ErrorCode.INVALID_VOTER_KEY, ErrorCode.INVALID_REQUEST):
        return disagreements.on_refusal(quorum, source, error)
    return None
