"""Restores one or more nodes of a cluster from a backup.

1. Check that the directories are empty, or hold only the files of an interrupted restore (directories.py).
2. Find the plan that other nodes or an earlier attempt have made, or make one (planning.py).
3. Check that the nodes can be restored. If the restored cluster replaces the original, it becomes the owner of the
   backup only after this check.
4. Download the segments, and build the logs (node_restore.py, logs.py).
5. Record the completion in the backup, and format the directories with the new metadata (metadata.py).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext
from typing import NamedTuple

from broker.backup.jobs import claim_empty_store
from broker.environment.environment import Random
from broker.node.formatting import FormatError, FormatOptions, initial_voters
from config.definition import ConfigError
from config.node_config import NodeConfig
from config.single_node import is_single_node
from protocol.errors import DecodeError, StorageError
from protocol.ids import uuid_to_string
from raft.voters import VoterSet
from restore.damage import Loss
from restore.directories import NodeDirectories
from restore.errors import RestoreError
from restore.metadata import restored_image
from restore.node_restore import NodeRestore
from restore.plan import Mode, RestorePlan
from restore.planning import Planner, RestoreOptions
from restore.point_run import MapFunction
from restore.tiered import OpenStore, TieredAccess, TieredSource
from restore.unknown_settings import describe_retention_risk
from storage.backup.chain import Chain
from storage.backup.encoding import BackupFormatError
from storage.backup.points import PointHeader
from storage.files import Files
from storage.remote.errors import StoreError
from storage.remote.object_store import ObjectStore
from storage.remote.opening import open_store

type ShowProgress = Callable[[str, int], AbstractContextManager[Callable[[int], None]]]
"""A function that opens the progress display for one step of a restore, given the step's name and size in bytes.

