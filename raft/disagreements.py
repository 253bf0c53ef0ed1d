"""Detects misconfigurations between quorum members, and logs them with a remedy for the operator.

A node keeps retrying a request that a peer rejects, because the operator may fix the peer. But the backoff grows with
each rejection. So a misconfigured quorum uses almost no CPU, and logs the reason once a minute.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Final

from common.peer_errors import LOG_AFTER_S
from protocol.errors import ErrorCode, error_code
from protocol.ids import Uuid, uuid_to_string
from protocol.messages.control_records import LeaderChangeMessage
from raft.records import ControlRecord
from raft.voters import Endpoints, Node, ReplicaKey

if TYPE_CHECKING:
    from raft.quorum import Quorum

logger = logging.getLogger(__name__)

CLOCK_TOLERANCE_S: Final = 30.0

_SAME_VOTERS = (
    ". All controllers of a new quorum are formatted with the same --initial-controllers, which names the "
    "directory.id of each; remove a controller with a new disk from the quorum and add it again"
)


def on_refusal(quorum: Quorum, node: Node, code: int) -> bool:
    """Logs an error response that only the operator can fix. Returns False, so that the caller backs off."""
    error = error_code(code)
    config = quorum.config
    if error == ErrorCode.NONE:
        return False
    if error == ErrorCode.INCONSISTENT_CLUSTER_ID:
        # Kafka stops here. This node keeps running, because only that one controller may be in the wrong cluster.
        cause = (
            f"belongs to a different cluster; this node's is {config.cluster_id}, according to "
            f"{config.directory}/meta.properties"
        )
        remedy = ": either the directory is wrong, or the address in controller.quorum.bootstrap.servers or .voters"
        _report_refusal(quorum, node, cause, remedy, log_after_s=0.0)
    elif error == ErrorCode.INVALID_VOTER_KEY:
        voter = quorum.membership.voters.get(node.id)
        if node.id < 0:  # a bootstrap server
            cause, remedy = "does not have the directory.id that this node expects", _SAME_VOTERS
        elif voter is None or voter.key.directory_id is None:
            cause, remedy = f"is not controller {node.id}", ": its address in controller.quorum.voters is wrong"
        else:
            cause = f"does not have the directory.id that this node expects, {_text(voter.key.directory_id)}"
            remedy = _SAME_VOTERS
        _report_refusal(quorum, node, cause, remedy)
    else:
        _report_refusal(quorum, node, f"rejects a request from this node: {error.name}")
    return False


def on_older_epoch(quorum: Quorum, node: Node, epoch: int) -> bool:
    """Logs that a peer responded with an older epoch than this node's. Returns False, so that the caller backs off.

    Nothing else needs to be done: if the peer belongs to this quorum, it will learn the newer epoch through an
    election.
    """
    _report_refusal(
        quorum,
        node,
        "is behind the epoch of the quorum that this node has seen",
        f", {epoch} and {quorum.epoch}: either it has lost its metadata, or this node's metadata is from another "
        "quorum. If controllers have gone back to old disks, see `barnabas keep-history --help`",
    )
    return False


def on_accepted(quorum: Quorum, node: Node) -> None:
    """Resets a peer's rejection count, and marks the error that was logged for the peer as resolved. Called when the
    peer accepts a request.
    """
    quorum.connections.forget_refusals(node)
    quorum.peer_errors.resolve(_refusal_of(node), "accepts requests again")


def on_misdirected(quorum: Quorum, sender_id: int, meant: ReplicaKey) -> None:
    """Logs that a controller has sent this node a request that was meant for a different replica."""
    config = quorum.config
    if meant.id != config.node_id:
        cause = f"mistakes this node for controller {meant.id}, but it is node {config.node_id}"
        remedy = (
            ": an address in controller.quorum.voters, or in --initial-controllers of `format`, is wrong"
            f"; or this node has taken over the address of controller {meant.id}, which has not started since"
        )
    else:
        cause = (
            f"knows this node by directory.id {_text(meant.directory_id)}, but it has {_text(config.directory_id)}, by "
            f"{config.directory}/meta.properties"
        )
        remedy = _SAME_VOTERS
    _report(quorum, "misdirected", sender_id, cause, remedy)


def on_candidate(quorum: Quorum, candidate: ReplicaKey) -> None:
    """Logs that a node is requesting votes although it is not in this node's voter set."""
    voters = quorum.membership.voters
    if len(voters) == 0 or voters.is_voter(candidate):
        return
    known = voters.get(candidate.id)
    if known is not None:
        cause = (
            f"has directory.id {_text(candidate.directory_id)}, and this node knows it by "
            f"{_text(known.key.directory_id)}"
        )
        remedy = _SAME_VOTERS
    else:
        cause = f"wants to lead the quorum, which consists of {_format_ids(voters.ids)} as this node knows it"
        is_static = quorum.membership.kraft_version == 0
        remedy = ": controller.quorum.voters has to be the same on all nodes" if is_static else _SAME_VOTERS
    _report(quorum, "candidate", candidate.id, cause, remedy)


