"""Finds the records that became unreadable when the operator switched the cluster to a new object store.

The segments in the old store are still listed in the remote log metadata, and their offsets are still part of the log.
A consumer that reads these offsets gets errors. This module only reports the offsets and deletes nothing, because the
operator might still copy the objects over from the old store. The operator can also delete the records: `doctor`
suggests a command that moves the log start offset past them.

Segments that are still on the local disk are uploaded again to the new store (`lost_copies.py`).
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import NamedTuple

from broker.replication.replica import Replica
from broker.tiering.context import TieringContext
from broker.tiering.store_identity import StoreIdentity
from broker.tiering.work_queue import WorkQueue
from protocol.errors import ApiError
from protocol.extensions.tiering_status import VerifiedPart
from storage.remote.errors import StoreError


class _Search(NamedTuple):
    store_id: str | None
    readable_from: int


class AbandonedRecords:
    def __init__(
        self,
        context: TieringContext,
        identity: StoreIdentity,
        verify: Callable[[Replica, int], Awaitable[VerifiedPart]],
    ) -> None:
        self._context = context
        self._identity = identity
        self._verify = verify
        self._searches: dict[Replica, _Search] = {}
        self.queue = WorkQueue("a search for the records of the old store", self._step, lambda: 1)

    def schedule(self, replica: Replica) -> None:
        """Queues a search for unreadable remote records in a log that this broker leads. The search begins at the log
        start offset.

        The operator can switch the cluster to a new object store (`barnabas.tiered.accept.store`). Records that exist
        only in the old store then become unreadable. So each log is searched after each switch. If a log has unreadable
        records, its search is repeated until those records are readable again or deleted.
        """
        store_id = self._context.config.barnabas_tiered_accept_store
        if not store_id or not replica.state.is_leader or not self._context.guards.may_write():
            return
        known = self._searches.get(replica)
        if known is None or known.store_id != store_id or known.readable_from > replica.log.log_start_offset:
            self.queue.add(replica)

    async def _step(self, replica: Replica) -> bool:
        store_id = self._context.config.barnabas_tiered_accept_store
        known = self._searches.get(replica)
        with suppress(ApiError, StoreError):  # The next round tries again.
            await self._identity.confirm()
            offset = replica.log.log_start_offset
            while (end_offset := await self._skip_unreadable(replica, offset)) > offset:
                offset = max(end_offset, 0 if known is None else known.readable_from)
            await self._identity.confirm()  # An unmounted store must not lead to the advice to trim.
            self._searches[replica] = _Search(store_id, min(offset, replica.log.local_start_offset))
        return False

    async def _skip_unreadable(self, replica: Replica, offset: int) -> int:
        """Returns the first readable offset at or after `offset`.

        Only a few remote segments are checked. If all of them are unreadable, the result is the offset after the last
        checked segment.
        """
        for each in (await self._verify(replica, offset)).unreadable:
            if each.first_offset <= max(offset, replica.log.log_start_offset):
                offset = each.last_offset + 1
        return offset

    def describe(self) -> dict[str, str]:
        """Describes each log that starts with unreadable records, for `doctor`.

        The result's keys have the form `PARTITION@FIRST_READABLE_OFFSET`, such as `orders-0@500`. As a side effect,
        this method drops the search results for logs that this broker no longer leads.
        """
        self._searches = {
            replica: each
            for replica, each in self._searches.items()
            if replica.state.is_leader and not replica.is_stopped
        }
        return {
            f"{replica.topic_partition}@{each.readable_from}": (
                f"the accepted store lacks offsets {replica.log.log_start_offset} to {each.readable_from - 1}, and "
                "consumers that start there get an error"
            )
            for replica, each in self._searches.items()
            if each.readable_from > replica.log.log_start_offset
        }
