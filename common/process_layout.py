"""The ids and folders of the nodes of `serve --processes`."""

import posixpath
from collections.abc import Collection

NODE_IDS_APART = 1000


def folder_of(directory: str, node_id: int) -> str:
    """Returns the folder of a node in a log directory of the configuration."""
    return f"{directory}/node{node_id}"


def is_in_same_service(node_id: int, other_id: int, log_dirs: Collection[str]) -> bool:
    """Whether the ids of two nodes on one host, and the other's log directories, are those of one `--processes`."""
    has_own_folders = all(each == folder_of(posixpath.dirname(each), other_id) for each in log_dirs)
    return (node_id - other_id) % NODE_IDS_APART == 0 and bool(log_dirs) and has_own_folders
