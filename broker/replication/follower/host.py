"""The part of the replica manager that the fetchers use."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

from broker.environment.environment import Clock
from broker.environment.timeouts import Timeouts
from broker.replication.directories.checkpoints import CheckpointWriter
from broker.replication.directories.slow_directories import SlowDirectories
from broker.replication.follower.lost_leaders import LostLeaders
from broker.replication.journal.journals import Journals
from broker.replication.removed_tombstones import RemovedTombstones
from broker.replication.replica import Replica
from broker.replication.throttles import ReplicationQuotas
from common.log_throttle import LogThrottle
from storage.directory import LogDirectories

if TYPE_CHECKING:
    from broker.replication.remote_tier import RemoteTier


class FollowerHost(Protocol):
    checkpoints: CheckpointWriter
    clock: Clock
    directories: LogDirectories
    failure_throttle: LogThrottle
    journals: Journals
    lost_leaders: LostLeaders
    quotas: ReplicationQuotas
    remote_tier: RemoteTier | None
    removed_tombstones: RemovedTombstones
    slow_directories: SlowDirectories
    timeouts: Timeouts

    def request_flush(self, replica: Replica) -> None: ...
    def request_sync(self, replica: Replica) -> None: ...
    def run_in_order(self, log_dir: str, job: Callable[[], None]) -> asyncio.Future[None]: ...
