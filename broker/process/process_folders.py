"""Detects that the operator has added or removed `--processes`. With that option, each node keeps its data in its own
subfolder. Without it, the only node uses the directory itself.

After the option is added or removed, the node would find no data, format its directory, and hide the existing cluster
behind an empty one. So the node refuses to start and prints instructions. Apache Kafka has no counterpart.
"""

from __future__ import annotations

import posixpath
import shlex

from broker.node.lost_metadata import problem_with_lost_metadata
from common.process_layout import NODE_IDS_APART, folder_of
from config.node_config import NodeConfig
from config.processes import MAX_PROCESSES
from storage.checkpoints import META_PROPERTIES
from storage.files import Files


def problem_without_processes(config: NodeConfig, files: Files) -> str | None:
    """Returns an error message if the log directories contain folders from `--processes`, otherwise None."""
    for directory in _directories(config):
        if _is_formatted(files, directory) or not _is_formatted(files, folder_of(directory, config.node_id)):
            continue
        node_ids = range(config.node_id, config.node_id + MAX_PROCESSES * NODE_IDS_APART, NODE_IDS_APART)
        count = sum(_is_formatted(files, folder_of(directory, node_id)) for node_id in node_ids)
        return (
            f"{directory} holds the data of {count} node(s) that ran with --processes, each in its own folder: "
            f"start with `--processes {count}` to use it, or choose another directory for a new node"
        )
    return None


def problem_with_processes(first: NodeConfig, files: Files, *, begins_quorum: bool = False) -> str | None:
    """Returns an error message if the nodes must not start with `--processes`, otherwise None.

    The start is refused if the directories contain data from a node that ran without `--processes`. It may also be
    refused if the directories have topics but no metadata log. `problem_with_lost_metadata` decides that second case,
    and its docstring explains `begins_quorum`.

    `first` is the first node's configuration.
    """
    folders = _directories(first)
    if not any(_is_formatted(files, folder) for folder in folders):
        directories = map(posixpath.dirname, folders)
        problem = problem_with_lost_metadata(first, directories, files, begins_quorum=begins_quorum)
        if problem is not None:
            return problem
    moves: dict[str, str] = {}
    for folder in folders:
        directory = posixpath.dirname(folder)
        if _is_formatted(files, directory) and not _is_formatted(files, folder):
            moves[directory] = folder
    if not moves:
        return None
    return "\n".join(
        [
            f"{', '.join(moves)} holds the data of a node that ran without --processes, and a new, empty cluster "
            f"would start beside it. To keep that data, move all of it into {', '.join(moves.values())} while the "
            "node is stopped:",
            *(
                _move(*map(shlex.quote, (directory, f"{directory}.moved", folder)))
                for directory, folder in moves.items()
            ),
            "For a new cluster choose another directory, with --data DIR or log.dirs.",
        ]
    )


def _move(directory: str, aside: str, folder: str) -> str:
    """Returns a shell command that moves all files in `directory`, including hidden ones, into its subfolder `folder`.

    `aside` is a temporary name for the directory.
    """
    return f"  mv {directory} {aside} && mkdir {directory} && mv {aside} {folder}"


def _directories(config: NodeConfig) -> list[str]:
    return sorted({posixpath.normpath(directory) for directory in (*config.log_dirs, config.metadata_log_dir)})


def _is_formatted(files: Files, directory: str) -> bool:
    return files.exists(f"{directory}/{META_PROPERTIES}")
