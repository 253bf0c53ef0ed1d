"""Checks which of a node's log directories are formatted.

An empty directory is not always safe to format, because it may be the mount point of a disk that is not mounted.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from broker.node.formatting import METADATA_DIRECTORY
from commands.setup.host_checks import check_empty, read_identity
from commands.setup.installation import Installation
from commands.setup.node_settings import NodeSpec, load_config
from commands.setup.plan import Plan, SetupError
from commands.setup.rules.joining import check_own_data
from common.paths import is_directory
from common.process_layout import find_own_folder
from storage.directory_names import parse_name


class LogDirectories(NamedTuple):
    formatted: list[Path]
    unformatted: list[Path]

    def has_new_disk(self, node: NodeSpec) -> bool:
        """Whether the node's metadata directory is formatted, but another log directory still has to be formatted."""
        return bool(self.unformatted) and node.data not in self.unformatted


def list_directories(installation: Installation, node: NodeSpec) -> list[Path]:
    """Returns the node's metadata directory, followed by its other log directories.

    The metadata directory is always taken from `node.data`, even if server.properties names a different one. The other
    log directories come from server.properties.
    """
    if not installation.is_set_up:
        return [node.data]
    config = load_config(installation)
    others = [installation.folder / each for each in config.log_dirs if each != config.metadata_log_dir]
    return list(dict.fromkeys([node.data, *others]))


def read_directories(installation: Installation, node: NodeSpec) -> LogDirectories:
    """Sorts the node's log directories into formatted and unformatted ones.

    An unreadable metadata directory raises an error. Any other unreadable directory is left out, because the node can
    start without that directory. The node then reports the failure itself.
    """
    found = LogDirectories([], [])
    for each in list_directories(installation, node):
        with suppress(*([] if each == node.data else [OSError, SetupError])):
            is_formatted = read_identity(_find_own(each, node)) is not None
            (found.formatted if is_formatted else found.unformatted).append(each)
    return found


def _find_own(directory: Path, node: NodeSpec) -> Path:
    return Path(find_own_folder(str(directory), node.id))


def check_directories(installation: Installation, node: NodeSpec, cluster_id: str) -> LogDirectories:
    """Checks the node's log directories, and returns them.

    Raises SetupError if a formatted directory does not belong to this node, or if an unformatted directory cannot be
    formatted.
    """
    found = read_directories(installation, node)
    for each in found.formatted:
        own = _find_own(each, node)
        if (identity := read_identity(own)) is not None:
            check_own_data(node._replace(data=each), identity, cluster_id)
        if node.data in found.unformatted and is_directory(own / METADATA_DIRECTORY):
            raise SetupError(f"{each} has the node's metadata, so it must stay the first of log.dirs")
        if found.unformatted and own != each:
            raise SetupError(
                f"{found.unformatted[0]} is not formatted, and the node runs with --processes. Mount its disk. If that "
                "is new, run `barnabas format --ignore-formatted` with the same --processes, as the node's user"
            )
    for each in found.unformatted:
        check_empty(each)
    return found


def has_partitions(directory: Path) -> bool:
    return any(parse_name(each.name) is not None for each in directory.iterdir())


def ask_about_empty(plan: Plan, directories: LogDirectories) -> None:
    """Makes the plan ask for confirmation before it formats an empty log directory, whose disk may just be unmounted.

    If the node has only one log directory, no confirmation is needed. Formatting that directory is then the purpose of
    the command.
    """
    if directories.unformatted and len(directories.formatted) + len(directories.unformatted) > 1:
        plan.ask(
            f"There is no data in {', '.join(map(str, directories.unformatted))}. If a disk is not mounted, answer no, "
            "and mount it: the records of a lost disk return only from other nodes or the backup. Format it as new?"
        )


def check_can_start(installation: Installation, node: NodeSpec) -> None:
    """Raises SetupError if an unformatted log directory would keep the node from restarting.

    The metadata directory is not checked, because the node reports a clear error itself if that directory is lost.
    """
    if unformatted := [each for each in read_directories(installation, node).unformatted if each != node.data]:
        join = installation.format_command("join", str(node.id), node.host)
        init = installation.format_command("init", node.host)
        raise SetupError(
            f"the node would not start, because {', '.join(map(str, unformatted))} of log.dirs is not formatted. If "
            f"its disk is not mounted, mount it. For a new disk, run `{join}`, or `{init}` if the cluster is down"
        )
