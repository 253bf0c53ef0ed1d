"""Replaces a follower's log with a fresh copy from the leader (`recopy.py`) if the follower has missed tombstones. A
follower misses tombstones if the leader removes them before the follower has fetched them.

Logs are copied one at a time, and failures are retried.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Final, NamedTuple

from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from common.backoff import exponential_delay
from protocol.errors import ApiError, StorageError

if TYPE_CHECKING:
    from broker.repair.recopy import ReplaceLog

logger = logging.getLogger(__name__)

RECOPY_INTERVAL_S: Final = 1.0
RETRY_MAX_S: Final = 60.0


class _Retry(NamedTuple):
    failures: int = 0
    due_s: float = float("-inf")


class OutdatedLogs:
    def __init__(self, manager: ReplicaManager, replace_log: ReplaceLog) -> None:
        self._manager = manager
        self._replace_log = replace_log
        self._retries: dict[Replica, _Retry] = {}

    async def copy_all(self) -> None:
        """Recopies from the leader each log that has missed tombstones. After a failed attempt, a log is skipped until
        its backoff ends. Call this periodically.
        """
        manager = self._manager
        outdated = manager.removed_tombstones.outdated
        for replica in list(outdated):
            retry = self._retries.get(replica, _Retry())
            if replica.is_stopped or replica.state.leader_epoch != outdated[replica]:
                del outdated[replica]  # In a new epoch it fetches again, and that leader decides.
                self._retries.pop(replica, None)
            elif manager.clock.monotonic() >= retry.due_s and replica.topic_partition not in manager.moves:
                await self._copy(replica, retry.failures)
        manager.removed_tombstones.finish_copies(manager.by_id)
        manager.removed_tombstones.forget_deleted_topics()
        await manager.removed_tombstones.store_changes()

    async def _copy(self, replica: Replica, failures: int) -> None:
        from broker.repair.peers import NoSourceError  # Most nodes never need these.
        from broker.repair.recopy import LogRecopy

        name = replica.topic_partition
        if not failures:
            logger.warning(
                "%s: this replica ends at offset %d, before tombstones or transaction markers that its leader has "
                "already removed, as after a return to an old snapshot. It copies the log again",
                name,
                replica.log.log_end_offset,
            )
        try:
            await LogRecopy(self._manager, replica, self._replace_log).run()
        except (NoSourceError, ApiError, StorageError, OSError) as error:
            logger.warning("%s stays out of sync, because its log cannot be copied again yet: %s", name, error)
            delay_s = exponential_delay(RECOPY_INTERVAL_S, RETRY_MAX_S, failures)
            self._retries[replica] = _Retry(failures + 1, self._manager.clock.monotonic() + delay_s)
            if isinstance(error, StorageError):
                self._manager.storage_failed(error)
            else:
                self._manager.fetchers.restart(replica)  # The leader's log may have moved on past this one.