It returns a context manager, which yields a callback. Call the callback with the number of bytes done since the
previous call.
"""


class RestoreResult(NamedTuple):
    plan: RestorePlan
    partitions_count: int
    size: int
    header: PointHeader
    """The header of the restored backup point."""
    losses: Sequence[Loss] = ()
    retention_risk: str | None = None
    """A warning that the restored node's retention may delete records that the original cluster would have kept. None
    if there is no such risk.
    """
    has_acls: bool = False


def no_progress(step: str, size: int) -> AbstractContextManager[Callable[[int], None]]:
    return nullcontext(lambda done: None)


def restore(
    store: ObjectStore,
    nodes: Sequence[tuple[NodeConfig, Files]],
    options: RestoreOptions,
    random: Random,
    now_ms: int,
    *,
    fork_store: ObjectStore | None = None,
    is_encrypted: bool = False,
    open_tiered_store: OpenStore = open_store,
    map_function: MapFunction = map,
    show_progress: ShowProgress = no_progress,
) -> RestoreResult:
    """Restores the nodes from the backup in `store`. Raises RestoreError. After an error or a crash, repeating the same
    call continues the restore.

    `fork_store` is given for a fork, which is an independent copy of the cluster. The fork will write its own backup to
    `fork_store`. If `is_encrypted` is set, the restore writes an encrypted `backup-id` object to that store. This
    protects a fork that is started without the encryption secret by mistake: the fork cannot read the object, and so
    does not upload its records unencrypted.
    """
    directories = [NodeDirectories(config, files) for config, files in nodes]
    planner = None
    try:
        with ExitStack() as locks:
            first = directories[0].read_progress()
            if first is not None:
                directories = [node for node in directories if not node.is_finished(first.plan)]
            interrupted = [node.read_progress() for node in directories]
            planner = Planner(store, [config for config, _ in nodes], options, map_function)
            plan, point, is_new = planner.find_or_make_plan([each.plan for each in interrupted if each], random, now_ms)
            if fork_store is not None:
                _check_unused(fork_store, plan, len(directories))
            voters = [_voters(node.config, plan, options, random) for node in directories]
            preset = voters[0].ids if voters[0] and options.initial_controllers else ()
            image = restored_image(point.image, plan, preset_directories=preset)
            tiered = TieredSource(point, TieredAccess(*nodes[0], open_tiered_store), plan.mode)
            restores = [
                NodeRestore(node, plan, point, image, its_voters, tiered, skips_damage=options.skips_damage)
                for node, its_voters in zip(directories, voters, strict=True)
            ]
            for each, earlier in zip(restores, interrupted, strict=True):
                each.claim_directories(locks, earlier)
            if is_new and plan.mode is Mode.REPLACE:
                planner.take_over(plan, point.run.state())
            if fork_store is not None and is_encrypted:
                claim_empty_store(fork_store, random.uuid())
            attempt = uuid_to_string(random.uuid())
            for each, earlier in zip(restores, interrupted, strict=True):
                each.begin(earlier, attempt)
            _write(restores, planner, show_progress)
            partitions_count = sum(each.partitions_count for each in restores)
            losses = sorted({*planner.losses, *(loss for each in restores for loss in each.losses)})
            size = sum(each.size for each in restores)
            risk = None if point.header.has_settings else describe_retention_risk(image, directories[0].config)
            return RestoreResult(plan, partitions_count, size, point.header, losses, risk, bool(image.acls.acls))
    except (RestoreError, BackupFormatError, StoreError) as error:
        if planner is not None:
            planner.check_not_expired()
        if isinstance(error, RestoreError):
            raise
        raise RestoreError(str(error)) from error
    except (StorageError, DecodeError, ConfigError, FormatError, OSError) as error:
        raise RestoreError(str(error)) from error


def _check_unused(fork_store: ObjectStore, plan: RestorePlan, nodes_count: int) -> None:
    """Raises RestoreError if `fork_store` already holds a backup.

    A fork is an independent copy of the cluster, and needs an empty location for its own backup. But if the fork's
    nodes are restored by separate commands, the first nodes may already be running and writing backup points. Such a
    backup is the fork's own, and causes no error.
    """
    latest = Chain(fork_store).latest()
    if latest is not None and (latest.generation != plan.generation or len(plan.brokers) <= nodes_count):
        raise RestoreError(f"{plan.fork_url} already has a backup, and a fork needs an empty place for its own")


def _write(restores: Sequence[NodeRestore], planner: Planner, show_progress: ShowProgress) -> None:
    size = sum(each.size for each in restores)
    with show_progress("downloading", size) as on_bytes:
        for each in restores:
            each.download(on_bytes)
    with show_progress("indexing", size) as on_bytes:
        for each in restores:
            each.build_logs(on_bytes)
    if any(planner.losses) or any(any(each.losses) for each in restores):
        planner.check_not_expired()  # --skip-damage is no consent to an expired point.
    for each in restores:
        if each.progress.plan.mode is Mode.REPLACE:
            planner.request_upload(each.progress.plan, each.changed_partitions())
            planner.record_completion(each.progress.plan, each.node.config.node_id, each.progress.attempt)
        each.format_directories()
    # The first node is last, so its progress file tells a repeated call that the others belong to this restore.
    for each in reversed(restores):
        each.node.remove_progress()


def _voters(config: NodeConfig, plan: RestorePlan, options: RestoreOptions, random: Random) -> VoterSet | None:
    """Returns the initial voters for a controller with a dynamic quorum.

    Returns None for a static quorum, or if the node is not a controller.
    """
    if not config.is_controller:
        return None
    is_dynamic = not config.controller_quorum_voters
    if is_dynamic and options.initial_controllers is None and not is_single_node(config):
        raise RestoreError(
            "this controller has no controller.quorum.voters, so name the voters with --initial-controllers, the same "
            "on every controller"
        )
    metadata_number = [*config.log_dirs, config.metadata_log_dir].index(config.metadata_log_dir)
    format_options = FormatOptions(
        plan.cluster_id,
        standalone=is_dynamic and options.initial_controllers is None,
        initial_controllers=options.initial_controllers,
        directory_id=plan.directory_id(config.node_id, metadata_number),
    )
    return initial_voters(config, format_options, random)
