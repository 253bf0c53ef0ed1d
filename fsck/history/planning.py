"""Reads the directories of a stopped node, and decides what `barnabas keep-history` does there. Changes nothing."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.metadata.history_choice import EPOCH_GAP, HistoryChoice, read_choice
from broker.metadata.image import MetadataImage
from broker.metadata.log_damage import read_lost_end
from broker.metadata.raft_log import DIRECTORY_NAME
from broker.node.discarded_logs import LogFolder, describe_missing_space, find_partition, list_logs
from fsck.history.export import HistoryExport
from fsck.history.kept_image import (
    build_kept_image,
    choose_source,
    choose_sources,
    compute_leader_epoch,
    list_complete_replicas,
)
from fsck.metadata_salvage import SalvagedMetadata
from protocol.extensions.files import HISTORY_CHOICE
from protocol.extensions.histories import compute_next_start, count_choices
from protocol.ids import OffsetAndEpoch, TopicPartition, Uuid
from raft import quorum_state
from raft.elections import is_up_to_date
from raft.snapshots import MembershipAt
from raft.voters import NO_VOTERS
from storage.directory_names import DirectoryKind, parse_name
from storage.files import Files
from storage.identity import read_meta_properties, verify_identity

_EPOCH_MAX: Final = 2**31 - 1 - EPOCH_GAP


class HistoryError(Exception):
    """`keep-history` cannot be applied to this node. Nothing has been changed."""


class NodeFacts(NamedTuple):
    node_id: int
    cluster_id: str | None
    metadata_dir: str
    metadata_folder: str
    """The name of the folder that holds this node's metadata log.

    This is the usual name, unless `keep-history` renamed the folder and was then interrupted.
    """
    earlier_choice: HistoryChoice | None
    image: MetadataImage
    end: OffsetAndEpoch
    election_epoch: int
    membership: MembershipAt
    voter_ids: frozenset[int]
    is_metadata_complete: bool
    directory_ids: frozenset[Uuid | None]
    folders: frozenset[TopicPartition]
    logs: Sequence[LogFolder]
    free_bytes: Mapping[str, int]


class KeepPlan(NamedTuple):
    choice: HistoryChoice
    image: MetadataImage
    snapshot_id: OffsetAndEpoch
    lagging: list[TopicPartition]
    """The partitions that may lose records, because `keep-history` keeps a replica that was out of sync."""
    elsewhere: list[TopicPartition]
    """The partitions that have no replica on any of the nodes that the user chose in `keep-history`."""
    side: Sequence[int]
    needs_voter: bool
    """Whether this node's metadata must be exported to a voter.

    That is needed if this node is not a voter itself, because only a voter can lead the quorum.
    """


class DiscardPlan(NamedTuple):
    choice: HistoryChoice
    logs: list[LogFolder]
    """The partition logs that this node will probably discard at its next start.

    For each of these partitions, `keep-history` keeps another broker's replica. This node will copy that replica, and
    leave its own discarded log on disk.

    The list is only an estimate, because it is based on this node's old metadata. At its next start, the node makes the
    real decision from the metadata that the user chose to keep.
    """
    imported: HistoryExport | None = None
    """Another node's exported metadata, which will replace this voter's own metadata. None if there is no export.

    In `keep-history`, the user may choose to keep the metadata of a node that is not a voter. That node exports its
    metadata to a file, and the user takes the file to a voter.
    """


def read_facts(files: Files, log_dirs: Sequence[str]) -> NodeFacts:
    """Reads what `keep-history` needs to know from a stopped node's directories.

    Raises HistoryError, DirectoryError, DecodeError and OSError.
    """
    identities = {each: read_meta_properties(files, each) for each in log_dirs}
    first = identities[log_dirs[0]]
    if first is None or first.node_id is None:
        raise HistoryError(f"{log_dirs[0]} has no meta.properties with a node's id")
    verify_identity(identities, None, first.node_id)
    metadata_dir = _find_metadata_dir(files, log_dirs)
    choice = read_choice(files, metadata_dir)
    folder = DIRECTORY_NAME
    if choice is not None and choice.discarded_folder and files.is_dir(f"{metadata_dir}/{choice.discarded_folder}"):
        folder = choice.discarded_folder
    metadata = SalvagedMetadata(files, f"{metadata_dir}/{folder}")
    lost_end = read_lost_end(files, metadata_dir) if choice is None else None
    names = filter(None, (parse_name(entry) for each in log_dirs for entry in files.list_dir(each)))
    return NodeFacts(
        node_id=first.node_id,
        cluster_id=first.cluster_id,
        metadata_dir=metadata_dir,
        metadata_folder=folder,
        earlier_choice=choice,
        image=metadata.image,
        end=OffsetAndEpoch(metadata.end_offset, metadata.epoch),
        election_epoch=_read_election_epoch(files, f"{metadata_dir}/{folder}"),
        membership=MembershipAt(metadata.kraft_version, metadata.voters),
        voter_ids=metadata.voter_ids,
        is_metadata_complete=is_complete(metadata, lost_end),
        directory_ids=frozenset(each.directory_id for each in identities.values() if each is not None),
        folders=frozenset(each.topic_partition for each in names if each.kind is DirectoryKind.LOG),
        logs=list(list_logs(files, log_dirs)),
        free_bytes={each: files.disk_usage(each)[1] for each in log_dirs},
    )


def _find_metadata_dir(files: Files, log_dirs: Sequence[str]) -> str:
    for log_dir in log_dirs:
        if files.is_dir(f"{log_dir}/{DIRECTORY_NAME}") or files.exists(f"{log_dir}/{HISTORY_CHOICE}"):
            return log_dir
    raise HistoryError(
        f"{DIRECTORY_NAME} is not in {', '.join(log_dirs)}: name metadata.log.dir too, or put that folder back"
    )


def _read_election_epoch(files: Files, folder: str) -> int:
    with suppress(FileNotFoundError, quorum_state.QuorumStateError):
        return quorum_state.decode(files.read_bytes(f"{folder}/{quorum_state.FILE_NAME}")).epoch
    return 0


def is_complete(metadata: SalvagedMetadata, lost_end: OffsetAndEpoch | None) -> bool:
    """Whether the metadata log has lost no records.

    A partly written last batch does not count as a loss. The node may have been restored from a disk snapshot, which
    may have been taken in the middle of a write.
    """
    if metadata.is_beginning_lost or metadata.left_out or metadata.lacks_committed_end:
        return False
    if lost_end is not None and not is_up_to_date(OffsetAndEpoch(metadata.end_offset, metadata.epoch), lost_end):
        return False
    return all(last_offset + 1 == metadata.end_offset for _, last_offset in metadata.lost)


def plan_choice(facts: NodeFacts, side: Sequence[int], imported: HistoryExport | None = None) -> KeepPlan | DiscardPlan:
    """Decides whether `keep-history` keeps or discards this node's metadata log. Raises HistoryError.

    `side` lists the nodes whose partition data the user chose to keep. The node `side[0]` keeps its metadata log, and
    all other nodes discard theirs.

    If `side[0]` is not a voter, its metadata must be moved to a voter. The user exports the metadata to a file, and
    runs `keep-history` on a voter with that file. In that run, `imported` is the file's content.
    """
    if imported is not None:
        choice = _build_choice(facts)
        _check_can_import(facts, side, imported, choice)
        return _plan_discard(facts, side)._replace(choice=choice, imported=imported)
    return _plan_keep(facts, side) if facts.node_id == side[0] else _plan_discard(facts, side)


def _check_can_keep(facts: NodeFacts, side: Sequence[int]) -> None:
    node_id = facts.node_id
    brokers = facts.image.cluster.brokers
    if not facts.is_metadata_complete or facts.image.is_empty:
        raise HistoryError(f"the metadata of node {node_id} is damaged or incomplete: choose another node")
    for each in side[1:]:
        if each not in {*brokers, *facts.voter_ids}:
            raise HistoryError(f"the history of node {node_id} has no node {each}")
    if node_id in brokers and not facts.directory_ids.issuperset(brokers[node_id].directories):
        raise HistoryError(f"node {node_id} has further log directories: name all of its log.dirs")


def _check_can_import(facts: NodeFacts, side: Sequence[int], imported: HistoryExport, choice: HistoryChoice) -> None:
    node_id = facts.node_id
    if imported.cluster_id != facts.cluster_id:
        raise HistoryError(f"that file is from the cluster {imported.cluster_id}, and this is {facts.cluster_id}")
    if list(imported.side) != list(side):
        raise HistoryError(f"that file is from `keep-history {','.join(map(str, imported.side))}`: name the same nodes")
    if node_id not in imported.voters or imported.voters[node_id] not in {None, *facts.directory_ids}:
        raise HistoryError(
            f"node {node_id} with this disk is no voter in the history of node {side[0]}: run the command without "
            f"--metadata here, and with it on another of the voters {sorted(imported.voters)}"
        )
    if count_choices(imported.offset) < choice.choices_min or imported.epoch < choice.raft_epoch_min:
        raise HistoryError(f"that file is from an earlier choice: run the command on node {side[0]} again")


def _rank_node(facts: NodeFacts) -> int:
    """Returns this node's position in the list of all nodes that appear in its metadata log. No other node has the same
    position.

    The list has the voters first, and then the other brokers. Both parts are sorted by id.
    """
    others = {facts.node_id, *facts.image.cluster.brokers} - set(facts.voter_ids)
    return [*sorted(facts.voter_ids), *sorted(others)].index(facts.node_id)


def _plan_keep(facts: NodeFacts, side: Sequence[int]) -> KeepPlan:
    _check_can_keep(facts, side)
    raft_epoch = max(facts.end.epoch, facts.election_epoch) + EPOCH_GAP
    if max(raft_epoch, compute_leader_epoch(facts.image)) > _EPOCH_MAX:
        raise HistoryError("the leader epochs of this history are used up")
    offset = compute_next_start(facts.end.offset, _rank_node(facts))
    sources = choose_sources(facts.image, side, facts.folders)
    lagging = []
    for topic, index, partition in facts.image.topics.partitions():
        name = TopicPartition(topic.name, index)
        if sources[name] not in list_complete_replicas(partition):
            lagging.append(name)
    return KeepPlan(
        choice=_build_choice(facts),
        image=build_kept_image(facts.image, sources),
        snapshot_id=OffsetAndEpoch(offset, raft_epoch),
        lagging=lagging,
        elsewhere=[name for name, source in sources.items() if source not in side],
        side=side,
        needs_voter=facts.node_id not in facts.voter_ids,
    )


def _plan_discard(facts: NodeFacts, side: Sequence[int]) -> DiscardPlan:
    logs = []
    for log in facts.logs:
        partition = find_partition(facts.image, log.topic_partition)
        if partition is not None and choose_source(partition, side) in set(side) - {facts.node_id}:
            logs.append(log)
    if problem := describe_missing_space(logs, facts.free_bytes):
        raise HistoryError(problem)
    voters = facts.membership.voters or NO_VOTERS
    addresses = dict(voters.listeners(side[0]).items())
    return DiscardPlan(replace(_build_choice(facts), awaited_id=side[0], awaited_addresses=addresses), logs)


def _build_choice(facts: NodeFacts) -> HistoryChoice:
    if (earlier := facts.earlier_choice) is not None:
        return HistoryChoice(earlier.choices_min, earlier.raft_epoch_min)
    # Half of the gap is beyond the logs that were left out, and within reach of the kept one.
    return HistoryChoice(count_choices(facts.end.offset) + 1, facts.end.epoch + EPOCH_GAP // 2)
