"""Detects log directories that have topics but no metadata log.

Such directories come from a ZooKeeper-mode broker, or from a node that has lost its metadata log. If a new cluster were
created on them, it would know none of the topics, and mark them all as stray. Apache Kafka does that. Barnabas instead
stops with an error that has instructions. The check depends on the node's role:

- A controller is checked before it formats its directories or starts (`problem_with_lost_metadata`).
- A broker-only node skips that check, because its controllers may know the topics. For example, they do in the last
  step of a ZooKeeper migration.

Directories from a ZooKeeper-mode broker get another check later in the startup, once the node has the controllers'
metadata. If that metadata has none of the node's topics, the startup fails (`problem_with_unknown_topics`).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from broker.metadata.image import TopicsImage
from broker.node.formatting import METADATA_DIRECTORY
from config.node_config import NodeConfig
from config.single_node import is_single_node
from config.zookeeper import MIGRATION
from protocol.errors import DecodeError
from protocol.extensions.files import HISTORY_CHOICE
from protocol.ids import METADATA_TOPIC_NAME
from raft.log import BOOTSTRAP_SNAPSHOT_ID
from raft.snapshots import file_name
from storage.checkpoints import META_PROPERTIES
from storage.directory import LogDirectories
from storage.directory_names import DirectoryKind, parse_name
from storage.files import Files
from storage.identity import read_meta_properties
from storage.leftovers import base_offsets_of

OF_FORMATTING: Final = frozenset({file_name(BOOTSTRAP_SNAPSHOT_ID)})
"""The files that formatting puts into the metadata log's directory, before the node has ever run."""

_NAMED_MAX = 3


def problem_with_lost_metadata(
    config: NodeConfig, directories: Iterable[str], files: Files, *, begins_quorum: bool = False
) -> str | None:
    """Returns an error message if a controller must not start without its metadata log, and otherwise None.

    The check concerns only a controller whose directories have topics but no metadata log. Normally such a controller
    is allowed to start, because the other controllers may still have the metadata. It must not start in three cases:

    - The cluster has only this node.
    - A directory comes from a ZooKeeper-mode broker.
    - The operator has made this controller an initial voter of a new quorum (`begins_quorum`).
    """
    if not config.is_controller:
        return None
    there = sorted(directory for directory in {*directories} if files.is_dir(directory))
    if any(_has_metadata_log(files, directory) for directory in there):
        return None
    if not begins_quorum and any(files.exists(f"{directory}/{HISTORY_CHOICE}") for directory in there):
        return None  # `keep-history` has set the log aside, and the node waits for the kept one.
    for directory in there:
        is_of_zookeeper = _is_of_zookeeper(files, directory)
        if not (is_of_zookeeper or begins_quorum or is_single_node(config)):
            continue
        topics = _topics(files, directory)
        if topics:
            return _describe(directory, _format_names(topics), is_of_zookeeper=is_of_zookeeper)
    return None


def problem_with_unknown_topics(directories: LogDirectories, topics: TopicsImage) -> str | None:
    """Returns an error message if a broker from a ZooKeeper cluster has joined the wrong cluster, otherwise None.

    The cluster is the wrong one if it knows none of the broker's topics. Topics are compared by id rather than by name,
    because every cluster has a `__consumer_offsets`. Topics from Kafka before 2.8 have no id, so only their names are
    compared.
    """
    for each in directories.logs.values():
        topic = topics.by_name.get(each.topic_partition.topic)
        if topic is not None and each.topic_id in (None, topic.id):
            return None
    for directory in directories.online:
        names = sorted(str(name) for name, each in directories.logs.items() if each.log_dir == directory.path)
        if names and directory.meta_properties is not None and directory.meta_properties.version == 0:
            return _describe(directory.path, _format_names(names), is_of_zookeeper=True)
    return None


def _format_names(names: Sequence[str]) -> str:
    return ", ".join(names[:_NAMED_MAX]) + (", ..." if len(names) > _NAMED_MAX else "")


def _describe(directory: str, named: str, *, is_of_zookeeper: bool) -> str:
    elsewhere = "For a new cluster choose another directory, with --data DIR or log.dirs"
    if is_of_zookeeper:
        return (
            f"{directory} holds topics ({named}) of a cluster that has its metadata in ZooKeeper, and a new "
            f"cluster would not know them. {MIGRATION}. {elsewhere}"
        )
    return (
        f"{directory} holds topics ({named}), but no metadata log that knows them ({METADATA_DIRECTORY}), and a new "
        f"cluster would set them aside. If the metadata log is elsewhere, name its directory in metadata.log.dir, or "
        f"bring it back. If the topics are of a cluster with ZooKeeper: {MIGRATION}. {elsewhere}"
    )


def _has_metadata_log(files: Files, directory: str) -> bool:
    path = f"{directory}/{METADATA_DIRECTORY}"
    try:
        return files.is_dir(path) and not OF_FORMATTING.issuperset(files.list_dir(path))
    except OSError:
        return True  # It exists; opening the directory will report the problem.


def _is_of_zookeeper(files: Files, directory: str) -> bool:
    if not files.exists(f"{directory}/{META_PROPERTIES}"):
        return False
    try:
        found = read_meta_properties(files, directory)
    except OSError, DecodeError:
        return False
    return found is not None and found.version == 0


def _topics(files: Files, directory: str) -> list[str]:
    """Looks for partition folders with segments in a log directory, and returns their names.

    The list is empty for a directory that cannot be read. Such a directory is taken offline later.
    """
    try:
        return [entry for entry in sorted(files.list_dir(directory)) if _is_log(files, directory, entry)]
    except OSError:
        return []


def _is_log(files: Files, directory: str, entry: str) -> bool:
    name, path = parse_name(entry), f"{directory}/{entry}"
    if name is None or name.kind is not DirectoryKind.LOG or name.topic_partition.topic == METADATA_TOPIC_NAME:
        return False
    return files.is_dir(path) and bool(base_offsets_of(files.list_dir(path)))
