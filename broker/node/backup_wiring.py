"""Creates a broker's backup service. This module is imported only if `barnabas.backup.url` is set."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from broker.backup.context import BackupContext
from broker.backup.service import BackupService
from broker.backup.store import BackupStore
from broker.cluster.metadata_freshness import MetadataFreshnessCheck
from broker.cluster.registration import BrokerIdentity
from broker.environment.environment import Environment
from broker.environment.errors import StartupError
from broker.environment.known_store import KnownStoreFile
from broker.environment.steady_clock import SteadyClock
from broker.environment.store_clients import StoreClient
from broker.metadata.history_choice import find_kept_batch
from broker.network.broker_links import BrokerLinks
from broker.repair.history import Choices
from broker.replication.replica_manager import ReplicaManager
from config.backup_secret import secret_of
from config.node_config import NodeConfig
from protocol.apis import BACKUP_CLIENT_ID
from protocol.errors import ApiError, DecodeError, StorageError
from protocol.extensions.files import BACKUP_STORE
from protocol.extensions.histories import is_same_history
from protocol.records.batch import iter_batches
from storage.backup.times import SKEW_MS
from storage.remote.errors import InvalidLocationError
from storage.remote.location import parse_url

if TYPE_CHECKING:
    from broker.node.broker_role import Quorum
    from broker.tiering.store_settings import StoreSettings


def new_backup_service(
    config: NodeConfig,
    environment: Environment,
    quorum: Quorum,
    identity: BrokerIdentity,
    replicas: ReplicaManager,
    store_client: StoreClient,
    freshness: MetadataFreshnessCheck,
    links: BrokerLinks,
    choices: Callable[[], Choices],
) -> BackupService:
    """Creates the broker's backup service, or raises StartupError if the backup URL is invalid.

    `freshness` checks that this node's metadata is up to date. No other component may use the same `freshness` object.
    A backup first collects log offsets, and the metadata check must start after that. With a shared object, the backup
    could get the result of a check that another component had started earlier.
    """
    try:
        location = parse_url(config.barnabas_backup_url or "")
    except InvalidLocationError as error:
        raise StartupError(f"barnabas.backup.url: {error}") from None

    async def metadata_batch_at(offset: int) -> tuple[int, int] | None:
        log = quorum.metadata_log
        if not is_same_history(offset, log.end_offset):
            with suppress(OSError):
                return await environment.executor.run(
                    find_kept_batch, environment.files, config.metadata_log_dir, offset
                )
        if not log.start_offset <= offset <= quorum.cache.image.offset:
            return None
        epoch = log.epoch_at(offset)
        with suppress(ApiError, DecodeError, OSError, StorageError):
            for batch in iter_batches(await environment.executor.run(log.read(offset, 1, log.end_offset).read)):
                # The checksum covers neither the offset nor the epoch.
                is_expected = batch.base_offset <= offset < batch.next_offset and batch.partition_leader_epoch == epoch
                if is_expected and batch.is_valid_crc():
                    return batch.partition_leader_epoch, batch.max_timestamp
        return None

    context = BackupContext(
        config=config,
        cluster_id=identity.cluster_id,
        incarnation=identity.incarnation_id,
        environment=environment,
        point_clock=SteadyClock(environment.clock, SKEW_MS, shortest_wait_s=0, longest_wait_s=300),
        store=BackupStore(store_client, location, secret_of(config)),
        # On one thread, so that the write for a final point follows that of a cancelled one.
        known_store=KnownStoreFile(
            environment.files,
            environment.executor.lane("backup"),
            f"{config.metadata_log_dir}/{BACKUP_STORE}",
            location,
        ),
        tiered=_tiered_settings(config),
        replicas=replicas,
        choices=choices,
        image=lambda: quorum.cache.image,
        refresh_metadata=freshness.is_known,
        metadata_batch_at=metadata_batch_at,
        metadata_start_offset=lambda: quorum.metadata_log.start_offset,
        connect=links.connector(BACKUP_CLIENT_ID),
    )
    return BackupService(context)


def _tiered_settings(config: NodeConfig) -> StoreSettings | None:
    if not config.is_tiering_enabled:
        return None
    from broker.tiering.store_settings import store_settings

    return store_settings(config)
