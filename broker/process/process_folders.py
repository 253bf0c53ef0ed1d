"""Whether data was kept by nodes under `--processes`, each in a folder of its own, or by one node without.

The other kind of start finds nothing where it looks. Left to itself it would format what it does not find, and a new,
empty cluster would hide the one that is there; so it is told what to do instead. Apache Kafka has no counterpart.
"""

from __future__ import annotations

import posixpath
import shlex

from broker.node.lost_metadata import problem_with_lost_metadata
from config.node_config import NodeConfig
from config.processes import MAX_PROCESSES, NODE_IDS_APART, folder_of
from storage.checkpoints import META_PROPERTIES
from storage.files import Files


def problem_without_processes(config: NodeConfig, files: Files) -> str | None:
    """Returns why a node must not begin anew in its log directories: `--processes` has its data in folders there.

    It returns None if there are none."""
    for directory in _directories(config):
        if _is_formatted(files, directory) or not _is_formatted(files, folder_of(directory, config.node_id)):
            continue
        node_ids = range(config.node_id, config.node_id + MAX_PROCESSES * NODE_IDS_APART, NODE_IDS_APART)
        count = sum(_is_formatted(files, folder_of(directory, node_id)) for node_id in node_ids)
        return (
            f"{directory} holds the data of {count} node(s) that ran with --processes, each in a folder of its own: "
            f"start with `--processes {count}` to go on with it, or choose another directory for a new node"
        )
    return None


def problem_with_processes(first: NodeConfig, files: Files, *, begins_quorum: bool = False) -> str | None:
    """Returns why the nodes must not begin anew in their folders: a node without `--processes` has its data beside
    them.

    `first` is the configuration of the first node. `begins_quorum` means what it does for
    `problem_with_lost_metadata`."""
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
            f"{', '.join(moves)} holds the data of a node that ran without --processes, and beside it a new and empty "
            f"cluster would begin. To go on with that data, move all of it into {', '.join(moves.values())} while the "
            "node is stopped:",
            *(
                _move(*map(shlex.quote, (directory, f"{directory}.moved", folder)))
                for directory, folder in moves.items()
            ),
            "For a new cluster choose another directory, with --data DIR or log.dirs.",
        ]
    )


def _move(directory: str, aside: str, folder: str) -> str:
    """Returns the command that moves a directory's files, those with a dot in front included."""
    return f"  mv {directory} {aside} && mkdir {directory} && mv {aside} {folder}"


def _directories(config: NodeConfig) -> list[str]:
    return sorted({posixpath.normpath(directory) for directory in (*config.log_dirs, config.metadata_log_dir)})


def _is_formatted(files: Files, directory: str) -> bool:
    return files.exists(f"{directory}/{META_PROPERTIES}")
