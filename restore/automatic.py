"""Restores a single node automatically when `barnabas serve` starts that node with empty directories.

This is done only if the backup shows that the original node stopped cleanly.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence

from broker.environment.environment import Random
from common.times import time_text
from config.node_config import NodeConfig
from restore.directories import NodeDirectories
from restore.errors import RestoreError
from restore.original_settings import find_lacking_settings
from restore.plan import Mode
from restore.planning import RestoreOptions
from restore.point_run import MapFunction
from restore.restoring import restore
from restore.source import read_image
from restore.tiered import OpenStore
from storage.backup.chain import Chain
from storage.backup.encoding import BackupFormatError
from storage.files import Files
from storage.remote.errors import StoreError
from storage.remote.object_store import ObjectStore
from storage.remote.opening import open_store

logger = logging.getLogger(__name__)


def restore_before_start(
    store: ObjectStore,
    configs: Sequence[NodeConfig],
    files: Files,
    random: Random,
    now_ms: int,
    *,
    open_tiered_store: OpenStore = open_store,
    map_function: MapFunction = map,
) -> bool:
    """Restores a single-node cluster from its backup, when the node starts with empty directories. Returns True if the
    node was restored. Returns False if there is no backup, so that the node begins a new cluster.

    Raises RestoreError if there is a backup that cannot be read or restored automatically. `configs` has the node's
    configuration, followed by the configurations of any further nodes that --processes starts.
    """
    config, chain = configs[0], Chain(store)
    try:
        latest = chain.latest()
        if latest is None:
            return False
        brokers = sorted(read_image(chain, latest).cluster.brokers)
        interrupted = NodeDirectories(config, files).read_progress()
    except (StoreError, BackupFormatError, OSError) as error:
        raise RestoreError(str(error)) from error
    if interrupted is not None:
        if interrupted.plan.mode is not Mode.REPLACE or interrupted.plan.brokers != (config.node_id,):
            raise RestoreError("a restore into its directories is not finished: run the same `barnabas restore` again")
    elif len(configs) > 1:
        raise RestoreError(f"only a single node restores itself: run `barnabas restore --processes {len(configs)}`")
    elif len(brokers) > 1 or not config.is_broker:
        raise RestoreError(
            f"it is of a cluster with the brokers {','.join(map(str, brokers))}, and only a single node restores "
            "itself: run `barnabas restore` for each node"
        )
    logger.info("the node has no data, and its backup ends at %s", time_text(latest.time_ms))
    options = RestoreOptions(brokers=[config.node_id], is_automatic=True)
    result = restore(
        store,
        [(config, files)],
        options,
        random,
        now_ms,
        open_tiered_store=open_tiered_store,
        map_function=map_function,
    )
    logger.info("restored %d partitions with %d bytes", result.partitions_count, result.size)
    lacking = find_lacking_settings(config.original, result.header.known_settings)
    if lacking.safer:
        logger.warning("%s", lacking.warning)
    if result.retention_risk:
        logger.warning("%s", result.retention_risk)
    return True
