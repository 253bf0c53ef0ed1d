"""Keeps a newly formatted standalone controller from taking over an existing quorum with the same cluster id.

Suppose that a voter loses its disk, and is formatted with `--standalone` again. This controller now has an empty log
and a new directory id, and elects itself. The other voters still send requests to its address. If they accepted the new
controller as their leader, they would truncate all metadata.

The newly formatted controller can recognize the requests of these voters, because the requests still name its old
directory id. It rejects such requests without adopting the sender's epoch or revealing its own epoch. This check needs
no stored state, and so works across restarts.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from protocol.errors import DecodeError, ErrorCode
from protocol.extensions.tags import Tag, decode_tag, encode_tag
from protocol.messages.begin_quorum_epoch import BeginQuorumEpochRequest
from protocol.messages.end_quorum_epoch import EndQuorumEpochRequest, EndQuorumEpochResponse
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.update_raft_voter import UpdateRaftVoterRequest, UpdateRaftVoterResponse
from protocol.messages.vote import VoteRequest, VoteResponse
from protocol.schema import Message
from raft import checks, outdated_voter, rpc
from raft.voters import ReplicaKey

if TYPE_CHECKING:
    from raft.quorum import Quorum


_Request = VoteRequest | BeginQuorumEpochRequest | EndQuorumEpochRequest | FetchRequest | UpdateRaftVoterRequest
_RESPONSES: Final[dict[type[Message], Callable[..., Message]]] = {
    VoteRequest: VoteResponse,
    EndQuorumEpochRequest: EndQuorumEpochResponse,
    FetchRequest: FetchResponse,
    UpdateRaftVoterRequest: UpdateRaftVoterResponse,
}


def add_known_voters(quorum: Quorum, request: Message) -> Message:
    """Adds up to two tagged fields to an outgoing Raft request.

    A receiver may wrongly believe that it is the only voter. These fields let it detect the mistake:

    - KNOWN_VOTERS is the sender's latest voter set, with directory ids. The receiver can compare its own directory id
      with the one in this set. Vote and BeginQuorumEpoch requests omit this field, because they already have the
      receiver's directory id.
    - COMMITTED_VOTERS is the sender's last committed voter set. It shows whether the quorum has gained voters without
      the receiver's knowledge.
    """
    needs_tag = isinstance(request, EndQuorumEpochRequest | FetchRequest | UpdateRaftVoterRequest)
    if needs_tag and quorum.membership.is_reconfiguration_supported:
        encode_tag(request, Tag.KNOWN_VOTERS, quorum.membership.voters.keys)
    if isinstance(request, _Request):
        outdated_voter.add_committed_voters(quorum, request)
    return request


def check_request(quorum: Quorum, request: Message) -> Message | None:
    """Checks whether a request comes from another quorum with the same cluster id. The check applies only if this node
    is a sole voter.

    A request says which directory id the sender expects this node to have. If this node has a different directory id,
    the request comes from another quorum. The outcomes are:

    - The request is not from another quorum: returns None.
    - The other quorum's leader announces itself (BeginQuorumEpoch): raises OutdatedVoterError, which stops this node.
    - Any other request from the other quorum: returns the error response to send.
    """
    if not quorum.is_only_voter or not isinstance(request, _Request):
        return None
    if checks.is_wrong_cluster(quorum, request.cluster_id):
        return None
    outdated_voter.check_committed_voters(quorum, request)
    own = quorum.config.replica_key
    is_for_other_disk = any(key.id == own.id and not key.matches(own) for key in _known_voters(request))
    if not is_for_other_disk:
        return None
    if isinstance(request, BeginQuorumEpochRequest):
        leader_id = request.topics[0].partitions[0].leader_id
        raise outdated_voter.OutdatedVoterError(
            f"this node is a quorum of its own, but controller {leader_id} leads another one with the same cluster id, "
            f"in which node {own.id} had another disk. To join that quorum, move this node's directories aside, and "
            "format it with --no-initial-controllers instead of --standalone "
            f"(after `init`: `barnabas join {own.id} HOST --via OTHER_HOST`)"
        )
    return _RESPONSES[type(request)](error_code=ErrorCode.INVALID_VOTER_KEY)


def _known_voters(request: _Request) -> list[ReplicaKey]:
    if not isinstance(request, VoteRequest | BeginQuorumEpochRequest):
        try:
            return decode_tag(request, Tag.KNOWN_VOTERS, list[ReplicaKey]) or []
        except DecodeError:
            return []  # A malformed request must not stop Raft.
    if not rpc.names_metadata_partition(request):
        return []
    return [ReplicaKey.of(request.voter_id, request.topics[0].partitions[0].voter_directory_id)]
