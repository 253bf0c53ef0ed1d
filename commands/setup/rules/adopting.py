"""Decides whether `init --adopt` may take over an existing node's data folder, and whether the folder can be copied."""

from __future__ import annotations

from collections.abc import Mapping, Set
from pathlib import Path
from typing import NamedTuple

from commands.setup.node_settings import VOTER_IDS
from commands.setup.plan import SetupError
from common.quantities import size_text


class SourceCluster(NamedTuple):
    """The cluster whose data folder `init --adopt` is about to take over, as described by that folder's metadata
    log."""

    voters: Set[int]
    directory_counts: Mapping[int, int]
    """The number of log directories of each broker, by id."""
    kraft_version: int


class CopyTarget(NamedTuple):
    folder: Path
    free_bytes: int
    is_inside_source: bool = False
    is_occupied: bool = False
    """Whether the target folder contains anything, is a mount point, or is a link.

    `init --adopt` copies the data under a temporary name, and then renames the copy to the target. The rename would
    fail in each of these cases.
    """


def check_whole_cluster(source: Path, node_id: int, cluster: SourceCluster) -> None:
    nodes = {*cluster.voters, *cluster.directory_counts}
    if nodes != {node_id} or cluster.directory_counts.get(node_id, 0) > 1:
        raise SetupError(f"{source} is only a part of its cluster. --adopt takes a single node with one data folder")
    if node_id not in VOTER_IDS:
        raise SetupError(f"{source} belongs to node {node_id}, and --adopt takes only the ids 1, 2 and 3")
    if not cluster.kraft_version:
        raise SetupError(
            f"{source} has a fixed list of voters, so it could not grow. Start it as before, run `barnabas cluster "
            "upgrade kraft.version=1`, and stop it"
        )


def check_copy(source: Path, size: int, target: CopyTarget) -> None:
    data = target.folder
    in_place = f"add --data {source} to use that folder in place"
    if target.is_inside_source:
        raise SetupError(f"{data} is inside {source}: {in_place}")
    if target.is_occupied:
        raise SetupError(f"the copy needs a folder of its own: add --data {data / 'data'}")
    if size > target.free_bytes:
        free = size_text(target.free_bytes)
        raise SetupError(f"{source} has {size_text(size)}, and only {free} are free for {data}: {in_place}")
