"""The identity of a log directory. Formatting writes the ids of the cluster, the node and the directory to
meta.properties.

Kafka's counterpart: MetaPropertiesEnsemble; KIP-858.
"""

from __future__ import annotations

from collections.abc import Mapping

from protocol.errors import DecodeError
from protocol.extensions.files import MIGRATED_META_PROPERTIES
from protocol.ids import Uuid, uuid_to_string
from storage import checkpoints
from storage.checkpoints import MetaProperties
from storage.damage.unreadable import require_readable_folder
from storage.failures import UNREADABLE, explain
from storage.files import Files, ReadableFiles


class DirectoryError(Exception):
    """The log directories cannot be used as they are. The message is written for the operator."""


def verify_identity(found: Mapping[str, MetaProperties | None], cluster_id: str | None, node_id: int) -> str:
    """Checks that all log directories were formatted for this node and cluster, and returns the cluster id.

    `found` maps each directory's path to its `meta.properties`, or to None if it has none. If `cluster_id` is None, the
    directories only have to agree with each other. Raises DirectoryError if the check fails.
    """
    ids: dict[Uuid, str] = {}
    for path, properties in found.items():
        if properties is None:
            raise DirectoryError(
                f"{path} is not formatted: it has no {checkpoints.META_PROPERTIES}. To add a new directory to a node, "
                "run `barnabas format --ignore-formatted -t CLUSTER_ID -c FILE` with the cluster id of the node's "
                "other directories (add --standalone for a single-node cluster)"
            )
        if properties.node_id not in (node_id, None):
            raise DirectoryError(f"{path} belongs to node {properties.node_id}, but this is node {node_id}")
        if properties.cluster_id is None:
            raise DirectoryError(f"{path}: {checkpoints.META_PROPERTIES} has no cluster.id")
        cluster_id = properties.cluster_id if cluster_id is None else cluster_id
        if properties.cluster_id != cluster_id:
            raise DirectoryError(f"{path} belongs to cluster {properties.cluster_id}, not {cluster_id}")
        directory_id = properties.directory_id
        if directory_id is not None and ids.setdefault(directory_id, path) != path:
            name = uuid_to_string(directory_id)
            raise DirectoryError(f"{ids[directory_id]} and {path} have the same directory.id {name}")
    assert cluster_id is not None  # one directory at least is online
    return cluster_id


def read_meta_properties(files: ReadableFiles, path: str) -> MetaProperties | None:
    """Reads the directory's identity; None if it is not formatted. Raises DecodeError for an invalid file.

    A directory migrated from ZooKeeper keeps its old `meta.properties` while a rollback is possible. The node's
    identity is then in a second file.
    """
    found = _read(files, f"{path}/{checkpoints.META_PROPERTIES}")
    if found is not None and found.version > 0:
        return found
    return _read(files, f"{path}/{MIGRATED_META_PROPERTIES}") or found


def ignores_letter_case(files: ReadableFiles, path: str) -> bool:
    """Returns whether the file system of a formatted directory is case-insensitive, as on most Macs."""
    return files.exists(f"{path}/{checkpoints.META_PROPERTIES.upper()}")


def _read(files: ReadableFiles, path: str) -> MetaProperties | None:
    try:
        return checkpoints.decode_meta_properties(files.read_bytes(path))
    except FileNotFoundError:
        return None
    except OSError as error:
        if error.errno not in UNREADABLE:
            raise
        directory = path.rpartition("/")[0]
        require_readable_folder(files, directory)
        raise DecodeError(explain(error, directory)) from error  # One bad sector is damage like any other.


def is_returnable(files: ReadableFiles, path: str) -> bool:
    """Whether the directory's migration from ZooKeeper can still be rolled back."""
    return files.exists(f"{path}/{MIGRATED_META_PROPERTIES}")


def keep_for_good(files: Files, path: str) -> None:
    """Completes a directory's migration from ZooKeeper, by replacing its `meta.properties` with the KRaft version of
    that file.

    The ZooKeeper-era file is kept under another name.
    """
    current = f"{path}/{checkpoints.META_PROPERTIES}"
    beside = f"{path}/{MIGRATED_META_PROPERTIES}"
    found = _read(files, current)
    if found is None or found.version == 0:
        if found is not None:
            files.write_atomically(f"{current}.zookeeper", files.read_bytes(current))
        files.write_atomically(current, files.read_bytes(beside))
    files.remove(beside)
    files.sync_dir(path)


def write_meta_properties(files: Files, path: str, properties: MetaProperties) -> None:
    files.write_atomically(f"{path}/{checkpoints.META_PROPERTIES}", checkpoints.encode_meta_properties(properties))
