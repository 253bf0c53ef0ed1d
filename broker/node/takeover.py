"""Converts the directories of a ZooKeeper-mode broker for use by this node.

`barnabas migrate zookeeper` writes a metadata snapshot. The conversion runs when the node first starts from that
snapshot. The conversion creates these files:

    meta.properties.migrated      the directory's identity; meta.properties stays unchanged (storage/identity.py)
    partition.metadata            the topic id, for each log that lacks one because it predates Kafka 2.8
    __cluster_metadata-0/         the snapshot of the old cluster's metadata; only in the metadata directory
    migrated-metadata             the snapshot's name; marks the directory as converted

The conversion has two passes over the directories. The first pass writes meta.properties.migrated. The second pass
creates the other files, in the order shown. The metadata directory comes last, so its `migrated-metadata` marks the
whole conversion as complete.

An interrupted conversion is repeated. Until the migration is final, the old Kafka broker can still start on the
directories.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from contextlib import ExitStack

from broker.environment.errors import StartupError
from broker.metadata.raft_log import DIRECTORY_NAME
from config.node_config import NodeConfig
from protocol.errors import DecodeError
from protocol.extensions.files import MIGRATED_META_PROPERTIES, MIGRATION_DONE
from protocol.ids import OffsetAndEpoch, Uuid, derived_id
from protocol.metadata.topics import TopicRecord
from raft.quorum_state import FILE_NAME as QUORUM_STATE
from raft.quorum_state import ElectionState, QuorumStateFile
from raft.snapshots import SUFFIX, LoadedSnapshot, SnapshotError, file_name, parse_file_name
from storage.checkpoints import (
    LOCK,
    META_PROPERTIES,
    PARTITION_METADATA,
    MetaProperties,
    decode_meta_properties,
    encode_meta_properties,
    encode_partition_metadata,
)
from storage.directory_names import DirectoryKind, parse_name
from storage.files import Files, make_dirs_durably
from storage.log_folders import describe_foreign

logger = logging.getLogger(__name__)


def take_over(config: NodeConfig, files: Files, new_uuid: Callable[[], Uuid]) -> None:
    """Converts a ZooKeeper-mode broker's log directories for use by this node. Does nothing if they are already
    converted. Raises StartupError or OSError."""
    cluster_id, source = config.barnabas_migrated_cluster, config.barnabas_migrated_metadata
    if not cluster_id or not source:
        return
    name = source.rpartition("/")[2]
    parsed = parse_file_name(name)
    if parsed is None or parsed.suffix != SUFFIX:
        raise StartupError(f"barnabas.migrated.metadata = {source}: it was not written by `barnabas migrate zookeeper`")
    if _done_with(files, config.metadata_log_dir) == name:
        return
    directories = [*dict.fromkeys([*config.log_dirs, config.metadata_log_dir])]
    directories.sort(key=config.metadata_log_dir.__eq__)
    _refuse_lost(files, config, name)
    for directory in directories:
        _refuse_older(files, directory, parsed.snapshot_id)
    _refuse_another(files, config.metadata_log_dir, parsed.snapshot_id)
    content = _content(files, source)
    topic_ids = _topic_ids(parsed.snapshot_id, content)
    with ExitStack() as locks:
        for directory in directories:
            make_dirs_durably(files, directory)
            try:
                locks.callback(files.lock(f"{directory}/{LOCK}").release)
            except BlockingIOError as error:
                raise StartupError(f"{directory} is in use: {error}") from None
            _check_identity(files, directory, cluster_id, config.node_id)
        for directory in directories:
            own_id = _directory_id(files, config, cluster_id, directory) or new_uuid()
            _write_identity(files, directory, MetaProperties(cluster_id, config.node_id, own_id))
        for directory in directories:
            _write_topic_ids(files, directory, topic_ids)
            if directory == config.metadata_log_dir:
                _install_metadata(config, files, directory, parsed.snapshot_id, name, content)
            files.write_atomically(f"{directory}/{MIGRATION_DONE}", name.encode())
    logger.info("%s of cluster %s taken over from ZooKeeper", ", ".join(directories), cluster_id)


def _refuse_lost(files: Files, config: NodeConfig, name: str) -> None:
    """Raises StartupError if the broker's data is missing, or if the node has lost its metadata log since the migration
    from ZooKeeper.

    In the second case, the node would otherwise start again from the migration's snapshot, which is out of date by now.
    """
    if not any(files.exists(f"{directory}/{META_PROPERTIES}") for directory in config.log_dirs):
        raise StartupError(
            f"{', '.join(config.log_dirs)}: there is no data of broker {config.node_id}. Is log.dirs right, and is the "
            f"disk mounted? {_lost_disk_advice(config)}"
        )
    has_begun = any(_done_with(files, directory) == name for directory in config.log_dirs)
    if has_begun and not files.exists(f"{config.metadata_log_dir}/{META_PROPERTIES}"):
        raise StartupError(
            f"{config.metadata_log_dir} has lost the metadata log of this node, which has run since the "
            f"migration. {_lost_disk_advice(config)}"
        )


def _lost_disk_advice(config: NodeConfig) -> str:
    return (
        "If the disk is lost, remove barnabas.migrated.metadata from the property file, and format an empty disk while "
        "the other controllers run: `barnabas format --ignore-formatted -t "
        f"{config.barnabas_migrated_cluster} -c FILE`"
    )


def _directory_id(files: Files, config: NodeConfig, cluster_id: str, directory: str) -> Uuid | None:
    """Returns the id for a log directory that is migrated from a ZooKeeper cluster.

    The first case that applies gives the result:

    1. An earlier start has stored an id in the directory: that id.
    2. The old broker used the directory: the directory's id in the migrated metadata.
    3. The directory is new: None. The caller must generate a fresh id. That id is not in the migrated metadata, so the
       controller will not expect any replicas in the directory.
    """
    beside = f"{directory}/{MIGRATED_META_PROPERTIES}"
    if files.exists(beside):
        return decode_meta_properties(files.read_bytes(beside)).directory_id
    if directory in config.log_dirs and files.exists(f"{directory}/{META_PROPERTIES}"):
        return directory_id(cluster_id, config.node_id, config.log_dirs.index(directory))
    return None


def _done_with(files: Files, directory: str) -> str | None:
    """Returns the name of the metadata snapshot that was used in the directory's last migration from ZooKeeper. Returns
    None if the directory was never migrated."""
    try:
        return files.read_bytes(f"{directory}/{MIGRATION_DONE}").decode(errors="replace")
    except FileNotFoundError:
        return None


def _refuse_older(files: Files, directory: str, snapshot_id: OffsetAndEpoch) -> None:
    """Raises StartupError if the snapshot `snapshot_id` is from an outdated ZooKeeper migration.

    A cluster can be migrated, rolled back to ZooKeeper, and migrated again. If the second migration has converted
    `directory`, the snapshot of the first one must not be used.
    """
    done = parse_file_name(_done_with(files, directory) or "")
    if done is not None and done.snapshot_id.epoch > snapshot_id.epoch:
        raise StartupError(
            f"barnabas.migrated.metadata is of an earlier migration than {directory}: take the property file that "
            "`barnabas migrate zookeeper` has written last"
        )


def _refuse_another(files: Files, directory: str, snapshot_id: OffsetAndEpoch) -> None:
    """Raises StartupError if this node has already started from one migration snapshot, and is now given another
    (`snapshot_id`).

    Starting over from `snapshot_id` would lose all metadata that the cluster has committed since it left ZooKeeper.
    """
    name = _done_with(files, directory) or ""
    done = parse_file_name(name)
    if done is not None and done.snapshot_id.epoch == snapshot_id.epoch:
        raise StartupError(
            f"{directory} has the cluster's metadata since it left ZooKeeper, and began with {name}. The property file "
            f"names {file_name(snapshot_id)}, as the cluster was long ago: take the file that the node had before. "
            f"Only if the new nodes have never served, remove {directory}/{MIGRATION_DONE}, and this one "
            "begins with the other"
        )


def _content(files: Files, source: str) -> bytes:
    try:
        return files.read_bytes(source)
    except OSError as error:
        raise StartupError(
            f"{source} cannot be read: {error.strerror}. The first start needs it: copy it from the folder that "
            "`barnabas migrate zookeeper` has written, and put it beside the node's property file"
        ) from None


def _topic_ids(snapshot_id: OffsetAndEpoch, content: bytes) -> dict[str, Uuid]:
    try:
        batches = LoadedSnapshot(snapshot_id, content).batches
        return {each.name: each.topic_id for records in batches for each, _ in records if isinstance(each, TopicRecord)}
    except SnapshotError as error:
        raise StartupError(f"barnabas.migrated.metadata is damaged: {error}; copy it again") from None


def _check_identity(files: Files, directory: str, cluster_id: str, node_id: int) -> None:
    path = f"{directory}/{META_PROPERTIES}"
    if not files.exists(path):
        return
    try:
        found = decode_meta_properties(files.read_bytes(path))
    except DecodeError as error:
        raise StartupError(f"{path} cannot be read: {error}") from None
    if found.version > 0:
        raise StartupError(
            f"{directory} already belongs to a KRaft node: if that is this node, remove barnabas.migrated.metadata "
            "from the property file"
        )
    if found.node_id not in (None, node_id):
        raise StartupError(f"{directory} belongs to broker {found.node_id}, and this is node {node_id}")
    if found.cluster_id not in (None, cluster_id):
        raise StartupError(f"{directory} belongs to cluster {found.cluster_id}, and not to {cluster_id}")


def _write_topic_ids(files: Files, directory: str, topic_ids: Mapping[str, Uuid]) -> None:
    written = []
    for entry in files.list_dir(directory):
        name = parse_name(entry)
        if name is None or name.kind is not DirectoryKind.LOG or name.topic_partition.topic not in topic_ids:
            continue
        path = f"{directory}/{entry}/{PARTITION_METADATA}"
        is_log = files.is_dir(f"{directory}/{entry}") and describe_foreign(files, f"{directory}/{entry}") is None
        if is_log and not files.exists(path):
            files.write_bytes(path, encode_partition_metadata(topic_ids[name.topic_partition.topic]), sync=True)
            written.append(f"{directory}/{entry}")
    for log in written:
        files.sync_dir(log)
    if written:
        logger.info("%s: %d logs were given the ids of their topics", directory, len(written))


def _install_metadata(
    config: NodeConfig, files: Files, directory: str, snapshot_id: OffsetAndEpoch, name: str, content: bytes
) -> None:
    log = f"{directory}/{DIRECTORY_NAME}"
    if files.exists(f"{log}/{name}"):
        return
    if files.is_dir(log):
        logger.info("%s is of a migration that was undone, and is removed", log)
        files.remove_tree(log)
    files.make_dirs(log)
    files.sync_dir(directory)
    # No quorum has had the snapshot's epoch, so it has no votes.
    voters = tuple(voter.id for voter in config.controller_quorum_voters)
    QuorumStateFile(files, f"{log}/{QUORUM_STATE}").write(ElectionState(snapshot_id.epoch, voter_ids=voters), 0)
    files.write_atomically(f"{log}/{name}", content)


def _write_identity(files: Files, directory: str, identity: MetaProperties) -> None:
    path = f"{directory}/{META_PROPERTIES}"
    if not files.exists(path):
        # An old broker writes version 0 in a new directory, and must not find another version.
        old = identity._replace(directory_id=None, version=0)
        files.write_atomically(path, encode_meta_properties(old))
    files.write_atomically(f"{directory}/{MIGRATED_META_PROPERTIES}", encode_meta_properties(identity))


def directory_id(cluster_id: str, broker_id: int, number: int) -> Uuid:
    """Returns the id for a migrated log directory. `number` is its position in log.dirs, starting at 0."""
    return derived_id("directory", cluster_id, broker_id, number)