def on_missing_address(quorum: Quorum, voter_id: int, endpoints: Endpoints) -> None:
    """Logs that a voter has no address on the controller listener."""
    names = ", ".join(name for name, _ in endpoints.items())
    cause = f"has no address for listener {quorum.config.listener_name}, but for {names or 'none'}"
    remedy = ": the first name in controller.listener.names has to be the same on all nodes"
    _report(quorum, "address", voter_id, cause, remedy)


def on_control_records(quorum: Quorum, records: Iterable[ControlRecord]) -> None:
    """Logs a warning if the voters in the leader's LeaderChange record differ from this node's static voters.

    Static voters come from each node's own configuration, so nodes can disagree about them.
    """
    if quorum.membership.kraft_version > 0 or len(quorum.membership.voters) == 0:
        return
    own = quorum.membership.voters.ids
    for message in (record.message for record in records):
        if isinstance(message, LeaderChangeMessage):
            leaders = sorted(voter.voter_id for voter in message.voters)
            if leaders != own and quorum.log_throttle.is_due(("voters", *leaders), quorum.now.ms):
                logger.warning(
                    "controller %d leads a quorum of %s, and controller.quorum.voters of this node names %s: it has to "
                    "be the same on all nodes",
                    message.leader_id,
                    _format_ids(leaders),
                    _format_ids(own),
                )


def on_fresh_record(quorum: Quorum, written_ms: int) -> None:
    """Logs clock skew if this node's clock differs too much from the leader's.

    `written_ms` is the timestamp of a record that the leader has just written, and so approximates the leader's clock.
    """
    ahead_s = (written_ms - quorum.now.wall_ms) / 1000
    if abs(ahead_s) <= CLOCK_TOLERANCE_S:
        quorum.peer_errors.resolve("clock", "agrees with it again")
        return
    quorum.peer_errors.report(
        "clock",
        "the clock of this node",
        f"does not agree with that of controller {quorum.leader_id}",
        detail=(
            f", which is {abs(ahead_s):.0f} s {'ahead' if ahead_s > 0 else 'behind'}: retention and the expiry of "
            "transactions and tokens depend on the nodes' clocks; synchronize them with NTP"
        ),
    )


def on_duplicate_id(quorum: Quorum, replica_id: int, directories: tuple[Uuid | None, Uuid | None]) -> None:
    one, other = sorted(map(_text, directories))
    quorum.peer_errors.report(
        ("duplicate id", replica_id),
        f"node.id={replica_id}",
        f"is used by two processes, with directory.id {one} and {other}",
        detail=": every node needs a unique id",
    )


def _report(quorum: Quorum, what: str, controller_id: int, cause: str, remedy: str) -> None:
    quorum.peer_errors.report((what, controller_id), f"controller {controller_id}", cause, detail=remedy)


def _format_ids(voter_ids: Sequence[int]) -> str:
    return ", ".join(map(str, voter_ids))


def _report_refusal(
    quorum: Quorum, node: Node, cause: str, remedy: str = "", *, log_after_s: float = LOG_AFTER_S
) -> None:
    quorum.connections.refused(node)
    quorum.peer_errors.report(_refusal_of(node), str(node), cause, detail=remedy, log_after_s=log_after_s)


def _refusal_of(node: Node) -> tuple[object, ...]:
    return "refusal", node.host, node.port


def _text(directory_id: Uuid | None) -> str:
    return "unknown" if directory_id is None else uuid_to_string(directory_id)
