"""Routes Raft requests and responses to their handlers in `elections.py`, `replication.py` and `membership.py`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from protocol.messages.add_raft_voter import AddRaftVoterRequest, AddRaftVoterResponse
from protocol.messages.api_versions import ApiVersionsResponse
from protocol.messages.begin_quorum_epoch import BeginQuorumEpochRequest, BeginQuorumEpochResponse
from protocol.messages.describe_quorum import DescribeQuorumRequest
from protocol.messages.end_quorum_epoch import EndQuorumEpochRequest, EndQuorumEpochResponse
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.fetch_snapshot import FetchSnapshotRequest, FetchSnapshotResponse
from protocol.messages.remove_raft_voter import RemoveRaftVoterRequest, RemoveRaftVoterResponse
from protocol.messages.update_raft_voter import UpdateRaftVoterRequest, UpdateRaftVoterResponse
from protocol.messages.vote import VoteRequest, VoteResponse
from protocol.schema import Message
from raft import disagreements, elections, membership, replication, second_quorum
from raft.events import RequestArrived, ResponseArrived

if TYPE_CHECKING:
    from raft.quorum import Quorum


def on_request(quorum: Quorum, event: RequestArrived) -> None:
    if (refusal := second_quorum.check_request(quorum, event.message)) is not None:
        quorum.respond(event.request_id, refusal)
        return
    match event.message:
        case VoteRequest():
            elections.on_vote_request(quorum, event, event.message)
        case BeginQuorumEpochRequest():
            elections.on_begin_quorum_epoch_request(quorum, event, event.message)
        case EndQuorumEpochRequest():
            elections.on_end_quorum_epoch_request(quorum, event, event.message)
        case FetchRequest():
            replication.on_fetch_request(quorum, event, event.message)
        case FetchSnapshotRequest():
            replication.on_fetch_snapshot_request(quorum, event, event.message)
        case DescribeQuorumRequest():
            membership.on_describe_quorum_request(quorum, event, event.message)
        case AddRaftVoterRequest():
            membership.on_add_voter_request(quorum, event, event.message)
        case RemoveRaftVoterRequest():
            membership.on_remove_voter_request(quorum, event, event.message)
        case UpdateRaftVoterRequest():
            membership.on_update_voter_request(quorum, event, event.message)
        case _:
            raise AssertionError(f"not a request of Raft: {event.message!r}")


def on_response(quorum: Quorum, event: ResponseArrived) -> None:
    if not quorum.connections.is_expected(event.node, event.correlation_id):
        return  # the request timed out, or was sent in another state
    succeeded = event.message is not None and _handle_response(quorum, event, event.message)
    if succeeded:
        disagreements.on_accepted(quorum, event.node)
    if event.message is None:
        elections.on_request_failed(quorum, event)
    quorum.connections.on_response(event.node, event.correlation_id, succeeded, quorum.now.ms)


def _handle_response(quorum: Quorum, event: ResponseArrived, message: Message) -> bool:
    """Passes a response to its API's handler. Returns False if this node should wait before its next request to the
    response's sender.
    """
    match message:
        case VoteResponse():
            return elections.on_vote_response(quorum, event, message)
        case BeginQuorumEpochResponse():
            return elections.on_begin_quorum_epoch_response(quorum, event, message)
        case EndQuorumEpochResponse():
            return elections.on_end_quorum_epoch_response(quorum, event, message)
        case FetchResponse():
            return replication.on_fetch_response(quorum, event, message)
        case FetchSnapshotResponse():
            return replication.on_fetch_snapshot_response(quorum, event, message)
        case ApiVersionsResponse():
            return membership.on_api_versions_response(quorum, event, message)
        case AddRaftVoterResponse():
            return membership.on_add_voter_response(quorum, message)
        case RemoveRaftVoterResponse():
            return membership.on_remove_voter_response(quorum, message)
        case UpdateRaftVoterResponse():
            return membership.on_update_voter_response(quorum, event, message)
        case _:
            raise AssertionError(f"not a response of Raft: {message!r}")
