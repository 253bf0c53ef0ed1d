"""`barnabas init --adopt`: takes over the data of a single node, such as that of `barnabas serve`."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from broker.node.formatting import METADATA_DIRECTORY
from commands.setup.host_checks import check_empty, check_unused, find_existing_parent, read_identity
from commands.setup.installation import make_folder, rename_durably
from commands.setup.node_settings import VOTER_IDS
from commands.setup.node_setup import NodeSetup
from commands.setup.plan import SetupError
from common.quantities import size_text
from fsck.metadata_salvage import SalvagedMetadata
from storage.checkpoints import LOCK
from storage.files import DiskFiles


def check_source(source: Path) -> tuple[str, int]:
    """Checks that the folder has a whole, stopped cluster. Returns the ids of the cluster and the node."""
    identity = read_identity(source)
    if identity is None or identity.cluster_id is None or identity.node_id is None:
        raise SetupError(f"{source} has no meta.properties of a node: name the data folder of `barnabas serve`")
    check_unused(source)
    metadata = SalvagedMetadata(DiskFiles(), str(source / METADATA_DIRECTORY))
    brokers = metadata.image.cluster.brokers
    if {*metadata.voter_ids, *brokers} != {identity.node_id} or any(
        len(each.directories) > 1 for each in brokers.values()
    ):
        raise SetupError(f"{source} is only a part of its cluster. --adopt takes a single node with one data folder")
    if identity.node_id not in VOTER_IDS:
        raise SetupError(f"{source} belongs to node {identity.node_id}, and --adopt takes only the ids 1, 2 and 3")
    if not metadata.kraft_version:
        raise SetupError(
            f"{source} has a fixed list of voters, so it could not grow. Start it as before, run `barnabas cluster "
            "upgrade kraft.version=1`, and stop it"
        )
    return identity.cluster_id, identity.node_id


def plan_adoption(setup: NodeSetup, source: Path) -> None:
    data = setup.node.data
    if read_identity(data) != read_identity(source):
        check_empty(data)
        if data.resolve().is_relative_to(source.resolve()):
            raise SetupError(f"{data} is inside {source}: add --data {source} to use that folder in place")
        if data.exists() and (any(data.iterdir()) or data.is_mount() or data.is_symlink()):
            raise SetupError(f"the copy needs a folder of its own: add --data {data / 'data'}")
        size = sum(each.stat().st_size for each in source.rglob("*") if each.is_file())
        free = shutil.disk_usage(find_existing_parent(data)).free
        if size > free:
            raise SetupError(
                f"{source} has {size_text(size)}, and only {size_text(free)} are free for {data}: add --data {source} "
                "to use that folder in place"
            )
        setup.plan.add(f"Copy {source} to {data} ({size_text(size)})", lambda: _copy(source, data))
    setup.plan.add(f"Give {data} to the node", lambda: setup.installation.give_to_service(data, with_contents=True))


def _copy(source: Path, data: Path) -> None:
    """The copy gets its name only when it is complete and synced."""
    files = DiskFiles()
    partial = data.with_name(f".{data.name}.copying")
    if partial.exists():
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
