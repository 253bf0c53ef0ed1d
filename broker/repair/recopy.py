"""Copies the log of a follower again, because its leader has removed tombstones or markers that the follower lacks.

This happens after a follower's disk was returned to an old snapshot. If it simply caught up, it would keep deleted keys
and open transactions forever. `broker/replication/removed_tombstones.py` finds such followers.

The follower's normal fetching pauses during the copy, so it stays out of the ISR. An unclean election may still need
its old log, so that stays until the copy is synced and has reached the leader's high watermark. The copy's folder is
named like a deleted log, so any start, also of Apache Kafka, removes an unfinished copy.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import closing
from typing import Final

from broker.repair.peers import FETCH_BYTES, NoSourceError, Peers, records_of
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from protocol.extensions.tags import Tag, decode_tag
from protocol.messages.fetch import FetchResponse
from storage.damage.segment_copy import check_space_for_copy
from storage.log import Log

logger = logging.getLogger(__name__)

PAUSE_S: Final = 0.2

ReplaceLog = Callable[[Replica, Log, Callable[[], bool]], Awaitable[bool]]
"""`ReplicaPublisher.replace_log`."""


class LogRecopy:
    """One attempt to copy a log from its leader. It is abandoned if the leader epoch changes."""

    def __init__(self, manager: ReplicaManager, replica: Replica, replace_log: ReplaceLog) -> None:
        self._manager = manager
        self._replica = replica
        self._replace_log = replace_log
        self._old = replica.log
        self._leader_id = replica.state.leader_id
        self._leader_epoch = replica.state.leader_epoch
        self._lane = manager.executor.lane(f"{replica.log.log_dir}:recopy")
        self._removed_end = 0

    def _is_wanted(self) -> bool:
        return not self._replica.is_stopped and self._replica.state.leader_epoch == self._leader_epoch

    async def run(self) -> None:
        """Copies the log, and replaces the old one with it. After NoSourceError, ApiError, StorageError or OSError, the
        old log is unchanged."""
        manager = self._manager
        await self._lane.run(check_space_for_copy, self._old.space, self._old.size_bytes)
        copy = await self._lane.run(manager.directories.begin_copy(self._old, manager.clock.wall_ms()))
        try:
            with closing(Peers(manager, self._replica)) as peers:
                await self._fill(copy, peers)
            await self._lane.run(copy.flush, manager.clock.wall_ms())
            is_replaced = await self._replace(copy)
        except Exception:
            manager.directories.discard_copy(copy, manager.clock.wall_ms())
            raise
        if is_replaced:
            logger.info("%s: the new copy has replaced the old log", self._replica.topic_partition)
        else:
            manager.directories.discard_copy(copy, manager.clock.wall_ms())

    async def _fill(self, copy: Log, peers: Peers) -> None:
        start_offset = await peers.find_log_start(self._leader_id, self._old.log_end_offset, self._leader_epoch)
        max_bytes = min(FETCH_BYTES, copy.config.segment_bytes)
        while self._is_wanted():
            offset = max(start_offset, copy.log_end_offset)
            data = await peers.fetch_partition(self._leader_id, offset, max_bytes, self._leader_epoch)
            removed_end = decode_tag(data, Tag.REMOVED_TOMBSTONES, int) or 0
            if offset == start_offset:
                self._removed_end = removed_end
            elif removed_end > self._removed_end:
                raise NoSourceError("the leader has removed further tombstones during the copy")
            await self._lane.run(self._append, copy, data, offset, self._manager.clock.wall_ms())
            if self._is_complete(copy, data.high_watermark):
                return
            if copy.log_end_offset == offset:
                await asyncio.sleep(PAUSE_S)

    def _is_complete(self, copy: Log, high_watermark: int) -> bool:
        """Whether the copy may replace the old log. Reaching the leader's high watermark is not enough, because a
        leader that has just started can report too low a one."""
        return copy.log_end_offset >= max(high_watermark, self._removed_end, self._old.log_end_offset)

    def _append(self, copy: Log, data: FetchResponse.PartitionData, offset: int, now_ms: int) -> None:
        records = records_of(data)
        check_space_for_copy(copy.space, len(records))
        if copy.log_end_offset < offset:
            # The leader's log may start in the middle of a batch.
            base_offset = min(offset, int.from_bytes(records[:8])) if records else offset
            copy.truncate_fully_and_start_at(base_offset, now_ms, offset)
        if records:
            copy.append_as_follower(records, leader_epoch=self._leader_epoch, now_ms=now_ms)
        copy.update_high_watermark(copy.log_end_offset)
        if (up_to := copy.flush_due(now_ms)) is not None:
            copy.flush(now_ms, up_to)

    async def _replace(self, copy: Log) -> bool:
        replacing = asyncio.ensure_future(self._replace_and_record(copy))
        try:
            return await asyncio.shield(replacing)
        except asyncio.CancelledError:
            await asyncio.gather(replacing, return_exceptions=True)  # A node must not stop between the two logs.
            raise

    async def _replace_and_record(self, copy: Log) -> bool:
        is_replaced = await self._replace_log(self._replica, copy, self._is_wanted)
        if is_replaced:
            self._manager.removed_tombstones.record_copy(self._replica, self._removed_end)
            await self._lane.run(copy.files.sync_dir, copy.directory)  # It may have taken over a user's files.
        return is_replaced
