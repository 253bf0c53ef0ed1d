"""Prevents the accidental creation of an empty cluster while a backup of the old cluster exists. That could happen
after all controllers have lost their disks.

A controller without metadata does not start an election until it has seen that there is no backup. It still votes for
others, and follows a leader. So if only one controller has lost its disk, it rejoins the running cluster without a
restore.

A weaker rule applies to a single node that is both broker and controller. After its disk has been formatted, such a
node may start empty although a backup exists. The node is then not allowed to write to that backup.

The weaker rule does not apply if the backed-up cluster had several brokers. Some of those brokers may still be running,
and would stop if they received this node's empty metadata.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final

from broker.backup.jobs import BackupJob, FunctionJob, read_latest
from broker.environment.environment import Environment
from broker.environment.errors import StartupError
from broker.environment.store_clients import Lane, StoreClient
from config.backup_secret import secret_of
from config.node_config import NodeConfig
from config.single_node import is_single_node
from storage.backup.secret_check import BackupSecretError
from storage.remote.errors import InvalidLocationError, StoreError
from storage.remote.location import StoreLocation, parse_url

if TYPE_CHECKING:
    from broker.node.quorum_member import QuorumMember

CHECK_INTERVAL_S: Final = 2.0
ALONE_WAIT_S: Final = 10.0
"""How long a single node waits for the backup store to respond before the node creates a new cluster anyway."""
_KEY: Final = "backup without data"
_REMEDY: Final = (
    ". It joins the cluster if that still runs. If all disks are lost, stop the nodes, empty their directories, and "
    "run `barnabas restore` for each. For a new cluster, use another barnabas.backup.url"
)


async def allow_new_cluster_without_backup(
    url: str, config: NodeConfig, quorum: QuorumMember, environment: Environment
) -> None:
    """Checks that there is no backup to restore at `url`, and then allows this controller to create a new cluster.

    This function is for a controller without metadata. If a backup exists or the store cannot be read, the function
    waits and checks again. It stops waiting if the node receives metadata from other controllers. The module's
    docstring describes the weaker rule for a single node.

    Raises StartupError for an invalid URL.
    """
    try:
        location = parse_url(url)
    except InvalidLocationError as error:
        raise StartupError(f"barnabas.backup.url: {error}") from None
    client = environment.new_store_client(environment)
    try:
        while quorum.metadata_log.end_offset == 0:
            obstacle = await _find_obstacle(client, location, config)
            if obstacle is None:
                quorum.raft.allow_new_cluster()
                break
            cause = f"has no metadata, and creates no new cluster, because {obstacle}"
            quorum.peer_errors.report(_KEY, "this node", cause, detail=_REMEDY, log_after_s=CHECK_INTERVAL_S)
            await asyncio.sleep(CHECK_INTERVAL_S)
        quorum.peer_errors.resolve(_KEY, "no longer waits for the backup")
    finally:
        await client.close()


async def _find_obstacle(client: StoreClient, location: StoreLocation, config: NodeConfig) -> str | None:
    may_be_alone = config.is_broker and is_single_node(config)
    job = BackupJob(secret_of(config), FunctionJob(read_latest, (None,)))
    try:
        async with asyncio.timeout(ALONE_WAIT_S if may_be_alone else None):
            latest = await client.run(location, job, Lane.BACKUP_CONTROL)
    except BackupSecretError as error:
        return f"{location} cannot be read: {error}"
    except (StoreError, TimeoutError) as error:
        return None if may_be_alone else f"{location} may have a backup, and cannot be read: {error}"
    if latest is None or (may_be_alone and len(latest.incarnations) <= 1):
        return None
    return f"{location} has a backup for `barnabas restore`"
