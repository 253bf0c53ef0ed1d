"""`barnabas init --adopt`: takes over the data of an existing single-node cluster, such as one that `barnabas serve`
created.
"""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from broker.node.formatting import METADATA_DIRECTORY
from commands.setup.host_checks import check_empty, check_unused, find_existing_parent, read_identity
from commands.setup.installation import make_folder, rename_durably
from commands.setup.node_setup import NodeSetup
from commands.setup.plan import SetupError
from commands.setup.rules.adopting import CopyTarget, SourceCluster, check_copy, check_whole_cluster
from common.paths import exists, is_regular_file, is_symlink
from common.quantities import size_text
from fsck.metadata_salvage import SalvagedMetadata
from storage.checkpoints import LOCK
from storage.files import DiskFiles


def check_source(source: Path) -> tuple[str, int]:
    """Checks that a data folder holds a complete, stopped single-node cluster. Returns its cluster id and node id."""
    identity = read_identity(source)
    if identity is None or identity.cluster_id is None or identity.node_id is None:
        raise SetupError(f"{source} has no meta.properties of a node: name the data folder of `barnabas serve`")
    check_unused(source)
    metadata = SalvagedMetadata(DiskFiles(), str(source / METADATA_DIRECTORY))
    brokers = metadata.image.cluster.brokers
    directories = {node: len(each.directories) for node, each in brokers.items()}
    check_whole_cluster(
        source, identity.node_id, SourceCluster(set(metadata.voter_ids), directories, metadata.kraft_version)
    )
    return identity.cluster_id, identity.node_id


def plan_adoption(setup: NodeSetup, source: Path) -> None:
    data = setup.node.data
    if read_identity(data) != read_identity(source):
        check_empty(data)
        size = sum(each.stat().st_size for each in source.rglob("*") if is_regular_file(each))
        free = shutil.disk_usage(find_existing_parent(data)).free
        is_inside = data.resolve().is_relative_to(source.resolve())
        is_occupied = exists(data) and (any(data.iterdir()) or data.is_mount() or is_symlink(data))
        check_copy(source, size, CopyTarget(data, free, is_inside, is_occupied))
        setup.plan.add(f"Copy {source} to {data} ({size_text(size)})", lambda: _copy(source, data))
    setup.plan.add(f"Give {data} to the node", lambda: setup.installation.give_to_service(data, with_contents=True))


def _copy(source: Path, data: Path) -> None:
    """Copies a node's data folder to `data`. The copy has a temporary name until it is complete and synced."""
    files = DiskFiles()
    partial = data.with_name(f".{data.name}.copying")
    if exists(partial):
        shutil.rmtree(partial)
    make_folder(data.parent, 0o755)
    lock = files.lock(str(source / LOCK))
    try:
        # Closing any descriptor of the lock file would release the lock.
        shutil.copytree(source, partial, ignore=shutil.ignore_patterns(LOCK, "lost+found"))
    finally:
        lock.release()
    partial.chmod(0o750)
    for folder, _, names in os.walk(partial):
        for name in names:
            files.sync_file(f"{folder}/{name}")
        files.sync_dir(folder)
    rename_durably(partial, data)
