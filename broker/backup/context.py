"""The backup's settings, and the broker components that the backup uses."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from broker.backup.status import Instant
from broker.backup.store import BackupStore
from broker.environment.environment import Environment
from broker.environment.known_store import KnownStoreFile
from broker.environment.steady_clock import SteadyClock
from broker.metadata.image import MetadataImage
from broker.metadata.registrations import Endpoint
from broker.network.peer import Peer
from broker.repair.history import Choices
from broker.replication.replica_manager import ReplicaManager
from config.cluster_settings import report_settings
from config.node_config import NodeConfig
from protocol.ids import Uuid

if TYPE_CHECKING:
    from broker.tiering.store_settings import StoreSettings

EXPIRIES_PER_WINDOW: Final = 4


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupContext:
    config: NodeConfig
    cluster_id: str
    incarnation: Uuid
    environment: Environment
    point_clock: SteadyClock
    store: BackupStore
    known_store: KnownStoreFile
    tiered: StoreSettings | None
    """The settings of the tiered store; None if tiered storage is disabled."""
    replicas: ReplicaManager
    choices: Callable[[], Choices]
    image: Callable[[], MetadataImage]
    refresh_metadata: Callable[[], Awaitable[bool]]
    """A function that brings this broker's metadata (`image`) up to date. It commits a metadata record and waits until
    this broker has applied it. Returns False on a timeout."""
    metadata_batch_at: Callable[[int], Awaitable[tuple[int, int] | None]]
    """Takes an offset in the metadata log, and returns the epoch and timestamp of the committed batch there. Returns
    None if the batch is missing or damaged."""
    metadata_start_offset: Callable[[], int]
    connect: Callable[[Endpoint], Peer]

    @property
    def interval_s(self) -> float:
        return self.config.barnabas_backup_interval_ms / 1000

    @property
    def window_s(self) -> float:
        return self.config.barnabas_backup_window_ms / 1000

    @property
    def expiry_period_s(self) -> float:
        return self.window_s / EXPIRIES_PER_WINDOW

    @property
    def poll_period_s(self) -> float:
        """How often the backup store is polled, in seconds.

        For example, an idle cluster polls the store to notice backup points that another broker or cluster has written.
        """
        return min(12 * self.interval_s, 60.0)

    def report_settings(self) -> dict[str, str | None]:
        return report_settings(self.config.original, self.image().configs.of_broker(self.config.node_id))

    def now(self) -> Instant:
        return Instant(self.point_clock.monotonic(), self.point_clock.wall_ms())
