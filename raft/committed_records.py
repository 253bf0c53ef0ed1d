"""Stops a node if following the Raft leader would require it to truncate committed records.

Raft normally guarantees that a new leader has every committed record. The guarantee depends on a majority of the voters
having each such record. An operator can break this condition by adding voters with empty logs to the configuration, or
by restoring old copies of several disks. The quorum may then elect a leader that lacks committed records, and the
cluster has two versions of its metadata. Only the operator knows which is right. So a node stops if it has committed
records that the leader lacks, and leaves its log unchanged. Apache Kafka truncates the log instead.

There is one exception: records that change no metadata, such as NoOpRecords, may be truncated. To check for this
exception, `driver.py` reads the records that would be truncated.

Observers stop too, although they never lead the quorum. If an observer followed the leader, the data in its partitions
would no longer match its metadata.
"""

from __future__ import annotations

import shlex

from protocol.extensions.histories import count_choices, is_same_history
from raft.events import METADATA_TOPIC_PARTITION, QuorumConfig, QuorumInvariantError
from raft.quorum_state import FILE_NAME, ElectionState
from raft.voters import Membership


def check_truncation(config: QuorumConfig, leader_id: int | None, offset: int, high_watermark: int) -> None:
    """Raises QuorumInvariantError if truncating the log to `offset` would drop committed records.

    A follower calls this before it truncates its log to match the leader's.
    """
    committed_offset = max(high_watermark, config.stored_committed_offset)
    if offset >= committed_offset:
        return
    problem = _describe_lack(leader_id, offset, committed_offset)
    if offset < high_watermark:
        problem += " Start it again: it joins only if those records changed nothing."
    raise QuorumInvariantError(f"{problem} {_describe_remedy(config, leader_id)}")


def check_same_history(config: QuorumConfig, leader_id: int, end_offset: int, leader_offset: int) -> None:
    """Raises QuorumInvariantError if this node's metadata log is from a different history than the leader's.

    When the controllers' logs have diverged, the operator picks one log with `barnabas keep-history`. That choice
    starts a new history. A node from another history must not follow the leader, because its partition data would not
    match the leader's metadata.
    """
    if end_offset == 0 or is_same_history(end_offset, leader_offset):
        return
    if count_choices(leader_offset) > count_choices(end_offset):
        raise QuorumInvariantError(
            "the cluster has kept one of two histories, and this node's data is from before that. To set it aside, run "
            f"{format_command(config, leader_id)} on this node only, and start it again"
        )
    raise QuorumInvariantError(
        f"controller {leader_id} leads the quorum, but lacks committed metadata: it does not follow the history that "
        f"was chosen on this node. {_describe_remedy(config, leader_id)}"
    )


def _describe_lack(leader_id: int | None, offset: int, end_offset: int) -> str:
    return (
        f"controller {leader_id} leads the quorum, but lacks committed metadata that this node has (offsets {offset} "
        f"to {end_offset - 1}). This node stops with its logs unchanged."
    )


def _describe_remedy(config: QuorumConfig, leader_id: int | None) -> str:
    return (
        "To keep one of two histories, stop all nodes, and run the same command on each, with its log directories: "
        f"{format_command(config, config.node_id)} for this node's topics and records, or "
        f"{format_command(config, leader_id)} for the leader's. "
        'See "Two histories of metadata" in fix/repair.md of the manual'
    )


def format_command(config: QuorumConfig, kept_id: int | None) -> str:
    return f"`barnabas keep-history {kept_id} {shlex.quote(config.directory)}`"


def check_added_voters(config: QuorumConfig, membership: Membership, election: ElectionState | None) -> None:
    """Raises QuorumInvariantError if so many voters were added to controller.quorum.voters since the last run that the
    new voters alone are a majority.

    For example, going from one voter to three is rejected. The two new voters could elect a leader that lacks the
    existing metadata.

    Call this only if there is metadata to protect: the node's metadata log has records, or had records before it was
    damaged.
    """
    if membership.kraft_version == 0:
        former = [] if election is None else list(election.voter_ids)
    else:
        # This member ignores the key, but new nodes with the same file obey it. In a larger quorum, the key may merely
        # be left over from before its voters were replaced.
        former = membership.voters.ids if len(membership.voters) == 1 else []
    configured = config.static_voters.ids
    added = [each for each in configured if each not in former]
    if not former or len(added) <= len(configured) // 2:
        return
    remedy = "Put the earlier value back" if membership.kraft_version == 0 else "Remove the key"
    folder = f"{config.directory}/{METADATA_TOPIC_PARTITION}"
    is_static_observer = not config.can_become_voter and membership.kraft_version == 0
    # A voter may have committed records without the others, so its log must not take part in their elections.
    joining = f"delete {folder}/{FILE_NAME}" if is_static_observer else f"move {folder} out of the log directory"
    raise QuorumInvariantError(
        f"controller.quorum.voters adds the voters {added} to {former}. The added ones are a majority, so they could "
        "elect a leader without this node's metadata. If they already have the cluster's topics, because this node's "
        f"earlier value was wrong or outdated, leave them as they are, and {joining}. If they are new, all topics "
        f"would be lost. {remedy}, stop the new nodes, and move their directories aside. Then follow "
        '"From one node to three" in other-setups/setup-by-hand.md of the manual'
    )
