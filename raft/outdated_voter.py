"""Stops a node that wrongly believes it is the only voter.

Suppose that a quorum grows from one voter to three, and the first voter's disk is then restored to its state before
that change. The restored node takes itself for the only voter. It needs no votes and may know no other node's address,
so it would never notice its mistake.

To reveal the mistake, each voter adds two things to its requests: its committed voter set, and a log offset at which
that set applies. The restored node compares this offset with the offset at which it became the only voter. A higher
offset in the request shows that the quorum has grown since then. In that case the restored node stops.

A node that really is the only voter can get requests too, but they never stop it:

- A former voter sends an offset from before its own removal. That offset is too low to stop the node.
- A node that is being added as a voter cannot report the larger voter set yet, because that set is not committed.

Apache Kafka has no counterpart.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from protocol.errors import DecodeError
from protocol.extensions.tags import Tag, decode_tag, encode_tag
from protocol.schema import Message
from raft.committed_records import format_command
from raft.events import QuorumConfig, QuorumInvariantError
from raft.voters import ReplicaKey, VoterSet

if TYPE_CHECKING:
    from raft.quorum import Quorum


class CommittedVoters(NamedTuple):
    offset: int
    keys: list[ReplicaKey]


class OutdatedVoterError(QuorumInvariantError):
    """This node believed that it was the only voter, but has learned that the cluster's real quorum has other voters.

    The node must not be restarted automatically. After a restart, it would serve clients from its outdated metadata
    until another voter's next request stopped it again.
    """


def add_committed_voters(quorum: Quorum, request: Message) -> None:
    offset = max(quorum.committed_offset, quorum.config.stored_committed_offset) - 1
    voters = quorum.membership.voters_at(offset)
    if voters is not None and len(voters) > 1:
        encode_tag(request, Tag.COMMITTED_VOTERS, CommittedVoters(offset, list(voters.keys)))


def check_committed_voters(quorum: Quorum, request: Message) -> None:
    """Raises OutdatedVoterError if a request shows that this node is no longer the only voter.

    The caller must have checked two things: the request is from this cluster, and this node's own log lists it as the
    only voter.
    """
    if not quorum.is_leader:
        return  # A follower that copies the log from its start passes through the first voter set.
    try:
        theirs = decode_tag(request, Tag.COMMITTED_VOTERS, CommittedVoters)
    except DecodeError:
        return  # A malformed request must not stop Raft.
    since_offset = quorum.membership.voters_offset
    if since_offset is None:
        since_offset = quorum.outline.start_offset
    if theirs is not None and has_grown(quorum.config.replica_key, quorum.membership.voters, since_offset, theirs):
        raise OutdatedVoterError(_describe(quorum.config, theirs))


def has_grown(own: ReplicaKey, voters: VoterSet, since_offset: int, theirs: CommittedVoters) -> bool:
    """Whether a peer's request shows that the quorum has gained voters that this node does not know about.

    This node (`own`) believes that it has been the only voter since the log offset `since_offset`. `theirs` is the
    committed voter set that the peer has sent. The quorum has grown if `theirs` is from a later offset, and lists this
    node together with other voters.

    The result is always False if `theirs` lists a former voter from `voters.removed`. This node may have removed such
    voters because they seemed lost, while they continued as a quorum of their own.
    """
    if any(key in voters.removed for key in theirs.keys):
        return False  # Voters that were declared lost may have continued by themselves.
    return own in theirs.keys and len(set(theirs.keys)) > 1 and theirs.offset > since_offset


def _describe(config: QuorumConfig, theirs: CommittedVoters) -> str:
    other_ids = sorted(key.id for key in theirs.keys if key != config.replica_key)
    return (
        f"this node's data is from before the cluster grew: it takes itself for the only voter, but {other_ids} are "
        "voters too. To copy their data while they run, move this node's directories aside, and rebuild it as after a "
        f"lost disk (after `init`: `barnabas join {config.node_id} HOST --via OTHER_HOST`). "
        "Or stop all nodes, and run "
        f"{format_command(config, other_ids[0])} on each. "
        'See "A node from an old snapshot" in fix/repair.md of the manual'
    )
