"""The node ids and data folders for `barnabas serve --processes`, which runs several nodes on one host."""

import os
import posixpath
from collections.abc import Collection

NODE_IDS_APART = 1000


def folder_of(directory: str, node_id: int) -> str:
    """Returns a node's own subfolder within a configured log directory, for `serve --processes`."""
    return f"{directory}/node{node_id}"


def find_own_folder(directory: str, node_id: int) -> str:
    """Returns the folder that has a node's files: either `directory` itself, or its subfolder for that node.

    The subfolder is used if the node runs with `serve --processes`.
    """
    folders = directory, folder_of(directory, node_id)
    return next((each for each in folders if os.path.exists(f"{each}/meta.properties")), directory)


def is_in_same_service(node_id: int, other_id: int, log_dirs: Collection[str]) -> bool:
    """Whether two nodes on one host were started by the same `serve --processes` command.

    That command assigns node ids that differ by a multiple of NODE_IDS_APART, and gives each node its own subfolder.
    The result is True only if both the ids and the folders follow this scheme. `log_dirs` are the log directories of
    the node `other_id`.
    """
    has_own_folders = all(each == folder_of(posixpath.dirname(each), other_id) for each in log_dirs)
    return (node_id - other_id) % NODE_IDS_APART == 0 and bool(log_dirs) and has_own_folders
